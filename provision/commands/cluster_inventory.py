"""Give the playbooks that users run on a cluster the same inventory as provision's own."""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision.cluster.inventories import passwords, vaults
from provision.commands.isolation import fetched_files, isolation_of, stands_in_for_hosts
from provision.errors import DataError, ProvisionError, UsageError
from provision.invocation.invocation import DEFAULT_CLUSTER, Invocation
from provision.printing import echo
from provision.terminal import clean
lazy from provision.cluster.cluster import Cluster, no_such_cluster
lazy from provision.cluster.inventories import (
    description,
    merged,
    overlay,
    roles,
    source,
    unchanged,
)
lazy from provision.cluster.inventories.whole import add_other_hosts, follow_order
lazy from provision.cluster.model.declaration import Declaration
lazy from provision.cluster.project.project_file import is_same_inventory, read_project_file
lazy from provision.cluster.rehearsal import controller
lazy from provision.cluster.rehearsal.differences import reasons
lazy from provision.cluster.rehearsal.logins_watch import watching
lazy from provision.inventory import Inventory, load_inventory
lazy from provision.inventory.rehearsal import Rehearsal
lazy from provision.inventory.vault import Vault
lazy from provision.invocation.ansible_cfg import AnsibleSettings
lazy from provision.machines import places
lazy from provision.machines.store import ClusterStore
lazy from provision.playbook.model import Play, Playbook, walk
lazy from provision.report.record import Recorder
lazy from provision.resources import shipped_collection
lazy from provision.runner.events import RunFinished, Subscriber
lazy from provision.runner.files.fetched import FetchedFiles
lazy from provision.runner.options import RunOptions
lazy from provision.runner.task.consul_token import MODULES

_NAMED_HOSTS = 20


@dataclass(frozen=True, slots=True)
class WholeInventory:
    """How a run on a cluster of servers sees the hosts of the user's inventory that are no nodes.

    Parameters:
        as_written: the user's inventory also decides the groups of roles and the user of tasks.
            Otherwise the cluster does, as for provision's own playbooks.
        job_sources: the inventory in ansible.cfg, if a drift job checks its other hosts, too.
        settings: the arguments of ``load_inventory`` for these sources.
    """

    as_written: bool
    job_sources: Sequence[str] = ()
    settings: Mapping[str, Any] = field(default_factory=dict)


def default_sources(options: Invocation) -> list[str]:
    """Return the inventory for commands without -i.

    With --cluster, this is the cluster's inventory. Otherwise the inventory in ansible.cfg has
    priority, except over a rehearsal, whose real hosts it may name. Without a cluster, the list is
    empty, and only localhost is available.

    Raises:
        UsageError: the cluster named by --cluster does not exist.
    """
    if not options.named:
        configured_sources = options.ansible.get("inventory")
        if configured_sources and not _has_priority(options, configured_sources):
            return list(configured_sources)
        if options.cluster not in ClusterStore.names(options.workspace):
            error = no_such_cluster(options.store)
            echo(f"[WARNING]: {error}, so only localhost is available", error=True)
            echo(f"hint: {error.hint}, or use -i to select an inventory", error=True)
            return []
    store = options.store
    platforms = [*map(str, store.directory.glob(places.PLATFORMS_FILE))]
    if platforms and not store.state_file.exists():
        return platforms
    cluster = Cluster.open_for_playbooks(options.workspace, options.cluster)
    return [str(cluster.store.inventory), *platforms]


def _has_priority(options: Invocation, configured: Sequence[str]) -> bool:
    """Return whether the cluster's inventory replaces the one in ansible.cfg."""
    return has_inventory_machines(options) or is_drift_job(options, configured)


def configured_inventory(
    options: Invocation,
    sources: Sequence[str],
    vault: Vault | None = None,
    whole: WholeInventory | None = None,
) -> Inventory:
    """Read an inventory with the settings in ansible.cfg. Raises InventoryError."""
    vault = vault or options.passwords.for_vault(str(Path.cwd()))
    return load_completed(sources, options.ansible, vault, whole)


def load_completed(
    sources: Sequence[str],
    configured: AnsibleSettings,
    vault: Vault | None,
    whole: WholeInventory | None = None,
    **options: Any,
) -> Inventory:
    """Return the inventory of a command. A rehearsal's sources stand for the user's inventory.

    Parameters:
        whole: see ``add_users_inventories``.
        options: more arguments of ``load_inventory``.
    """
    options = {"vault": vault, **configured.for_inventory, **options}
    clusters = {text: _rehearsal_at(text) for text in sources}
    cluster = next(filter(None, clusters.values()), None)
    if cluster is None:
        inventory = load_inventory(sources, **options)
        add_users_inventories(
            inventory, whole and replace(whole, settings=configured.for_inventory)
        )
        return inventory
    source.require_rehearsed(cluster.store, cluster.declaration)
    path = cluster.declaration.rehearsed_inventory
    given = passwords.current()
    inventory = load_inventory([path if clusters[text] else text for text in sources], **options)
    given.vault = given.vault or inventory.vault
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    machines = cluster.as_machines()
    unchanged.lead_to_machines(inventory, rehearsal, machines.targets(), machines.endpoints)
    unchanged.add_clusters_variables(inventory, cluster.inventory())
    return inventory


def _cluster_at(source: str) -> Cluster | None:
    """Return the cluster whose inventory file this is."""
    path = Path(os.path.realpath(source))
    if path.name != places.INVENTORY or not path.with_name("state.json").is_file():
        return None
    workspace, name = path.parents[2], path.parent.name
    if places.cluster_folder(workspace, name) != path.parent:
        return None
    try:
        return Cluster.open_for_playbooks(workspace, name)
    except DataError:  # Playbooks may be the way to look at a cluster with a damaged state.
        return None


def _rehearsal_at(source: str) -> Cluster | None:
    """Return the rehearsal whose inventory file this is."""
    cluster = _cluster_at(source)
    return cluster if cluster and cluster.declaration.rehearsed_inventory else None


def add_users_inventories(inventory: Inventory, whole: WholeInventory | None = None) -> None:
    """Complete the inventory of a cluster with the inventories from which `up` has read it.

    Parameters:
        whole: without it, the inventory has only the nodes.

    Raises:
        ProvisionError: one of them is lost, is not valid, or cannot be decrypted.
    """
    if len(inventory.sources) > 1:  # The user has chosen the other hosts with -i.
        whole = None
    for cluster in filter(None, map(_cluster_at, inventory.sources)):
        _complete(inventory, cluster, whole)


def _complete(inventory: Inventory, cluster: Cluster, whole: WholeInventory | None) -> None:
    given = passwords.current()
    given.vault = given.vault or inventory.vault
    cluster.set_connections(inventory)
    if not cluster.store.imported.exists():
        _merge(inventory, cluster, cluster.declaration, whole)
        return
    try:
        _merge(inventory, cluster, _with_projects_inventories(cluster), whole)
    except ProvisionError as error:  # A guest may have access to the nodes, but not to the vault.
        warning = f"[WARNING]: continuing without the project's inventory: {error.message}"
        echo(clean(warning), error=True)


def _merge(
    inventory: Inventory, cluster: Cluster, declaration: Declaration, whole: WholeInventory | None
) -> None:

    sources = merged.read_all(cluster.store, declaration)
    if whole is None or not sources or declaration.inventory_machines:
        merged.add_to(inventory, cluster.store, declaration, sources)
        if whole and sources:
            follow_order(inventory, list(sources.values()), keeps_roles=not whole.as_written)
        return
    declared_nodes = {host.name for source in sources.values() for host in roles.members(source)}
    if whole.job_sources:
        configured = load_inventory(
            whole.job_sources, vault=inventory.vault, strict=False, **whole.settings
        )
        sources = dict.fromkeys(sources, configured)
    merged.add_to(inventory, cluster.store, declaration, sources, keeps_become=whole.as_written)
    other_hosts = add_other_hosts(
        inventory, list(sources.values()), keeps_roles=not whole.as_written
    )
    # A job has no login for a server that `up` has yet to adopt, which its plan shows as drift.
    inventory.left_out = other_hosts & declared_nodes if whole.job_sources else other_hosts
    for node in declaration.nodes:
        if node.inventory in sources and node.name not in sources[node.inventory].hosts:
            warning = (
                f"[WARNING]: {node.name} is no longer in {node.inventory}, but stays in `groups` "
                f"until you run `provision node remove {node.name}`"
            )
            echo(clean(warning), error=True)


def report_other_hosts(options: Invocation, whole: WholeInventory, finished: RunFinished) -> None:
    """Name the hosts that a run has left out, or that a drift job has not reached."""
    if finished.left_out and is_rehearsal(options):
        hosts = _some_of(finished.left_out)
        echo(f"left out, because only a play that names it may change {hosts}", error=True)
    elif finished.left_out:
        echo(
            f"left out, because they are no nodes of cluster '{options.cluster}': "
            f"{_some_of(finished.left_out)}\n"
            "hint: select their inventory with -i instead of the cluster to run on them, too",
            error=True,
        )
    if not whole.job_sources:
        return
    nodes = {node["name"] for node in _stored_nodes(options)}
    unreachable = [
        name for name, tally in finished.recap.items() if tally.unreachable and name not in nodes
    ]
    if unreachable:
        echo(
            f"not compared, because the job cannot reach them: {_some_of(unreachable)}\n"
            "hint: the export has a login only for the nodes; give the job the inventory's login, "
            "or add `--limit swarm_managers,swarm_workers` to the playbook's arguments",
            error=True,
        )


def _some_of(hosts: Sequence[str]) -> str:
    others = len(hosts) - _NAMED_HOSTS
    return clean(", ".join(hosts[:_NAMED_HOSTS]) + (f" and {others} more" if others > 0 else ""))


def _with_projects_inventories(cluster: Cluster) -> Declaration:
    """Give an imported cluster the inventories that this folder's provision.yaml names for it."""
    file, declaration = read_project_file(Path.cwd()), cluster.declaration
    if (file.name or DEFAULT_CLUSTER) != cluster.name:
        return declaration
    destinations = {endpoint.destination for endpoint in cluster.endpoints.values()}
    for text in file.sources:
        if _is_lost_inventory(text, destinations):
            warning = f"[WARNING]: continuing without the inventory {text}, which does not exist"
            echo(clean(warning), error=True)
    paths: dict[str, str] = {}
    for path in file.inventories:
        paths |= dict.fromkeys(source.of_cluster(cluster.store, path).hosts, path)
    nodes = (replace(node, inventory=paths.get(node.name, "")) for node in declaration.nodes)
    return declaration.with_nodes(nodes)


def _is_lost_inventory(text: str, destinations: Collection[str]) -> bool:
    """Return whether an entry of ``servers`` is neither a file nor one of the cluster's servers."""
    if Path(text).exists() or "@" in text or "=" in text:
        return False
    return not any(text in destination for destination in destinations)


def has_inventory_machines(options: Invocation) -> bool:
    """Return whether the selected cluster exists, and has the machines of an inventory."""
    return any(node.get("is_inventory_machine") for node in _stored_nodes(options))


def is_rehearsal(options: Invocation) -> bool:
    """Return whether the selected cluster exists, and was created with --rehearse."""
    return bool(_stored_declaration(options).get("is_rehearsal"))


def rehearsed_inventory(options: Invocation, sources: Sequence[str]) -> str | None:
    """Return the inventory that a command rehearses, or None if it can reach other hosts.

    Parameters:
        sources: the values of -i, which replace the selected cluster.
    """
    if sources:
        cluster = next(filter(None, map(_rehearsal_at, sources)), None)
        return vaults.rehearsed_inventory(cluster.store) if cluster else None
    if not is_rehearsal(options):
        return None
    return vaults.rehearsed_inventory(options.store)


def guarded(inventory: Inventory, playbooks: Sequence[Playbook]) -> AbstractContextManager[None]:
    """Keep this machine from the servers during a block, if machines stand for them."""
    isolation = isolation_of(inventory) if inventory.confined_to is not None else None
    if isolation is None:
        return nullcontext()

    folder = isolation.folder
    cluster = Cluster.open_for_playbooks(folder.parents[1], folder.name)
    folders = [play.file.parent for playbook in playbooks for play in playbook.plays]
    return controller.guarded(cluster, inventory.rehearsal, folders)


@contextmanager
def rehearsal_hints(rehearsal: Rehearsal) -> Iterator[Subscriber]:
    """Yield a subscriber for a run, and then name the failures that the rehearsal has caused."""
    recorder = Recorder()
    yield recorder
    for reason in reasons(rehearsal, recorder):
        echo(clean(f"hint: {reason}"), error=True)


def rehearsal_logins(
    rehearsal: Rehearsal, playbooks: Sequence[Path], options: RunOptions
) -> AbstractContextManager[object]:
    """Return a context for a run that adds its first logins, and follows sshd afterwards."""
    cluster = Cluster.open_for_playbooks(rehearsal.folder.parents[1], rehearsal.folder.name)
    return watching(cluster, rehearsal, playbooks, options)


def rehearsals_files(options: Invocation, inventory: Inventory) -> FetchedFiles | None:
    """Return the value of ``RunOptions.rehearsal``."""
    if not stands_in_for_hosts(options, inventory):
        return None
    return fetched_files(inventory, options.ansible)


def is_drift_job(options: Invocation, sources: Sequence[str]) -> bool:
    """Return whether these are the hosts of a cluster for which the job has only an export."""
    if not os.environ.get("PROVISION_ACCESS"):
        return False
    cluster = _following_cluster(options, sources)
    return cluster is not None and cluster.store.imported.exists()


def job_sources(options: Invocation, given: Sequence[str]) -> Sequence[str]:
    """Return the inventory in ansible.cfg if a drift job runs on it, with the export's logins.

    Parameters:
        given: the values of -i.
    """
    if given or options.named:
        return ()
    configured = options.ansible.get("inventory") or ()
    return configured if is_drift_job(options, configured) else ()


def needs_clusters_roles(
    whole: WholeInventory, inventory: Inventory, playbooks: Sequence[Playbook]
) -> bool:
    """Return whether the shipped roles would run on nodes with the groups of another inventory."""
    if whole.job_sources or not inventory.is_arranged:
        return False
    return any(_uses_shipped_role(play) for playbook in playbooks for play in playbook.plays)


def add_clusters_settings(
    options: Invocation, inventory: Inventory, playbooks: Sequence[Playbook]
) -> None:
    """Complete the inventory of a cluster's servers, if playbooks run the shipped roles on them.

    Without the cluster's certificates and settings, these roles would undo what `up` has done.
    Other playbooks get the inventory as it is, because their roles may use the same names.
    Only their Consul modules get the cluster's tokens.
    """
    plays = [play for playbook in playbooks for play in playbook.plays]
    uses_roles = any(map(_uses_shipped_role, plays))
    if not uses_roles and not any(map(_uses_consul, plays)):
        return
    if inventory.rehearsal and uses_roles:
        _add_rehearsals_settings(inventory, inventory.rehearsal)
    elif cluster := _following_cluster(options, inventory.sources):
        given = passwords.current()
        given.vault = given.vault or inventory.vault
        if cluster.store.imported.exists():
            cluster.declaration = _with_projects_inventories(cluster)
        if not uses_roles:
            inventory.consul = cluster.inventory().consul
            return
        if missing := sorted(cluster.endpoints.keys() - inventory.hosts.keys()):
            options.warn(
                f"the inventory lacks {', '.join(missing)}; add `--cluster {cluster.name}` and "
                "omit -i, so that the shipped roles know all nodes"
            )
        overlay.add_settings(inventory, cluster.inventory())


def _add_rehearsals_settings(inventory: Inventory, rehearsal: Rehearsal) -> None:

    cluster = _rehearsal_at(str(rehearsal.folder / places.INVENTORY))
    if cluster and cluster.nodes:
        overlay.add_rehearsals_settings(inventory, cluster.inventory())


def _uses_consul(play: Play) -> bool:

    return any(task.action in MODULES for section in play.sections for task in walk(section))


def _uses_shipped_role(play: Play) -> bool:

    folder = shipped_collection().resolve()
    paths = [play.file, *(role.path for role in play.roles)]
    if any(path.resolve().is_relative_to(folder) for path in paths):
        return True
    tasks = (task for section in play.sections for task in walk(section))
    includes = (str(task.args) for task in tasks if task.action == "include_role")
    return any("provision.cluster." in arguments for arguments in includes)


def _following_cluster(options: Invocation, sources: Sequence[str]) -> Cluster | None:
    """Return the selected cluster if its servers are the hosts of one of these inventories."""
    try:
        cluster = Cluster.open_for_playbooks(options.workspace, options.cluster)
        followed = [node.inventory for node in cluster.declaration.nodes if node.inventory]
        if cluster.store.imported.exists() and options.cluster == options.default:
            followed = options.file.inventories
    except ProvisionError:  # A playbook with an inventory of its own needs no cluster.
        return None
    if cluster.declaration.inventory_machines:  # A rehearsal's settings are not for real hosts.
        return None
    is_followed = any(is_same_inventory(path, source) for path in followed for source in sources)
    return cluster if is_followed else None


def _stored_nodes(options: Invocation) -> list[dict[str, Any]]:
    declaration = _stored_declaration(options)
    return [*declaration.get("nodes", ()), *declaration.get("plain_machines", ())]


def _stored_declaration(options: Invocation) -> Mapping[str, Any]:
    try:
        state = options.store.read()
    except ProvisionError:  # A playbook with an inventory of its own needs no cluster.
        return {}
    return state.declaration if state else {}


def refuse_real_hosts(options: Invocation, inventory: Inventory) -> None:
    """Raise UsageError if --cluster names a rehearsal, but -i replaces its inventory."""
    if options.named and inventory.confined_to is None and has_inventory_machines(options):
        raise UsageError(
            f"-i would lead away from the machines of cluster '{options.named}', to real hosts",
            hint="omit -i to run on the machines, which have the groups and variables of their "
            "inventory; or omit --cluster and PROVISION_CLUSTER",
        )
