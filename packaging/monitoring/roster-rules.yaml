# Alerts of Roster's own metrics, for `rule_files` of Prometheus. etcd's official rules cover members, leaders, disks and
# quota: docs/monitoring.md says how to get them.
groups:
  - name: roster
    rules:
      - alert: RosterMemberBusy
        expr: histogram_quantile(0.99, rate(roster_event_loop_lag_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers late: 1 % of its work waits longer than {{ $value | humanizeDuration }}"
          description: Give the member more processor time, or spread its clients over all members.
      - alert: RosterMemberProblem
        expr: roster_member_problem == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.text }}"
          description: "{{ $labels.remedy }}"
      - alert: RosterDataDiffers
        expr: etcd_debugging_server_alarms{alarm_type="CORRUPT"} == 1
        labels: { severity: critical }
        annotations:
          summary: The data of a member differs from that of the majority
          description: Writes are refused. The page about recovery has the steps.
      - alert: RosterRegistratorOffline
        expr: roster_registrator_store_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The registrator on {{ $labels.instance }} cannot write to the store
          description: Its services expire soon. Its log has the reason.
      - alert: RosterReaderStale
        expr: roster_reader_stale == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The {{ $labels.reader }} reader on {{ $labels.instance }} cannot confirm that its data is current
          description: It keeps its last state and misses changes. Its /health endpoint and its log give the cause.
      - alert: RosterKeysRetained
        expr: roster_confd_retained_keys > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The files on {{ $labels.instance }} show {{ $value }} keys that the store has lost"
          description: The store was restored or rebuilt. Write the keys again, or restart the renderer to drop them.
      - alert: RosterServiceFailing
        expr: roster_registrator_services{state="failing"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} services on {{ $labels.instance }} fail their health checks"
          description: They are not registered. `roster registrator explain` shows the checks of a container.
      - alert: RosterServicesHeld
        expr: roster_registrator_services_held > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} services on {{ $labels.instance }} fail and stay registered"
          description: Too many instances fail at once (--max-withdrawn). The cause is probably something that they share.
      - alert: RosterFileFailed
        expr: roster_confd_targets{state="failed"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} files on {{ $labels.instance }} cannot be rendered"
          description: The old files stay in use. `roster confd status` shows the errors.
      - alert: RosterReloadPending
        expr: roster_confd_targets{state="reload_pending"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} files on {{ $labels.instance }} are written, but their service has not loaded them"
          description: The reload fails. The renderer repeats it; `roster confd status` shows the error.
