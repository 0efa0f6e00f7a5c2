# Alerts for a GMS cluster. `gms status` says what is wrong, and docs/guide/runbooks.md what to do.
groups:
  - name: gms
    rules:
      - alert: GmsNoMajority
        expr: max by (cluster) (gms_ready) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No member of cluster {{ $labels.cluster }} may act
          description: A majority of the seeds is missing. Run `gms status` on a seed that is up, and start the others.

      - alert: GmsMemberIsolated
        expr: gms_isolated == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} has lost contact with the majority of cluster {{ $labels.cluster }}"
          description: Look at the network of this machine. The member comes back by itself.

      - alert: GmsNoSpareSeed
        expr: max by (cluster) (gms_seeds_spare) == 0 and max by (cluster) (gms_seeds_needed) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The next seed that fails stops cluster {{ $labels.cluster }}
          description: Start the missing seeds. `gms seeds` lists them.

      - alert: GmsViewsDiffer
        expr: max by (cluster) (gms_view and gms_ready == 1) != min by (cluster) (gms_view and gms_ready == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Members of cluster {{ $labels.cluster }} have different views
          description: A member can't catch up. Compare `gms view` at the members.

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
