# Alerts for a GMS cluster. `gms status` says what is wrong, and docs/guide/runbooks.md what to do.
# A name in a command gets a backslash before each sign that a shell might obey.
groups:
  - name: gms-jobs
    rules:
      - alert: GmsJobWithoutOwner
        expr: max by (cluster, role) (gms_job_ownerless) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No host runs {{ $labels.role }} in cluster {{ $labels.cluster }}
          description: Run `gms why --role {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`.

      - alert: GmsJobFailing
        # A program that keeps crashing looks well for a moment after each start.
        expr: max by (cluster, role) (avg_over_time(gms_job_failing[2m])) > 0.5 unless on (cluster, role) gms_job_gap > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.role }} is failing in cluster {{ $labels.cluster }}"
          description: Run `gms why --role {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`, and read the program's log.

      - alert: GmsJobHadFailure
        # A good run can follow a bad one between two scrapes.
        expr: >
          max by (cluster, role) (increase(gms_job_notices_total[1h])) > 0
          unless on (cluster, role) (gms_job_failing > 0 or increase(gms_job_missed_runs_total[1h]) > 0)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.role }} had a failure in the last hour in cluster {{ $labels.cluster }}"
          description: Run `gms why --role {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`.

      - alert: GmsJobMissedRun
        # A run may count as missed only when a later one starts. Until then it is overdue.
        expr: >
          max by (cluster, role) (increase(gms_job_missed_runs_total[1h])) > 0
          or time() - max by (cluster, role) (gms_job_next_run_timestamp_seconds) > 120
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.role }} has missed a scheduled run in cluster {{ $labels.cluster }}"
          description: The job had no owner, or the run before took too long. Run `gms why --role {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`.

      - alert: GmsJobGap
        expr: max by (cluster, role) (gms_job_gap) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.role }} may have lost a run in cluster {{ $labels.cluster }}"
          description: Most voters lost their memory. Run `gms jobs run {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}` or `gms jobs ack {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`.

      - alert: GmsJobForgotItsRuns
        # Without any snapshot, the cluster can't know of a gap. Only Prometheus remembers that the job had a past.
        expr: >
          max by (cluster, role) (gms_job_known_since_timestamp_seconds)
          > max by (cluster, role) (max_over_time(gms_job_last_success_timestamp_seconds[1d]))
          unless max by (cluster, role) (gms_job_last_success_timestamp_seconds)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} has forgotten the runs of {{ $labels.role }}
          description: Check whether a run was due while the voters were down. Start them with --state-dir, which makes schedules durable.

      - alert: GmsJobNoSuccess
        # A job that runs less than daily is judged only after a run has started, and not during its first.
        expr: >
          time() - max by (cluster, role) (gms_job_last_success_timestamp_seconds) > 26 * 3600
          and on (cluster, role) (
            changes(gms_job_next_run_timestamp_seconds[1d]) > 1
            or (changes(gms_job_next_run_timestamp_seconds[1d]) == 1 unless gms_job_run_start_timestamp_seconds)
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.role }} has not succeeded for a day in cluster {{ $labels.cluster }}"
          description: Run `gms jobs logs {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`.

      - alert: GmsJobSlow
        expr: >
          time() - max by (cluster, role) (gms_job_run_start_timestamp_seconds)
          > 300 + 2 * max by (cluster, role) (max_over_time(gms_job_last_duration_seconds[1d]))
        labels: { severity: warning }
        annotations:
          summary: A run of {{ $labels.role }} takes much longer than usual in cluster {{ $labels.cluster }}
          description: It may hang. `gms jobs` shows its host, and --run-timeout would end it.

      - alert: GmsJobPaused
        expr: max by (cluster, role) (gms_job_paused) > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.role }} has been paused for a day in cluster {{ $labels.cluster }}"
          description: Run `gms jobs resume {{ $labels.role | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`, or retire the job.

  - name: gms
    rules:
      - alert: GmsClusterDown
        # Dead members report nothing. If Prometheus restarts, it can't discover them either, so `up` is gone too.
        expr: >
          max by (cluster) (up{job="gms"}) == 0
          or (max by (cluster) (max_over_time(gms_ready[1h])) unless max by (cluster) (gms_ready))
          or on () absent(gms_ready)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No member of {{ with $labels.cluster }}cluster {{ . }}{{ else }}any cluster{{ end }} answers
          description: Start the voters or replicas. If they are running, check that Prometheus can reach their --http address.

      - alert: GmsNoMajority
        expr: max by (cluster) (gms_ready) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No member of cluster {{ $labels.cluster }} may act
          description: Most voters are missing. Run `gms status` on a member that is up, and follow the advice.

      - alert: GmsSecondCluster
        expr: max by (cluster) (gms_problems{code="second_cluster"}) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Two clusters are called {{ $labels.cluster }}, so lists differ and any jobs may run twice
          description: Run `gms status`, which says what keeps them from reuniting.

      - alert: GmsDegraded
        # Longer than the reboot of a host.
        expr: max by (cluster, code) (gms_problems) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} has the problem {{ $labels.code }}
          description: Run `gms status` on any member, and follow the advice.

      - alert: GmsCertificateExpiring
        # A short-lived certificate would expire while GmsDegraded waits. Members warn only once a renewal is overdue.
        expr: max by (cluster) (gms_problems{code=~"certificate_expiring|certificate_expired|authority_expiring"}) > 0
        labels: { severity: warning }
        annotations:
          summary: A certificate of cluster {{ $labels.cluster }} needs renewing
          description: Run `gms status`, which names it.

      - alert: GmsMemberIsolated
        expr: gms_isolated == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} has lost contact with the majority of cluster {{ $labels.cluster }}"
          description: Look at the network of this machine. The member comes back by itself.

      - alert: GmsNoSpareSeed
        # An embedded member without the HTTP API has only the second metric.
        expr: >
          max by (cluster) (gms_hosts_spare or gms_seeds_spare) == 0 and max by (cluster) (gms_seeds_needed) > 1
          unless min by (cluster) (gms_members_only) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The next voter that fails stops cluster {{ $labels.cluster }}
          description: Start or repair the voters that `gms status` names, or start more replicas.

      - alert: GmsViewsDiffer
        # Schedules and locks make new views between the scrapes of two members, so compare with the past.
        expr: >
          min by (cluster) (gms_view and gms_ready == 1)
          < max by (cluster) (gms_view offset 1m and gms_ready offset 1m == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Members of cluster {{ $labels.cluster }} have different views
          description: A member can't catch up. Compare `gms view` at the members.

      - alert: GmsServiceDown
        # A service that is only drained or starting has no failing member.
        expr: >
          max by (cluster, service) (gms_service_serving) == 0
          and max by (cluster, service) (gms_service_failing) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} serves nowhere in cluster {{ $labels.cluster }}"
          description: Its health check fails. Run `gms status`, which names the hosts.

      - alert: GmsServiceMissing
        expr: max by (cluster, service) (gms_service_missing) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} is missing from cluster {{ $labels.cluster }}"
          description: Its last instance went without a drain. Run `gms status`, which says how.

      - alert: GmsNotServing
        # A member that is cut off has old results.
        expr: >
          max by (cluster, state)
          (gms_services{state=~"failing|unchecked|quiet"} and ignoring (state) gms_ready == 1) > 0
          or label_replace(max by (cluster) (gms_service_failing) > 0, "state", "failing", "", "")
        for: 5m
        labels: { severity: warning }
        annotations:
          # The names come from a query, because routes and silences match on the labels.
          summary: >-
            Members of cluster {{ $labels.cluster }} are {{ $labels.state }}
            {{- if eq $labels.state "failing" }}
            {{- $services := printf "max by (service) (gms_service_failing{cluster=%q}) > 0" $labels.cluster | query }}
            {{- range $i, $it := sortByLabel "service" $services }}
            {{- if $i }}, {{ else }}; services: {{ end }}{{ $it.Labels.service }}
            {{- end }}
            {{- end }}
            {{- $out := printf "gms_out_of_service{cluster=%q} == 1" $labels.cluster }}
            {{- $peers := printf "max by (peer) (%s and ignoring (peer) gms_ready == 1)" $out | query }}
            {{- range $i, $it := sortByLabel "peer" $peers }}
            {{- if $i }}, {{ else }}; out of service: {{ end }}{{ $it.Labels.peer }}
            {{- end }}
          description: "`gms members` names them, and `gms why MEMBER` says what to do."

      - alert: GmsServiceFlapping
        # Most members must agree, because one with a bad link sees all others come and go.
        expr: quantile by (cluster, peer) (0.5, changes(gms_out_of_service[10m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} keeps going out of service in cluster {{ $labels.cluster }}"
          description: Run `gms why {{ $labels.peer | reReplaceAll `[^\pL\pM\pN_./:@-]` `\$0` }}`, which lists each absence and its cause.

      - alert: GmsFalseSuspicions
        expr: sum by (cluster) (increase(gms_false_suspicions_total[10m])) > 10
        labels: { severity: warning }
        annotations:
          summary: Members of cluster {{ $labels.cluster }} are often suspected although they are alive
          description: Look for packet loss and for overloaded machines. `gms status` names bad links.

      - alert: GmsPauses
        expr: increase(gms_pauses_total[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: The process of {{ $labels.member }} often stands still
          description: Its machine lacks CPU or memory. If the pauses get longer than the member timeout, it is removed.

      - alert: GmsReceiveOverflows
        expr: increase(gms_receive_overflows_total[10m]) > 100
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} loses packets in its own receive buffer"
          description: Raise net.core.rmem_max on this machine, and look whether it lacks CPU.
