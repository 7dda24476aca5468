rule_files: [/etc/prometheus/rules/*.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'node_filesystem_avail_bytes{node="a",mountpoint="/var/lib/docker"}', values: 0+0x5}
      - {series: 'node_filesystem_avail_bytes{node="a",mountpoint="/boot"}', values: 0+0x5}
      - {series: 'provision_overlay_peers{node="a"}', values: 2+0x5}
      - {series: 'provision_overlay_peers{node="b"}', values: 2+0x5}
      - {series: 'provision_overlay_peers{node="c"}', values: 0+0x5}
      - {series: 'provision_service_missing_replicas{node="a",service="web"}', values: 1+0x5}
      - {series: 'provision_service_recent_crashes{node="a",service="web"}', values: 2+0x5}
      - {series: 'provision_service_recent_crashes{node="a",service="loop"}', values: 3+0x5}
      - {series: 'provision_task_completed_seconds{node="a",service="db",task="1"}', values: 105+0x5}
      - {series: 'provision_task_stopped_seconds{node="b",task="1"}', values: 100+0x5}
      - {series: 'provision_task_completed_seconds{node="a",service="once",task="2"}', values: 50+0x5}
      - {series: 'provision_task_stopped_seconds{node="b",task="2"}', values: 100+0x5}
    promql_expr_test:
      - expr: count by (alertname, node, service) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="DiskFull",node="a"}', value: 1}
          - {labels: '{alertname="OverlayCutOff",node="c"}', value: 1}
          - {labels: '{alertname="ServiceDown",service="web"}', value: 1}
          - {labels: '{alertname="ServiceDown",service="db"}', value: 1}
          - {labels: '{alertname="ServiceCrashes",service="loop"}', value: 1}
