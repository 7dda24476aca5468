"""Read a node's membership in a swarm, and find and change swarm objects."""

from __future__ import annotations

import hashlib
import os
import time
from typing import Any, Callable, Dict, List, Optional, Tuple

from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.task import ModuleFailed

# A node in these states may have the last copy of its swarm, which a forced leave would erase.
HINTS_BY_STATE = {
    "pending": "check that the managers' port 2377/tcp is reachable from it and that the clocks "
    "agree, then try again",
    "error": "read `journalctl -u docker` on it; in a cluster of provision, `provision bootstrap "
    "swarm` lets it join again while the other managers work",
    "locked": "unlock it with `docker swarm unlock` and the key of `docker swarm unlock-key` "
    "from another manager, or with `provision swarm unlock` if provision stores the key",
}


class Membership:
    """A node's membership in a swarm, as its own Engine reports it.

    Parameters:
        info: the answer to /info.
    """

    def __init__(self, info: Dict[str, Any]) -> None:
        swarm = info.get("Swarm") or {}
        self.name = str(info.get("Name", ""))
        self.state = str(swarm.get("LocalNodeState", "inactive") or "inactive")
        self.manager = bool(swarm.get("ControlAvailable"))
        self.node_id = str(swarm.get("NodeID", ""))
        self.address = str(swarm.get("NodeAddr", ""))
        self.error = str(swarm.get("Error", ""))
        cluster = swarm.get("Cluster") or {}
        root = str(info.get("DockerRootDir", "/var/lib/docker"))
        self._certificates = os.path.join(root, "swarm", "certificates")
        self.cluster_id: Optional[str] = cluster.get("ID") or None
        if self.cluster_id is None and self.state != "inactive":
            certificate = os.path.join(self._certificates, "swarm-node.crt")
            self.cluster_id = swarm_of_certificate(certificate)

    @property
    def active(self) -> bool:
        return self.state == "active"

    @property
    def inactive(self) -> bool:
        return self.state == "inactive"

    def fits(self, token: str) -> bool:
        """Return whether a join token belongs to this node's swarm, as far as the node can tell."""
        parts = token.split("-")
        ca_digest = authority_digest(os.path.join(self._certificates, "swarm-root-ca.crt"))
        return ca_digest is None or len(parts) != 4 or parts[2] == ca_digest

    def trouble(self) -> ModuleFailed:
        """Return an error for a node whose membership is neither active nor inactive."""
        reason = f": {self.error}" if self.error else ""
        swarm = f" of swarm {self.cluster_id}" if self.cluster_id else ""
        return ModuleFailed(
            f"node {self.name}{swarm} is in state '{self.state}'{reason}; "
            + HINTS_BY_STATE.get(self.state, "see: journalctl -u docker")
        )


def membership(engine: Engine) -> Membership:
    """Return the node's current membership."""
    return Membership(engine.get("/info"))


def wait_active(engine: Engine, seconds: float) -> Membership:
    """Wait until a join has finished.

    Raises:
        ModuleFailed: the join has not finished within ``seconds``. The message contains the reason.
    """
    deadline = time.monotonic() + seconds
    while True:
        current = membership(engine)
        if current.active:
            return current
        if current.state not in ("pending", "inactive") or time.monotonic() >= deadline:
            raise current.trouble()
        time.sleep(0.2)


def require_manager(engine: Engine) -> Membership:
    """Return the node's membership. Raises ModuleFailed unless the node is an active manager."""
    member = membership(engine)
    if member.manager and member.active:
        return member
    if member.inactive:
        raise ModuleFailed(f"node {member.name} is not in a swarm; run this on a swarm manager")
    if not member.active:
        raise member.trouble()
    raise ModuleFailed(
        f"node {member.name} is a worker of its swarm; run this on a manager "
        "(delegate_to one of them)"
    )


def update_object(
    engine: Engine,
    path: str,
    change: Callable[[Dict[str, Any]], Dict[str, Any]],
    query: Optional[Dict[str, Any]] = None,
    headers: Optional[Dict[str, str]] = None,
) -> None:
    """Send a changed Spec, and retry if another client has changed the object meanwhile.

    Parameters:
        path: the object's path, such as ``/nodes/ID`` or ``/swarm``.
        change: takes the current object and returns the whole new Spec.
    """
    for attempt in range(5):
        current = engine.get(path)
        version = current["Version"]["Index"]
        try:
            versioned_query = dict(query or {}, version=version)
            engine.request("POST", path + "/update", versioned_query, change(current), headers)
            return
        except EngineError as error:
            if "out of sequence" not in error.reason or attempt == 4:
                raise
            time.sleep(0.2)


def find_node(engine: Engine, name: str) -> Optional[Dict[str, Any]]:
    """Return the node with this ID or host name, or None.

    Raises:
        ModuleFailed: several nodes have this host name.
    """
    nodes: List[Dict[str, Any]] = engine.get("/nodes")
    for node in nodes:
        if node["ID"] == name:
            return node
    matches = [node for node in nodes if (node.get("Description") or {}).get("Hostname") == name]
    if len(matches) > 1:
        descriptions = ", ".join(
            f"{node['ID']} ({node['Spec'].get('Role')}, {node['Status'].get('State')})"
            for node in matches
        )
        raise ModuleFailed(
            f"{len(matches)} nodes of the swarm are called {name}: {descriptions}; use the node's "
            "ID, and remove stale nodes with docker_swarm state=remove"
        )
    return matches[0] if matches else None


def find_named(engine: Engine, kind: str, name: str) -> Optional[Dict[str, Any]]:
    """Return the service, secret or config with exactly this name or ID, or None.

    Parameters:
        kind: ``services``, ``secrets`` or ``configs``.
    """
    try:
        return engine.find(f"/{kind}/{segment(name)}")  # type: ignore[no-any-return]
    except EngineError as error:
        # No object has this name, but the IDs of several begin with it.
        if "is ambiguous" in error.reason:
            return None
        raise


_ORGANIZATION = bytes((0x55, 0x04, 0x0A))
_EXPLICIT_VERSION = 0xA0


def swarm_of_certificate(path: str) -> Optional[str]:
    """Return the swarm's ID from a node certificate in PEM, or None if it is not readable."""
    from ssl import PEM_cert_to_DER_cert  # deferred: the import takes 9 ms

    try:
        with open(path, encoding="ascii") as file:
            text = file.read()
        return organization(PEM_cert_to_DER_cert(_first_certificate(text)))
    except (OSError, ValueError, IndexError):
        return None


def authority_digest(path: str) -> Optional[str]:
    """Return the digest of the swarm's CA certificate as in join tokens, or None.

    Join tokens have the format SWMTKN-1-DIGEST-SECRET. DIGEST is the SHA-256 of the certificate's
    file in base 36 (https://github.com/moby/swarmkit, ca.GenerateJoinToken).
    """
    try:
        with open(path, "rb") as file:
            number = int.from_bytes(hashlib.sha256(file.read()).digest(), "big")
    except OSError:
        return None
    digits = ""
    while number:
        number, digit = divmod(number, 36)
        digits = "0123456789abcdefghijklmnopqrstuvwxyz"[digit] + digits
    return digits.rjust(50, "0")


def organization(der: bytes) -> Optional[str]:
    """Return the organization of an X.509 certificate's subject (RFC 5280, section 4.1)."""
    certificate = _items(der)[0][1]
    fields = _items(_items(certificate)[0][1])
    # [version], serial, signature, issuer, validity, subject
    first = 1 if fields[0][0] == _EXPLICIT_VERSION else 0
    for _, names in _items(fields[first + 4][1]):
        for _, pair in _items(names):
            oid, value = _items(pair)[:2]
            if oid[1] == _ORGANIZATION:
                return value[1].decode("utf-8")
    return None


def _first_certificate(text: str) -> str:
    begin, end = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"
    start = text.index(begin)
    return text[start : text.index(end, start) + len(end)] + "\n"


def _items(data: bytes) -> List[Tuple[int, bytes]]:
    """Return the (tag, content) pairs of consecutive DER values."""
    items = []
    offset = 0
    while offset < len(data):
        tag, length = data[offset], data[offset + 1]
        offset += 2
        if length & 0x80:
            size = length & 0x7F
            length = int.from_bytes(data[offset : offset + size], "big")
            offset += size
        items.append((tag, data[offset : offset + length]))
        offset += length
    return items
