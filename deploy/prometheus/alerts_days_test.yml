# promtool test rules alerts_days_test.yml
# These cases last for days, so they are evaluated less often.
rule_files:
  - alerts.yml

evaluation_interval: 5m

tests:
  - name: a daily job without success is told from a weekly one
    interval: 5m
    input_series:
      - series: 'gms_job_last_success_timestamp_seconds{cluster="orders",member="a",role="backup"}'
        values: 0x330
      - series: 'gms_job_next_run_timestamp_seconds{cluster="orders",member="a",role="backup"}'
        values: 86400x287 172800x42
      - series: 'gms_job_last_success_timestamp_seconds{cluster="orders",member="a",role="weekly"}'
        values: 0x330
      - series: 'gms_job_next_run_timestamp_seconds{cluster="orders",member="a",role="weekly"}'
        values: 604800x330
      - series: 'gms_job_last_success_timestamp_seconds{cluster="orders",member="a",role="busy"}'
        values: 0x330
      - series: 'gms_job_next_run_timestamp_seconds{cluster="orders",member="a",role="busy"}'
        values: 86400x287 691200x42
      - series: 'gms_job_run_start_timestamp_seconds{cluster="orders",member="a",role="busy"}'
        values: _x288 86400x41
    alert_rule_test:
      - alertname: GmsJobNoSuccess
        eval_time: 25h
        exp_alerts: []
      - alertname: GmsJobNoSuccess
        eval_time: 27h
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: backup has not succeeded for a day in cluster orders
              description: Run `gms jobs logs backup`.

  - name: a pause is forgotten
    interval: 5m
    input_series:
      - series: 'gms_job_paused{cluster="orders",member="a",role="backup"}'
        values: 1x300
    alert_rule_test:
      - alertname: GmsJobPaused
        eval_time: 23h
        exp_alerts: []
      - alertname: GmsJobPaused
        eval_time: 25h
        exp_alerts:
          - exp_labels: { cluster: orders, role: backup, severity: warning }
            exp_annotations:
              summary: backup has been paused for a day in cluster orders
              description: Run `gms jobs resume backup`, or retire the job.
