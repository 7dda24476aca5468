---
# Source of Docker Engine:
#   distribution  the distribution's package, docker.io
#   docker-ce     Docker's own packages
#   auto          keeps an installed Engine. Otherwise uses the source of the other nodes, or docker-ce. Only machines
#                 that provision creates fall back to distribution, if Docker's own site cannot be reached at all.
docker_source: auto

# Source of the cluster's nodes that are not in the play: distribution or docker-ce. With auto, new nodes use it too.
docker_cluster_source: ""

# Major version of the cluster's nodes. New nodes get it from docker-ce if it is offered and docker_version is empty.
docker_cluster_version: ""

# Version of new installations and upgrades, such as 28 or 28.5.2. The default is the latest.
docker_version: ""

# Docker's package repository, or a mirror that has DISTRIBUTION/gpg and DISTRIBUTION/dists/.
docker_repository_url: "{{ docker_cluster_repository_url or 'https://download.docker.com/linux' }}"

# The repository from which the cluster's nodes got Docker. provision sets it.
docker_cluster_repository_url: ""

# Additional packages to install with Docker Engine.
docker_extra_packages: []

# Install Docker's SDK for Python. ansible-playbook needs it on the hosts, provision does not.
docker_python_sdk: false

# Size at which a container's log file is rotated, and number of files to keep per container. With these defaults, a
# node keeps its own values.
docker_log_max_size: 10m
docker_log_max_file: 3

# Registry mirrors to use before Docker Hub, and registries that Docker uses without TLS.
docker_registry_mirrors: []
docker_insecure_registries: []

# ADDRESS:PORT at which Docker Engine serves Prometheus metrics. "" disables them.
docker_metrics_address: "{{ '127.0.0.1:9323' if monitoring | default(false) | bool else '' }}"

# Accept connections over the network from clients with a certificate. docker_tls_files is a folder on the controller
# with ca.pem, servers/HOST.pem and servers/HOST-key.pem.
docker_tls: false
docker_tls_files: ""
docker_tls_port: 2376

# IP address on which that port listens, in addition to 127.0.0.1. "" stands for all addresses.
docker_tls_address: "{{ cluster_listen_address | default('') }}"

# Name of the file in docker_tls_files that contains the certificate authorities of accepted clients.
docker_tls_clients: ca.pem

# Do not change the certificates on the hosts, for example because another tool installs them.
docker_tls_keep: false

# Name servers for containers. Without any, they use the host's. With consul_dns, they use dnsmasq on the host.
docker_dns: >-
  {{ [consul_dns_container_address | default('172.17.0.1')]
     if consul_dns | default(false) | bool and consul_enabled | default(true) | bool else [] }}

# Legacy cluster store for overlay networks without a swarm, such as consul://127.0.0.1:8500. It needs Docker 20.10 or
# older, and does not work in swarm mode. Run playbooks/cluster-store.yml to set it up.
docker_cluster_store: ""

# Environment variables of Docker Engine, such as HTTPS_PROXY.
docker_environment: {}

# Start Docker Engine. Set this to false to build a machine image.
docker_start: true

# Restart Docker Engine if its configuration has changed since it started. provision sets this to false at first,
# because it takes each node out of service before it restarts Docker.
docker_restart: true

# Further settings for daemon.json. They override those of the role and of the node, and lists extend the node's. Do not
# use `live-restore`, which prevents swarm mode, or `hosts`, which conflicts with the service's command line.
docker_daemon_options: {}

# Systems on which the role installs Docker, and architectures as `uname -m` prints them. If one host is unsupported,
# nothing is installed on any host.
docker_supported_systems:
  Debian: ["11", "12", "13"]
  Ubuntu: ["22.04", "24.04", "26.04"]
docker_supported_architectures: [x86_64, aarch64, armv7l]
