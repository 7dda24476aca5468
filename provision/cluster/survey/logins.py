"""Explain refused logins that `up` cannot repair."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from provision.access import repairs
from provision.access.view import Finding
from provision.cluster.cluster import Cluster
from provision.cluster.survey.node_faults import NodeStatus
from provision.errors import MachineError
from provision.machines.composite import machine_driver

_ALLOW_ROOT = (
    'sed -i "s/^ *PermitRootLogin.*/PermitRootLogin prohibit-password/I" '
    "/etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf 2>/dev/null; systemctl reload ssh"
)


def refused_logins(cluster: Cluster, nodes: Sequence[NodeStatus]) -> Iterator[Finding]:
    """Yield a finding per node. Somebody has closed that login, so provision does not open it."""
    for node in nodes:
        driver, user = machine_driver(cluster.driver, node.name), cluster.endpoints[node.name].user
        way = repairs.by_hand(
            f"log in as another user or on its console, and let {user} log in with the key again: "
            "see PermitRootLogin and AllowUsers in sshd_config, and authorized_keys"
        )
        if refuses_root := getattr(driver, "refuses_root", None):
            container = cluster.spec.instance_name(node.name)
            with suppress(MachineError):
                if not refuses_root(container):
                    continue  # `up` authorizes the key again.
                command = ("docker", "exec", container, "sh", "-c", _ALLOW_ROOT)
                way = repairs.Repair(command, "let root log in with keys again")
        ways = [way]
        if not cluster.declaration.node(node.name).is_server:
            ways.append(
                repairs.by_hand(
                    "run `provision up -e ansible_user=USER` for a user with the key and sudo"
                )
            )
        yield Finding(node.name, f"refuses the login of {user}", choices=tuple(ways), is_cause=True)
