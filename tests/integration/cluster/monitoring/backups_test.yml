# Like alerts_test.yml, but for the alert about backups.
rule_files: [/etc/prometheus/rules/provision.yml]
evaluation_interval: 1h

tests:
  - name: backups stop and resume, while n2 misses them and n3 is removed
    interval: 1h
    input_series:
      - {series: 'provision_last_backup_seconds{node="n1"}', values: "0x23 86400x71 345600x10"}
      - {series: 'provision_last_backup_seconds{node="n2"}', values: "0x106"}
      - {series: 'provision_last_backup_seconds{node="n3"}', values: "0x23 86400x5"}
    alert_rule_test:
      - {alertname: BackupsStopped, eval_time: 60h}
      - alertname: BackupsStopped
        eval_time: 62h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: the cluster has had no complete backup for 1d 14h 0m 0s}
      - {alertname: BackupsStopped, eval_time: 96h}

  - name: a cluster that has never had a backup
    interval: 1h
    input_series:
      - {series: 'up{job="node", node="n1"}', values: "1x100"}
    alert_rule_test:
      - {alertname: BackupsStopped, eval_time: 100h}
