"""Everything that the roles install or depend on, and a way to break each.

tests/unit/roles/test_known_parts.py compares these tables with the roles.
"""

from dataclasses import dataclass

from provision.agent.cluster.survey.network import RULES

SYSTEMD = "/etc/systemd/system"


@dataclass(frozen=True)
class Fault:
    """Two scripts for a node. ``undo`` runs only if no check has named a repair."""

    cause: str
    undo: str


def stopped(unit):
    return Fault(f"systemctl stop {unit}", f"systemctl reset-failed; systemctl start {unit}")


def lost(path, unit=""):
    """Take a file away, and restart the unit that has read it."""
    restart = (
        f"; systemctl daemon-reload; systemctl reset-failed; timeout 15 systemctl restart {unit}"
    )
    restart = f"{restart} || true" if unit else ""
    return Fault(
        f"echo {path} >/root/lost-path; mv {path} /root/lost{restart}",
        f"mv /root/lost $(cat /root/lost-path){restart}",
    )


def changed_rules(change):
    return Fault(f"iptables-save >/root/rules; {change}", "iptables-restore </root/rules")


def stopped_units(units):
    return {unit: stopped(unit) for unit in units.split()}


def lost_files(paths, reader=""):
    return {path: lost(path, reader) for path in paths.split()}


NETWORK_FAULTS = {
    "net.ipv4.ip_forward": Fault("sysctl net.ipv4.ip_forward=0", "sysctl net.ipv4.ip_forward=1"),
    "the table nat": changed_rules("iptables -t nat -F"),
    "the table filter": changed_rules("iptables -F; iptables -X"),
    "the chain FORWARD": changed_rules("iptables -F FORWARD; iptables -P FORWARD DROP"),
    "forwarded packets": changed_rules("iptables -t mangle -I FORWARD -j DROP"),
    "port 53": changed_rules("iptables -I INPUT ! -i lo -p udp --dport 53 -j DROP"),
    "port 8500": changed_rules("iptables -I INPUT ! -i lo -p tcp --dport 8500 -j DROP"),
    "/etc/resolv.conf": Fault(
        "cp /etc/resolv.conf /root/lost; cat /etc/dnsmasq.upstream >/etc/resolv.conf",
        "cat /root/lost >/etc/resolv.conf",
    ),
    **stopped_units("dnsmasq.service provision-ports.service"),
    **lost_files(
        f"""/etc/dnsmasq.d/consul /etc/dnsmasq.upstream
        {SYSTEMD}/dnsmasq.service.d/dnsmasq-restart.conf""",
        reader="dnsmasq",
    ),
    **lost_files(RULES, reader="provision-ports"),
}

DOCKER_FAULTS = {
    "docker.service": stopped("docker.socket docker.service"),
    **stopped_units("containerd.service docker.socket"),
    **lost_files(
        f"""/etc/docker/daemon.json /etc/docker/tls/ca.pem
        /etc/docker/tls/cert.pem /etc/docker/tls/key.pem /etc/docker/environment
        {SYSTEMD}/docker.service.d/environment.conf {SYSTEMD}/docker.socket.d/tls.conf""",
        reader="docker.socket docker",
    ),
    **lost_files(
        """/etc/docker/certs.d/*/ca.crt /etc/docker/certs.d/*/client.cert
        /etc/docker/certs.d/*/client.key /usr/sbin/runc"""
    ),
}

CONSUL_FAULTS = {
    **stopped_units("consul.service register-services.service provision-consul-proxy.service"),
    **lost_files(
        f"""/etc/consul.d/consul.hcl /etc/consul.d/join.hcl /etc/consul.d/tls/ca.pem
        {SYSTEMD}/consul.service""",
        reader="consul",
    ),
    **lost_files(
        f"""/usr/local/sbin/register-services /etc/provision/services.token
        {SYSTEMD}/register-services.service""",
        reader="register-services",
    ),
    **lost_files(
        f"/usr/local/sbin/provision-consul-proxy {SYSTEMD}/provision-consul-proxy.service",
        reader="provision-consul-proxy",
    ),
}

MONITORING_FAULTS = {
    **stopped_units(
        """prometheus.service prometheus-node-exporter.service metrics-gate.service
        certificate-expiry.timer provision-swarm-metrics.timer"""
    ),
    **lost_files(
        f"/usr/local/sbin/metrics-gate {SYSTEMD}/metrics-gate.service /etc/prometheus/consul.token",
        reader="metrics-gate",
    ),
    **lost_files(
        f"""/etc/default/prometheus /etc/prometheus/prometheus.yml
        /etc/prometheus/rules/provision.yml {SYSTEMD}/prometheus.service.d/started.conf""",
        reader="prometheus",
    ),
    **lost_files("/etc/default/prometheus-node-exporter", reader="prometheus-node-exporter"),
    **lost_files(
        f"""/usr/local/sbin/certificate-expiry
        {SYSTEMD}/certificate-expiry.service {SYSTEMD}/certificate-expiry.timer""",
        reader="certificate-expiry",
    ),
    **lost_files(
        f"""/usr/local/sbin/swarm-metrics /usr/local/lib/provision/service_state.py
        {SYSTEMD}/provision-swarm-metrics.service {SYSTEMD}/provision-swarm-metrics.timer""",
        reader="provision-swarm-metrics",
    ),
}

FAULTS = NETWORK_FAULTS | DOCKER_FAULTS | CONSUL_FAULTS | MONITORING_FAULTS
"""Each table has a file of tests in parts/."""

NOT_BROKEN = {
    "read only during an installation": """/etc/apt/* /usr/share/keyrings/* /var/cache/*
        /etc/docker/provision-fallback /var/lib/provision/* /usr/local/lib/consul-file*""",
    "only on Consul servers, for which matrix.py has faults": """/etc/consul.d/tls/cert.pem
        /etc/consul.d/tls/key.pem""",
    "only with a downloaded Consul; `status` reports a node that lacks it": "/usr/local/bin*",
    "only with systemd-resolved, which containers do not ask": """systemd-resolved.service
        /etc/systemd/resolved.conf.d/*""",
    "only on servers, where it orders the boot": f"{SYSTEMD}/docker.service.d/cluster-address.conf",
    "only from Consul 1.15 on; test_use.py has a blocked service": "*/00-provision-token.hcl",
    "runs only when its timer fires": "certificate-expiry.service",
    "lets people log in": "*/.ssh/authorized_keys",
}
"""Patterns of the units and files that have no fault here, by the reason."""

SETTINGS = {
    "/etc/docker/daemon.json": """docker_log_max_size docker_log_max_file docker_registry_mirrors
        docker_insecure_registries docker_metrics_address docker_dns docker_cluster_store
        docker_daemon_options""",
    "/etc/docker/tls/ca.pem": "docker_tls_files docker_tls_clients docker_tls_keep",
    f"{SYSTEMD}/docker.socket.d/tls.conf": "docker_tls docker_tls_port docker_tls_address",
    "/etc/docker/environment": "docker_environment",
    "docker.service": "docker_start docker_restart",
    "/etc/consul.d/consul.hcl": """consul_datacenter consul_data_dir consul_gossip_key consul_secure
        consul_acl_seed consul_https_address consul_https_port consul_ui consul_raft_multiplier
        consul_prometheus_retention consul_statsd_address consul_server_rejoin_age_max
        consul_log_level consul_extra_config""",
    "/etc/consul.d/tls/ca.pem": "consul_tls_files",
    "provision-consul-proxy.service": "consul_containers",
    "consul.service": "consul_restart",
    "register-services.service": "consul_services",
    "/etc/dnsmasq.d/consul": "consul_dns consul_dns_container_address",
    "metrics-gate.service": "monitoring_port monitoring_allow",
    "/etc/default/prometheus": "monitoring_host monitoring_prometheus_address monitoring_retention",
    "/etc/prometheus/prometheus.yml": "monitoring_interval monitoring_alertmanagers",
    "/etc/prometheus/rules/provision.yml": """monitoring_certificate_days monitoring_leader_changes
        monitoring_backup_hours""",
    "/etc/docker/certs.d/*/ca.crt": "registry_tls_files registry_host registry_port",
}
"""The options of the roles, by the fault that takes their effect away."""

OTHER_SETTINGS = {
    "selects what is installed": """docker_source docker_cluster_source docker_cluster_version
        docker_version docker_repository_url docker_cluster_repository_url
        docker_extra_packages docker_python_sdk docker_supported_systems
        docker_supported_architectures consul_source consul_version consul_default_version
        consul_remembered consul_release_url consul_checksums consul_signing_key consul_file
        consul_supported_systems consul_supported_architectures probe_image""",
    "limits a wait": "consul_wait swarm_wait",
    "is part of the swarm's state, for which matrix.py has faults": """swarm_advertise_address
        swarm_listen_address swarm_data_path_address swarm_autolock swarm_certificate_hours
        swarm_task_history swarm_drain_managers swarm_availability swarm_default_addr_pool
        swarm_subnet_size swarm_data_path_port swarm_mtu swarm_node_labels swarm_networks
        registry_node registry_image registry_service registry_volume""",
    "lets people log in": "access_keys access_user",
}
