"""Connection options of `provision play`, with the names that ansible-playbook uses."""

from collections.abc import Callable, Mapping
from typing import Any

import click

from provision.cli.password_options import without_duplicates
from provision.errors import UsageError
lazy from provision.cli.vault_passwords import password_from
lazy from provision.transport.dask.scheduler import Scheduler, dask_sessions
lazy from provision.transport.dask.sessions import DaskSessions

_CONNECTION = (
    click.option("-u", "--user", metavar="USER", help="User to log in as."),
    click.option(
        "--private-key", "--key-file", type=click.Path(), metavar="FILE", help="Key to log in with."
    ),
    click.option("-b", "--become", is_flag=True, help="Run tasks as another user."),
    click.option("--become-user", metavar="USER", help="User to run tasks as. [default: root]"),
    click.option(
        "--become-method",
        type=click.Choice(["sudo", "su"]),
        help="Program to switch users with. [default: sudo]",
    ),
    click.option("-k", "--ask-pass", is_flag=True, help="Ask for the SSH password."),
    click.option("-K", "--ask-become-pass", is_flag=True, help="Ask for the become password."),
    click.option(
        "--connection-password-file",
        "--conn-pass-file",
        metavar="FILE",
        help="File with the SSH password, or a script that prints it.",
    ),
    click.option(
        "--become-password-file",
        "--become-pass-file",
        metavar="FILE",
        help="File with the become password, or a script that prints it.",
    ),
    click.option(
        "-T", "--timeout", type=float, metavar="SECONDS", help="Time limit for each login step."
    ),
    click.option(
        "--ssh-common-args", metavar="ARGS", help="Arguments for ssh, such as -o ProxyJump=HOST."
    ),
    click.option("--ssh-extra-args", metavar="ARGS", help="More arguments for ssh."),
    click.option(
        "-c", "--connection", metavar="NAME", help="ssh, local, or the name of a connection plugin."
    ),
)

_FILE = click.Path(dir_okay=False)
_SCHEDULER = (
    click.option(
        "--scheduler",
        metavar="ADDRESS",
        help="Connect to the hosts from the workers of a Dask cluster, at tls://HOST:PORT or "
        "tcp://HOST:PORT on loopback.",
    ),
    click.option(
        "--scheduler-ca", type=_FILE, metavar="FILE", help="CA certificate of the Dask cluster."
    ),
    click.option(
        "--scheduler-cert",
        type=_FILE,
        metavar="FILE",
        help="Client certificate for the Dask cluster.",
    ),
    click.option(
        "--scheduler-key", type=_FILE, metavar="FILE", help="Key of the client certificate."
    ),
)

_SSH_ARGUMENTS = {
    "ssh_common_args": "ansible_ssh_common_args",
    "ssh_extra_args": "ansible_ssh_extra_args",
}


def connection_options[F: Callable[..., Any]](function: F) -> F:
    """Add the connection options. ``passwords`` and ``ssh_arguments`` read some of them."""
    for option in reversed(_CONNECTION):
        function = option(function)
    return without_duplicates(function)


def scheduler_options[F: Callable[..., Any]](function: F) -> F:
    """Add the options of a Dask cluster; ``scheduler_from`` reads them."""
    for option in reversed(_SCHEDULER):
        function = option(function)
    return function


def passwords(options: Mapping[str, Any]) -> dict[str, str]:
    """Return ``password`` and ``become_password``, from files or from the terminal.

    The become password defaults to the SSH password.

    Raises:
        UsageError: a file cannot be read, a script fails, or a password is empty.
    """
    result: dict[str, str] = {}
    if options["connection_password_file"]:
        result["password"] = password_from(options["connection_password_file"], "connection")
    elif options["ask_pass"]:
        result["password"] = click.prompt("SSH password", hide_input=True)
    if options["become_password_file"]:
        result["become_password"] = password_from(options["become_password_file"], "become")
    elif options["ask_become_pass"]:
        default = result.get("password")
        hint = "[defaults to SSH password]" if default else ""
        result["become_password"] = click.prompt(
            f"BECOME password{hint}", hide_input=True, default=default, show_default=False
        )
    return result


def ssh_arguments(options: Mapping[str, Any], configured: Mapping[str, str]) -> dict[str, str]:
    """Return the arguments for ssh by variable name. Options override configured values."""
    from_options = {name: options[key] for key, name in _SSH_ARGUMENTS.items() if options[key]}
    return {**configured, **from_options}


def scheduler_from(
    address: str | None, ca: str | None, cert: str | None, key: str | None
) -> Scheduler | None:
    """Return the Dask cluster that the options describe, or None.

    Raises:
        UsageError: there are certificates but no address.
    """
    if address is None:
        if ca or cert or key:
            raise UsageError(
                "--scheduler-ca, --scheduler-cert, and --scheduler-key need --scheduler"
            )
        return None
    return Scheduler(address, ca, cert, key)


def remote_sessions(scheduler: Scheduler) -> DaskSessions:
    """Return sessions that connect to hosts from the workers of a Dask cluster.

    Raises:
        UsageError: the Dask cluster cannot be used.
    """
    return dask_sessions(scheduler)
