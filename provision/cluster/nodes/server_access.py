"""End the access that a cluster has opened on a server: granted SSH keys, and Docker's port."""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress

from provision import grouping
from provision.access.view import Node
from provision.agent.cluster import engine_port, granted_keys
from provision.cluster.cluster import Cluster
from provision.cluster.credentials.grants import Grants
from provision.cluster.steps.caller import progress
from provision.cluster.steps.playbooks import run_playbooks
from provision.cluster.survey.model import NodeSurvey
from provision.errors import MachineError, ProvisionError
from provision.machines import host_keys, ssh_files, ssh_login
from provision.machines.ssh_greeting import fingerprint
from provision.notices import Notice
from provision.transport.session import Sessions

_ACCEPTED_KEY = re.compile(r"^debug1: Server accepts key: .* (SHA256:[\w+/]+)", re.M)
_AGAIN = "fix the cause, then run the same command again"


def remove_granted_keys(
    cluster: Cluster, sessions: Sessions, names: Collection[str], *, keep: Collection[str] = ()
) -> None:
    """Remove granted SSH keys from nodes, except the one with which this workspace logs in.

    Parameters:
        keep: the keys of people who still have access, as ``type base64``.

    Raises:
        MachineError: a node still has such a key.
    """
    view = cluster.view(sessions)

    def remove(node: Node) -> None:
        granted = view.call(node, granted_keys.read, action="read the granted SSH keys")
        keys = [key for key in granted if key not in keep]
        if not keys:
            return
        login = _login_fingerprint(cluster, node.name)
        own = [key for key in keys if login and _fingerprint(key) == login]
        view.call(node, granted_keys.remove, keys, own, action="remove the granted SSH keys")
        if own:
            line = f"the granted SSH key {login} stays, because you log in with it"
            progress(node.name, Notice.note(line))

    _, failures = view.ask_each([node for node in view.nodes if node.name in names], remove)
    if failures:
        raise MachineError(grouping.joined(failures), hint=_AGAIN)


def restore_docker(
    cluster: Cluster, sessions: Sessions, nodes: Sequence[NodeSurvey], *, in_swarm: Collection[str]
) -> None:
    """Restore Docker's configuration, and close its port. Only idle Engines restart.

    Parameters:
        in_swarm: the names of the servers that stay members of a swarm.

    Raises:
        MachineError: that has failed, and people with a grant could still use the port.
    """
    idle = [node.name for node in nodes if _is_idle(node) and node.name not in in_swarm]
    busy = [node.name for node in nodes if node.name not in idle and node.engine != "absent"]
    view = cluster.view(sessions)
    # The playbook removes the record of the port.
    _, failures = view.ask_each(
        [node for node in view.nodes if node.name in busy],
        lambda node: view.call(node, engine_port.close, action="close Docker's TLS port"),
    )
    problems = [
        f"{finding}; `systemctl restart docker.socket docker` on the server closes it"
        for finding in failures
    ]
    for group in filter(None, (idle, busy)):
        variables = {"docker_restart": group is idle}
        try:
            run_playbooks(
                cluster, ["docker_release"], sessions=sessions, variables=variables, limit=group
            )
        except ProvisionError as error:
            problems.append(f"Docker's configuration was not restored: {error.message}")
    people = ", ".join(grant.name for grant in Grants(cluster.store).all())
    if problems and people:
        raise MachineError(f"{people} may still use Docker. {'. '.join(problems)}", hint=_AGAIN)
    for problem in problems:
        progress("", Notice.warning(problem))


def _is_idle(node: NodeSurvey) -> bool:
    is_used = any(entry.is_running and not entry.service for entry in node.containers)
    return node.engine == "running" and not is_used


def _login_fingerprint(cluster: Cluster, name: str) -> str:
    """Return the fingerprint of the key that logs in to a node, or "" if no key does."""
    endpoint = cluster.endpoints[name]
    if cluster.declaration.node(name).is_server and ssh_login.is_installed():
        ssh = ssh_login.UserSsh.of(name, endpoint)
        if accepted := _ACCEPTED_KEY.findall(host_keys.pinned_attempt(ssh, endpoint.host_keys).log):
            return str(accepted[-1])
    if endpoint.key_file:
        with suppress(OSError, ValueError, TypeError):
            return fingerprint(ssh_files.public_key_line(endpoint.key_file.read_text(), ""))
    return ""


def _fingerprint(key: str) -> str:
    with suppress(ValueError, IndexError):  # Somebody may have edited the line.
        return fingerprint(key)
    return ""
