"""Explain a failed login of the system's ssh from its stderr."""

import base64
import contextlib
import re
import shlex
import subprocess
from pathlib import Path

from provision.errors import LoginRefused, Unreachable
from provision.transport import children, known_hosts, openssh
from provision.transport.openssh import Settings
from provision.transport.target import Target

HOST_KEY_REFUSED = "Host key verification failed"
TOO_MANY_KEYS = "Too many authentication failures"
_LOCKED = " (needs a passphrase)"
_DENIED = re.compile(rf"(?m)^(\S+): Permission denied \(([^)]*)\)|{TOO_MANY_KEYS}")
_NOISE = re.compile(r"debug\d: |OpenSSH_|Warning: Permanently added|Authenticated |@@@|\s*$")
_NETWORK_PROBLEMS = (
    (
        r"Could not resolve hostname (\S+): (.*)",
        "cannot resolve '{0}': {1}",
        "check the spelling, or set ansible_host to an address",
    ),
    (
        r"connect to host .*: Connection refused",
        "connection refused",
        "the machine is up, but no SSH server listens on that port",
    ),
    (
        r"connect to host .*: (?:Connection|Operation) timed out",
        "no answer within {timeout} s",
        "check that the machine is running and that its firewall allows the port",
    ),
    (
        r"connect to host \S+ port \d+: (.*)",
        "cannot connect: {0}",
        "check the address and this machine's network",
    ),
)
_HANDSHAKE_PROBLEMS = (
    (
        r"open failed: (.*)",
        "the jump host cannot reach it: {0}",
        "check the address as seen from the jump host, and that its sshd allows TCP forwarding",
    ),
    (
        r"banner line \d+: |banner line contains invalid|banner exchange: .*invalid format",
        "the service on this port is not SSH",
        "check the port; a machine that is just starting closes connections too",
    ),
    (
        r"Unable to negotiate with .*?: (no matching .*)",
        "no common algorithm with its SSH server: {0}",
        "update the server, or allow one of its algorithms in your SSH configuration",
    ),
    (
        r"timed out",
        "no SSH session within {timeout} s: the server {silence}",
        "the host may be starting or overloaded; raise the timeout (-T) if it is slow",
    ),
)


def login_error(
    target: Target, stderr: str, settings: Settings | None = None, *, is_from_proxy: bool = False
) -> Unreachable:
    """Return the error for a login that failed.

    Parameters:
        stderr: the output of ssh. With ``LogLevel=DEBUG1``, the error also lists the tried keys.
        settings: the result of ``openssh.settings``, if it is already known.
        is_from_proxy: the output is that of the target's ProxyCommand.
    """
    settings = settings or openssh.settings(target)
    log = stderr.replace("\r", "")
    has_proxy = bool(settings.given("proxycommand") or settings.given("proxyjump"))
    is_verbose = "debug1: " in log
    # Without an answer from the target, all messages are those of its proxy.
    has_answered = "Remote protocol version" in log
    is_proxy_at_fault = is_from_proxy or (has_proxy and is_verbose and not has_answered)

    def error(reason: str, hint: str) -> Unreachable:
        return Unreachable(f"{settings.where}: {reason}", hint=hint, host=target.name)

    try_it = f"run `{openssh.users_command(target, '-v')}` to see each step"
    if HOST_KEY_REFUSED in log:
        if not is_proxy_at_fault and (problem := host_key_error(target, settings)):
            return problem
        state = "HAS CHANGED" if "HAS CHANGED" in log else "is not known"
        return error(
            f"the host key{' of its jump host' if has_proxy else ''} {state}",
            f"log in once with `{openssh.users_command(target)}`, and compare the fingerprint "
            "that it shows with the host's own",
        )
    if denied := _DENIED.search(log):
        login = f"{settings['user']}@{settings['hostname']}"
        if is_proxy_at_fault or (has_proxy and not is_verbose and denied[1] not in (None, login)):
            return error(
                f"its jump host refuses the login: {denied[0]}",
                f"add the jump host's key to ssh-agent (ssh-add), or {try_it}",
            )
        reason, hint = _refusal(target, settings, log, denied[2])
        return LoginRefused(f"{settings.where}: {reason}", hint=hint, host=target.name)
    silence = "answers, but does not finish the key exchange" if has_answered else "does not answer"
    for problem_row in (*_NETWORK_PROBLEMS, *_HANDSHAKE_PROBLEMS):
        pattern, reason, hint = problem_row
        if match := re.search(pattern, log):
            timeout = f"{target.connect_timeout:g}"
            reason = reason.format(*match.groups(), timeout=timeout, silence=silence)
            if has_proxy and problem_row in _NETWORK_PROBLEMS:
                jump = re.search(r"connect to host (\S+ port \d+)", log)
                reason = f"cannot reach its jump host{f' {jump[1]}' if jump else ''}: {reason}"
                hint = f"check the jump host's address and port, or {try_it}"
            return error(reason, hint)
    what = "its proxy failed" if is_proxy_at_fault else "the SSH handshake failed"
    return error(f"{what}: {last_lines(log) or 'ssh ended without a message'}", try_it)


def last_lines(log: str) -> str:
    """Return ssh's last messages on one line, without its debug output."""
    lines = [line.strip() for line in log.splitlines() if not _NOISE.match(line)]
    return "; ".join(lines[-3:])[-500:]


def is_denied(log: str) -> bool:
    """Return whether a server has refused all keys."""
    return _DENIED.search(log) is not None


def open_key_files(log: str) -> list[str]:
    """Return the private keys that ssh ignores because others can read them."""
    paths = re.findall(r'Load key "(.*)": bad permissions', log)
    return [path for path in paths if not path.endswith(".pub")]


def _refusal(target: Target, settings: Settings, log: str, methods: str | None) -> tuple[str, str]:
    pattern = r"(?m)(?:Offering public key: (.*?) \S+ SHA256:\S+(.*)|Trying private key: (.*))$"
    tried: dict[str, str] = {}
    for offered, source, private in re.findall(pattern, log):
        name = offered or private
        if "agent" in source.split():
            tried[name] = f"ssh-agent's {name}"
        elif name in target.key_files or Path(name).exists():
            tried[name] = name + _key_problem(name, log, is_offered=bool(offered))
    offered_keys = ", ".join(tried.values()) or (
        "nothing: no key was found and no password given" if "debug1: " in log else "your keys"
    )
    user = settings["user"]
    reason = f"permission denied. Tried {offered_keys}."
    if methods is None:
        hint = (
            "name the right key with IdentityFile and `IdentitiesOnly yes` in your SSH "
            "configuration, or set ansible_ssh_private_key_file"
        )
        return f"{reason} The server allows no more attempts.", hint
    reason += f" The server accepts: {methods.replace(',', ', ')}."
    for name, label in tried.items():
        if label.endswith(_LOCKED):
            return reason, f"run `ssh-add {shlex.quote(name)}`, so that ssh-agent holds the key"
    files = [name for name, label in tried.items() if label == name]
    key = f"the line that `ssh-keygen -y -f {shlex.quote(files[0])}` prints" if files else None
    hint = (
        f"check the user name, put {key or 'a public key'} into {user}'s ~/.ssh/authorized_keys "
        "there, or set ansible_ssh_private_key_file; add a key with a passphrase to ssh-agent "
        "(ssh-add)"
    )
    if "password" in methods or "keyboard-interactive" in methods:
        hint += "; for a password, set ansible_password or use --ask-pass"
    return reason, hint


def _key_problem(path: str, log: str, *, is_offered: bool) -> str:
    if not Path(path).exists():
        return " (does not exist)"
    if path in open_key_files(log):
        return " (others can read it, so it needs `chmod 600`)"
    if f'Load key "{path}"' in log:
        return " (is not a readable private key)"
    if (not is_offered or f"Server accepts key: {path} " in log) and _is_encrypted(path):
        return _LOCKED
    return ""


def _is_encrypted(path: str) -> bool:
    with contextlib.suppress(OSError, ValueError, IndexError):
        text = Path(path).read_text()
        return "ENCRYPTED" in text or b"bcrypt" in base64.b64decode(text.splitlines()[1][:64])
    return False


def host_key_error(target: Target, settings: Settings) -> Unreachable | None:
    """Return the error for a host's key, or None if the key is trusted or cannot be fetched."""
    entry = shown_key(target)
    return key_error(target, settings, entry) if entry else None


def key_error(target: Target, settings: Settings, entry: list[str]) -> Unreachable | None:
    """Return the error for a result of ``shown_key``, or None if the key is trusted."""
    name, kind, key = entry
    files = [*settings.files("userknownhostsfile"), *settings.files("globalknownhostsfile")]
    try:
        known_hosts.check_key(
            kind,
            base64.b64decode(key),
            name=name,
            port=22,  # The name already contains another port.
            files=[Path(file).expanduser() for file in files] or [Path("~/.ssh/known_hosts")],
            where=settings.where,
            host=target.name,
        )
    except Unreachable as error:
        return error
    return None


def shown_key(target: Target) -> list[str] | None:
    """Return the name, type and key that ssh would add to known_hosts. Do not log in."""
    file = children.private_path()
    first = openssh.as_options(
        f"UserKnownHostsFile={openssh.quoted_path(file)}",
        "GlobalKnownHostsFile=/dev/null",
        "StrictHostKeyChecking=accept-new",
        "HashKnownHosts=no",
        "CheckHostIP=no",
        "PreferredAuthentications=none",
        "BatchMode=yes",
        "ControlPath=none",
    )
    nothing = subprocess.DEVNULL
    child = children.start(
        [*openssh.command(target, *first), "true"], stdin=nothing, stdout=nothing, stderr=nothing
    )
    try:
        child.wait(3 * target.connect_timeout)
        words = file.read_text().split()[:3]
    except subprocess.TimeoutExpired, OSError:
        return None
    finally:
        children.stop(child)
        file.unlink(missing_ok=True)
    return words if len(words) == 3 else None
