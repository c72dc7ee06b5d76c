# Input for `promtool test rules`: the alert for failed scrapes, and the templates in annotations.
# alerts_test.cc generates the cases for the problems that `vxs status` reports.
rule_files: [../../../../tools/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: failed scrapes
    interval: 1m
    input_series:
      - {series: 'up{instance="a",job="vxenstored"}', values: '1x30'}
      - {series: 'up{instance="b",job="vxenstored"}', values: '0x30'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="XenstoreExporterDown",instance="b"}', value: 1}

  - name: the quota alert names the guest
    interval: 1m
    input_series:
      - series: 'vxenstored_problem{instance="b",problem="guest-quota-exceeded",domid="5",name="web1",quota="nodes"}'
        values: '1x30'
    alert_rule_test:
      - alertname: XenstoreQuotaExceeded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: info, instance: b, problem: guest-quota-exceeded, domid: 5, name: web1, quota: nodes}
            exp_annotations:
              summary: web1 (dom5) on b exceeded its 'nodes' quota
              description: >-
                Xenstore rejected its requests, and its drivers may fail. `vxs quota 5` shows its usage.
