"""Judge how a node's Docker Engine is configured, and by whom.

The role docker decides what it would merge and what conflicts. This file runs that comparison
before anything changes, also on servers that are in no inventory yet.
"""

from collections.abc import Iterator
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.node_variables import HIDDEN, declared_variables, hide, vault_texts
from provision.cluster.project.project_roles import copies_for
from provision.cluster.survey import swarm
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import ProvisionError, UsageError
from provision.located import load_yaml
from provision.resources import resource
from provision.terminal import clean
lazy from provision.templating.templar import Templar

_CERTIFICATES = tuple(f"/etc/docker/tls/{name}.pem" for name in ("ca", "cert", "key"))
_COPY = "/etc/docker/daemon.json.before-provision"


def request(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return the program and the input with which the role compares a node's configuration."""
    copies = copies_for(cluster.store, cluster.project.folder)
    role = copies.get("docker") or resource("playbooks", "roles", "docker")
    variables = {
        **load_yaml(role / "defaults" / "main.yml"),
        "docker_tls": True,  # `up` sets it when it issues the certificates.
        "cluster_no_proxy": "localhost,127.0.0.1",  # A new cluster has no inventory yet.
        **load_yaml(role / "vars" / "main.yml"),
        **declared_variables(cluster, node),
        "role_path": str(role),
        "inventory_hostname": node,
        "group_names": ["swarm_workers"],
        # Only the cluster store depends on the version, and it needs this one.
        "docker_installed_version": "20.10",
        "docker_certificate_files": dict.fromkeys(_CERTIFICATES),
    }
    templar = Templar()
    scope = templar.scope(variables, search=[role])
    try:
        program, modules, settings = (
            templar.render(variables[name], scope)
            for name in ("docker_program", "docker_modules", "docker_request")
        )
    except ProvisionError:  # A variable needs facts. The role checks before it writes, too.
        return {}
    message = {"modules": modules, "action": "check", "request": settings}
    return {"program": program[-1], "input": message}


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if a Docker or a swarm on the nodes cannot be adopted without harm."""
    lines = [
        f"\n  {node.name}: {clean(text)}"
        for node in _declared(cluster, survey)
        for text in _conflicts(cluster, node)
    ]
    if lines:
        raise UsageError(
            f"nothing was changed, because Docker's configuration has conflicts:{''.join(lines)}",
            hint="make these changes on the nodes, then run the same command again",
        )
    swarm.refuse(cluster, survey)


def changes(cluster: Cluster, survey: Survey) -> Iterator[Change]:
    """Yield the settings that change with their old and new values, and the restarts."""
    yield from swarm.changes(cluster, survey)
    for node in _declared(cluster, survey):
        if node.engine == "absent":
            continue
        if node.is_new and (remarks := list(_adoption(node))):
            yield Change("adopt", node.name, f"its Docker: {'; '.join(remarks)}")
        rows = _rows(node, "settings")
        secrets = vault_texts(cluster, node.name, "docker_") if rows else set()
        for row in rows:
            match row:
                case [str(name), old, new] if not name.startswith("tls") or not node.is_new:
                    if HIDDEN in (hide(old, secrets), hide(new, secrets)) and secrets:
                        old, new = (None if value is None else HIDDEN for value in (old, new))
                    details = clean(f"{name}: {_text(old)} -> {_text(new)}")
                    yield Change("configure", node.name, details, setting=name, old=old, new=new)
        if _needs_restart(cluster, node):
            yield Change("restart", node.name, "restart Docker", program="docker")


def _declared(cluster: Cluster, survey: Survey) -> list[NodeSurvey]:
    return [node for node in survey.nodes.values() if node.name in cluster.declaration.names]


def _rows(node: NodeSurvey, key: str) -> list[Any]:
    rows = node.docker.get(key)
    return rows if isinstance(rows, list) else []


def _needs_restart(cluster: Cluster, node: NodeSurvey) -> bool:
    # The role has compared its files before the node got its listen address.
    endpoint, old = cluster.endpoints.get(node.name), node.network.get("listen")
    new = endpoint.listen_address if endpoint else ""
    is_rebound = bool(new and (old or node.is_new) and new != old)
    return node.engine == "running" and (is_rebound or bool(node.docker.get("files")))


def _conflicts(cluster: Cluster, node: NodeSurvey) -> Iterator[str]:
    yield from map(str, _rows(node, "conflicts"))
    if node.is_new and _needs_restart(cluster, node):
        for container in node.containers:
            if container.is_temporary and container.is_running and not container.service:
                yield (
                    f"The restart of Docker would delete the container {container.name}, which "
                    "was started with --rm. Wait until it ends, or run it without that option."
                )


def _adoption(node: NodeSurvey) -> Iterator[str]:
    if node.docker.get("is_original") and node.docker.get("settings"):
        yield f"keeps its settings, with a copy in {_COPY}"
    if isinstance(port := node.docker.get("new_port"), int) and port:
        yield f"opens port {port} for clients with the cluster's certificate"


def _text(value: object) -> str:
    if value is None:
        return "not set"
    if isinstance(value, list):
        return f"[{', '.join(map(str, value))}]"
    return str(value).lower() if isinstance(value, bool) else str(value)
