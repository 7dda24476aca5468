---
argument_specs:
  node:
    short_description: Export the node's metrics
    options: &options
      monitoring_host:
        type: str
        description: Node that runs Prometheus. The default is the first Consul server.
      monitoring_port:
        type: int
        default: 9990
        description: Port at which each node serves its metrics, on its cluster address.
      monitoring_allow:
        type: list
        elements: str
        default: []
        description: Additional addresses that can read the metrics. Prometheus' node and the node itself always can.
      monitoring_prometheus_address:
        type: str
        default: 127.0.0.1:9090
        description: ADDRESS:PORT at which Prometheus listens.
      monitoring_interval:
        type: str
        default: 15s
        description: Interval at which Prometheus reads the metrics.
      monitoring_retention:
        type: str
        default: 15d
        description: How long Prometheus stores data.
      monitoring_alertmanagers:
        type: list
        elements: str
        default: []
        description: Alertmanagers that receive the alerts, as HOST:PORT.
      monitoring_certificate_days:
        type: int
        default: 14
        description: Days before a certificate's expiry when an alert fires.
      monitoring_leader_changes:
        type: int
        default: 3
        description: Number of leader elections within 15 minutes above which an alert fires.
      monitoring_backup_hours:
        type: int
        default: 36
        description: Hours without a complete `provision cluster backup` after which an alert fires. 0 turns it off.
  prometheus:
    short_description: Install Prometheus on the node
    options: *options
