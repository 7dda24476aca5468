"""Replace Consul's gossip key, tokens and certificates while it runs.

The old secrets stay valid until all nodes have the new ones.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from provision.access.view import NoAnswer, Node
from provision.cluster.cluster import ACL_SEED, GOSSIP_KEY, new_secret
from provision.cluster.credentials import certificates as x509
from provision.cluster.credentials import consul_tls
from provision.cluster.operation import SETTLE_TIMEOUT, ConsulOperation
from provision.errors import MachineError, UsageError
from provision.verify.checks import consul, consul_api, consul_security
from provision.waiting import attempts

Result = TypeVar("Result")

_ANONYMOUS = "00000000-0000-0000-0000-000000000002"
"""The token of anonymous requests. It cannot be removed."""


def gossip(operation: ConsulOperation) -> None:
    """Install a new gossip key on all nodes, use it, and remove the old one.

    https://developer.hashicorp.com/consul/api-docs/operator/keyring
    """
    # A node that does not answer would not get the new key, and could not join again.
    operation.require([consul.leader, consul.members])
    store, server = operation.cluster.store, operation.view.servers[0]
    new_key = new_secret()
    _change_keyring(operation, server, "POST", new_key)
    operation.progress("installed the new gossip key")
    _wait_for_key(operation, server, new_key)
    store.write_secrets({**store.read_secrets(), GOSSIP_KEY: new_key})
    _change_keyring(operation, server, "PUT", new_key)
    operation.progress("all nodes use the new gossip key")
    operation.play("consul")
    for old_key in sorted(_keys(operation, server) - {new_key}):
        _change_keyring(operation, server, "DELETE", old_key)
    operation.progress("removed the old gossip key")
    operation.settle()


def tokens(operation: ConsulOperation) -> None:
    """Replace the tokens of all agents and of the operator.

    Raises:
        UsageError: Consul has no ACLs in this cluster.
    """
    if operation.cluster.consul is None:
        raise UsageError("this cluster's Consul has no ACLs, so there are no tokens")
    operation.require(consul.checks(operation.cluster.consul))
    store = operation.cluster.store
    new_seed = new_secret()
    authority = operation.cluster.consul.management
    operation.play(
        "consul_tokens", {"consul_acl_seed": new_seed, "consul_authority_token": authority}
    )
    operation.progress("created new tokens")
    store.write_secrets({**store.read_secrets(), ACL_SEED: new_seed})
    operation.play("consul")
    operation.progress("all agents use the new tokens; removed the old ones")
    operation.settle()


def certs(operation: ConsulOperation, *, authority: bool = False) -> None:
    """Issue new certificates for all servers and the operator.

    Parameters:
        authority: create a new certificate authority as well. All nodes trust both authorities
            while the certificates are replaced.

    Raises:
        UsageError: Consul has no TLS in this cluster.
    """
    cluster = operation.cluster
    if cluster.consul is None:
        raise UsageError("this cluster's Consul has no TLS, so there are no certificates")
    expiring = (consul_security.https, consul_security.authority)
    if any(finding.is_final for check in expiring for finding in check.findings(operation.view)):
        consul_tls.ensure(cluster)  # Consul cannot be healthy with these certificates.
        operation.play("consul")
    operation.require(consul.checks(cluster.consul))
    store, files = cluster.store, consul_tls.files_of(cluster.store)
    if not authority:
        consul_tls.ensure(cluster, renew=True)
        operation.play("consul")
        operation.progress("all servers have new certificates")
        operation.settle()
        return
    # The first certificate in ca.pem belongs to the authority that signs. The new authority is
    # saved in separate files, so that it is reused if the rotation is interrupted and run again.
    next_authority = files.directory / "next-ca.pem", files.directory / "next-ca-key.pem"
    new_authority = files.read(next_authority)
    if new_authority is None:
        new_authority = x509.new_authority(f"{cluster.name} Consul")
        files.write(store.write_file, next_authority, new_authority)
    old_authority = files.read(files.authority)
    assert old_authority is not None
    if new_authority.key != old_authority.key:
        store.write_file(files.authority[0], old_authority.certificate + new_authority.certificate)
        operation.play("consul")
        operation.progress("all nodes also trust the new certificate authority")
        combined = x509.Pair(
            new_authority.certificate + old_authority.certificate, new_authority.key
        )
        files.write(store.write_file, files.authority, combined)
    consul_tls.ensure(cluster)
    operation.play("consul")
    operation.progress("all servers have certificates from the new authority")
    store.write_file(files.authority[0], new_authority.certificate)
    operation.play("consul")
    for path in next_authority:
        path.unlink()
    operation.progress("no node trusts the old authority anymore")
    operation.settle()


def every_secret(operation: ConsulOperation) -> None:
    """Replace all secrets of Consul that a person with access to the cluster has seen.

    Tokens that provision did not create stay valid, because programs may use them. The output lists
    them.
    """
    # Replace the certificates first: without a valid one, the old management token is useless.
    certs(operation, authority=True)
    tokens(operation)
    gossip(operation)
    acl_tokens = consul_api.json(
        operation.view, operation.view.servers[0], "/v1/acl/tokens", action="list the ACL tokens"
    )
    for token in acl_tokens:
        description, accessor = token["Description"], token["AccessorID"]
        if accessor != _ANONYMOUS and not description.startswith("provision: "):
            operation.progress(
                f"the token '{description}' is still valid, because provision did not create it; "
                f"run `provision consul --management acl token delete -id {accessor}` if nobody "
                "needs it"
            )


def _wait_for_key(operation: ConsulOperation, server: Node, key: str) -> None:
    if not any(key in _keys(operation, server, everywhere=True) for _ in attempts(SETTLE_TIMEOUT)):
        raise MachineError(
            "some nodes have not accepted the new gossip key; the cluster still uses the old one",
            hint="run `provision status` to see why, then run the same command again",
        )


def _keys(operation: ConsulOperation, server: Node, *, everywhere: bool = False) -> set[str]:
    """Return the gossip keys, or with ``everywhere`` only those that all members have."""
    path, action = "/v1/operator/keyring", "list the gossip keys"
    rings: list[dict[str, Any]] = _retry_keyring(
        lambda: consul_api.json(operation.view, server, path, action=action)
    )
    keys_of_rings = [
        {key for key, count in ring["Keys"].items() if not everywhere or count == ring["NumNodes"]}
        for ring in rings
    ]
    return set.intersection(*keys_of_rings) if everywhere else set.union(*keys_of_rings)


def _change_keyring(operation: ConsulOperation, server: Node, verb: str, key: str) -> None:
    path, action = "/v1/operator/keyring", "change the gossip keys"
    body = {"Key": key}
    _retry_keyring(
        lambda: consul_api.text(operation.view, server, path, action=action, method=verb, body=body)
    )


def _retry_keyring(request: Callable[[], Result]) -> Result:
    """Repeat a keyring request until all nodes have answered.

    Consul asks the nodes through gossip, and a busy node may miss the timeout of a few seconds. It
    is safe to install, use or remove a key several times.

    Raises:
        NoAnswer: not all nodes answered in time, or the request was refused.
    """
    for _ in attempts(SETTLE_TIMEOUT, 1):
        try:
            return request()
        except NoAnswer as error:
            # "3/4 nodes reported success" is temporary, unlike "reported failure".
            if "nodes reported success" not in error.finding.reason:
                raise
    return request()
