"""Grant people access to all nodes, revoke it, and check the result on each node."""

from __future__ import annotations

import shlex
import socket
import ssl
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from provision import hostport
from provision.access.view import Finding, NoAnswer, Node
from provision.cluster.act.steps import Step
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ports
from provision.cluster.consul import rotate as consul_rotation
from provision.cluster.credentials import docker_tls
from provision.cluster.credentials.docker_tls import TlsFiles
from provision.cluster.credentials.grants import Grant, Grants
from provision.cluster.gate.executor import Execution, execute
from provision.cluster.operation import ConsulOperation, SwarmOperation, convert_no_answer
from provision.cluster.swarm import credentials
from provision.cluster.swarm.comeback import interrupted
from provision.cluster.swarm.restart import configure
from provision.errors import ProvisionError
from provision.machines.driver import ENGINE_PORT, Progress
from provision.runner.events import Subscriber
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


def grant(
    workspace: Path,
    name: str,
    person: str,
    ssh_keys: Sequence[str],
    *,
    progress: Progress,
    subscribers: Sequence[Subscriber] = (),
) -> AccessChange:
    """Grant a person access to all nodes, with SSH keys and a client certificate.

    Calling this again updates the grant. Docker Engines restart only if no spare authority is left.

    Parameters:
        ssh_keys: the person's public keys. If empty, a new key pair is created.

    Raises:
        UsageError: the cluster is incomplete or imported, or the name or a key is not valid.
    """

    def run(cluster: Cluster) -> AccessChange:
        new_grant = Grants(cluster.store).add(person, ssh_keys)
        docker_tls.ensure(cluster)
        with closing(_NodeAccess(cluster, progress, subscribers)) as access:
            access.update_nodes()
            findings = nodes_refusing(cluster, new_grant) or access.unfinished_restarts()
        return AccessChange(cluster, new_grant, findings)

    def plan(execution: Execution) -> list[Step]:
        execution.cluster.require_machines()
        return [Step(f"give {person} access to all nodes", partial(run, execution.cluster))]

    result: AccessChange = execute(workspace, name, plan)
    return result


def revoke(
    workspace: Path,
    name: str,
    person: str,
    *,
    progress: Progress,
    subscribers: Sequence[Subscriber] = (),
    rotate: bool = False,
) -> AccessChange:
    """Revoke a person's access to all nodes, and check that the nodes refuse the person.

    Docker Engines restart one after another, because they read the list of authorities only when
    they start. The swarm gets new join tokens, because the person could read the old ones. The
    grant is removed after all nodes have refused the person.

    Parameters:
        rotate: also replace Consul's tokens, certificates and gossip key, because the person could
            read them.

    Raises:
        UsageError: the person has no access, or the cluster is imported.
        MachineError: Consul's secrets could not be replaced. Run the same command again.
    """

    def run(cluster: Cluster, revoked_grant: Grant) -> AccessChange:
        grants = Grants(cluster.store)
        grants.mark_revoked(revoked_grant)
        grants.refill()  # The Engines restart anyway, so add spare authorities for later grants.
        docker_tls.ensure(cluster)
        with closing(_NodeAccess(cluster, progress, subscribers)) as access:
            access.update_nodes()
            access.replace_join_tokens()
            findings = nodes_accepting(cluster, revoked_grant) or access.unfinished_restarts()
            if rotate and not findings:
                access.replace_consul_secrets()
        if not findings:
            grants.forget(revoked_grant)
        return AccessChange(cluster, revoked_grant, findings)

    def plan(execution: Execution) -> list[Step]:
        secrets = "the join tokens and Consul's secrets" if rotate else "the join tokens"
        text = f"revoke the access of {person}, restart Docker on each node, and replace {secrets}"
        return [Step(text, partial(run, execution.cluster, Grants(execution.store).find(person)))]

    result: AccessChange = execute(workspace, name, plan)
    return result


class _NodeAccess:
    """Apply access changes to all nodes.

    A failure on one node is reported but not raised, because the final check detects it.
    """

    def __init__(
        self, cluster: Cluster, progress: Progress, subscribers: Sequence[Subscriber]
    ) -> None:
        self._cluster, self._progress, self._subscribers = cluster, progress, subscribers
        self._sessions = SessionPool()
        self._operation = SwarmOperation(
            cluster, self._sessions, lambda line: progress("", line), subscribers
        )

    def update_nodes(self) -> None:
        """Update the SSH keys and the accepted authorities on all nodes."""
        with self._reported("access"):
            self._operation.play("access")
        for machine in self._cluster.endpoints:
            with self._reported("tls", machine):
                configure(self._operation, "tls", [machine])

    def unfinished_restarts(self) -> list[Finding]:
        """Return the nodes whose restart may have left nodes drained or paused."""
        return [
            Finding(node.name, "has not finished the restart of Docker")
            for node in interrupted(self._operation.view)
        ]

    @contextmanager
    def _reported(self, playbook: str, machine: str = "") -> Iterator[None]:
        try:
            yield
        except ProvisionError as error:
            self._progress(machine, "; ".join(filter(None, (f"{playbook}: {error}", error.hint))))

    def replace_join_tokens(self) -> None:
        try:
            credentials.rotate_tokens(self._operation)
        except NoAnswer as error:
            self._progress("", f"the swarm's join tokens were not replaced: {error}")

    def replace_consul_secrets(self) -> None:
        with convert_no_answer():
            consul_rotation.every_secret(
                ConsulOperation(
                    self._cluster,
                    self._sessions,
                    lambda line: self._progress("", line),
                    self._subscribers,
                )
            )

    def close(self) -> None:
        self._sessions.close()


_TIMEOUT = 10.0

# Search the files of all accounts, because somebody may have added the key to another account.
_FIND_KEY = r"""
cut -d: -f6 /etc/passwd | sort -u | while read -r home; do
    for file in "$home/.ssh/authorized_keys" "$home/.ssh/authorized_keys2"; do
        [ -f "$file" ] && grep -qF -- "$KEY" "$file" && echo "$file"
    done
done
exit 0
"""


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
                script = f"KEY={shlex.quote(key.split()[1])}{_FIND_KEY}"
                files_with_key = view.output(
                    node, "sh", "-c", script, action="search its authorized keys"
                ).split()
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
