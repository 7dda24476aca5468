"""Find the host key to pin for a server, and refuse one that contradicts what the user knows.

ssh does the check, so hashed entries, ``HostKeyAlias`` and certificate authorities work as usual.
Its debug log names the key that it accepted.
"""

import re
import shlex
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

lazy from paramiko import ConfigParseError, SSHConfig

from provision.errors import MachineError
from provision.machines.ssh_greeting import fingerprint, read_host_key
from provision.machines.ssh_login import PINNED_ONLY, Attempt, UserSsh, is_installed, place
from provision.terminal import clean
from provision.transport import known_hosts

_ALIAS = "server"
_ALGORITHMS = {
    "ssh-ed25519": "ssh-ed25519",
    "ecdsa-sha2-nistp256": "ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,ecdsa-sha2-nistp521",
    "ssh-rsa": "rsa-sha2-512,rsa-sha2-256",
}
_KEY = re.compile(r"\s((?:ssh|ecdsa|sk)-[\w@.-]+) (AAAA[A-Za-z0-9+/]+=*)")
_ENTRY = re.compile(r"^debug3: record_hostkey: found (.*)key type \S+ in file (.*):(\d+)$", re.M)
_OFFENDING = re.compile(r"^Offending \S+ key in (.*):(\d+)$", re.M)
_CHANGED_NAME = re.compile(r"ost key for (\S+) has changed")
_STRICT = ("true", "yes")
_REFUSED = "\nHost key verification failed."
_DANGER = "it was reinstalled or is another server, or somebody is intercepting the connection"
_COMPARE = "compare the fingerprint with the server's own (`ssh-keygen -lf` on its console)"


@dataclass(frozen=True, slots=True)
class Contact:
    """A server's host key as ``type base64``.

    Parameters:
        is_known: whether the user's ssh trusts the key.
        attempt: the connection, whose login may have failed. None on a controller without ssh.
    """

    key: str
    is_known: bool
    attempt: Attempt | None = None


def first_contact(ssh: UserSsh, command: str = "true", *, pinned: Sequence[str] = ()) -> Contact:
    """Check a server's key against the user's ``known_hosts``, and run a command there.

    An unknown key is returned for the user to approve, unless the user has set
    ``StrictHostKeyChecking yes``. No file changes.

    Parameters:
        pinned: the keys that the server had earlier. An unknown key must be one of them.

    Raises:
        MachineError: the server does not answer, or its key is refused.
    """
    if not is_installed():
        return _contact_without_ssh(ssh)
    attempt = ssh.attempt(command, "StrictHostKeyChecking=yes")
    if attempt.shown_key is None:
        raise ssh.no_login(attempt)
    if _REFUSED not in attempt.log:
        files = [Path(file) for _, file, _ in _ENTRY.findall(attempt.log)]
        key = _key_in(files, attempt) or _ask_for_key(ssh, attempt)
        is_known = " is known and matches " in attempt.log
        if pinned and not is_known and key not in pinned:  # ssh may skip the check for localhost.
            raise _not_pinned(ssh, fingerprint(key), pinned)
        return Contact(key, is_known, attempt)
    _refuse_unless_new(ssh, attempt)
    with _known_hosts(pinned) as (file, options):
        attempt = ssh.attempt(command, *options)
        if pinned and attempt.shown_key and is_refused(attempt):
            raise _not_pinned(ssh, attempt.shown_key[1], pinned)
        return Contact(_key_in([file], attempt) or _ask_for_key(ssh, attempt), False, attempt)


def _not_pinned(ssh: UserSsh, shown: str, pinned: Sequence[str]) -> MachineError:
    """Return the error for a fingerprint that neither the cluster nor the user knows."""
    return MachineError(
        f"{place(ssh.endpoint())} has the host key {shown}, but the cluster has pinned "
        f"{fingerprint(pinned[0])}: {_DANGER}",
        host=ssh.name,
        hint=f"run `{ssh}`, {_COMPARE}, and accept it only if they agree; then run this command "
        "again",
    )


def pinned_attempt(ssh: UserSsh, keys: Sequence[str], command: str = "true") -> Attempt:
    """Connect to a server, and log in only if it has one of these keys."""
    with _known_hosts(keys) as (_, options):
        return ssh.attempt(command, *options)


def is_refused(attempt: Attempt) -> bool:
    """Return whether ssh refused the server's host key."""
    return attempt.shown_key is not None and _REFUSED in attempt.log


def key_with(ssh: UserSsh, expected: str) -> str:
    """Return the server's key that has a fingerprint. This does not log in.

    Raises:
        MachineError: the server does not answer, or has no such key.
    """
    shown = []
    for key in _all_keys(ssh):
        if fingerprint(key).removeprefix("SHA256:") == expected.removeprefix("SHA256:"):
            return key
        shown.append(fingerprint(key))
    raise MachineError(
        f"{place(ssh.endpoint())} has the host key {shown[0]}, not {expected}: it is another "
        "server, or somebody is intercepting the connection",
        host=ssh.name,
        hint="check the server's address and fingerprint; nothing was sent to it",
    )


def _all_keys(ssh: UserSsh) -> Iterator[str]:
    """Yield the key that a server prefers, then those of other types."""
    if not is_installed():
        yield _read_without_ssh(ssh)
        return
    key, attempt = _handshake(ssh)
    if key is None:
        raise ssh.no_login(attempt)
    yield key
    for kind, algorithms in _ALGORITHMS.items():
        if kind != key.split()[0] and (other := _handshake(ssh, algorithms)[0]):
            yield other


def _refuse_unless_new(ssh: UserSsh, attempt: Attempt) -> None:
    """Raise MachineError for a key that ssh refused, unless it may be pinned on first use."""
    assert attempt.shown_key is not None
    shown = f"{place(ssh.endpoint())} has the host key {' '.join(attempt.shown_key)}"
    accept = f"run `{ssh}`, {_COMPARE}, and accept it"
    authorities = [f"{f}:{n}" for marker, f, n in _ENTRY.findall(attempt.log) if marker == "ca "]
    if "REVOKED HOST KEY" in attempt.log or " revoked by file " in attempt.log:
        message, hint = f"{shown}, which is revoked", "give the server new host keys"
    elif offending := _OFFENDING.search(attempt.log):
        message = f"{shown}, but {offending[1]}:{offending[2]} has another one for it: {_DANGER}"
        name = _CHANGED_NAME.search(attempt.log)
        forget = ["ssh-keygen", "-f", offending[1], "-R", name[1] if name else "HOST"]
        hint = (
            f"{_COMPARE}; if they agree, run `{shlex.join(forget)}`, and accept the new key with "
            f"`{ssh}`"
        )
    elif authorities:
        message = f"{shown} without a valid certificate of the authority in {authorities[0]}"
        hint = f"renew its host certificate, or {accept}"
    elif "host key is known for" not in attempt.log:
        message, hint = f"{shown}, which ssh refuses", f"run `{ssh}` to see why"
    elif ssh.settings().get("stricthostkeychecking", [""])[0] in _STRICT:
        message = f"{shown}, which is not in your known_hosts, and StrictHostKeyChecking is yes"
        hint = f"{_COMPARE}; if they agree, add the key to your known_hosts"
    else:
        return
    raise MachineError(f"{clean(message)}; nothing was sent to it", host=ssh.name, hint=hint)


def _ask_for_key(ssh: UserSsh, attempt: Attempt) -> str:
    """Return the key of an attempt if no file has it, as with a host certificate."""
    if attempt.shown_key is None or is_refused(attempt):
        raise ssh.no_login(attempt)
    kind, expected = attempt.shown_key
    key, second = _handshake(ssh, _ALGORITHMS.get(kind, kind))
    if key is None:
        raise ssh.no_login(second)
    if fingerprint(key) != expected:
        raise _two_keys(ssh, expected, fingerprint(key))
    return key


def _two_keys(ssh: UserSsh, first: str, second: str) -> MachineError:
    return MachineError(
        f"{place(ssh.endpoint())} showed the host key {first}, then {second}",
        host=ssh.name,
        hint="use a name or an address that always leads to the same server",
    )


def _handshake(ssh: UserSsh, algorithms: str = "") -> tuple[str | None, Attempt]:
    """Return the key that a server shows, without offering it any credentials."""
    wanted = [f"HostKeyAlgorithms={algorithms}"] if algorithms else []
    with _known_hosts(()) as (file, options):
        attempt = ssh.attempt("true", *options, *wanted, "PreferredAuthentications=none")
        return _key_in([file], attempt), attempt


@contextmanager
def _known_hosts(keys: Sequence[str]) -> Iterator[tuple[Path, list[str]]]:
    """Yield a file with these keys, and the options that use it. An empty one accepts any key."""
    with tempfile.TemporaryDirectory(prefix="provision-") as folder:
        file = Path(folder, "known_hosts")
        file.write_text("".join(f"{_ALIAS} {key}\n" for key in keys))
        checking = f"StrictHostKeyChecking={'yes' if keys else 'accept-new'}"
        own = 'UserKnownHostsFile="' + str(file).replace("%", "%%") + '"'
        yield file, [own, checking, f"HostKeyAlias={_ALIAS}", *PINNED_ONLY]


def _key_in(files: Iterable[Path], attempt: Attempt) -> str | None:
    """Return the key that the server showed, if one of the files has it."""
    if attempt.shown_key is None or is_refused(attempt):
        return None
    for file in dict.fromkeys(files):
        with suppress(OSError):
            for kind, blob in _KEY.findall(file.read_text("utf-8", errors="replace")):
                with suppress(ValueError):  # ssh skips damaged lines, too.
                    if fingerprint(f"{kind} {blob}") == attempt.shown_key[1]:
                        return f"{kind} {blob}"
    return None


def _contact_without_ssh(ssh: UserSsh) -> Contact:
    key, endpoint = _read_without_ssh(ssh), ssh.endpoint()
    files = [Path.home() / ".ssh" / "known_hosts", Path("/etc/ssh/ssh_known_hosts")]
    entries = known_hosts.known_keys(files, endpoint.address, endpoint.port)
    same = [e for e in entries if known_hosts.fingerprint(e.blob) == fingerprint(key)]
    if entries and (not same or any(entry.revoked for entry in same)):
        raise MachineError(
            f"{place(endpoint)} has the host key {fingerprint(key)}, which contradicts "
            f"{entries[0].file}:{entries[0].line}; nothing was sent to it",
            host=ssh.name,
            hint=f"{_COMPARE}; if they agree, correct that line",
        )
    checking = _checking_without_ssh(ssh)
    if not same and checking.lower() in _STRICT:
        raise MachineError(
            f"{place(endpoint)} has the host key {fingerprint(key)}, which is not in your "
            "known_hosts, and StrictHostKeyChecking is yes; nothing was sent to it",
            host=ssh.name,
            hint=f"{_COMPARE}; if they agree, add the key to your known_hosts",
        )
    return Contact(key, bool(same))


def _checking_without_ssh(ssh: UserSsh) -> str:
    """Return the user's ``StrictHostKeyChecking`` as Paramiko reads it, or "" if it is not set."""
    with suppress(OSError, ValueError, ConfigParseError):  # The login reports a damaged file.
        text = (Path.home() / ".ssh" / "config").read_text(encoding="utf-8", errors="replace")
        settings = SSHConfig.from_text(text).lookup(ssh.destination.host)
        return settings.get("stricthostkeychecking", "")
    return ""


def _read_without_ssh(ssh: UserSsh) -> str:
    endpoint = ssh.endpoint()
    if endpoint.proxy or ssh.arguments:
        ssh.attempt("true")  # This raises the error that says how to install ssh.
    try:
        return read_host_key(endpoint.address, endpoint.port)
    except OSError as error:
        raise MachineError(
            f"no SSH server at {place(endpoint)}: {error}",
            host=ssh.name,
            hint="check whether the address is correct, the server is on, and a firewall "
            f"blocks port {endpoint.port}; then run the same command again",
        ) from error
