"""Let the machines of a restored snapshot accept exactly the people who have access now."""

import re
from dataclasses import dataclass
from pathlib import Path

from provision import grouping
from provision.cluster.commands.sharing import known_secrets
from provision.cluster.credentials import docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.install import configure
from provision.errors import MachineError
from provision.machines.store import ClusterStore
from provision.notices import Notice

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.S)


def apply_present_grants(workspace: Path, name: str, saved: Path) -> None:
    """Repeat the grants and revocations since a snapshot on its running machines.

    The restore must have left ``grants.FOLDERS`` as they were. The spare authorities matter too,
    because a person who came and went since the snapshot has a certificate from one of them.

    Parameters:
        saved: the snapshot's copy of the cluster's directory.

    Raises:
        MachineError: a node or a secret could not be changed. Restore the snapshot again.
    """

    def plan(execution: Execution) -> list[Step[Operation]]:
        store, grants = execution.store, Grants(execution.store)
        accepted = _saved_text(store, saved, docker_tls.TlsFiles.of(store).accepted)
        if not accepted:  # The snapshot has no node with Docker.
            return []
        _, *guests = _CERTIFICATE.findall(accepted)  # The cluster's own authority is the first.
        old, new = set(guests), set(_CERTIFICATE.findall(grants.authorities()))
        old_keys = _saved_text(store, saved, grants.variables_file)
        has_same_keys = old_keys == grants.variables() or not (old_keys or grants.all())
        if old == new and has_same_keys:
            return []
        return [_ApplyGrants(restarts=old != new, has_revocation=bool(old - new))]

    execute(workspace, name, plan)


def _saved_text(store: ClusterStore, saved: Path, file: Path) -> str:
    copy = saved / file.relative_to(store.directory)
    return copy.read_text(encoding="utf-8") if copy.exists() else ""


@dataclass(frozen=True, slots=True)
class _ApplyGrants(Step[Operation]):
    restarts: bool
    has_revocation: bool

    repairs = True
    plays = True

    def describe(self) -> str:
        return "repeat the grants and revocations since the snapshot"

    def run(self, operation: Operation, /) -> None:
        cluster, grants = operation.cluster, Grants(operation.cluster.store)
        grants.write_variables()
        docker_tls.ensure(cluster)
        operation.play("access")
        if self.restarts:
            configure(operation, "tls", list(cluster.endpoints))
        if not self.has_revocation:
            return
        if findings := known_secrets.replace_join_tokens(operation):
            raise MachineError(grouping.joined(findings), hint="restore the snapshot again")
        known_secrets.replace_exported(operation)
        line = "revoked people knew the snapshot's secrets, so all others need a new export"
        operation.progress(Notice.note(line))
