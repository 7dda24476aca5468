"""`provision consul restore`, `rotate` and `upgrade`."""

from pathlib import Path

from provision.cluster.commands.change import change_cluster
from provision.cluster.consul import plans
from provision.cluster.consul.backup import observe_restore
from provision.cluster.consul.rotate import observe as observe_rotation
from provision.cluster.consul.rotate import report_other_tokens
from provision.cluster.consul.upgrade import observe as observe_installation
from provision.cluster.steps.operation import ConsulOperation, Operation
from provision.cluster.steps.step import Step, with_approval
from provision.inventory.vault import Vault
from provision.machines.store import ClusterStore


def restore(store: ClusterStore, file: Path, vault: Vault | None = None) -> None:
    """Replace Consul's state with a snapshot, which ``vault`` decrypts if necessary."""

    def steps(operation: ConsulOperation) -> list[Step[Operation]]:
        question = f"Replace the whole Consul state of cluster '{store.name}' with this?"
        restorable = observe_restore(operation, file, vault)
        return with_approval(plans.restore(restorable), question)

    change_cluster(store, ConsulOperation, steps)


def restore_in_rebuild(operation: ConsulOperation, file: Path) -> None:
    """Restore as part of a rebuild, whose machines did not exist when it was approved."""
    for step in plans.restore(observe_restore(operation, file, with_origin=False)):
        step.run(operation)


def rotate(store: ClusterStore, secret: str, *, authority: bool = False) -> None:
    """Replace ``gossip``, ``tokens`` or ``certs``, and with ``authority`` also their issuer."""

    def steps(operation: ConsulOperation) -> list[Step[Operation]]:
        return plans.rotation(observe_rotation(operation, secret), secret, authority=authority)

    change_cluster(store, ConsulOperation, steps)


def rotate_every_secret(operation: ConsulOperation) -> None:
    """Replace all secrets of Consul that a person with access to the cluster has seen.

    Tokens that provision did not create stay valid, because programs may use them. The output lists
    them.
    """
    # Replace the certificates first: without a valid one, the old management token is useless.
    for secret in ("certs", "tokens", "gossip"):
        snapshot = observe_rotation(operation, secret)
        for step in plans.rotation(snapshot, secret, authority=secret == "certs"):
            step.run(operation)
    report_other_tokens(operation)


def upgrade(
    store: ClusterStore, *, version: str | None, mirror: str | None, file: Path | None
) -> dict[str, str]:
    """Install a release or a file on one node at a time, and return each node's version."""
    variables: dict[str, object] = {"consul_source": "file" if file else "release"}
    if version:
        variables["consul_version"] = version
    if mirror:
        variables["consul_release_url"] = mirror
    if file:
        variables["consul_file"] = str(file.absolute())

    def steps(operation: ConsulOperation) -> list[Step[Operation]]:
        return plans.upgrade(observe_installation(operation, variables), variables)

    versions: dict[str, str] = change_cluster(store, ConsulOperation, steps)
    return versions
