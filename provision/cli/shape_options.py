"""Options of `up` and `plan` that describe a cluster."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import click

from provision.cli.groups import combined
from provision.cluster.model import sizes
from provision.errors import UsageError


class _Size(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.2
    """A size that a function of ``provision.cluster.model.sizes`` reads."""

    def __init__(self, name: str, read: Callable[[object], float]) -> None:
        self.name, self._read = name, read

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            return self._read(value)
        except UsageError as error:
            self.fail(f"{error.message}; {error.hint}", param, ctx)


CPUS = _Size("n", sizes.cpu_count)
MEMORY = _Size("size", sizes.memory_mib)
DISK = _Size("size", sizes.disk_gib)

IMAGE_HELP = (
    "Image of new machines. Containers take a Docker image. VMs take a release, a Vagrant box's "
    "name, or the URL or path of a box or cloud image. To verify such a file, append #sha256=HEX "
    "or #sha512=HEX."
)

autolock_option = click.option(
    "--autolock/--no-autolock",
    default=None,
    help="Require the swarm's key when a manager restarts. Warning: while autolock is on, you "
    "cannot recover from a lost quorum. A backup that you take with autolock on cannot restore the "
    "swarm's services. [default: unchanged]",
)


def pairs(texts: Sequence[str], option: str) -> dict[str, str]:
    """Return an option's NAME=VALUE arguments as a mapping."""
    for text in texts:
        if "=" not in text:
            raise click.BadParameter(f"{text!r} is not in the form NAME=VALUE", param_hint=option)
    return dict(text.split("=", 1) for text in texts)


def require_pairs(
    ctx: click.Context, option: click.Parameter, texts: Sequence[str]
) -> Sequence[str]:
    pairs(texts, option.opts[0])
    return texts


shape_options = combined(
    click.argument("servers", nargs=-1, metavar="[SERVER]..."),
    click.option(
        "--create",
        is_flag=True,
        default=None,
        help="Create a VM or container for each cluster node in the inventory, with a new address "
        "and login. Your servers are not contacted.",
    ),
    click.option(
        "--rehearse",
        is_flag=True,
        default=None,
        help="Like --create, but the machines keep your servers' addresses and logins. Hosts "
        "outside the cluster, such as a bastion, get machines too.",
    ),
    click.option(
        "--limit",
        metavar="PATTERN",
        help="Create machines only for the hosts that match. The cluster remembers the pattern "
        "until you pass another, such as `all`.",
    ),
    click.option("--nodes", type=int, metavar="N", help="Number of nodes. [default: 3]"),
    click.option(
        "--managers",
        type=int,
        metavar="N",
        help="Number of swarm managers and Consul servers, which must be odd. "
        "[default: 3, or 1 if there are fewer than 3 nodes]",
    ),
    click.option("--cpus", type=CPUS, help="CPUs per node. [default: 2]"),
    click.option(
        "--memory", type=MEMORY, help="Memory per node, such as 2G, or in MiB. [default: 2048]"
    ),
    click.option(
        "--disk",
        type=DISK,
        help="Disk size per node, such as 20G, or in GiB. [default: the driver's]",
    ),
    click.option("--subnet", metavar="CIDR", help="Subnet of the cluster. [default: a free one]"),
    click.option(
        "--release",
        metavar="NAME",
        help="Release of new nodes, as a codename or a version: Debian's bullseye, bookworm, or "
        "trixie, or Ubuntu's jammy, noble, or resolute. [default: bookworm]",
    ),
    click.option(
        "--node-release",
        "node_releases",
        multiple=True,
        metavar="NODE=NAME",
        callback=require_pairs,
        help="Debian or Ubuntu release of one node. Repeatable.",
    ),
    click.option("--image", metavar="IMAGE", help=f"{IMAGE_HELP} [default: see --release]"),
    click.option(
        "--consul/--no-consul",
        "has_consul",
        default=None,
        help="Install, form and check Consul. [default: unchanged; a new cluster has Consul]",
    ),
    click.option(
        "--insecure-consul/--secure-consul",
        default=None,
        help="Run Consul without TLS and ACLs, for throw-away labs. [default: secure]",
    ),
    autolock_option,
    click.option(
        "--drain-managers/--no-drain-managers",
        default=None,
        help="Run no tasks on managers. [default: managers run tasks]",
    ),
)
"""Adds the options that describe a cluster."""


def up_command(options: Mapping[str, Any]) -> str:
    """Return the ``provision up`` command with the same options as the current command."""
    command = ["provision", "up"]
    for parameter in click.get_current_context().command.params:
        value = options.get(str(parameter.name))
        for item in value if isinstance(value, tuple) else [value]:
            if item is None:
                continue
            if isinstance(item, bool):
                command.append((parameter.opts if item else parameter.secondary_opts)[0])
                continue
            name = [] if isinstance(parameter, click.Argument) else [parameter.opts[0]]
            command += [*name, f"{item:g}" if isinstance(item, float) else str(item)]
    return shlex.join(command)
