"""Wait until a container node has booted and answers SSH."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

lazy from docker.models.containers import Container

from provision.errors import MachineError
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.labels import machine_name
from provision.machines.driver import LOGINS_PROGRAM, SSH_PORT, Endpoint
from provision.machines.ssh_greeting import NEW_MACHINE_TIMEOUT, ssh_problem
from provision.waiting import attempts

# In seconds. Booting takes 5 s on an idle machine, and much longer with many nodes on a slow one.
BOOT_TIMEOUT = 300
_WATCH_TIMEOUT = 60  # for one command, well below the timeout of a request to the Engine
_SSH_TIMEOUT = 15

# A single command authorizes the cluster's key, waits for systemd and prints the host keys.
_WATCH_BOOT = r"""
# In a rehearsal, the playbook decides which keys the users have.
if [ -n "$KEY" ] && [ ! -e "$LOGINS" ]; then
    mkdir -p -m 0700 /root/.ssh
    grep -qxF "$KEY" /root/.ssh/authorized_keys 2>/dev/null ||
        (umask 077; echo "$KEY" >> /root/.ssh/authorized_keys)
    # The second login exists as long as it has this file.
    setpriv --reuid 60900 sh -c '[ ! -s "$0" ] || grep -qxF "$KEY" "$0" || echo "$KEY" >> "$0"' \
        /home/provision/.ssh/authorized_keys 2>/dev/null
fi
end=$(($(cut -d. -f1 /proc/uptime) + TIMEOUT))
while :; do
    # The socket is missing until systemd has started.
    [ ! -S /run/systemd/private ] || timeout 5 systemctl is-system-running --wait >/dev/null 2>&1
    state=$(systemctl is-system-running 2>/dev/null)
    case $state in running|degraded) break;; esac
    [ "$(cut -d. -f1 /proc/uptime)" -lt "$end" ] || break
    sleep 0.2
done
systemctl start ssh 2>/dev/null # it may have been stopped on a node that already runs
echo "state ${state:-unknown}"
systemctl list-units --failed --plain --no-legend 2>/dev/null | sed 's/^/failed /'
for file in /etc/ssh/ssh_host_*_key.pub; do echo "key $(cat "$file")"; done
[ ! -x "$LOGINS" ] || "$LOGINS" ports || true
"""
READ_LOGINS = f"""
sed 's/^/key /' /etc/ssh/ssh_host_*_key.pub || exit
[ ! -x {LOGINS_PROGRAM} ] || {LOGINS_PROGRAM} ports || true
"""
"""Prints a running node's host keys and ports for ``parse_boot``."""

_ANSI = re.compile(r"\x1b(?:\[[0-9;?]*[A-Za-z]|M)|\r")
# systemd redraws this line twice per second while it waits for a unit.
_WAITING = re.compile(r"^\[[ *]+\] (?:\(\d+ of \d+\) )?(.*) \([^()]*\)$")


@dataclass(frozen=True, slots=True)
class Boot:
    """The state of a node after booting.

    Parameters:
        state: systemd's system state, ``running`` or ``degraded``.
        failed: names of failed units.
        host_keys: public host keys as ``type base64``.
        ports: those of sshd. Only the machines of a rehearsal report them.
    """

    state: str
    failed: Sequence[str]
    host_keys: Sequence[str]
    ports: Sequence[int] = ()

    def complete(self, endpoint: Endpoint) -> Endpoint:
        """Return an endpoint with the host keys, and with a port on which sshd listens."""
        endpoint = replace(endpoint, host_keys=self.host_keys)
        if endpoint.is_forwarded or endpoint.port in self.ports:
            return endpoint
        return replace(endpoint, port=self.ports[0] if self.ports else SSH_PORT)


def parse_boot(text: str) -> Boot:
    """Parse the output of the boot script."""
    state: str = "unknown"
    failed: list[str] = []
    keys: list[str] = []
    ports: list[int] = []
    for line in text.splitlines():
        word, _, rest = line.partition(" ")
        if word == "state":
            state = rest.strip()
        elif word == "failed" and rest:
            failed.append(rest.split()[0])
        elif word == "key" and len(rest.split()) >= 2:
            keys.append(" ".join(rest.split()[:2]))
        elif word == "port" and rest.isdecimal():
            ports.append(int(rest))
    return Boot(state, tuple(failed), tuple(keys), tuple(ports))


def wait(engine: Engine, container: Container, endpoint: Endpoint, public_key: str) -> Boot:
    """Wait until systemd has booted and sshd answers.

    Raises:
        MachineError: the node did not boot; the hint contains its last log lines.
    """
    name, container_name = machine_name(container), str(container.name)
    environment = {"KEY": public_key, "TIMEOUT": str(_WATCH_TIMEOUT), "LOGINS": LOGINS_PROGRAM}
    try:
        # A busy Engine sometimes ends the output of a command that is still running.
        for _ in attempts(BOOT_TIMEOUT):
            boot = parse_boot(
                execute(engine, container_name, ["sh", "-c", _WATCH_BOOT], environment)
            )
            if boot.state in ("running", "degraded"):
                break
    except MachineError as error:
        raise MachineError(
            f"{name} did not boot: {error}", host=name, hint=_retry_hint(engine, container_name)
        ) from error
    if boot.state not in ("running", "degraded") or not boot.host_keys:
        reason = f"systemd's state is {boot.state}"
        if boot.state in ("running", "degraded"):
            reason = "it has no SSH host keys"
        raise MachineError(
            f"{name} did not boot within {BOOT_TIMEOUT} s: {reason}",
            host=name,
            hint=_retry_hint(engine, container_name),
        )
    address, port = endpoint.address, boot.complete(endpoint).port
    problem = ssh_problem(
        address, port, retry_for=_SSH_TIMEOUT, greeting_timeout=NEW_MACHINE_TIMEOUT
    )
    if problem is not None:
        failed_units = f"; failed units: {', '.join(boot.failed)}" if boot.failed else ""
        raise MachineError(
            f"{name} booted, but sshd does not answer on {address}:{port}: {problem}{failed_units}",
            host=name,
            hint=f"run `provision machine restart {name}`, then the same command again; "
            f"last log lines:\n{_last_lines(engine, container_name)}",
        )
    return boot


def execute(
    engine: Engine, name: str, command: Sequence[str], environment: dict[str, str] | None = None
) -> str:
    """Run a command as root in a running container, and return its standard output.

    Raises:
        MachineError: the node is not running, or the command failed.
    """
    api = engine.client.api
    with docker_errors(f"run a command in {name}", name):
        execution = api.exec_create(name, list(command), environment=environment, stderr=True)
        stdout, stderr = api.exec_start(execution["Id"], demux=True)
        code = api.exec_inspect(execution["Id"])["ExitCode"]
    if code:
        detail = (stderr or stdout or b"").decode(errors="replace").strip()
        raise MachineError(f"a command in {name} failed with exit code {code}: {detail}", host=name)
    return (stdout or b"").decode(errors="replace")


def logs(engine: Engine, name: str, lines: int = 20) -> str:
    """Return a node's last console lines and, if it is running, the warnings in its journal."""
    with docker_errors(f"read the logs of {name}", name):
        raw: bytes = engine.client.api.logs(name, tail=lines)
    text = console_lines(raw.decode(errors="replace"))
    try:
        command = ["journalctl", "-b", "-q", "--no-pager", "-p", "warning", "-n", str(lines)]
        text += execute(engine, name, command).splitlines()
    except MachineError:
        pass  # the node is not running, so only its console is available
    return "\n".join(text[-lines:])


def console_lines(console: str) -> list[str]:
    """Return the distinct lines of a console, without colors and animations."""
    lines = (_WAITING.sub(r"\1", line.rstrip()) for line in _ANSI.sub("", console).splitlines())
    return list(dict.fromkeys(filter(None, lines)))


def _retry_hint(engine: Engine, name: str) -> str:
    """Return a hint with the end of the node's log."""
    return f"run the same command again to continue; last log lines:\n{_last_lines(engine, name)}"


def _last_lines(engine: Engine, name: str) -> str:
    """Return the end of the node's log, or the reason why it cannot be read."""
    try:
        return logs(engine, name)
    except MachineError as error:
        return str(error)
