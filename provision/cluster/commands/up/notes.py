"""What a plan says about the project's files: the parts that do not count, and how they would."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.inventories import merged, names, rehearsal, source
from provision.cluster.model.request import MAX_MANAGERS
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.cluster.rehearsal import differences, network, real_servers
from provision.inventory import Inventory
from provision.inventory.rehearsal import Rehearsal

_MANAGER_GROUP = re.compile(r"(?i)manager|master|leader|consul.?server")
_WORKER_GROUP = re.compile(r"(?i)worker|slave|minion|consul.?(client|agent)")
_FOREIGN_GROUP = re.compile(r"(?i)k[38]s|kube")
_SETTING = re.compile(rb"""(?m)^[\s{"']*(docker|consul|swarm|machine)_\w+["']?:""")


def notes(
    cluster: Cluster,
    present: Cluster | None,
    project: ProjectFile | None,
    servers: Rehearsal | None = None,
    *,
    names_absent: bool = True,
) -> list[str]:
    """Return the notes of a plan. ``project`` is the file as the user wrote it."""
    sources = list(merged.read_all(cluster.store, cluster.declaration).values())
    lines = [line for inventory in sources for line in _other_groups(inventory, present)]
    if servers:
        lines += _imitated_servers(cluster, servers)
        lines += differences.absences(servers) if names_absent else ()
        lines += _lacking_docker(cluster, project or ProjectFile())
    if sources:
        lines += _number_of_managers(cluster, present)
    if cluster.declaration.nodes:
        lines += _unused_variables(cluster.project, sources)
    is_adapted = cluster.declaration.inventory_machines and not cluster.declaration.is_rehearsal
    if is_adapted and sources:
        lines += _rehearsal(cluster, sources[0], project or ProjectFile())
    if real_servers.of_cluster(cluster) is not None:
        lines.append(real_servers.CLOSED)
    for variable, text in cluster.declaration.machine_overrides.items():
        lines.append(f"{variable} is {text} for all machines; `-e {variable}=` undoes this")
    if present:
        lines += _lost_settings(present, cluster)
    if cluster.store.imported.exists():
        consul = "Consul's configuration, " if cluster.has_consul else ""
        lines.append(
            f"not compared, because the cluster is imported: {consul}certificates, logins and the "
            "sizes of machines; after a change of nodes, roles or switches, export it again; "
            "only its owner can run `up` and `bootstrap`"
        )
    return lines


def _other_groups(inventory: Inventory, present: Cluster | None) -> Iterator[str]:
    """Say how groups that look like roles can select them."""
    members = inventory.groups_map()
    groups = [str(group) for group, hosts in members.items() if hosts]
    placed = {host for group in names.ROLE_GROUPS for host in members.get(group, ())}
    unplaced = [group for group in groups if placed.isdisjoint(members[group])]
    candidates = [group for group in unplaced if not _FOREIGN_GROUP.search(group)]
    uses_consul_groups = names.CONSUL_SERVERS in groups or names.CONSUL_CLIENTS in groups
    advice = []
    for role, consul_role, pattern in (
        (names.MANAGERS, names.CONSUL_SERVERS, _MANAGER_GROUP),
        (names.WORKERS, names.CONSUL_CLIENTS, _WORKER_GROUP),
    ):
        similar = [group for group in candidates if pattern.search(group)]
        parents = f"{role} and of {consul_role}" if uses_consul_groups else role
        # A group that is defined and empty is the user's choice.
        if similar and role not in inventory.groups:
            advice.append(f"{' and '.join(similar)} among the children of {parents}")
    if advice:
        yield (
            f"only the groups {names.MANAGERS} and {names.WORKERS} select roles; to make yours "
            f"count, list {', and '.join(advice)}"
        )
    elif present is None and not placed and len(inventory.hosts) > 1:
        yield (
            "all hosts of the inventory become nodes; to choose them and their roles, list them in "
            f"{names.MANAGERS} and {names.WORKERS}"
        )


def _number_of_managers(cluster: Cluster, present: Cluster | None) -> Iterator[str]:
    """Warn of a new number of managers that only an inventory can declare."""
    count = len(cluster.declaration.managers)
    if present and len(present.declaration.managers) == count:
        return
    advice = f"list 1, 3, 5 or 7 hosts in {names.MANAGERS}"
    if count > MAX_MANAGERS:
        yield f"{count} managers slow down every change to the swarm and to Consul; {advice}"
    elif count and count % 2 == 0:
        yield f"{count} managers tolerate no more failures than {count - 1}; {advice}"


def _unused_variables(project: ProjectFile, sources: list[Inventory]) -> Iterator[str]:
    """Name the folders beside provision.yaml whose settings only the user's playbooks read."""
    if not project.exists or project.folder is None:
        return
    paths = [Path(inventory.sources[0]) for inventory in sources]
    read_folders = [path if path.is_dir() else path.parent for path in paths]
    if project.folder in read_folders:
        return
    unused = [
        f"{name}/" for name in ("group_vars", "host_vars") if _has_settings(project.folder / name)
    ]
    if not unused:
        return
    if read_folders:
        advice = f"move them to {read_folders[0]}"
    else:
        advice = "list the nodes in hosts.ini there, and name it under `machines` or `servers`"
    yield f"the settings in {' and '.join(unused)} beside {FILE} are not used; {advice}"


def _has_settings(folder: Path) -> bool:
    with suppress(OSError):
        files = (path for path in folder.rglob("*") if path.is_file())
        return any(_SETTING.search(file.read_bytes()) for file in files)
    return False


def _rehearsal(cluster: Cluster, inventory: Inventory, project: ProjectFile) -> Iterator[str]:
    declaration, real_hosts = cluster.declaration, rehearsal.real_hosts(inventory)
    omitted = real_hosts.omissions(project.variables)
    for name in declaration.shared_names & inventory.hosts.keys():
        host = inventory.hosts[name]
        omitted |= real_hosts.omissions(real_hosts.rendered(host, inventory.variables(host)))
    if omitted:
        yield f"replaced or dropped, so as to contact no real host: {', '.join(sorted(omitted))}"
    if declaration.limit not in ("", "all"):
        yield f"only hosts in '{declaration.limit}' become machines; `--limit all` undoes this"


def _lacking_docker(cluster: Cluster, project: ProjectFile) -> Iterator[str]:
    """Say that hosts which are nodes in production are none here."""
    if not project.has_servers_of_machines:
        return
    groups = source.of_cluster(cluster.store, cluster.declaration.rehearsed_inventory).groups_map()
    if not any(groups.get(group) for group in names.ROLE_GROUPS):
        yield (
            f"{FILE} makes all hosts of the inventory nodes, but a rehearsal gives them neither "
            f"Docker nor Consul; to get both, list them in {names.MANAGERS} and {names.WORKERS}"
        )


def _imitated_servers(cluster: Cluster, servers: Rehearsal) -> Iterator[str]:
    for server in servers.imitated:
        if others := [host for host in server.hosts if host != server.name]:
            yield f"{server.name} is also the machine of {grouping.names(others)}"
    yield from network.notes(cluster, servers)


def _lost_settings(present: Cluster, cluster: Cluster) -> Iterator[str]:
    earlier = {node.name: node.inventory_variables for node in present.declaration.nodes}
    nodes_by_settings: dict[str, list[str]] = {}
    for node in cluster.declaration.nodes:
        lost = set(earlier.get(node.name, ())) - set(node.inventory_variables)
        settings = ", ".join(sorted(filter(names.is_setting, lost)))
        if settings:
            nodes_by_settings.setdefault(settings, []).append(node.name)
    for settings, nodes in nodes_by_settings.items():
        yield f"the inventory no longer sets {settings} for {grouping.names(nodes)}"
