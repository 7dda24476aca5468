"""The steps that stop, start, destroy and forget machines."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from provision import grouping
from provision.cluster.connections.docker_context import remove_context
from provision.cluster.connections.each_machine import on_each_machine, raise_failures
from provision.cluster.connections.machine_lookup import ClusterMachine, host_vars
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.model.changes import Effect
from provision.cluster.model.declaration import Declaration
from provision.cluster.nodes import port_restriction, server_access
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.steps import NodeStep
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Reach
from provision.cluster.survey import owner
from provision.cluster.survey.effects import of_power_off
from provision.cluster.survey.look import look
from provision.cluster.swarm.drain import look_at
from provision.cluster.swarm.install import configure
from provision.errors import ProvisionError, UsageError
from provision.notices import Notice


@dataclass(frozen=True)
class _MachineStep(NodeStep):
    names: Sequence[str]

    reach = Reach.MACHINES


@dataclass(frozen=True)
class Stop(_MachineStep):
    """Switch machines off, and return their names. ``answering`` are those worth another look."""

    answering: Collection[str]
    kill: bool = False

    def describe(self) -> str:
        return f"{'kill' if self.kill else 'stop'} {grouping.names(self.names)}"

    def look_again(self, operation: Operation, /) -> Sequence[Effect]:
        machines = replace(operation, cluster=operation.cluster.as_machines())
        return list(of_power_off(look_at(machines, self.answering), self.names))

    def run(self, operation: Operation, /) -> list[str]:
        cluster = operation.cluster.as_machines()

        def power_off(name: str) -> None:
            _disconnect(operation, name)
            cluster.driver.stop(cluster.spec, name, kill=self.kill)
            operation.progress(f"{name}: {'killed' if self.kill else 'stopped'}")

        # Managers stop first, so that none of them moves the tasks of a stopped worker.
        first = [n for n in self.names if self.kill or cluster.declaration.node(n).is_manager]
        for group in (first, [name for name in self.names if name not in first]):
            raise_failures(on_each_machine(group, power_off), "could not be stopped")
        return list(self.names)


class Start(_MachineStep):
    """Start machines together, because managers need a quorum, and renew their certificates."""

    repairs = True

    def describe(self) -> str:
        return f"start {grouping.names(self.names) or 'no machine'}"

    def run(self, operation: Operation, /) -> None:
        cluster = operation.cluster

        def power_on(name: str) -> None:
            machines.start_machine(name)
            operation.progress(f"{name}: running at {machines.endpoints[name].address}")

        if not self.names:
            return
        with cluster.all_machines() as machines:
            failures = on_each_machine(self.names, power_on)
        cluster.save()
        if cluster.endpoints.keys().isdisjoint(self.names):  # Plain machines have no certificates.
            raise_failures(failures, "could not be started")
            return
        for grant in Grants(cluster.store).all():
            if grant.revoked:
                operation.progress(
                    Notice.warning(
                        f"{grant.name} may still have access to {', '.join(self.names)}; run "
                        f"`provision cluster revoke {grant.name}` again"
                    )
                )
        try:
            issued = docker_tls.ensure(cluster).servers
        except UsageError as error:  # Only running machines can get a new authority.
            operation.progress(Notice.warning(f"{error.message}; {error.hint}"))
            issued = ()
        raise_failures(failures, "could not be started")
        if renewed := [name for name in self.names if name in issued]:
            operation.progress(
                f"{', '.join(renewed)}: new certificate: the address or the expiry date has changed"
            )
            configure(operation, "tls", renewed)


@dataclass(frozen=True)
class IssueCertificates(NodeStep):
    """Issue Docker's missing certificates. With ``renew``, also replace some, and install all."""

    renew: Sequence[str] = ()
    client: bool = False

    repairs = True
    restarts_docker = True

    @property
    def plays(self) -> bool:
        return bool(self.renew)

    def describe(self) -> str:
        if not self.renew:
            return "issue missing certificates"
        return f"replace certificates and restart Docker on {', '.join(self.renew)}"

    def run(self, operation: Operation, /) -> None:
        issued = docker_tls.ensure(operation.cluster, renew=self.renew, renew_client=self.client)
        for name in issued.servers:
            operation.progress(f"{name}: new certificate")
        if issued.client:
            operation.progress(f"cluster {operation.cluster.name}: new client certificate")
        if self.renew:
            configure(operation, "tls", issued.servers)


@dataclass(frozen=True)
class Release(_MachineStep):
    """End the cluster's access to servers, and let other clusters adopt them."""

    opens_ports: bool

    def describe(self) -> str:
        return f"remove the cluster's access and mark from {grouping.names(self.names)}"

    def run(self, operation: Operation, /) -> None:
        cluster = operation.cluster
        self._end_access(operation)
        if self.opens_ports:
            port_restriction.remove(cluster, operation.sessions, self.names)
        for name in self.names:
            ownership.release_server(cluster, name)

    def _end_access(self, operation: Operation) -> None:
        """Remove keys and authorities, because `cluster revoke` does not reach a former node."""
        cluster, sessions = operation.cluster, operation.sessions
        endpoints = {
            name: cluster.endpoints[name] for name in cluster.endpoints.keys() & self.names
        }
        survey = look(cluster, sessions, parts=["engine", "owner"], endpoints=endpoints)
        nodes = [node for node in survey.nodes.values() if owner.is_own(cluster, node)]
        server_access.remove_granted_keys(cluster, sessions, [n.name for n in nodes])
        in_swarm = [node.name for node in nodes if node.is_in_swarm]
        server_access.restore_docker(cluster, sessions, nodes, in_swarm=in_swarm)
        people = ", ".join(grant.name for grant in Grants(cluster.store).all())
        if not people:
            return
        for name in sorted(survey.silent.keys() & endpoints.keys()):
            warning = (
                f"the server did not answer, and may accept {people}; if it comes back, delete the "
                "block 'people granted access by provision' from its authorized_keys, and stop "
                "its Docker"
            )
            progress(name, Notice.warning(warning))


@dataclass(frozen=True)
class Destroy(_MachineStep):
    """Destroy machines with their disks. The driver of ``servers`` only forgets them.

    Parameters:
        force: go on if the driver fails.
        absent: declared machines that do not exist, but may have left volumes or files.
    """

    servers: Collection[str] = ()
    force: bool = False
    absent: Sequence[str] = ()

    def describe(self) -> str:
        groups = {
            "destroy": [n for n in self.names if n not in self.servers],
            "release": self.servers,
        }
        texts = [f"{verb} {grouping.names(names)}" for verb, names in groups.items() if names]
        return ", and ".join(texts) or "remove what machines have left behind"

    def run(self, operation: Operation, /) -> None:
        cluster, spec = operation.cluster, operation.cluster.spec

        def destroy(name: str) -> None:
            _disconnect(operation, name)
            try:
                cluster.driver.destroy(spec, name)
            except ProvisionError as error:
                if self.force:
                    line = f"{name}: removed from the cluster, but not destroyed: {error}"
                    operation.progress(line)
                # A machine with a declared name may belong to someone else, so it must stay.
                elif name in self.names or not isinstance(error, UsageError):
                    error.hint = error.hint or "run the same command again"
                    raise

        names = [*self.names, *self.absent]
        raise_failures(on_each_machine(names, destroy), "could not be removed")


@dataclass(frozen=True)
class Forget(_MachineStep):
    """Remove the addresses and files of destroyed machines, and save a new declaration.

    Parameters:
        is_replaced: keep the variables and the saved data for new machines.
    """

    declaration: Declaration
    is_replaced: bool = False

    def describe(self) -> str:
        return f"forget the address and the certificates of {grouping.names(self.names)}"

    def run(self, operation: Operation, /) -> None:
        cluster, store = operation.cluster, operation.cluster.store
        for name in self.names:
            docker_tls.forget(store, name)
            for path in consul_tls.files_of(store).server(name):
                path.unlink(missing_ok=True)
            remove_context(ClusterMachine(cluster, name))  # It has copies of the certificates.
            cluster.endpoints.pop(name, None)
            cluster.plain_endpoints.pop(name, None)
            if not self.is_replaced:
                host_vars(store, name).unlink(missing_ok=True)
                saved_volumes.discard(store, name)
        cluster.declaration = self.declaration
        cluster.save()
        for name in self.names:
            if saved := saved_volumes.read(store, name):
                replace(saved, has_new_machine=True, has_room=False).write()
            operation.progress(f"{name}: {'destroyed' if self.is_replaced else 'removed'}")
            if name in self.declaration.names and not self.is_replaced:
                operation.progress(
                    f"{name}: the node is still declared; run `provision up` to create it again"
                )


class RemoveCluster(_MachineStep):
    """Remove what the destroyed machines have shared, and the cluster's directory."""

    def describe(self) -> str:
        return "remove the cluster's network, keys and state"

    def run(self, operation: Operation, /) -> None:
        cluster = operation.cluster
        cluster.driver.cleanup(cluster.spec)
        for name in self.names:
            remove_context(ClusterMachine(cluster, name))
        cluster.store.remove()


def _disconnect(operation: Operation, name: str) -> None:
    cluster = operation.cluster.as_machines()
    if name in cluster.endpoints and operation.sessions.has_reached(name):
        operation.sessions.reset(cluster.target(name))
