"""`provision cluster import`: use a cluster that another workspace manages, or take it over.

Only the home workspace, which exported the cluster, can change its nodes and machines. Other
workspaces therefore treat all its machines as existing servers.
"""

import dataclasses
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing import origin as origins
from provision.cluster.commands.sharing import routes, sealed, settings
from provision.cluster.commands.sharing.exporting import CLUSTER_KEY, Bundle
from provision.cluster.commands.sharing.ssh_keys import find_private_key
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.declaration import DeclaredNode, with_each_node
from provision.cluster.project.project_links import linked
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.ownership import announce_home
from provision.cluster.steps.step import Reach, Step
from provision.errors import UsageError
from provision.located import dump_data
from provision.machines.driver import SERVER_DRIVER, Endpoint
from provision.machines.state import ClusterState
from provision.machines.static import StaticDriver
from provision.machines.store import ClusterStore

_GUEST_VARIABLES = "docker_tls.yml"
_HOME_ONLY = (
    "grants/",
    "host_vars/",
    "tls/spare/",
    "tls/clients.pem",
    "consul/servers/",
    "registry/",
)


@dataclass(frozen=True, slots=True)
class Imported:
    """The result of an import.

    Parameters:
        keyless: machines for which the import has no SSH key, so that ssh selects one.
        people: the people with access to a cluster that was taken over.
        without_proxy: servers that the exporter reaches with a ProxyCommand, which is not imported,
            and for which this user's ssh has no proxy.
        unreviewed: the files with settings that are not applied until the user has reviewed them.
    """

    cluster: Cluster
    bundle: Bundle
    keyless: Sequence[str]
    people: Sequence[str] = ()
    without_proxy: Sequence[str] = ()
    unreviewed: Sequence[Path] = ()


def import_cluster(
    workspace: Path,
    text: str,
    passphrase: str,
    *,
    ssh_key: Path | None = None,
    take_over: bool = False,
    expected: str | None = None,
) -> Imported:
    """Import an exported cluster.

    Parameters:
        ssh_key: the private key for logins, if the export has none.
        take_over: make this workspace the cluster's home, so that it manages the machines.
        expected: the name that the cluster must have.

    Raises:
        UsageError: the passphrase is wrong, another cluster has this name, or the export cannot be
            taken over.
        DataError: the text is damaged or not an export.
    """
    bundle = Bundle.load(sealed.unseal(text, passphrase))
    name = bundle.state.cluster
    if expected is not None and expected != name:
        raise UsageError(f"this is cluster '{name}', not '{expected}'")
    if take_over and bundle.origin.person:
        raise UsageError(
            f"the export only contains {bundle.origin.person}'s access to cluster '{name}', so the "
            "cluster cannot be taken over",
            hint="use an export that was created without --for",
        )
    if ssh_key is not None and not ssh_key.is_file():
        raise UsageError(f"the private key {ssh_key} does not exist")

    def plan(execution: Execution) -> list[Step[None]]:
        execution.cleanup.enter_context(linked(execution.store))
        _refuse_overwrite(execution.store, bundle, take_over=take_over)
        if take_over:
            _require_keys(execution.store, bundle)
        return [_Import(execution.store, bundle, ssh_key, take_over)]

    imported: Imported = execute(workspace, name, plan)
    return imported


def _require_keys(store: ClusterStore, bundle: Bundle) -> None:
    exported = {store.directory / path for path in bundle.files}
    for files in (docker_tls.TlsFiles.of(store), consul_tls.files_of(store)):
        certificate, key = files.authority
        if certificate in exported and key not in exported and not key.exists():
            raise UsageError(
                f"cluster '{store.name}' cannot be taken over, because the export lacks the key "
                f"{key.relative_to(store.directory)}",
                hint="use another export, or run `provision cluster reclaim`",
            )


def announce(cluster: Cluster) -> list[str]:
    """Finish a takeover, and return the nodes that did not answer. This needs the saved cluster."""
    return list(execute(cluster.store.root, cluster.name, lambda _: [_Announce()]))


@dataclass(frozen=True, slots=True)
class _Import(Step[None]):
    store: ClusterStore
    bundle: Bundle = dataclasses.field(repr=False)
    ssh_key: Path | None
    take_over: bool

    reach = Reach.WORKSPACE

    def describe(self) -> str:
        return f"{'take over' if self.take_over else 'import'} cluster {self.bundle.state.cluster}"

    def run(self, _: None, /) -> Imported:
        save = _take_over if self.take_over else _import_as_guest
        return save(self.store, self.bundle, self.ssh_key)


class _Announce(Step[Operation]):
    reach = Reach.OWNERSHIP
    disturbs = False

    def describe(self) -> str:
        return "tell the nodes that this workspace manages them"

    def run(self, operation: Operation, /) -> list[str]:
        return announce_home(operation.cluster)


def _import_as_guest(store: ClusterStore, bundle: Bundle, ssh_key: Path | None) -> Imported:
    _clear(store)
    origins.write(store, bundle.origin)
    for path, text in bundle.files.items():
        if not _is_home_only(path):
            store.write_file(store.directory / path, text)
    # Playbooks that use this inventory must not replace the certificates on the nodes.
    tls_variables = dump_data({"docker_tls": True, "docker_tls_keep": True})
    store.write_file(store.secrets.with_name(_GUEST_VARIABLES), tls_variables)
    if bundle.origin.person and ssh_key is None:
        if CLUSTER_KEY in bundle.files:
            ssh_key = store.private_key
        else:
            ssh_key = find_private_key(bundle.ssh_keys, Path.home() / ".ssh")
    state = _as_servers(bundle.state)
    return _save(
        store, bundle, state, ssh_key, everywhere=bool(bundle.origin.person), are_servers=True
    )


def _take_over(store: ClusterStore, bundle: Bundle, ssh_key: Path | None) -> Imported:
    store.consul_disabled.unlink(missing_ok=True)  # The export has this file if it applies.
    store.secrets.with_name(_GUEST_VARIABLES).unlink(missing_ok=True)
    for path, text in bundle.files.items():
        if not settings.is_setting(path):
            store.write_file(store.directory / path, text)
    unreviewed = settings.take_over(store, bundle.files)
    imported = _save(store, bundle, _with_key(bundle.state, ssh_key), ssh_key)
    docker_tls.ensure(imported.cluster)
    consul_tls.ensure(imported.cluster)
    grants = Grants(store)
    grants.write_variables()
    store.take_over()
    journal.RECLAIM.clear(store)
    store.imported.unlink(missing_ok=True)
    people = [grant.name for grant in grants.all() if not grant.revoked]
    return dataclasses.replace(imported, people=people, unreviewed=unreviewed)


def _save(
    store: ClusterStore,
    bundle: Bundle,
    state: ClusterState,
    ssh_key: Path | None,
    *,
    everywhere: bool = False,
    are_servers: bool = False,
) -> Imported:
    """Save the state with the paths of keys on this machine.

    Parameters:
        ssh_key: the key for machines that do not accept the cluster's key. None lets ssh choose.
        everywhere: use ``ssh_key`` for all machines.
        are_servers: reach created machines with the user's ssh, too.
    """

    def local(name: str, endpoint: Endpoint) -> Endpoint:
        key = ssh_key if everywhere or endpoint.key_file is None else store.private_key
        endpoint = dataclasses.replace(endpoint, key_file=key)
        is_server = endpoint.destination or are_servers
        return routes.for_this_user(name, endpoint) if is_server else endpoint

    def with_local_way(node: DeclaredNode) -> DeclaredNode:
        record = machines.get(node.name)
        if record is None or not record.endpoint.destination:
            return node
        return dataclasses.replace(node, options=routes.options_for(record.endpoint, node.options))

    machines = {
        name: dataclasses.replace(record, endpoint=local(name, record.endpoint))
        for name, record in state.machines.items()
    }
    local_state = with_each_node(dataclasses.replace(state, machines=machines), with_local_way)
    cluster = Cluster.from_state(store, local_state)
    static_driver = StaticDriver()
    for name, record in machines.items():
        if ClusterMachine(cluster, name).is_server:
            static_driver.remember(cluster.spec, name, record.spec.index, record.endpoint)
    cluster.save()
    keyless = [name for name, record in machines.items() if not record.endpoint.key_file]
    without_proxy = [
        name
        for name, record in machines.items()
        if routes.lacks_proxy(state.machines[name].endpoint, record.endpoint)
    ]
    return Imported(cluster, bundle, keyless, without_proxy=without_proxy)


def _as_servers(state: ClusterState) -> ClusterState:
    """Return the state with all machines as existing servers. The nodes keep their roles."""

    def as_server(node: DeclaredNode) -> DeclaredNode:
        options = _server_options(state.machines[node.name].endpoint)
        return dataclasses.replace(
            node, driver=SERVER_DRIVER, options=options, inventory_variables=()
        )

    servers = with_each_node(state, as_server)
    return dataclasses.replace(servers, driver=SERVER_DRIVER, driver_options={})


def _with_key(state: ClusterState, key: Path | None) -> ClusterState:
    """Return the state with the path of a key for existing servers."""

    def with_key(node: DeclaredNode) -> DeclaredNode:
        options = {**node.options, "key": str(key)}
        return dataclasses.replace(node, options=options) if key and node.is_server else node

    return with_each_node(state, with_key)


def _server_options(endpoint: Endpoint) -> dict[str, str]:
    options = {"cluster-address": endpoint.cluster_address}
    return options | (
        {"listen-address": endpoint.listen_address} if endpoint.listen_address else {}
    )


def _refuse_overwrite(store: ClusterStore, bundle: Bundle, *, take_over: bool) -> None:
    """Refuse to overwrite another cluster, or this one in its home workspace."""
    if store.read() is None:
        return
    origin = origins.read(store)
    identity = origin.identity if origin else store.ensure_identity()
    if identity != bundle.origin.identity:
        source = f"imported from {origin.home}" if origin else "created in this workspace"
        raise UsageError(
            f"there is another cluster '{store.name}', {source}; nothing was changed",
            hint="run `PROVISION_DIR=FOLDER provision cluster import ...` to import into another "
            "workspace",
        )
    if origin is None and not take_over:
        raise UsageError(
            f"this workspace already manages cluster '{store.name}'",
            hint="use --take-over to restore the exported state",
        )


def _clear(store: ClusterStore) -> None:
    """Remove an earlier import, beginning with the state, so that no incomplete cluster remains."""
    store.forget_state()
    for path in store.directory.iterdir():
        if path.name in ("lock", "links", "backups", "replacing", "pinned", "snapshots", "tunnels"):
            continue
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()


def _is_home_only(path: str) -> bool:
    """Return whether only the home workspace needs a file, such as the key of an authority."""
    is_key = path.startswith(("tls/", "consul/")) and path.endswith("-key.pem")
    return is_key or path == "id" or path.startswith(_HOME_ONLY) or settings.is_setting(path)
