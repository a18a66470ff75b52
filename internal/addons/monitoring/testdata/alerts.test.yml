# One fault for each alert. It begins after 5 minutes and lasts for 10, so the alert must fire at 14m, but not at 4m
# or 24m. `promtool test rules alerts.test.yml`
rule_files: [../alerts.yml]
evaluation_interval: 15s
tests:
  - name: all masters are lost
    interval: 15s
    input_series:
      - {series: 'up{job="hactl",cluster="c",master="m1",program="hactl-agent"}', values: '1x19 0x39 1x39'}
      - {series: 'up{job="hactl",cluster="c",master="m2",program="hactl-agent"}', values: '1x19 0x39 1x39'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlClusterSilent"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 24m}

  - name: one master is lost, and a program of another one hangs
    interval: 15s
    input_series:
      - {series: 'up{job="hactl",cluster="c",master="m1",program="hactl-agent"}', values: '1x99'}
      - {series: 'up{job="hactl",cluster="c",master="m1",program="kube-apiserver"}', values: '1x19 0x39 1x39'}
      - {series: 'up{job="hactl",cluster="c",master="m2",program="hactl-agent"}', values: '1x19 0x39 1x39'}
      - {series: 'up{job="hactl",cluster="c",master="m2",program="kube-apiserver"}', values: '1x19 0x39 1x39'}
    promql_expr_test:
      - {expr: 'count by (alertname, master) (ALERTS)', eval_time: 4m}
      - expr: 'count by (alertname, master) (ALERTS{alertstate="firing"})'
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="HactlMasterSilent",master="m2"}', value: 1}
          - {labels: '{alertname="HactlProgramSilent",master="m1"}', value: 1}
      - {expr: 'count by (alertname, master) (ALERTS)', eval_time: 24m}

  - name: etcd loses its quorum, and so no API server is ready; another cluster is well
    interval: 15s
    input_series:
      - {series: 'etcd_server_has_leader{job="hactl",cluster="c",master="m1"}', values: '1x19 0x39 1x39'}
      - {series: 'etcd_server_has_leader{job="hactl",cluster="other",master="m1"}', values: '1x99'}
      - {series: 'hactl_lb_backend_usable{job="hactl",cluster="c",master="m1",backend="m1"}', values: '1x19 0x39 1x39'}
      - {series: 'hactl_lb_backend_usable{job="hactl",cluster="c",master="m1",backend="m2"}', values: '0x99'}
      - {series: 'hactl_lb_backend_usable{job="hactl",cluster="other",master="m1",backend="m1"}', values: '1x99'}
    promql_expr_test:
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 4m}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing",severity="critical"})'
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="HactlEtcdNoLeader",cluster="c"}', value: 1}
          - {labels: '{alertname="HactlNoAPIServer",cluster="c"}', value: 1}
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 24m}

  - name: nobody holds the scheduler's lock; a hand-over between two masters is nothing
    interval: 15s
    input_series:
      - {series: 'hactl_lease_holding{job="hactl",cluster="c",master="m1",program="podmaster@kube-scheduler"}', values: '1x19 0x79'}
      - {series: 'hactl_lease_holding{job="hactl",cluster="c",master="m2",program="podmaster@kube-scheduler"}', values: '0x59 1x39'}
      - {series: 'hactl_lease_holding{job="hactl",cluster="c",master="m1",program="podmaster@mine"}', values: '1x40 0x58'}
      - {series: 'hactl_lease_holding{job="hactl",cluster="c",master="m2",program="podmaster@mine"}', values: '0x40 1x58'}
    promql_expr_test:
      - {expr: 'count by (alertname, program) (ALERTS)', eval_time: 4m}
      - expr: 'count by (alertname, program) (ALERTS)'
        eval_time: 14m
        exp_samples: [{labels: '{alertname="HactlSingletonStopped",program="podmaster@kube-scheduler"}', value: 1}]
      - {expr: 'count by (alertname, program) (ALERTS)', eval_time: 24m}
    alert_rule_test:
      - alertname: HactlSingletonStopped
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, program: podmaster@kube-scheduler}
            exp_annotations:
              summary: "c: no master runs the singleton of podmaster@kube-scheduler"
              description: "It was paused, or no candidate can start it. hactl singleton ls"

  - name: nobody has the virtual IP; a move in another cluster is nothing
    interval: 15s
    input_series:
      - {series: 'hactl_vip_present{job="hactl",cluster="c",master="m1",address="10.0.0.10"}', values: '1x19 0x79'}
      - {series: 'hactl_vip_present{job="hactl",cluster="c",master="m2",address="10.0.0.10"}', values: '0x59 1x39'}
      - {series: 'hactl_vip_present{job="hactl",cluster="other",master="m1",address="10.0.0.10"}', values: '1x40 0x58'}
      - {series: 'hactl_vip_present{job="hactl",cluster="other",master="m2",address="10.0.0.10"}', values: '0x41 1x57'}
    promql_expr_test:
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlVirtualIPMissing",cluster="c"}', value: 1}]}
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 24m}

  - name: a program fails its probes and is left alone
    interval: 15s
    input_series:
      - {series: 'hactl_watchdog_failures{job="hactl",cluster="c",master="m1",unit="hactl-lb"}', values: '0x19 3x39 0x39'}
    promql_expr_test:
      - {expr: 'count by (alertname, unit) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname, unit) (ALERTS)', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlWatchdogHolds",unit="hactl-lb"}', value: 1}]}
      - {expr: 'count by (alertname, unit) (ALERTS)', eval_time: 24m}

  - name: a program starts again and again; one that was started twice is nothing
    interval: 15s
    input_series:
      - {series: 'process_start_time_seconds{job="hactl",cluster="c",master="m1",program="hactl-lb"}', values: '100x19 400x4 500x4 600x99'}
      - {series: 'process_start_time_seconds{job="hactl",cluster="c",master="m2",program="hactl-lb"}', values: '100x19 400x4 500x109'}
    promql_expr_test:
      - {expr: 'count by (alertname, master) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname, master) (ALERTS)', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlProgramFlaps",master="m1"}', value: 1}]}
      - {expr: 'count by (alertname, master) (ALERTS)', eval_time: 24m}

  - name: etcd's database fills, and is emptied
    interval: 15s
    input_series:
      - {series: 'etcd_server_quota_backend_bytes{job="hactl",cluster="c",master="m1",program="hactl-etcd"}', values: '1000x99'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="hactl",cluster="c",master="m1",program="hactl-etcd"}', values: '700x19 900x39 300x39'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlEtcdFull"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 24m}

  - name: certificates cannot be issued, and backups not be stored, or not restored
    interval: 1m
    input_series:
      - {series: 'hactl_certificates_failing{job="hactl",cluster="c",master="m1"}', values: '0x4 1x19 0x19'}
      - {series: 'hactl_backup_places_failing{job="hactl",cluster="c",master="m1"}', values: '0x4 1x19 0x19'}
      - {series: 'hactl_backup_rehearsal_failing{job="hactl",cluster="d",master="m1"}', values: '0x4 1x19 0x19'}
    promql_expr_test:
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 4m}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HactlCertificatesFail",cluster="c"}', value: 1}
          - {labels: '{alertname="HactlBackupsFail",cluster="c"}', value: 1}
          - {labels: '{alertname="HactlBackupsFail",cluster="d"}', value: 1}
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 40m}

  - name: the continuous backup falls behind in one destination, and one agent's view of another is old
    interval: 1m
    input_series:
      - {series: 'hactl_backup_unsaved_seconds{job="hactl",cluster="c",master="m1",place="s3://a"}', values: '2x4 60+60x9 2x9'}
      - {series: 'hactl_backup_unsaved_seconds{job="hactl",cluster="c",master="m1",place="s3://b"}', values: '2x24'}
      - {series: 'hactl_backup_unsaved_seconds{job="hactl",cluster="c",master="m2",place="s3://b"}', values: '60+60x24'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 4m}
      - expr: 'count by (alertname, place) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples: [{labels: '{alertname="HactlBackupBehind",place="s3://a"}', value: 1}]
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 17m}

  - name: one copy of a volume fails, and later all do
    interval: 1m
    input_series:
      - {series: 'hactl_volumes_at_risk{job="hactl",cluster="c",master="m1"}', values: '1x15 0x14 1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 55m
        exp_samples: [{labels: '{alertname="HactlVolumesAtRisk"}', value: 1}]

  - name: backups are late, the first one never comes, or they are switched off
    interval: 1m
    input_series: # the test's clock begins at 0, one is due every 10 minutes, and the second comes after 70
      - {series: 'hactl_backup_last_success_timestamp_seconds{job="hactl",cluster="c",master="m1"}', values: '60x69 4200x30'}
      - {series: 'hactl_backup_interval_seconds{job="hactl",cluster="c",master="m1"}', values: '600x99'}
      - {series: 'hactl_backup_last_success_timestamp_seconds{job="hactl",cluster="d",master="m1"}', values: '0x99'}
      - {series: 'hactl_backup_interval_seconds{job="hactl",cluster="d",master="m1"}', values: '600x99'}
      - {series: 'hactl_backup_last_success_timestamp_seconds{job="hactl",cluster="e",master="m1"}', values: '0x99'}
      - {series: 'hactl_backup_interval_seconds{job="hactl",cluster="e",master="m1"}', values: '0x99'}
    promql_expr_test:
      - {expr: 'count by (alertname, cluster) (ALERTS)', eval_time: 30m}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="HactlBackupLate",cluster="c"}', value: 1}
          - {labels: '{alertname="HactlBackupLate",cluster="d"}', value: 1}
      - expr: 'count by (alertname, cluster) (ALERTS)'
        eval_time: 75m
        exp_samples: [{labels: '{alertname="HactlBackupLate",cluster="d"}', value: 1}]

  - name: an add-on alternates between two faults, one is not applied, and one waits for nodes
    interval: 1m
    input_series:
      - {series: 'hactl_addon_state{job="hactl",cluster="c",master="m1",addon="dns",state="failed"}', values: '1x2 stale _x14 1x3 stale'}
      - {series: 'hactl_addon_state{job="hactl",cluster="c",master="m1",addon="dns",state="degraded"}', values: '_x3 1x14 stale'}
      - {series: 'hactl_addon_state{job="hactl",cluster="c",master="m1",addon="shop",state="pending"}', values: '1x20 stale'}
      - {series: 'hactl_addon_state{job="hactl",cluster="c",master="m1",addon="network",state="waiting"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m}
      - {expr: 'count by (alertname, addon) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{alertname="HactlAddonFails",addon="dns"}', value: 1}]}
      - expr: 'count by (alertname, addon) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="HactlAddonFails",addon="dns"}', value: 1}
          - {labels: '{alertname="HactlAddonStuck",addon="shop"}', value: 1}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 25m}

  - name: a node reboots, then one stays away, and then too many are silent
    interval: 1m
    input_series:
      - {series: 'hactl_nodes_marked{job="hactl",cluster="c",master="m1"}', values: '1x3 0x2 1x12 0x5'}
      - {series: 'hactl_nodes_held{job="hactl",cluster="c",master="m1"}', values: '0x14 3x3 0x6'}
      - {series: 'hactl_nodes_held{job="hactl",cluster="c",master="m2"}', values: '0x25'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 13m, exp_samples: [{labels: '{alertname="HactlNodeSilent"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing",severity="critical"})', eval_time: 17m, exp_samples: [{labels: '{alertname="HactlNodesHeld"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 22m}

  - name: nodes that no master or only one has never heard, and a node without a fence
    interval: 1m
    input_series:
      - {series: 'hactl_nodes_unwatched{job="hactl",cluster="closed",master="m1"}', values: '1x19 0x5'}
      - {series: 'hactl_nodes_unwatched{job="hactl",cluster="fine",master="m1"}', values: '1x25'}
      - {series: 'hactl_nodes_unwatched{job="hactl",cluster="fine",master="m2"}', values: '0x25'}
      - {series: 'hactl_nodes_unfenced{job="hactl",cluster="bare",master="m1"}', values: '2x19 0x5'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="HactlNodeUnprotected",cluster="closed"}', value: 1}
          - {labels: '{alertname="HactlNodeUnprotected",cluster="bare"}', value: 1}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 22m}

  - name: a master loses its way to Services, and an aggregated API goes down
    interval: 1m
    input_series:
      - {series: 'hactl_services_unreachable{job="hactl",cluster="c",master="m1"}', values: '2x9 0x5'}
      - {series: 'hactl_services_unreachable{job="hactl",cluster="c",master="m2"}', values: '0x15'}
      - {series: 'hactl_apiservices_down{job="hactl",cluster="c",master="m2"}', values: '1x9 0x5'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m}
      - expr: 'count by (alertname, master) (ALERTS{alertstate="firing"})'
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="HactlServicesUnreachable",master="m1"}', value: 1}
          - {labels: '{alertname="HactlAPIServiceDown"}', value: 1}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 12m}

  - name: Prometheus' own certificate ends in 30 days, and is renewed
    interval: 15s
    input_series: # the test's clock begins at 0
      - {series: 'hactl_api_reader_certificate_end_timestamp_seconds{job="hactl",cluster="c",master="m1",reader="prometheus"}', values: '2592600x59 9000000x39'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlReaderCertificateEnds"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 24m}

  - name: a CA expires in 90 days, and is rotated on one master after the other
    interval: 15s
    input_series: # the test's clock begins at 0
      - {series: 'hactl_ca_end_timestamp_seconds{job="hactl",cluster="c",master="m1",ca="etcd"}', values: '7776600x47 300000000x51'}
      - {series: 'hactl_ca_end_timestamp_seconds{job="hactl",cluster="c",master="m2",ca="etcd"}', values: '7776600x59 300000000x39'}
      - {series: 'hactl_ca_end_timestamp_seconds{job="hactl",cluster="c",master="m1",ca="kubernetes"}', values: '300000000x99'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 4m}
      - {expr: 'count by (alertname, ca) (ALERTS)', eval_time: 14m, exp_samples: [{labels: '{alertname="HactlCAExpires",ca="etcd"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 24m}
