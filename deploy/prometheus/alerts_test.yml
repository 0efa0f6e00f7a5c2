# promtool test rules alerts_test.yml
rule_files:
  - alerts.yml

evaluation_interval: 10s

tests:
  - interval: 10s
    input_series:
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x6 0x60
      - series: 'gms_ready{cluster="orders",member="b"}'
        values: 0x60
      - series: 'gms_seeds_spare{cluster="orders",member="a"}'
        values: 0x60
      - series: 'gms_seeds_needed{cluster="orders",member="a"}'
        values: 2x60
      - series: 'gms_view{cluster="orders",member="a"}'
        values: 7x60
    alert_rule_test:
      - alertname: GmsNoMajority
        eval_time: 1m
        exp_alerts: []
      - alertname: GmsNoMajority
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: critical }
            exp_annotations:
              summary: No member of cluster orders may act
              description: Most voters are missing. Run `gms status` on a member that is up, and follow the advice.
      - alertname: GmsNoSpareSeed
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: warning }
            exp_annotations:
              summary: The next voter that fails stops cluster orders
              description: Start or repair the voters that `gms status` names, or start more replicas.
      - alertname: GmsViewsDiffer
        eval_time: 6m
        exp_alerts: []

  - name: all members die
    interval: 10s
    input_series:
      - series: 'up{cluster="orders",member="a",job="gms"}'
        values: 1x6 0x500
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x6 stale
      - series: 'up{cluster="orders",member="b",job="gms"}'
        values: 1x18 0x500
      - series: 'gms_ready{cluster="orders",member="b"}'
        values: 1x18 stale
    alert_rule_test:
      - alertname: GmsClusterDown
        eval_time: 3m
        exp_alerts: []
      - alertname: GmsClusterDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: critical }
            exp_annotations:
              summary: No member of cluster orders answers
              description: Start the voters or replicas. If they are running, check that Prometheus can reach their --http address.
      - alertname: GmsClusterDown
        eval_time: 70m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: critical }
            exp_annotations:
              summary: No member of cluster orders answers
              description: Start the voters or replicas. If they are running, check that Prometheus can reach their --http address.

  - name: one of two clusters is no longer discovered
    interval: 10s
    input_series:
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x6 stale
      - series: 'gms_ready{cluster="shop",member="a"}'
        values: 1x30
    alert_rule_test:
      - alertname: GmsClusterDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: critical }
            exp_annotations:
              summary: No member of cluster orders answers
              description: Start the voters or replicas. If they are running, check that Prometheus can reach their --http address.

  - name: Prometheus starts while all members are dead
    interval: 10s
    input_series: []
    alert_rule_test:
      - alertname: GmsClusterDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No member of any cluster answers
              description: Start the voters or replicas. If they are running, check that Prometheus can reach their --http address.

  - name: a takeover is quiet, but a lost job is not
    interval: 10s
    input_series:
      - series: 'gms_job_ownerless{cluster="orders",member="a",role="web"}'
        values: 0 1 1 0x6 1x20
    alert_rule_test:
      - alertname: GmsJobWithoutOwner
        eval_time: 20s
        exp_alerts: []
      - alertname: GmsJobWithoutOwner
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: orders, role: web, severity: critical }
            exp_annotations:
              summary: No host runs web in cluster orders
              description: Run `gms why --role web`.

  - name: a shell obeys no name in a command
    interval: 10s
    input_series:
      - series: 'gms_job_ownerless{cluster="orders",member="a",role="a;b $(c)"}'
        values: 1x30
    alert_rule_test:
      - alertname: GmsJobWithoutOwner
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: orders, role: a;b $(c), severity: critical }
            exp_annotations:
              summary: No host runs a;b $(c) in cluster orders
              description: Run `gms why --role a\;b\ \$\(c\)`.

  - name: one crash is quiet, but a crash loop is not
    interval: 10s
    input_series:
      - series: 'gms_job_failing{cluster="orders",member="a",role="web"}'
        values: 1x3 0 1x3 0 1x3 0 1x3 0
      - series: 'gms_job_failing{cluster="orders",member="a",role="mail"}'
        values: 0x9 1 1 0x9
    alert_rule_test:
      - alertname: GmsJobFailing
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: orders, role: web, severity: critical }
            exp_annotations:
              summary: web is failing in cluster orders
              description: Run `gms why --role web`, and read the program's log.

  - name: a run is skipped
    interval: 10s
    input_series:
      - series: 'gms_job_missed_runs_total{cluster="orders",member="a",role="backup"}'
        values: 4x9 5x9
    alert_rule_test:
      - alertname: GmsJobMissedRun
        eval_time: 1m
        exp_alerts: []
      - alertname: GmsJobMissedRun
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: backup has missed a scheduled run in cluster orders
              description: The job had no owner, or the run before took too long. Run `gms why --role backup`.

  - name: a run does not start
    interval: 10s
    input_series:
      - series: 'gms_job_next_run_timestamp_seconds{cluster="orders",member="a",role="backup"}'
        values: 60x30
    alert_rule_test:
      - alertname: GmsJobMissedRun
        eval_time: 2m
        exp_alerts: []
      - alertname: GmsJobMissedRun
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: backup has missed a scheduled run in cluster orders
              description: The job had no owner, or the run before took too long. Run `gms why --role backup`.

  - name: a new cluster has a gap
    interval: 10s
    input_series:
      - series: 'gms_job_gap{cluster="orders",member="a",role="backup"}'
        values: 0x9 1x9
    alert_rule_test:
      - alertname: GmsJobGap
        eval_time: 1m
        exp_alerts: []
      - alertname: GmsJobGap
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: critical }
            exp_annotations:
              summary: backup may have lost a run in cluster orders
              description: Most voters lost their memory. Run `gms jobs run backup` or `gms jobs ack backup`.

  - name: a lost past is told from a resumed job and a new one
    interval: 1m
    input_series:
      - series: 'gms_job_last_success_timestamp_seconds{cluster="orders",member="a",role="backup"}'
        values: 100x5 stale
      - series: 'gms_job_known_since_timestamp_seconds{cluster="orders",member="a",role="backup"}'
        values: 0x5 400x10
      - series: 'gms_job_last_success_timestamp_seconds{cluster="orders",member="a",role="resumed"}'
        values: 100x16
      - series: 'gms_job_known_since_timestamp_seconds{cluster="orders",member="a",role="resumed"}'
        values: 0x5 400x10
      - series: 'gms_job_known_since_timestamp_seconds{cluster="orders",member="a",role="new"}'
        values: _x5 400x10
    alert_rule_test:
      - alertname: GmsJobForgotItsRuns
        eval_time: 5m
        exp_alerts: []
      - alertname: GmsJobForgotItsRuns
        eval_time: 9m
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: Cluster orders has forgotten the runs of backup
              description: Check whether a run was due while the voters were down. Start them with --state-dir, which makes schedules durable.

  - name: a run hangs
    interval: 1m
    input_series:
      - series: 'gms_job_last_duration_seconds{cluster="orders",member="a",role="backup"}'
        values: 120x15
      - series: 'gms_job_run_start_timestamp_seconds{cluster="orders",member="a",role="backup"}'
        values: 60x15
    alert_rule_test:
      - alertname: GmsJobSlow
        eval_time: 9m
        exp_alerts: []
      - alertname: GmsJobSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: A run of backup takes much longer than usual in cluster orders
              description: It may hang. `gms jobs` shows its host, and --run-timeout would end it.

  - name: frequent views are quiet until a member falls behind
    interval: 10s
    input_series:
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x60
      - series: 'gms_ready{cluster="orders",member="b"}'
        values: 1x60
      - series: 'gms_view{cluster="orders",member="a"}'
        values: 5+10x60
      - series: 'gms_view{cluster="orders",member="b"}'
        values: 1+10x30 301x30
    alert_rule_test:
      - alertname: GmsViewsDiffer
        eval_time: 5m
        exp_alerts: []
      - alertname: GmsViewsDiffer
        eval_time: 9m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: warning }
            exp_annotations:
              summary: Members of cluster orders have different views
              description: A member can't catch up. Compare `gms view` at the members.

  - name: all seeds are in contact, but one has a broken disk
    interval: 1m
    input_series:
      - series: 'gms_problems{cluster="orders",member="a",code="seeds_lag"}'
        values: 1x12 0x5
      - series: 'gms_hosts_spare{cluster="orders",member="a"}'
        values: 0x12 1x5
      - series: 'gms_seeds_spare{cluster="orders",member="a"}'
        values: 1x18
      - series: 'gms_seeds_needed{cluster="orders",member="a"}'
        values: 2x18
    alert_rule_test:
      - { alertname: GmsDegraded, eval_time: 9m, exp_alerts: [] }
      - alertname: GmsDegraded
        eval_time: 11m
        exp_alerts:
          - exp_labels: { cluster: orders, code: seeds_lag, severity: warning }
            exp_annotations:
              summary: Cluster orders has the problem seeds_lag
              description: Run `gms status` on any member, and follow the advice.
      - alertname: GmsNoSpareSeed
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: warning }
            exp_annotations:
              summary: The next voter that fails stops cluster orders
              description: Start or repair the voters that `gms status` names, or start more replicas.
      - { alertname: GmsDegraded, eval_time: 14m, exp_alerts: [] }
      - { alertname: GmsNoSpareSeed, eval_time: 14m, exp_alerts: [] }

  - name: certificates last an hour, and only billing renews its own
    interval: 1m
    input_series:
      - series: 'gms_problems{cluster="orders",member="a",code="certificate_expiring"}'
        values: 0x53 1x5 0x10
      - series: 'gms_problems{cluster="orders",member="a",code="certificate_expired"}'
        values: 0x59 1x4 0x5
      - series: 'gms_problems{cluster="billing",member="a",code="certificate_expiring"}'
        values: 0x70
    alert_rule_test:
      - { alertname: GmsCertificateExpiring, eval_time: 53m, exp_alerts: [] }
      - alertname: GmsCertificateExpiring
        eval_time: 54m
        exp_alerts: &renew
          - exp_labels: { cluster: orders, severity: warning }
            exp_annotations:
              summary: A certificate of cluster orders needs renewing
              description: Run `gms status`, which names it.
      - { alertname: GmsCertificateExpiring, eval_time: 62m, exp_alerts: *renew }
      - { alertname: GmsCertificateExpiring, eval_time: 66m, exp_alerts: [] }

  - name: no scrape sees the failed run
    interval: 1m
    input_series:
      - series: 'gms_job_notices_total{cluster="orders",member="a",role="backup"}'
        values: 0x3 1x70
      - series: 'gms_job_failing{cluster="orders",member="a",role="backup"}'
        values: 0x74
    alert_rule_test:
      - { alertname: GmsJobHadFailure, eval_time: 3m, exp_alerts: [] }
      - alertname: GmsJobHadFailure
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: backup had a failure in the last hour in cluster orders
              description: Run `gms why --role backup`.
      - { alertname: GmsJobHadFailure, eval_time: 70m, exp_alerts: [] }

  - name: a job loses its last host, and then the cluster its majority
    interval: 10s
    input_series:
      - series: 'gms_job_ownerless{cluster="orders",member="a",role="backup"}'
        values: 1x17 stale
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x17 0x30
    alert_rule_test:
      - alertname: GmsJobWithoutOwner
        eval_time: 90s
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: critical }
            exp_annotations:
              summary: No host runs backup in cluster orders
              description: Run `gms why --role backup`.
      - alertname: GmsNoMajority
        eval_time: 4m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: critical }
            exp_annotations:
              summary: No member of cluster orders may act
              description: Most voters are missing. Run `gms status` on a member that is up, and follow the advice.

  - name: a replaced replica is quiet, but a second cluster is not
    interval: 10s
    input_series:
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x6 stale
      - series: 'gms_ready{cluster="orders",member="b"}'
        values: 0x3 1x60
      - series: 'gms_problems{cluster="orders",member="b",code="second_cluster"}'
        values: 0x30 1x30
    alert_rule_test:
      - { alertname: GmsClusterDown, eval_time: 4m, exp_alerts: [] }
      - { alertname: GmsSecondCluster, eval_time: 4m, exp_alerts: [] }
      - alertname: GmsSecondCluster
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: orders, severity: critical }
            exp_annotations:
              summary: Two clusters are called orders, so lists differ and any jobs may run twice
              description: Run `gms status`, which says what keeps them from reuniting.

  - name: a member list needs no spare voter
    interval: 1m
    input_series:
      - { series: 'gms_hosts_spare{cluster="shop",member="a"}', values: 0x10 }
      - { series: 'gms_seeds_needed{cluster="shop",member="a"}', values: 2x10 }
      - { series: 'gms_members_only{cluster="shop",member="a"}', values: 1x10 }
    alert_rule_test:
      - { alertname: GmsNoSpareSeed, eval_time: 8m, exp_alerts: [] }

  - name: a failing check alerts, but a drain does not
    interval: 1m
    input_series:
      - series: 'gms_ready{cluster="orders",member="a"}'
        values: 1x10
      - series: 'gms_services{cluster="orders",member="a",state="draining"}'
        values: 1x10
      - series: 'gms_services{cluster="orders",member="a",state="failing"}'
        values: 1 0 2x8
    alert_rule_test:
      - { alertname: GmsNotServing, eval_time: 6m, exp_alerts: [] }
      - alertname: GmsNotServing
        eval_time: 8m
        exp_alerts:
          - exp_labels: { cluster: orders, state: failing, severity: warning }
            exp_annotations:
              summary: Members of cluster orders are failing
              description: "`gms members` names them, and `gms why MEMBER` says what to do."

  - name: an alert names the host that fails, and the one that flaps
    interval: 1m
    input_series:
      - { series: 'gms_ready{cluster="orders",member="a"}', values: 1x10 }
      - { series: 'gms_services{cluster="orders",member="a",state="failing"}', values: 1x10 }
      - { series: 'gms_out_of_service{cluster="orders",member="a",peer="fails"}', values: 0 1x9 }
      - { series: 'gms_out_of_service{cluster="orders",member="a",peer="also-fails"}', values: 0 1x9 }
      - { series: 'gms_out_of_service{cluster="shop",member="a",peer="elsewhere"}', values: 1x10 }
      - { series: 'gms_ready{cluster="shop",member="a"}', values: 1x10 }
      - { series: 'gms_out_of_service{cluster="orders",member="a",peer="flaps"}', values: 0 1 0 1 0 1 0 1 0 }
      - { series: 'gms_out_of_service{cluster="orders",member="a",peer="restarts"}', values: 0 1 0x8 }
      # Only c has a bad link, and d is cut off.
      - { series: 'gms_out_of_service{cluster="orders",member="a",peer="well"}', values: 0x10 }
      - { series: 'gms_out_of_service{cluster="orders",member="c",peer="well"}', values: 0 1 0 1 0 1 0 1 0 }
      - { series: 'gms_out_of_service{cluster="orders",member="d",peer="well"}', values: 1x10 }
      - { series: 'gms_ready{cluster="orders",member="d"}', values: 0x10 }
    alert_rule_test:
      - alertname: GmsNotServing
        eval_time: 8m
        exp_alerts:
          - exp_labels: { cluster: orders, state: failing, severity: warning }
            exp_annotations:
              summary: "Members of cluster orders are failing; out of service: also-fails, fails"
              description: "`gms members` names them, and `gms why MEMBER` says what to do."
      - alertname: GmsServiceFlapping
        eval_time: 8m
        exp_alerts:
          - exp_labels: { cluster: orders, peer: flaps, severity: warning }
            exp_annotations:
              summary: flaps keeps going out of service in cluster orders
              description: Run `gms why flaps`, which lists each absence and its cause.

  - name: a service that stays away is missing, and one that restarts is not
    interval: 1m
    input_series:
      - { series: 'gms_service_missing{cluster="orders",member="a",service="web"}', values: 0 1x4 0x4 }
      - { series: 'gms_service_missing{cluster="orders",member="a",service="redis"}', values: 0x10 }
      - { series: 'gms_service_serving{cluster="orders",member="a",service="redis"}', values: 1 0 1x8 }
    alert_rule_test:
      - alertname: GmsServiceMissing
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: orders, service: web, severity: critical }
            exp_annotations:
              summary: web is missing from cluster orders
              description: Its last instance went without a drain. Run `gms status`, which says how.
      - { alertname: GmsServiceMissing, eval_time: 8m, exp_alerts: [] }

  - name: alerts name the service that is down or fails somewhere, but none that is drained
    interval: 1m
    input_series:
      - { series: 'gms_ready{cluster="orders",member="a"}', values: 1x10 }
      # The members themselves serve.
      - { series: 'gms_services{cluster="orders",member="a",state="failing"}', values: 0x10 }
      - { series: 'gms_out_of_service{cluster="orders",member="a",peer="h2"}', values: 0 1x9 }
      - { series: 'gms_service_serving{cluster="orders",member="a",service="redis"}', values: 5 0x9 }
      - { series: 'gms_service_failing{cluster="orders",member="a",service="redis"}', values: 0 5x9 }
      - { series: 'gms_service_serving{cluster="orders",member="a",service="web"}', values: 5 4x9 }
      - { series: 'gms_service_failing{cluster="orders",member="a",service="web"}', values: 0 1x9 }
      - { series: 'gms_ready{cluster="shop",member="a"}', values: 1x10 }
      - { series: 'gms_service_serving{cluster="shop",member="a",service="drained"}', values: 0x10 }
      - { series: 'gms_service_failing{cluster="shop",member="a",service="drained"}', values: 0x10 }
    alert_rule_test:
      - { alertname: GmsServiceDown, eval_time: 1m, exp_alerts: [] }
      - alertname: GmsServiceDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { cluster: orders, service: redis, severity: critical }
            exp_annotations:
              summary: redis serves nowhere in cluster orders
              description: Its health check fails. Run `gms status`, which names the hosts.
      - { alertname: GmsNotServing, eval_time: 4m, exp_alerts: [] }
      - alertname: GmsNotServing
        eval_time: 8m
        exp_alerts:
          - exp_labels: { cluster: orders, state: failing, severity: warning }
            exp_annotations:
              summary: "Members of cluster orders are failing; services: redis, web; out of service: h2"
              description: "`gms members` names them, and `gms why MEMBER` says what to do."
