"""The operations on an existing cluster."""

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

lazy from fabric import Connection, ThreadingGroup

from provision.api import arguments, commands
from provision.api.commands import PlayResult
from provision.cluster.cluster import Cluster as StoredCluster
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.commands.down import down
from provision.cluster.executor.other_project import Named
from provision.cluster.project.workspace import select_cluster, selected_cluster
from provision.cluster.steps.caller import Caller, calling, showing
from provision.errors import UsageError
from provision.invocation.invocation import Invocation
from provision.machines.store import ClusterStore
from provision.notices import Notice, kept_by
from provision.report.command_output import CommandOutput
lazy from provision.api.connections import connection_to
lazy from provision.commands.verify import VerifyRequest, verify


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
        with self._calling():
            bootstrap(self._root, self._name)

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
        with commands.request_for(playbook, variables, limit) as basic:
            # ansible.cfg may name other hosts.
            request = replace(basic, sources=(str(store.inventory),), check=check)
            return commands.run_playbook(
                request, Invocation(self._name, root=self._root), self._notices
            )

    def verify(self, *paths: str | os.PathLike[str], keyword: str | None = None) -> None:
        """Check the cluster, as `provision verify` does.

        Parameters:
            paths: your own test files.
            keyword: run only matching checks, like pytest's -k.

        Raises:
            CommandFailed: a check failed, or none was selected.
        """
        request = VerifyRequest(
            paths=tuple(arguments.path("a path", path) for path in paths),
            keyword=arguments.text("keyword", keyword) if keyword else None,
        )
        invocation = Invocation(self._open().name, root=self._root)
        finished = commands.call(verify, request, invocation)
        verified = finished.result
        self._notices += verified.notices if verified else ()
        exit_code = verified.exit_code if verified else finished.exit_code
        commands.require_success("verify", invocation, exit_code, finished.output)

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
        with self._calling(Named(store)):
            down(store.root, store.name)
        if selected_cluster() == store.name:
            select_cluster(None)

    @contextmanager
    def _calling(self, selection: Named | None = None) -> Iterator[None]:
        """Be a caller that shows nothing, and keep the notices even if the block fails."""
        output = CommandOutput()
        try:
            with (
                kept_by(output.keep),
                calling(Caller(selection=selection, output=output)),
                showing(),
            ):
                yield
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


def _connection(cluster: StoredCluster, node: str | int) -> Connection:
    cluster = cluster.as_machines()
    name = cluster.node(str(node)).name
    if name not in cluster.endpoints:
        cluster.require_machines()
    return connection_to(cluster, name)
