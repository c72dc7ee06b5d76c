# Each alert fires when it should, and not for a host that is well: promtool test rules.
rule_files: [../../tools/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a host that is well
    interval: 1m
    input_series:
      - {series: 'vxenstored_up{instance="a"}', values: '1x30'}
      - {series: 'vxenstored_journal_failing{instance="a"}', values: '0x30'}
      - {series: 'node_textfile_mtime_seconds{instance="a",file="/x/vxenstored.prom"}', values: '0+60x30'}
      - {series: 'vxenstored_starts_total{instance="a"}', values: '3x10 4x20'}
      - {series: 'vxenstored_killing_requests{instance="a"}', values: '0x30'}
      - {series: 'vxenstored_supervised{instance="a"}', values: '1x30'}
      - {series: 'vxenstored_journal_bytes{instance="a"}', values: '100x30'}
      - {series: 'vxenstored_journal_limit_bytes{instance="a"}', values: '200x30'}
      - {series: 'vxenstored_history_state{instance="a",state="ok"}', values: '1x30'}
      - {series: 'vxenstored_history_state{instance="a",state="resting"}', values: '0x30'}
      - {series: 'vxenstored_filesystem_free_bytes{instance="a",beside="history"}', values: '900x30'}
      - {series: 'vxenstored_filesystem_free_bytes{instance="a",beside="journal"}', values: '150x30'}
      - {series: 'vxenstored_history_keeps_free_bytes{instance="a"}', values: '100x30'}
      - {series: 'vxenstored_domain_stopped_timestamp_seconds{instance="a",domid="5"}', values: '-9999x30'}
      - {series: 'vxenstored_replication_behind_seconds{instance="a"}', values: '0.2x30'}
      - {series: 'vxenstored_replication_up{instance="a"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 20m, exp_samples: [{labels: '{}', value: 0}]}

  - name: a host where everything is wrong
    interval: 1m
    input_series:
      - {series: 'vxenstored_up{instance="b"}', values: '0x30'}
      - {series: 'vxenstored_journal_failing{instance="b"}', values: '1x30'}
      - {series: 'node_textfile_mtime_seconds{instance="b",file="/x/vxenstored.prom"}', values: '0x30'}
      - {series: 'vxenstored_starts_total{instance="b"}', values: '3+1x30'}
      - {series: 'vxenstored_killing_requests{instance="b"}', values: '1x30'}
      - {series: 'vxenstored_supervised{instance="b"}', values: '0x30'}
      - {series: 'vxenstored_journal_bytes{instance="b"}', values: '190x30'}
      - {series: 'vxenstored_journal_limit_bytes{instance="b"}', values: '200x30'}
      - {series: 'vxenstored_history_state{instance="b",state="ok"}', values: '0x30'}
      - {series: 'vxenstored_history_state{instance="b",state="resting"}', values: '1x30'}
      - {series: 'vxenstored_filesystem_free_bytes{instance="b",beside="history"}', values: '150x30'}
      - {series: 'vxenstored_filesystem_free_bytes{instance="b",beside="journal"}', values: '5x30'}
      - {series: 'vxenstored_history_keeps_free_bytes{instance="b"}', values: '100x30'}
      - {series: 'vxenstored_domain_stopped_timestamp_seconds{instance="b",domid="5",name="web1",quota="nodes"}', values: '1000x30'}
      - {series: 'vxenstored_replication_behind_seconds{instance="b"}', values: '90x30'}
      - {series: 'vxenstored_replication_up{instance="b"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="XenstoreDown"}', value: 1}
          - {labels: '{alertname="XenstoreWritesRefused"}', value: 1}
          - {labels: '{alertname="XenstoreMetricsOld"}', value: 1}
          - {labels: '{alertname="XenstoreRestartsOften"}', value: 1}
          - {labels: '{alertname="XenstoreRequestKillsDaemon"}', value: 1}
          - {labels: '{alertname="XenstoreUnsupervised"}', value: 1}
          - {labels: '{alertname="XenstoreJournalNearlyFull"}', value: 1}
          - {labels: '{alertname="XenstoreJournalLacksRoom"}', value: 1}
          - {labels: '{alertname="XenstoreHistoryNotWritten"}', value: 1}
          - {labels: '{alertname="XenstoreHistoryRestsSoon"}', value: 1}
          - {labels: '{alertname="XenstoreGuestStopped"}', value: 1}
          - {labels: '{alertname="XenstoreReplicationBehind"}', value: 1}
    alert_rule_test:
      - alertname: XenstoreGuestStopped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: info, instance: b, domid: 5, name: web1, quota: nodes}
            exp_annotations:
              summary: VM web1 (domain 5) on b reached its limit of nodes
              description: >-
                Xenstore refuses it more, and its drivers may fail. `vxs quota 5` says what it uses.
