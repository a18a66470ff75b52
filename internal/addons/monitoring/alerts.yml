# Alerts for hactl clusters. prometheus.yml gives their series the label job="hactl".
# critical: clients notice, or will within minutes. warning: redundancy is lost, or will be.
groups:
  - name: hactl
    rules:
      - alert: HactlClusterSilent
        expr: max by (cluster) (up{job="hactl"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no master responds to Prometheus"
          description: "All masters are down, or cut off from Prometheus. On any master: hactl status"

      - alert: HactlMasterSilent
        expr: max by (cluster, master) (up{job="hactl"}) == 0 unless on (cluster) max by (cluster) (up{job="hactl"}) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.master }} does not respond to Prometheus"
          description: "The machine or its agent is down, or cut off from Prometheus. On another master: hactl status"

      - alert: HactlProgramSilent
        expr: up{job="hactl", program!="hactl-agent"} == 0 and on (cluster, master) up{job="hactl", program="hactl-agent"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.program }} on {{ $labels.master }} does not respond"
          description: "It has exited, hangs, or waits for something that it needs, and hactl has not repaired it. hactl status; hactl events --unit {{ $labels.program }}"

      - alert: HactlEtcdNoLeader
        expr: max by (cluster) (etcd_server_has_leader{job="hactl"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: etcd has no leader, so nothing can be written"
          description: "No majority of its members can reach each other. hactl status shows which are missing, and what to do"

      - alert: HactlNoAPIServer
        expr: max by (cluster) (hactl_lb_backend_usable{job="hactl"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no API server is ready"
          description: "No load balancer has an API server to which it can send clients. hactl status"

      - alert: HactlSingletonStopped
        expr: max by (cluster, program) (hactl_lease_holding{job="hactl"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no master runs the singleton of {{ $labels.program }}"
          description: "It was paused, or no candidate can start it. hactl singleton ls"

      - alert: HactlVirtualIPMissing
        expr: max by (cluster, address) (hactl_vip_present{job="hactl"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no master has the virtual IP {{ $labels.address }}"
          description: "Clients outside the cluster cannot reach the API. hactl status says what each master waits for"

      - alert: HactlWatchdogHolds
        expr: max by (cluster, master, unit) (hactl_watchdog_failures{job="hactl"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.unit }} on {{ $labels.master }} fails its probes and is not restarted"
          description: "The watchdog has used up its restarts or is paused, or a restart would cost etcd its quorum. hactl watchdog status"

      - alert: HactlProgramFlaps
        expr: changes(process_start_time_seconds{job="hactl"}[15m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.program }} on {{ $labels.master }} was started {{ $value }} times within 15 minutes"
          description: "hactl events --unit {{ $labels.program }} shows the reasons"

      - alert: HactlEtcdFull
        expr: etcd_mvcc_db_total_size_in_bytes{job="hactl"} / etcd_server_quota_backend_bytes{job="hactl"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: etcd's database on {{ $labels.master }} uses {{ $value | humanizePercentage }} of its quota"
          description: "At 100 % the cluster accepts no writes. hactl etcd usage shows what fills it; etcd.quota sets the limit"

      - alert: HactlCertificatesFail
        expr: hactl_certificates_failing{job="hactl"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.master }} cannot issue certificates that are due"
          description: "No certificate has expired yet. hactl status shows the reason, and hactl cert ls how long each one is still valid"

      - alert: HactlCAExpires
        expr: min by (cluster, ca) (hactl_ca_end_timestamp_seconds{job="hactl"}) - time() < 90 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the {{ $labels.ca }} CA expires in {{ $value | humanizeDuration }}"
          description: "After that, its certificates are refused, and it can no longer be rotated. On a master: hactl cert rotate-ca {{ $labels.ca }}"

      - alert: HactlBackupsFail
        expr: max by (cluster) (hactl_backup_places_failing{job="hactl"}) > 0 or max by (cluster) (hactl_backup_rehearsal_failing{job="hactl"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: backups are not stored everywhere, or cannot be restored"
          description: "hactl status shows the reason, and hactl events --unit backup each attempt"

      - alert: HactlBackupBehind
        expr: min by (cluster, place) (hactl_backup_unsaved_seconds{job="hactl"}) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the continuous backup in {{ $labels.place }} lacks the writes of the last {{ $value | humanizeDuration }}"
          description: "If all masters were lost, so would be those writes. hactl status shows the reason"

      - alert: HactlVolumesAtRisk
        expr: max by (cluster) (hactl_volumes_at_risk{job="hactl"}) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} volumes are missing, or have no recent copy that can be restored"
          description: "hactl status shows the reason for each"

      - alert: HactlBackupLate
        expr: time() - max by (cluster) (hactl_backup_last_success_timestamp_seconds{job="hactl"}) > 2 * (max by (cluster) (hactl_backup_interval_seconds{job="hactl"}) > 0) + 600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: no backup was stored for more than twice the configured time"
          description: "If all masters were lost, so would be everything written since. hactl status shows the reason; hactl backup save makes one now"

      - alert: HactlAddonFails
        expr: max by (cluster, addon) (hactl_addon_state{job="hactl", state=~"failed|degraded"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: add-on {{ $labels.addon }} cannot be applied, or is not ready"
          description: "hactl addon ls {{ $labels.addon }} names the object and the reason"

      - alert: HactlAddonStuck
        expr: max by (cluster, addon) (hactl_addon_state{job="hactl", state=~"pending|removing"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a change of add-on {{ $labels.addon }} has not taken effect"
          description: "No agent applies it, or a finalizer holds one of its objects. hactl addon ls {{ $labels.addon }}"

      - alert: HactlNodesHeld
        expr: max by (cluster) (hactl_nodes_held{job="hactl"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} nodes are silent, so hactl does nothing more about them"
          description: "The machines are down, or the masters are cut off from them. Only Kubernetes' own timers move their pods. hactl status"

      - alert: HactlNodeSilent
        expr: max by (cluster) (hactl_nodes_marked{job="hactl"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the masters do not hear {{ $value }} of the nodes"
          description: "hactl status names them, and says what has become of their pods"

      - alert: HactlNodeUnprotected
        expr: min by (cluster) (hactl_nodes_unwatched{job="hactl"}) > 0 or min by (cluster) (hactl_nodes_unfenced{job="hactl"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: pods would not leave {{ $value }} of the nodes as nodeFailover asks"
          description: "The masters have never heard such a node on port 10250, or it has no fence. hactl status"

      - alert: HactlServicesUnreachable
        expr: hactl_services_unreachable{job="hactl"} > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the API server of {{ $labels.master }} cannot reach webhooks or aggregated APIs"
          description: "Writes that need such a webhook fail there. hactl status names the Services and the reason"

      - alert: HactlAPIServiceDown
        expr: max by (cluster) (hactl_apiservices_down{job="hactl"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: an aggregated API is not available"
          description: "Deleted namespaces stay Terminating meanwhile. hactl status names it"

      - alert: HactlReaderCertificateEnds
        expr: max by (cluster, reader) (hactl_api_reader_certificate_end_timestamp_seconds{job="hactl"}) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the certificate of {{ $labels.reader }} expires in {{ $value | humanizeDuration }}"
          description: "After that, it can no longer read metrics or the dashboard. On a master: hactl config render-monitoring --dir DIR, or for the dashboard: hactl kubeconfig --user dashboard"
