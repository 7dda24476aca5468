# Test when the shipped alerts fire. `promtool test rules` runs this file on the Prometheus node.
rule_files: [/etc/prometheus/rules/provision.yml]
evaluation_interval: 15s

tests:
  - name: a node, an engine and an agent stop answering
    interval: 15s
    input_series:
      - {series: 'up{job="node", node="n1"}', values: "1x40"}
      - {series: 'up{job="docker", node="n1"}', values: "1x8 0x32"}
      - {series: 'up{job="consul", node="n1"}', values: "1x8 0x32"}
      - {series: 'up{job="node", node="n2"}', values: "1x8 0x32"}
      - {series: 'up{job="docker", node="n2"}', values: "1x8 0x32"}
      - {series: 'up{job="consul", node="n2"}', values: "1x8 0x32"}
    alert_rule_test:
      - {alertname: NodeLost, eval_time: 3m}
      - alertname: NodeLost
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: node, node: n2}
            exp_annotations: {summary: n2 does not answer}
      # No other alerts fire for a lost node.
      - alertname: DockerDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: docker, node: n1}
            exp_annotations: {summary: "n1: the Docker Engine does not answer"}
      - alertname: ConsulDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: consul, node: n1}
            exp_annotations: {summary: "n1: Consul does not answer"}

  - name: as long as one agent knows a leader there is a quorum
    interval: 15s
    input_series:
      - {series: 'provision_consul_leader_known{node="n1"}', values: "1x20 0x40"}
      - {series: 'provision_consul_leader_known{node="n2"}', values: "0x10 1x20 0x30"}
      - {series: 'swarm_manager_leader{node="n1"}', values: "1x20 0x40"}
      - {series: 'swarm_manager_leader{node="n2"}', values: "0x20 1x10 0x30"}
    alert_rule_test:
      - {alertname: ConsulQuorumLost, eval_time: 7m}
      - alertname: ConsulQuorumLost
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: Consul has no leader}
      - {alertname: SwarmQuorumLost, eval_time: 7m}
      - alertname: SwarmQuorumLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: the swarm has no leader}

  - name: a restart or a new server does not count as flapping
    interval: 1m
    input_series:
      - {series: 'provision_consul_raft_term{node="n1"}', values: "7x9 9x40"}
      - {series: 'provision_consul_raft_term{node="n2"}', values: "_x14 0 9x34"}
      - {series: 'swarm_manager_leader{node="n1"}', values: "1x9 0x10 1x30"}
      - {series: 'swarm_manager_leader{node="n2"}', values: "0x9 1x10 0x30"}
    alert_rule_test:
      - {alertname: ConsulLeaderFlaps, eval_time: 12m}
      - {alertname: ConsulLeaderFlaps, eval_time: 16m}
      - {alertname: SwarmLeaderFlaps, eval_time: 22m}

  - name: frequent leader changes count as flapping
    interval: 1m
    input_series:
      - {series: 'provision_consul_raft_term{node="n1"}', values: "7x9 8 9 10 11 12x40"}
      - {series: 'swarm_manager_leader{node="n1"}', values: "1x9 0 1 0 1 0 1x40"}
      - {series: 'swarm_manager_leader{node="n2"}', values: "0x9 1 0 1 0 1 0x40"}
    alert_rule_test:
      - alertname: ConsulLeaderFlaps
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: 5 elections of a Consul leader within 15 minutes; a restart of the leader causes one}
      - {alertname: ConsulLeaderFlaps, eval_time: 40m}
      - alertname: SwarmLeaderFlaps
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: the Swarm's leader changed more than 3 times within 15 minutes}
