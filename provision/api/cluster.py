"""The operations on an existing cluster."""

import json
import os
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

lazy from fabric import Connection, ThreadingGroup

from provision.api import arguments
from provision.api.commands import run_command
from provision.cluster.cluster import Cluster as StoredCluster
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.commands.down import down
from provision.cluster.executor.caller import Caller, calling
from provision.cluster.executor.other_project import Named
from provision.cluster.project.workspace import select_cluster, selected_cluster
from provision.errors import Location, UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice, Severity, kept_by
from provision.report.command_output import CommandOutput
lazy from provision.api.connections import connection_to


@dataclass(frozen=True, slots=True, kw_only=True)
class PlayResult:
    """The result of a playbook that succeeded.

    Parameters:
        changed: the number of changed tasks by host. It is empty if nothing changed.
        output: everything that `provision play` printed.
        notices: the warnings of the run.
    """

    changed: Mapping[str, int]
    output: str = field(repr=False)
    notices: tuple[Notice, ...] = field(default=(), repr=False)


class Cluster:
    """A cluster, from ``open_cluster``, ``create_cluster`` or ``throwaway_cluster``.

    It holds no lock and no connection. If the cluster is removed and another one gets its name,
    all methods raise UsageError.
    """

    def __init__(self, store: ClusterStore, notices: Iterable[Notice] = ()) -> None:
        self._root, self._name, self._identity = store.root, store.name, store.read_identity()
        self._notices = list(notices)

    def __repr__(self) -> str:
        return f"<Cluster {self._name}>"

    @property
    def name(self) -> str:
        """Return the cluster's name."""
        return self._name

    @property
    def workspace(self) -> Path:
        """Return the folder with the state of clusters, as in $PROVISION_DIR."""
        return self._root

    @property
    def nodes(self) -> list[str]:
        """Return the names of the nodes whose machines exist."""
        return [node.name for node in self._open().nodes]

    @property
    def plain_machines(self) -> list[str]:
        """Return the names of the existing machines of a rehearsal that are no nodes."""
        return list(self._open().plain_endpoints)

    @property
    def notices(self) -> list[Notice]:
        """Return the warnings and notes of the creation and of this object's calls, each once."""
        return list(dict.fromkeys(self._notices))

    def bootstrap(self) -> None:
        """Form the swarm and Consul, and wait until they work. This is idempotent.

        Raises:
            ProvisionError: a node does not answer, a playbook failed, or a check did not pass.
        """
        self._open()
        with self._output() as output:
            bootstrap(self._root, self._name, output=output)

    def play(
        self,
        playbook: str | os.PathLike[str],
        *,
        variables: Mapping[str, Any] | None = None,
        limit: str | None = None,
        check: bool = False,
    ) -> PlayResult:
        """Run a playbook on the cluster's inventory, as `provision play` does.

        Parameters:
            variables: extra variables, as with -e. They must be values that JSON can hold.
            limit: a host pattern.
            check: report what would change, but change nothing.

        Raises:
            CommandFailed: the playbook is not valid, matches no host, or failed on one.
        """
        store = self._open().store
        with tempfile.TemporaryDirectory(prefix="provision-") as folder:
            # Other users can read a process's arguments, but not this folder.
            variables_file, events_file = Path(folder, "variables.json"), Path(folder, "events")
            variables_file.write_text(as_json(variables), encoding="utf-8")
            options = [
                *("-i", str(store.inventory)),  # ansible.cfg may name other hosts.
                *("-e", f"@{variables_file}"),
                *("--json", str(events_file)),
                *(() if limit is None else ("--limit", _pattern(limit))),
                *(("--check",) if check else ()),
            ]
            path = arguments.path("playbook", playbook)
            try:
                output = run_command(store, "play", *options, "--", path)
            finally:
                events = _read_events(events_file)
                notices = tuple(_warning(event) for event in events if event["event"] == "Warned")
                self._notices += notices
        recap = [event["recap"] for event in events if "recap" in event][-1]
        changed = {host: tally["changed"] for host, tally in recap.items() if tally["changed"]}
        return PlayResult(changed=changed, output=output, notices=notices)

    def verify(self, *paths: str | os.PathLike[str], keyword: str | None = None) -> None:
        """Check the cluster, as `provision verify` does.

        Parameters:
            paths: your own test files.
            keyword: run only matching checks, like pytest's -k.

        Raises:
            CommandFailed: a check failed, or none was selected.
        """
        options = ("-k", arguments.text("keyword", keyword)) if keyword else ()
        files = [arguments.path("a path", path) for path in paths]
        store = self._open().store
        with tempfile.TemporaryDirectory(prefix="provision-") as folder:
            report = Path(folder, "report.json")
            try:
                run_command(store, "verify", *options, "--json", str(report), "--", *files)
            finally:
                self._notices += _read_notices(report)

    def connection(self, node: str | int) -> Connection:
        """Return Fabric's connection to a node or a plain machine, given its name or number.

        The connection logs in when it is first used, and raises Unreachable if the node does not
        answer or shows another host key than the pinned one. Its ``host`` is the node's name.

        Raises:
            UsageError: the node or its machine does not exist.
        """
        return _connection(self._open(), node)

    def group(self, *nodes: str | int) -> ThreadingGroup:
        """Return Fabric's group of these machines, or of all nodes. It runs commands in parallel.

        Raises:
            UsageError: a node or its machine does not exist.
        """
        cluster = self._open()
        if not nodes:
            cluster.require_nodes()
        connections = (_connection(cluster, node) for node in nodes or cluster.declaration.names)
        return ThreadingGroup.from_connections(dict.fromkeys(connections))

    def remove(self) -> None:
        """Remove the cluster with its machines and all their data, as `provision down --yes` does.

        This does nothing if the cluster has been removed already.

        Raises:
            UsageError: the cluster belongs to another project or workspace, or is locked.
            MachineError: something could not be removed. Call this method again.
        """
        store = ClusterStore(self._root, self._name)
        if not store.directory.exists():
            return
        self._refuse_successor(store)
        with calling(Caller(Named(store))), self._output() as output:
            down(store.root, store.name, progress=output.progress)
        if selected_cluster() == store.name:
            select_cluster(None)

    @contextmanager
    def _output(self) -> Iterator[CommandOutput]:
        """Yield an output that shows nothing, and keep its notices even if the block fails."""
        output = CommandOutput()
        try:
            with kept_by(output.keep):
                yield output
        finally:
            self._notices += output.notices

    def _open(self) -> StoredCluster:
        cluster = StoredCluster.open(self._root, self._name)
        self._refuse_successor(cluster.store)
        return cluster

    def _refuse_successor(self, store: ClusterStore) -> None:
        if self._identity and store.read_identity() != self._identity:
            raise UsageError(
                f"cluster '{self._name}' is not the one that this program opened, because its ID "
                "has changed",
                hint=f"call open_cluster({self._name!r}) if you mean the new cluster",
            )


def as_json(variables: Mapping[str, Any] | None) -> str:
    """Return variables as JSON, with paths as text. Raises UsageError for other objects."""
    try:
        mapping = dict(variables or {})
    except TypeError, ValueError:
        raise UsageError(
            f"variables cannot be of type {type(variables).__name__}", hint="pass a dictionary"
        ) from None
    try:
        return json.dumps(mapping, default=os.fspath, ensure_ascii=False)
    except (TypeError, ValueError) as error:
        raise UsageError(
            f"the variables cannot be converted to JSON: {error}",
            hint="use only text, paths, numbers, booleans, None, lists and dictionaries",
        ) from None


def _read_events(file: Path) -> list[dict[str, Any]]:
    """Return the events of `play --json`. A run that failed may leave no file, or half a line."""
    if not file.exists():
        return []
    *whole_lines, _ = file.read_bytes().split(b"\n")
    return [json.loads(line) for line in whole_lines]


def _warning(event: Mapping[str, Any]) -> Notice:
    if not event["location"]:
        return Notice.warning(event["message"])
    return Notice.warning(f"{Location(**event['location'])}: {event['message']}")


def _read_notices(report: Path) -> list[Notice]:
    """Return the notices of `verify --json`. A run that failed may leave no whole report."""
    try:
        entries = json.loads(report.read_bytes())["notices"]
    except FileNotFoundError, ValueError:
        return []
    return [Notice(Severity(entry["severity"]), entry["message"]) for entry in entries]


def _pattern(limit: str) -> str:
    # A list of hosts that turned out empty must not select all of them.
    if not arguments.text("limit", limit).strip():
        raise UsageError("the limit is empty", hint="name some hosts, or use None for all")
    return limit


def _connection(cluster: StoredCluster, node: str | int) -> Connection:
    cluster = cluster.as_machines()
    name = cluster.node(str(node)).name
    if name not in cluster.endpoints:
        cluster.require_machines()
    return connection_to(cluster, name)
