---
argument_specs:
  main:
    short_description: Install Consul and form its cluster
    options: &options
      consul_source:
        type: str
        choices: [auto, release, file, distribution]
        default: auto
        description: Source of the program. With auto, an installed Consul is kept.
      consul_version:
        type: str
        default: ""
        description: The requested version. It is installed, or the role fails.
      consul_default_version:
        type: str
        default: 2.1.1
        description: Version of a new cluster without a requested version.
      consul_remembered:
        type: dict
        default: {}
        description: The version and source of the cluster's Consul. provision sets it.
      consul_release_url:
        type: str
        default: "{{ consul_remembered.release_url | default('https://releases.hashicorp.com/consul') }}"
        description: HashiCorp's releases, or a mirror of them.
      consul_checksums:
        type: dict
        default: {}
        description: SHA-256 hashes by the name of a release's zip file. They replace the signed list.
      consul_signing_key:
        type: str
        default: ""
        description: The ASCII-armored OpenPGP key that signs the lists of hashes, if it is not HashiCorp's release key.
      consul_file:
        type: str
        default: ""
        description: Path of a release's zip file or of the Consul binary, on the controller.
      consul_datacenter:
        type: str
        default: dc1
        description: Name of the datacenter.
      consul_data_dir:
        type: str
        default: /var/lib/consul
        description: Folder for Consul's data.
      consul_gossip_key:
        type: str
        default: ""
        no_log: true
        description: 32 random bytes in base64; required to form a cluster.
      consul_secure:
        type: bool
        default: true
        description: TLS between all nodes, and ACLs that deny by default.
      consul_acl_seed:
        type: str
        default: ""
        no_log: true
        description: 32 random bytes in base64; all ACL tokens are derived from it.
      consul_tls_files:
        type: str
        default: ""
        description: Folder on the controller with ca.pem and servers/NODE.pem, servers/NODE-key.pem.
      consul_https_address:
        type: str
        description: Addresses at which servers accept HTTPS from clients with a certificate. Defaults to `cluster_listen_address` and 127.0.0.1, or to all.
      consul_https_port:
        type: int
        default: 8501
        description: Port for HTTPS.
      consul_ui:
        type: bool
        default: true
        description: Enable the web interface.
      consul_raft_multiplier:
        type: int
        default: 2
        description: Multiplier for raft's timeouts, from 1 (fastest failover) to 10 (for slow machines).
      consul_prometheus_retention:
        type: str
        default: 1h
        description: How long metrics are kept for Prometheus.
      consul_statsd_address:
        type: str
        default: ""
        description: HOST:PORT of a StatsD server that also receives all metrics.
      consul_server_rejoin_age_max:
        type: str
        default: 8760h
        description: A server that was offline for longer than this refuses to start (Consul 1.15.3 and later).
      consul_log_level:
        type: str
        default: INFO
        description: Consul's log level.
      consul_extra_config:
        type: str
        default: ""
        description: Further configuration in HCL.
      consul_services:
        type: bool
        description: Register each node's Docker Engine and published ports in Consul.
      consul_containers:
        type: raw
        description: >-
          Let containers reach their node's agent at port 8500 of `consul_dns_container_address`. It stays on until you set it to false.
          Other values than true and false are ignored.
      consul_dns:
        type: bool
        default: false
        description: Let nodes and containers resolve names that end in .consul.
      consul_dns_container_address:
        type: str
        default: 172.17.0.1
        description: Address of Docker's bridge, at which containers resolve names.
      consul_restart:
        type: bool
        default: false
        description: Restart all agents, one at a time, even if nothing has changed.
      consul_wait:
        type: int
        default: 120
        description: Seconds to wait for the cluster to be healthy after each step.
      consul_supported_systems:
        type: dict
        description: Versions of each distribution that the role installs on.
      consul_supported_architectures:
        type: list
        elements: str
        description: CPU architectures that the role supports.
  install:
    short_description: Install Consul
    options: *options
  cluster:
    short_description: Form the Consul cluster
    options: *options
