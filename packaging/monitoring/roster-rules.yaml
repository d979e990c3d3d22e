# Prometheus alerting rules for Roster-specific metrics; add this file to `rule_files`. etcd's official rules cover
# members, leaders, disks, and quota. See docs/monitoring.md for how to get them.
groups:
  - name: roster
    rules:
      - alert: RosterMemberBusy
        expr: histogram_quantile(0.99, rate(roster_event_loop_lag_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is responding slowly: p99 event loop lag is {{ $value | humanizeDuration }}"
          description: Give the member more CPU, or spread clients across all members.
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
          summary: A member's data differs from the majority
          description: The cluster is rejecting writes. Follow the recovery guide in the Roster manual.
      # Without `rosterctl backup --report`, this falls back to snapshot downloads, which members forget on restart.
      - alert: RosterBackupOld
        expr: >-
          time() - (
            max by (job) (roster_backup_saved_seconds > 0)
            or max by (job) (max_over_time(roster_snapshot_sent_seconds[1d]))
          ) > 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.job }} cluster has no backup from the last 24 hours
          description: Check that roster-backup.timer is enabled, and run `journalctl -u roster-backup` to see errors.
      - alert: RosterRegistratorOffline
        expr: roster_registrator_store_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The agent on {{ $labels.instance }} cannot write to the store
          description: Its service registrations will expire soon. Check the agent's log for the cause.
      - alert: RosterReaderStale
        expr: roster_reader_stale == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The {{ $labels.reader }} reader on {{ $labels.instance }} cannot confirm that its data is current
          description: The reader is using its last known state and may be missing changes. Check its /health endpoint and log for the cause.
      - alert: RosterExpiredInstancesHeld
        expr: roster_reader_held_instances > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is holding expired instances of {{ $labels.service }} (count: {{ $value }})"
          description: Their agents cannot reach the store, so their health checks have no effect. Reconnect the agents, or run `rosterctl service forget`.
      - alert: RosterKeysRetained
        expr: roster_confd_retained_keys > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Rendered files on {{ $labels.instance }} still use keys that are missing from the store (count: {{ $value }})"
          description: The store was restored or rebuilt. Write the keys again, or restart the renderer to drop them.
      - alert: RosterServiceFailing
        expr: roster_registrator_services{state="failing"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Instances on {{ $labels.instance }} are failing their health checks (count: {{ $value }})"
          description: Unhealthy instances receive no traffic. Run `rosterctl failing` to see the output of their checks.
      - alert: RosterServicesHeld
        expr: roster_registrator_services_held > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Instances on {{ $labels.instance }} are unhealthy but still registered (count: {{ $value }})"
          description: More instances are failing than --max-withdrawn allows the agent to deregister. Look for a shared cause, such as a common dependency.
      - alert: RosterFileFailed
        expr: roster_confd_targets{state="failed"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Files on {{ $labels.instance }} failed to render, validate or reload (count: {{ $value }})"
          description: The service may still be using its previous configuration. Run `roster confd status --listen {{ $labels.instance }}` on that host to see the errors.
      - alert: RosterReloadPending
        expr: roster_confd_targets{state="reload_pending"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Files on {{ $labels.instance }} were updated, but the service has not reloaded them (count: {{ $value }})"
          description: The reload is still running or is delayed, for example by min_reload_interval. Run `roster confd status --listen {{ $labels.instance }}` to see the files.
      - alert: RosterCertificateProblem
        expr: roster_confd_certificate_problems > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Certificates on {{ $labels.instance }} are missing, expiring or not served (count: {{ $value }})"
          description: Clients cannot use HTTPS for some hosts, or soon will not. Run `rosterctl failing` for the cause, and `rosterctl certificate list` for all hosts.
      - alert: RosterRequestsFailing
        expr: roster_confd_traffic_findings > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Real requests through {{ $labels.instance }} are failing ({{ $labels.kind }} count: {{ $value }})"
          description: Health checks may still pass. Run `rosterctl failing` for the route, the instance and the counts.
      - alert: RosterRouteErrorsHigh
        expr: (sum by (service, route) (rate(roster_confd_route_responses_total{class="5xx"}[5m])) > 0.05) / sum by (service, route) (rate(roster_confd_route_judged_responses_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} ({{ $labels.service }}) answers more than 5% of its requests with a 5xx status"
          description: If all instances fail alike, `rosterctl failing` lists the route only once most requests fail. Check the service's dependencies and recent changes.
      - alert: RosterFleetProblem
        expr: max by (job) (roster_fleet_problems{severity="critical"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A service, route, node, file or rollout is broken (count: {{ $value }})"
          description: Run `rosterctl failing` or open the console to see what is wrong, and `rosterctl events` to see what led to it.
      - alert: RosterRolloutHalted
        expr: max by (job) (roster_rollouts_halted or roster_confd_rollouts_halted) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A failed restart or a pause has halted a rollout (count: {{ $value }})"
          description: Instances are still running the previous values. Run `rosterctl failing` for the cause, and then roll the change back, fix it or run `rosterctl config resume`.
      - alert: RosterRolloutBlocked
        expr: max by (job) (roster_rollouts_blocked or roster_confd_rollouts_blocked) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A rollout is waiting, because too few instances are serving (count: {{ $value }})"
          description: Instances are still running the previous values. Run `rosterctl failing` to see which instances must return. The rollout then continues by itself.
      - alert: RosterInstancesCrashing
        expr: max by (job) (roster_rollouts_crashing) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Instances keep crashing after their rollout (groups: {{ $value }})"
          description: Nothing is rolled back automatically, because the cause may be elsewhere. Run `rosterctl failing` for the release and the rollback command.
