"""Read the pinned keys of hosts from OpenSSH's known_hosts files, and check keys against them.

See sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT". Lines with certificate authorities are ignored.
"""

import base64
import binascii
import fnmatch
import hashlib
import hmac
import shlex
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

lazy from paramiko import PKey

from provision.errors import Unreachable
lazy from provision.transport.route import Hop


class KnownKey(NamedTuple):
    """A pinned key.

    Parameters:
        kind: such as ``ssh-ed25519``.
        blob: the public key in binary form.
        file, line: the location of the entry.
    """

    kind: str
    blob: bytes
    file: Path
    line: int
    revoked: bool = False


def lookup_name(address: str, port: int) -> str:
    """Return a host and port in the notation of known_hosts."""
    return address if port == 22 else f"[{address}]:{port}"


def known_keys(files: Iterable[Path], address: str, port: int) -> list[KnownKey]:
    """Return the keys pinned for a host. Missing files count as empty.

    As in OpenSSH, a line without a port applies to other ports if no line names the port.
    """
    entries = [entry for file in files for entry in _entries(file)]
    for name in dict.fromkeys((lookup_name(address, port), address)):
        keys = [key for patterns, key in entries if _matches(patterns, name)]
        if keys:
            return keys
    return []


def fingerprint(blob: bytes) -> str:
    """Return the fingerprint as ``ssh-keygen -l`` prints it."""
    return "SHA256:" + base64.b64encode(hashlib.sha256(blob).digest()).decode().rstrip("=")


def _entries(file: Path) -> Iterable[tuple[Sequence[str], KnownKey]]:
    try:
        lines = file.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return
    for number, line in enumerate(lines, 1):
        words = line.split()
        marker = words.pop(0) if words and words[0].startswith("@") else ""
        if len(words) < 3 or words[0].startswith("#") or marker not in ("", "@revoked"):
            continue
        try:
            blob = base64.b64decode(words[2], validate=True)
        except binascii.Error, ValueError:
            continue
        yield words[0].split(","), KnownKey(words[1], blob, file, number, marker == "@revoked")


def _matches(patterns: Sequence[str], name: str) -> bool:
    matched = False
    for pattern in patterns:
        if pattern.startswith("|1|"):
            matched = matched or _hash_matches(pattern, name)
        elif pattern.startswith("!"):
            if _glob(pattern[1:], name):
                return False
        else:
            matched = matched or _glob(pattern, name)
    return matched


def _glob(pattern: str, name: str) -> bool:
    # Only * and ? are wildcards here. Brackets belong to the port.
    if "*" not in pattern and "?" not in pattern:
        return pattern.lower() == name.lower()
    escaped = pattern.lower().replace("[", "[[]")
    return fnmatch.fnmatchcase(name.lower(), escaped)


def _hash_matches(pattern: str, name: str) -> bool:
    try:
        salt, digest = (base64.b64decode(part) for part in pattern.split("|")[2:4])
    except ValueError:
        return False
    return hmac.compare_digest(hmac.new(salt, name.encode(), hashlib.sha1).digest(), digest)


_RSA_ALGORITHMS = ("rsa-sha2-512", "rsa-sha2-256")


def pinned_keys(hop: Hop) -> list[KnownKey]:
    return known_keys(hop.known_hosts, hop.name, hop.known_port) if hop.check_key else []


def preferred_types(keys: Sequence[KnownKey], available: Sequence[str]) -> list[str]:
    """Return the key types, pinned ones first, so that the server presents a known key."""
    key_types: list[str] = []
    for key in keys:
        key_types += _RSA_ALGORITHMS if key.kind == "ssh-rsa" else (key.kind,)
    pinned_types = [kind for kind in dict.fromkeys(key_types) if kind in available]
    return pinned_types + [kind for kind in available if kind not in pinned_types]


def check_host_key(hop: Hop, shown: PKey, host: str) -> None:
    """Raise Unreachable if the key is unknown, is revoked, or differs from the pinned one."""
    if hop.check_key:
        check_key(
            shown.get_name(),
            shown.asbytes(),
            name=hop.name,
            port=hop.known_port,
            files=hop.known_hosts,
            where=hop.where,
            host=host,
        )


def check_key(
    kind: str, blob: bytes, *, name: str, port: int, files: Sequence[Path], where: str, host: str
) -> None:
    """Check the key that a server shows. Raises Unreachable.

    Parameters:
        name, port: the server in known_hosts.
        where, host: the server and its name in the inventory, for messages.
    """
    keys = known_keys(files, name, port)
    if any(key.blob == blob and key.revoked for key in keys):
        raise Unreachable(f"{where}: the host key {fingerprint(blob)} has been revoked", host=host)
    valid_keys = [key for key in keys if not key.revoked]
    if any(key.blob == blob for key in valid_keys):
        return
    name, file = lookup_name(name, port), files[0]
    line = f"{name} {kind} {base64.b64encode(blob).decode()}"
    pin = f"echo {shlex.quote(line)} >> {shlex.quote(str(file))}"
    look = "ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"
    if not valid_keys:
        raise Unreachable(
            f"{where}: the host key is not known: {kind} {fingerprint(blob)} is not in {file}",
            host=host,
            hint=f"compare the fingerprint with the host's own ({look} there); if they agree, add "
            f"it with:\n  {pin}",
        )
    old = valid_keys[0]
    raise Unreachable(
        f"{where}: THE HOST KEY HAS CHANGED. {old.file}:{old.line} pins {old.kind} "
        f"{fingerprint(old.blob)}; the host now shows {kind} {fingerprint(blob)}. Either the "
        "machine was reinstalled or replaced, or somebody is intercepting the connection. "
        "No password or other data was sent",
        host=host,
        hint=f"if you know why it changed, compare the fingerprint with the host's own ({look} "
        "there, on its console); if they agree, replace the old key:\n"
        f"  ssh-keygen -f {shlex.quote(str(old.file))} -R {shlex.quote(name)} && {pin}"
        + (
            "\nand if `provision up FILE` adopted this server from an inventory, set "
            f"cluster_fingerprint={fingerprint(blob)} for it in FILE, because `up` pins that key"
            if Path(old.file).parent.parent.name == "clusters"
            else ""
        ),
    )
