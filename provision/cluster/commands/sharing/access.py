"""Grant people access to all nodes, revoke it, and check the result on each node."""

import socket
import ssl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from provision import hostport
from provision.access.view import Finding, Node
from provision.agent.cluster import ownership
from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing import known_secrets
from provision.cluster.connections import node_ports
from provision.cluster.consul import plans as consul_plans
from provision.cluster.consul import rotate as consul_rotation
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.docker_tls import TlsFiles
from provision.cluster.credentials.grants import Grant, Grants
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.changes import Effect
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import (
    ConsulOperation,
    Operation,
)
from provision.cluster.steps.step import Step
from provision.cluster.survey.look import look
from provision.cluster.swarm import expected_restarts
from provision.cluster.swarm.after_restart import interrupted
from provision.cluster.swarm.install import configure
from provision.errors import MachineError, ProvisionError
from provision.machines.driver import ENGINE_PORT
from provision.notices import Notice
from provision.transport.pool import SessionPool


@dataclass(frozen=True, slots=True)
class AccessChange:
    """The result of a grant or a revocation.

    Parameters:
        findings: nodes where the change is not complete. Run the same command again to continue.
    """

    cluster: Cluster
    grant: Grant
    findings: Sequence[Finding]

    @property
    def exit_code(self) -> int:
        """Return 0 without findings, 4 if nodes did not answer, and 2 for other findings."""
        if all(finding.unreachable for finding in self.findings):
            return 4 if self.findings else 0
        return 2


def grant(workspace: Path, name: str, person: str, ssh_keys: Sequence[str]) -> AccessChange:
    """Grant a person access to all nodes, with SSH keys and a client certificate.

    Calling this again updates the grant. Docker Engines restart only if no spare authority is left.

    Parameters:
        ssh_keys: the person's public keys. If empty, a new key pair is created.

    Raises:
        UsageError: the cluster is incomplete or imported, or the name or a key is not valid.
    """

    def plan(execution: Execution) -> list[Step[Operation]]:
        execution.operation(Operation, complete=True)
        grants = Grants(execution.store)
        is_trusted = grants.require_valid(person, ssh_keys) or grants.has_spare
        update = _update(execution, restarts=not is_trusted)
        return [_Grant(person, ssh_keys), update, _CheckGrant(person)]

    result: AccessChange = execute(workspace, name, plan)
    return result


def revoke(workspace: Path, name: str, person: str, *, rotate: bool = True) -> AccessChange:
    """Revoke a person's access to all nodes, and check that the nodes refuse the person.

    Docker Engines restart one after another, because they read the list of authorities only when
    they start. The swarm gets new join tokens, because the person could read the old ones. The
    grant is removed after all nodes have refused the person.

    Parameters:
        rotate: also replace the swarm's unlock key, and Consul's tokens, certificates and gossip
            key, because the person could read them.

    Raises:
        UsageError: the person has no access, or the cluster is imported.
        MachineError: the access is revoked, but Consul's secrets could not be replaced. Run the
            same command again.
    """

    def plan(execution: Execution) -> list[Step[Operation]]:
        execution.operation(Operation)
        old = Grants(execution.store).find(person)
        update = _update(execution, restarts=True)
        has_consul_secrets = rotate and execution.cluster.consul is not None
        if has_consul_secrets and not update.silent:  # Otherwise, this run ends before that.
            _warn_unless_rotatable(execution, person)
        return [_Revoke(old), update, _EndRevocation(old, rotate, has_consul_secrets)]

    result: AccessChange = execute(workspace, name, plan)
    return result


def _warn_unless_rotatable(execution: Execution, person: str) -> None:
    """A fault of Consul is no reason to leave a person's access to the nodes in place."""
    consul_tls.require_key(execution.cluster)
    if known_secrets.is_consul_unused(execution.operation(Operation)):
        return
    try:
        snapshot = consul_rotation.observe(execution.operation(ConsulOperation), "certs")
        consul_plans.rotation(snapshot, "certs", authority=True)
    except MachineError as error:
        progress(
            "",
            Notice.warning(
                f"{person} loses SSH and Docker, but Consul's secrets cannot be replaced "
                f"until Consul is repaired: {error.message}"
            ),
        )


def _update(execution: Execution, *, restarts: bool) -> _UpdateNodes:
    docker_tls.refuse_lost_key(TlsFiles.of(execution.store))
    survey = look(
        execution.cluster, execution.sessions, parts=expected_restarts.PARTS, skip=execution.stopped
    )
    return _UpdateNodes(
        list(survey.silent), expected=expected_restarts.restarts(survey, everywhere=restarts)
    )


@dataclass(frozen=True, slots=True)
class _Grant(Step[Operation]):
    person: str
    ssh_keys: Sequence[str]

    disturbs = False

    def describe(self) -> str:
        return f"save the SSH key and the certificate of {self.person}"

    def run(self, operation: Operation, /) -> None:
        Grants(operation.cluster.store).add(self.person, self.ssh_keys)


@dataclass(frozen=True, slots=True)
class _Revoke(Step[Operation]):
    grant: Grant

    def describe(self) -> str:
        return f"revoke the access of {self.grant.name}"

    def run(self, operation: Operation, /) -> None:
        grants = Grants(operation.cluster.store)
        grants.mark_revoked(self.grant)
        grants.refill()  # The Engines restart anyway, so add spare authorities for later grants.


@dataclass(frozen=True, slots=True)
class _UpdateNodes(Step[Operation]):
    """A failure on one node is reported but not raised, because the final check detects it."""

    silent: Sequence[str]

    disturbs = False
    repairs = True  # A restart that cannot be finished must not leave a person's keys in place.
    plays = True
    restarts_docker = True

    def describe(self) -> str:
        return "update the SSH keys and the accepted authorities on all nodes"

    def run(self, operation: Operation, /) -> None:
        @contextmanager
        def reported(subject: str) -> Iterator[None]:
            try:
                yield
            except ProvisionError as error:
                operation.progress("; ".join(filter(None, (f"{subject}: {error}", error.hint))))

        docker_tls.ensure(operation.cluster)
        with reported("access"):
            operation.play("access")
        for machine in operation.cluster.endpoints:
            with reported(f"{machine}: tls"):
                configure(operation, "tls", [machine])


@dataclass(frozen=True, slots=True)
class _CheckGrant(Step[Operation]):
    person: str

    disturbs = False

    def describe(self) -> str:
        return f"check that all nodes accept {self.person}"

    def run(self, operation: Operation, /) -> AccessChange:
        cluster, new = operation.cluster, Grants(operation.cluster.store).find(self.person)
        return AccessChange(cluster, new, nodes_refusing(cluster, new) or _unfinished(operation))


@dataclass(frozen=True, slots=True)
class _EndRevocation(Step[Operation]):
    """New secrets of Consul are useless while the person can still read them on a node."""

    grant: Grant
    rotate: bool
    restarts_consul: bool

    def describe(self) -> str:
        text = f"replace the join tokens, and check that all nodes refuse {self.grant.name}"
        return f"{text}; then replace the secrets" if self.rotate else text

    def effects(self) -> Sequence[Effect]:
        return [known_secrets.CONSUL_RESTART] if self.restarts_consul else []

    def run(self, operation: Operation, /) -> AccessChange:
        cluster = operation.cluster
        findings = nodes_accepting(cluster, self.grant) or _unfinished(operation)
        findings += known_secrets.replace_join_tokens(operation)
        if self.rotate and not findings:
            try:
                known_secrets.replace_exported(operation)
            except MachineError as error:
                known = "Consul's secrets" if self.restarts_consul else "the unlock key"
                again = (
                    f"{self.grant.name} has lost SSH and Docker, but still knows {known}, so run "
                    "the same command again afterward"
                )
                error.hint = f"{error.hint}; {again}" if error.hint else again
                raise
        if not findings:
            Grants(cluster.store).forget(self.grant)
        return AccessChange(cluster, self.grant, findings)


def _unfinished(operation: Operation) -> list[Finding]:
    """Return the nodes whose restart may have left nodes drained or paused."""
    nodes = interrupted(operation.view)
    return [Finding(node.name, "has not finished the restart of Docker") for node in nodes]


_TIMEOUT = 10.0


def nodes_accepting(cluster: Cluster, grant: Grant) -> list[Finding]:
    """Return the nodes that still accept a person or do not answer."""
    return _check_nodes(cluster, grant, accepted=False)


def nodes_refusing(cluster: Cluster, grant: Grant) -> list[Finding]:
    """Return the nodes that do not accept a person."""
    return _check_nodes(cluster, grant, accepted=True)


def _check_nodes(cluster: Cluster, grant: Grant, *, accepted: bool) -> list[Finding]:
    """Return a finding for each node where a person's access does not match ``accepted``."""
    files = TlsFiles.of(cluster.store)
    context = ssl.create_default_context(cafile=files.authority[0])
    context.load_cert_chain(*grant.certificate)
    with SessionPool() as sessions:
        view = cluster.view(sessions)

        def check(node: Node) -> Iterator[Finding]:
            for key in grant.ssh_keys:
                files_with_key = view.call(
                    node,
                    ownership.files_with_key,
                    key.split()[1],
                    action="search its authorized keys",
                )
                if accepted and not files_with_key:
                    yield Finding(node.name, f"does not accept {grant.name}'s SSH key")
                if not accepted and files_with_key:
                    yield Finding(
                        node.name,
                        f"still accepts {grant.name}'s SSH key",
                        f"the key is in {' and '.join(files_with_key)}",
                        "remove the key from this file",
                    )
            yield from _check_engine(cluster, grant, node.name, context, accepted)

        return view.for_each(view.nodes, check)


def _check_engine(
    cluster: Cluster, grant: Grant, machine: str, context: ssl.SSLContext, accepted: bool
) -> Iterator[Finding]:
    certificate = f"{grant.name}'s certificate"
    try:
        address = node_ports.for_this_command(cluster, machine, ENGINE_PORT)
        is_accepted, response = _try_certificate(address, context)
    except ProvisionError as error:
        problem = f"cannot be reached, to check {certificate}"
        yield Finding(machine, problem, error.message, error.hint or "", unreachable=True)
        return
    except OSError as error:
        problem = f"does not answer at {hostport.join(*address)}, to check {certificate}"
        yield Finding(machine, problem, str(error), unreachable=True)
        return
    if is_accepted and not accepted:
        yield Finding(machine, f"still accepts {certificate} for Docker")
    if accepted and not is_accepted:
        yield Finding(machine, f"does not accept {certificate} for Docker", response)


def _try_certificate(address: tuple[str, int], context: ssl.SSLContext) -> tuple[bool, str]:
    """Return whether an Engine accepts a certificate, and its response.

    With TLS 1.3, a client must read from the connection to learn whether its certificate was
    accepted.

    Raises:
        OSError: the Engine does not answer.
    """
    with socket.create_connection(address, timeout=_TIMEOUT) as tcp_socket:
        try:
            with context.wrap_socket(tcp_socket, server_hostname=address[0]) as connection:
                connection.sendall(b"GET /_ping HTTP/1.0\r\n\r\n")
                response = connection.recv(64).decode("latin-1")
        except (ssl.SSLError, ConnectionResetError, BrokenPipeError) as error:
            return False, str(error)
    return " 200 " in response, response.splitlines()[0] if response else "no response"
