"""Replace the secrets that a person with access to a cluster could read."""

from contextlib import suppress

from provision.access.view import Finding, NoAnswer
from provision.cluster.cluster import ACL_SEED, GOSSIP_KEY, Cluster, new_secret
from provision.cluster.commands.consul import rotate_every_secret
from provision.cluster.credentials import consul_tls
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.operation import ConsulOperation, Operation
from provision.cluster.survey import software
from provision.cluster.swarm import autolock, credentials
from provision.cluster.swarm.credential_steps import SaveUnlockKey

CONSUL_RESTART = Effect(Verb.RESTART, Kind.PART, "Consul agents", "one node at a time")


def replace_join_tokens(operation: Operation) -> list[Finding]:
    """Return a finding if a swarm exists, and keeps its tokens."""
    try:
        credentials.rotate_tokens(operation)
    except NoAnswer as error:
        if _has_swarm(operation):
            return [Finding("the swarm", "keeps its join tokens", str(error), unreachable=True)]
    return []


def replace_exported(operation: Operation) -> None:
    """Replace the unlock key and Consul's secrets. Raises MachineError if one of them stays."""
    cluster = operation.cluster
    if _has_swarm(operation) and autolock.save_key(operation) is not None:
        SaveUnlockKey(rotate=True).run(operation)
        operation.progress("new unlock key")
    if cluster.consul is None:
        return
    if is_consul_unused(operation):
        _replace_stored(cluster)
        return
    rotate_every_secret(ConsulOperation(cluster, operation.sessions, operation.progress))


def is_consul_unused(operation: Operation) -> bool:
    """Return whether all nodes show that Consul was never formed."""
    with suppress(NoAnswer):
        return software.is_consul_unused(operation.view)
    return False


def _has_swarm(operation: Operation) -> bool:
    """Return whether a node that answers is a member of a swarm."""
    return bool(set(autolock.states(operation.view).values()) - {"", "inactive"})


def _replace_stored(cluster: Cluster) -> None:
    """Replace the secrets with which `bootstrap` forms Consul."""
    store = cluster.store
    store.write_secrets({**store.read_secrets(), GOSSIP_KEY: new_secret(), ACL_SEED: new_secret()})
    certificate, _ = consul_tls.files_of(store).authority
    certificate.unlink(missing_ok=True)
    consul_tls.ensure(cluster, renew=True)
