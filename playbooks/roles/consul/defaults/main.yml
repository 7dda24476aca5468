---
# Where Consul comes from:
#   release       HashiCorp's releases, at consul_version, checked against its signed list of hashes
#   file          consul_file, a file on the controller: the release's zip or the program itself
#   distribution  Debian's package. If the node's release has none, this one package is
#                 installed from Debian bullseye, on the node's mirror or in Debian's archive.
#   auto          keeps an installed Consul, and gives new nodes what the others have. A new cluster uses
#                 release. Only machines that provision creates fall back to distribution, if no version is
#                 requested and HashiCorp's own site cannot be reached at all.
# To upgrade an installed Consul, use release with consul_version, or file. Nothing downgrades it.
# On a node without an agent and without data, any newer requested version replaces the installed one.
consul_source: auto

# The requested version. It is installed, or the role fails.
consul_version: ""

# Version of a new cluster without a requested version.
consul_default_version: 2.1.1

# The version and source of the cluster's Consul. provision sets it.
consul_remembered: {}

# HashiCorp's releases, or a mirror that has VERSION/consul_VERSION_linux_ARCH.zip,
# VERSION/consul_VERSION_SHA256SUMS and that list's .sig file. The default is the URL from which the cluster got its version.
consul_release_url: "{{ consul_remembered.release_url | default('https://releases.hashicorp.com/consul') }}"

# SHA-256 hashes by the name of a release's zip file. They replace the signed list.
consul_checksums: {}

# The ASCII-armored OpenPGP key that signs the lists of hashes. The default is HashiCorp's release key in
# files/hashicorp.asc, whose fingerprint is C874 011F 0AB4 0511 0D02 1055 3436 5D94 72D7 468F.
consul_signing_key: ""

# Path on the controller, used with `consul_source: file`.
consul_file: ""

consul_datacenter: dc1
consul_data_dir: /var/lib/consul

# The key that encrypts gossip: 32 random bytes in base64 (`consul keygen`). Required to form a
# cluster; provision writes one to the cluster's group_vars/all/secrets.yml.
consul_gossip_key: ""

# TLS between all nodes, and ACLs that deny by default. A running cluster gets them without an outage. They cannot
# be disabled again. Use false only for short-lived test clusters.
consul_secure: true

# Seed of all ACL tokens: 32 random bytes in base64. Required if consul_secure is true;
# provision writes one to the cluster's group_vars/all/secrets.yml.
consul_acl_seed: ""

# Folder on the controller: ca.pem, servers/NODE.pem, servers/NODE-key.pem. Required if consul_secure is true;
# `provision up` and `provision consul certificates` write it.
consul_tls_files: ""

# Address and port at which servers accept HTTPS from clients with a certificate. Plain HTTP is available only on
# each node's loopback interface. Separate several addresses with spaces.
consul_https_address: "{{ cluster_listen_address ~ ' 127.0.0.1' if cluster_listen_address | default('') else '0.0.0.0' }}"
consul_https_port: 8501

# Enable the web interface.
consul_ui: true

# Multiplier for raft's timeouts, from 1 (fastest failover) to 10 (for slow machines).
consul_raft_multiplier: 2

# How long metrics are kept for Prometheus, see /v1/agent/metrics?format=prometheus.
consul_prometheus_retention: 1h

# HOST:PORT of a StatsD server that also receives all metrics; "" for none.
consul_statsd_address: ""

# A server that was offline for longer than this refuses to start (Consul 1.15.3 and later).
consul_server_rejoin_age_max: 8760h

consul_log_level: INFO

# Further configuration in HCL, as text.
consul_extra_config: ""

# Register each node's Docker Engine, Swarm manager and published TCP ports in Consul, with health checks.
# Prometheus finds the nodes this way.
consul_services: "{{ monitoring | default(false) | bool }}"

# Let nodes and containers resolve names that end in .consul, with dnsmasq on each node. Set it for all hosts:
# role docker reads it too.
consul_dns: false

# Let containers on bridge and overlay networks reach their node's agent, at port 8500 of consul_dns_container_address.
# It stays on until you set it to false.
consul_containers: "{{ consul_proxy_unit.stat.exists | default(false) }}"

# Address of Docker's bridge, at which containers resolve names. The default follows a bridge with another address.
consul_dns_container_address: 172.17.0.1

# Restart all agents, one at a time, even if nothing has changed.
consul_restart: false

# Seconds to wait for the cluster to be healthy after each step.
consul_wait: 120

# Systems on which the role installs Consul, and architectures as `uname -m` prints them. If one host is unsupported,
# nothing is installed on any host.
consul_supported_systems:
  Debian: ["11", "12", "13"]
  Ubuntu: ["22.04", "24.04", "26.04"]
consul_supported_architectures: [x86_64, aarch64, armv7l, i686, i386]
