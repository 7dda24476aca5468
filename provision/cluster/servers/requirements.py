"""Check that an existing server can become a node."""

import re
import shlex
import subprocess
from collections.abc import Callable, Iterable, Sequence

from provision.access.swarm import renamed
from provision.access.view import ClusterView, Finding, Node
from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.survey import host_names
from provision.cluster.survey.model import Survey
from provision.errors import MachineError, ProvisionError, UsageError
from provision.terminal import clean

Run = Callable[[str], subprocess.CompletedProcess[str]]
"""Run a command on a server. Raises MachineError only if ssh cannot log in."""

# The login shell may be csh or fish, so the script is one line without single quotes, backslashes
# and exclamation marks. Its markers set the answers apart from the output of login scripts.
_DESCRIBE_SCRIPT = (
    'echo "<provision-host>$(cat /proc/sys/kernel/hostname)</provision-host>"; '
    'echo "<provision-python>$(command -v python3)</provision-python>"; '
    '[ "$(id -u)" = 0 ] || error=$(LC_ALL=C sudo -n true 2>&1) || '
    'echo "<provision-sudo>$error</provision-sudo>"'
)
_ANSWER = re.compile(r"<provision-(\w+)>(.*?)</provision-\1>", re.DOTALL)
# cloud-init puts this text into root's authorized_keys.
_OTHER_USER = re.compile(r"""[Pp]lease log ?in as the user \\?["']?(\w[\w.-]{0,31})""")


def describe(run: Run, host: str, user: str, *, has_password: bool = False) -> str:
    """Return a server's host name, shortened if DNS needs that, as the name of its node.

    Parameters:
        host: the server as the user has named it, without the user.
        has_password: whether a password for sudo is known.

    Raises:
        MachineError: the server cannot become a node.
    """
    process = run(f"sh -c {shlex.quote(_DESCRIBE_SCRIPT)}")
    answers = dict(_ANSWER.findall(process.stdout))
    if not {"host", "python"} <= answers.keys():
        raise _no_commands(process, host, user)
    if problem := host_names.problem_of(answers["host"]):
        raise MachineError(f"the server {problem}", host=host, hint=host_names.RENAME_HINT)
    if "sudo" in answers:
        _require_sudo(answers["sudo"], host, user, has_password=has_password)
    if not answers["python"]:
        raise MachineError(
            "the server has no Python",
            host=host,
            hint="run `apt-get install python3` as root on the server",
        )
    return ".".join(label[: host_names.MAX_LABEL] for label in answers["host"].split("."))


def _no_commands(process: subprocess.CompletedProcess[str], host: str, user: str) -> MachineError:
    """Return the error for a login that succeeds, but does not run the command."""
    output = " ".join(f"{process.stdout} {process.stderr}".split())
    if match := _OTHER_USER.search(output):
        output, hint = output[match.start() :], f"list the server as {match[1]}@{host}"
    else:
        hint = (
            f"make `ssh {user}@{host} true` work; check the user's shell and password expiry, "
            "login scripts that start another program, and `command=` in authorized_keys"
        )
    result = f"prints: {clean(output[-300:])}" if output else "prints nothing"
    return MachineError(
        f"the login as {user} runs no commands; it exits with {process.returncode} and {result}",
        host=host,
        hint=hint,
    )


def _require_sudo(error: str, host: str, user: str, *, has_password: bool) -> None:
    """Raise MachineError unless a password or a terminal resolves an error of sudo."""
    if "must have a tty" in error:
        return
    if re.search(r"sudo: (command )?not found", error):
        raise MachineError(
            f"{user} is not root, and the server has no sudo",
            host=host,
            hint="log in as root, or run `apt-get install sudo` as root on the server",
        )
    if not has_password:
        raise MachineError(
            f"{user} cannot use sudo without a password",
            host=host,
            hint="add --ask-become-pass, log in as root, or run this as root on the server: "
            f"`echo '{user} ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/provision`",
        )


def duplicate_error(duplicates: Iterable[str]) -> UsageError:
    """Return the error for servers with the same name, which is usually their host name."""
    return UsageError(
        f"several servers have the host name {', '.join(sorted(duplicates))}",
        hint="list each server once; if they are different servers, run `hostnamectl set-hostname "
        "NAME` on all but one, because Swarm tells nodes apart by host name",
    )


def names(cluster: Cluster) -> list[str]:
    """Return the names of a cluster's existing servers, which provision never destroys."""
    return [node.name for node in cluster.declaration.servers]


def unknown(cluster: Cluster, survey: Survey) -> dict[str, ProvisionError]:
    """Return an error for each server that could not be surveyed."""
    return {
        node.name: MachineError(
            f"cannot find out what the server holds: {reason}; nothing was changed on it",
            host=node.name,
            hint=_login_hint(node, reason),
        )
        for node in cluster.declaration.servers
        if (reason := survey.silent.get(node.name)) is not None
    }


def _login_hint(server: DeclaredNode, reason: str) -> str:
    if match := _OTHER_USER.search(reason):
        return (
            f"set ansible_user={match[1]} for it in the inventory, or list it as "
            f"{match[1]}@{server.options.get('address', server.name)}"
        )
    return (
        "check that the user can log in, use sudo and run python3 there, then run the same "
        "command again; add --ask-become-pass if sudo needs a password"
    )


def check_host_names(view: ClusterView, names: Sequence[str]) -> list[Finding]:
    """Ask servers for their host names, and return a finding for each one that has changed."""

    def compare(node: Node) -> Iterable[Finding]:
        path = "/proc/sys/kernel/hostname"
        host_name = view.output(node, "cat", path, action="read its host name").strip()
        return filter(None, [renamed(node, host_name)])

    return view.for_each([node for node in view.nodes if node.name in names], compare)
