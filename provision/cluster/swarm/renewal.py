"""Sign expired swarm certificates again, with the authority in a manager's Raft log.

Docker's own way, ``force-new-cluster``, discards every other member and fails with autolock. Here
all nodes keep their IDs, labels and tasks. The authority's key stays in this process's memory.
"""

import re
import shlex
import zlib
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa

from provision.access.view import NoAnswer, Node
from provision.agent.cluster.restart import write_file
from provision.cluster.connections import node_ssh
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm import raft_log, state
from provision.errors import MachineError
from provision.notices import Notice

Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

_PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]+-----")


def signing_keys(operation: Operation, manager: Node) -> list[Key]:
    """Return the private keys in a manager's log. Raises MachineError or NoAnswer."""
    folder = f"{state.data_root(operation, manager)}/{state.DIRECTORY}"
    log_keys = raft_log.read_keys(operation, manager, folder)
    script = f"cd {shlex.quote(folder)}/raft && cat snap*/*.snap wal*/*.wal 2>/dev/null | gzip -1"
    packed = node_ssh.stream(
        operation.cluster, manager.name, shlex.join(["sh", "-c", script]), root=True
    )
    log = zlib.decompressobj(31).decompress(packed, raft_log.MAX_SIZE)
    keys = []
    for pem in {
        pem for record in raft_log.decrypted(log, log_keys) for pem in _PRIVATE_KEY.findall(record)
    }:
        with suppress(ValueError, TypeError):  # Secrets may contain any text.
            keys.append(serialization.load_pem_private_key(pem, None))
    return [key for key in keys if isinstance(key, Key)]


def signed_again(chain: str, keys: Iterable[Key], start: datetime) -> str | None:
    """Return a chain whose first certificate has a new start; None if no key has issued it."""
    old, *rest = x509.load_pem_x509_certificates(chain.encode())
    for key in keys:
        new = x509.CertificateBuilder(
            old.issuer,
            old.subject,
            old.public_key(),
            x509.random_serial_number(),
            start.replace(tzinfo=None),
            start.replace(tzinfo=None) + (old.not_valid_after_utc - old.not_valid_before_utc),
            list(old.extensions),
        )
        with suppress(InvalidSignature, ValueError, TypeError):
            _require_issuer(old, key)  # A node must not get a certificate of its own making signed.
            certificates = [new.sign(key, hashes.SHA256()), *rest]
            return b"".join(
                c.public_bytes(serialization.Encoding.PEM) for c in certificates
            ).decode()
    return None


def _require_issuer(certificate: x509.Certificate, key: Key) -> None:
    signed = certificate.signature, certificate.tbs_certificate_bytes
    algorithm = certificate.signature_hash_algorithm or hashes.SHA256()
    if isinstance(key, rsa.RSAPrivateKey):
        key.public_key().verify(*signed, padding.PKCS1v15(), algorithm)
    else:
        key.public_key().verify(*signed, ec.ECDSA(algorithm))


def renew(operation: Operation, nodes: Sequence[Node]) -> list[Node]:
    """Renew the expired certificates of some nodes. Return those that now have a valid one.

    Their Engines have to restart. With an external authority, no certificate is renewed.
    """
    keys: list[Key] = []
    renewed, now, managers = [], datetime.now(UTC), iter(operation.view.managers)
    for node in nodes:
        path = f"{state.data_root(operation, node)}/{state.DIRECTORY}/{state.CERTIFICATE}"
        chain = operation.view.output(node, "cat", path, action="read its swarm certificate")
        identity = state.parse_identity(chain.encode())
        if identity.expires > now:  # An interrupted run has renewed it.
            renewed.append(node)
            continue
        if identity.role == state.MANAGER_ROLE and node.swarm != "manager":
            continue
        start = now - timedelta(hours=1)
        while not (text := signed_again(chain, keys, start)) and (manager := next(managers, None)):
            with suppress(MachineError, NoAnswer, ValueError, zlib.error):
                keys += signing_keys(operation, manager)
        if text:
            operation.view.call(node, write_file, path, text, action="save its swarm certificate")
            operation.progress(Notice.note(f"{node.name}: renewed its expired swarm certificate"))
            renewed.append(node)
    return renewed
