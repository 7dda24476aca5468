"""Connection options of `provision play`, with the names that ansible-playbook uses."""

import click

from provision.cli.groups import combined
from provision.cli.password_options import without_duplicates

connection_options = combined(
    without_duplicates,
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
scheduler_options = combined(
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
"""Adds the options of a Dask cluster."""
