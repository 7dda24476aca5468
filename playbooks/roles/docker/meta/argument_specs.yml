---
argument_specs:
  main:
    short_description: Install, configure and start Docker
    options:
      docker_source:
        type: str
        choices: [auto, distribution, docker-ce]
        default: auto
        description: Source of Docker Engine. With auto, an installed Engine is kept.
      docker_cluster_source:
        type: str
        choices: ["", distribution, docker-ce]
        default: ""
        description: Source of the cluster's nodes that are not in the play. With auto, new nodes use it too.
      docker_cluster_version:
        type: str
        default: ""
        description: Major version of the cluster's nodes. New nodes get it from docker-ce if it is offered and docker_version is empty.
      docker_version:
        type: str
        default: ""
        description: Version of new installations and upgrades, such as 28 or 28.5.2. The default is the latest.
      docker_repository_url:
        type: str
        default: "{{ docker_cluster_repository_url or 'https://download.docker.com/linux' }}"
        description: Docker's package repository, or a mirror of it.
      docker_cluster_repository_url:
        type: str
        default: ""
        description: The repository from which the cluster's nodes got Docker. provision sets it.
      docker_extra_packages:
        type: list
        elements: str
        default: []
        description: Additional packages to install with Docker Engine.
      docker_python_sdk:
        type: bool
        default: false
        description: Install Docker's SDK for Python, which ansible-playbook needs on the hosts.
      docker_log_max_size:
        type: str
        default: 10m
        description: Size at which a container's log file is rotated.
      docker_log_max_file:
        type: int
        default: 3
        description: Number of log files to keep per container.
      docker_registry_mirrors:
        type: list
        elements: str
        default: []
        description: URLs of registry mirrors to use before Docker Hub.
      docker_insecure_registries:
        type: list
        elements: str
        default: []
        description: Registries that Docker uses without TLS.
      docker_metrics_address:
        type: str
        description: ADDRESS:PORT at which Docker Engine serves Prometheus metrics. Empty disables them.
      docker_tls:
        type: bool
        default: false
        description: Accept connections over the network from clients with a certificate.
      docker_tls_files:
        type: str
        default: ""
        description: Folder on the controller with ca.pem, servers/HOST.pem, servers/HOST-key.pem.
      docker_tls_clients:
        type: str
        default: ca.pem
        description: Name of the file in docker_tls_files that contains the certificate authorities of accepted clients.
      docker_tls_keep:
        type: bool
        default: false
        description: Do not change the certificates on the hosts.
      docker_tls_port:
        type: int
        default: 2376
        description: Port for connections with TLS.
      docker_tls_address:
        type: str
        description: IP address on which the TLS port listens, in addition to 127.0.0.1. Defaults to `cluster_listen_address`; empty for all addresses.
      docker_dns:
        type: list
        elements: str
        description: Name servers for containers. Without any, they use the host's.
      docker_cluster_store:
        type: str
        default: ""
        description: Legacy cluster store for overlay networks without a swarm, such as `consul://127.0.0.1:8500`. Needs Docker 20.10 or older.
      docker_environment:
        type: dict
        default: {}
        description: Environment variables of Docker Engine, such as HTTPS_PROXY.
      docker_start:
        type: bool
        default: true
        description: Start Docker Engine. Set this to false to build a machine image.
      docker_restart:
        type: bool
        default: true
        description: Restart Docker Engine if its configuration has changed since it started.
      docker_daemon_options:
        type: dict
        default: {}
        description: Further settings for daemon.json. They override those of the role.
      docker_supported_systems:
        type: dict
        description: Versions of each distribution that the role installs on.
      docker_supported_architectures:
        type: list
        elements: str
        description: CPU architectures that the role supports.
