"""The groups and variables of an inventory that have a meaning for a cluster."""

from collections.abc import Iterable

MANAGERS, WORKERS = "swarm_managers", "swarm_workers"
CONSUL_SERVERS, CONSUL_CLIENTS = "consul_servers", "consul_clients"
ROLE_GROUPS = (MANAGERS, WORKERS, CONSUL_SERVERS, CONSUL_CLIENTS)

LOGIN_PASSWORDS = frozenset({"ansible_password", "ansible_ssh_password", "ansible_ssh_pass"})
BECOME_PASSWORDS = frozenset(
    {"ansible_become_password", "ansible_become_pass", "ansible_sudo_pass", "ansible_su_pass"}
)
PASSWORDS = LOGIN_PASSWORDS | BECOME_PASSWORDS

SERVER_OPTIONS = {
    "cluster_address": "cluster-address",
    "cluster_listen_address": "listen-address",
    "cluster_fingerprint": "fingerprint",
}
"""Maps variables to options of the static driver."""

SWITCHES = {
    "consul_enabled": "has_consul",
    "consul_secure": "insecure_consul",
    "swarm_autolock": "autolock",
    "swarm_drain_managers": "drain_managers",
}
"""Maps variables to the fields of the declaration that `up` sets from them."""

AVAILABILITY = "swarm_availability"
LABELS = "swarm_node_labels"

KEPT_BY_SWARM = (LABELS, "swarm_certificate_hours", "swarm_task_history")
"""The settings that stay in the swarm without their variables, unless the role undoes them."""

GENERATED = frozenset(
    {
        "consul_acl_seed",
        "consul_gossip_key",
        "consul_remembered",
        "consul_tls_files",
        "docker_tls",
        "docker_tls_clients",
        "docker_tls_files",
        "registry_tls_files",
    }
)
"""The secrets and certificates that a cluster creates and rotates itself."""

DECLARED = frozenset({*SERVER_OPTIONS, *SWITCHES, AVAILABILITY})
"""The variables that `up` stores in the declaration."""

ROLES = ("docker", "consul", "swarm", "monitoring", "registry")


def is_setting(name: str) -> bool:
    """Return whether the shipped roles or the commands may read an inventory's variable."""
    is_known = name.partition("_")[0] in ROLES or name in ("cluster_no_proxy", "drills")
    return is_known and name not in GENERATED and name not in DECLARED


def recorded(variables: Iterable[str]) -> tuple[str, ...]:
    """Return the names for ``DeclaredNode.inventory_variables``."""
    return tuple(sorted({str(name) for name in variables if is_setting(name) or name in PASSWORDS}))
