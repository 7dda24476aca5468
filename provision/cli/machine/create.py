"""provision machine create: create one machine, with the options of docker-machine."""

from collections.abc import Callable, Mapping
from typing import Any

import click

from provision.cli.context import settings
from provision.cli.operation import gated
from provision.cli.output import steps
from provision.cli.shape_options import CPUS, DISK, IMAGE_HELP, MEMORY
from provision.errors import UsageError
from provision.invocation.invocation import Invocation
lazy from provision.cluster.commands.machine.create import MachineOptions
lazy from provision.cluster.commands.machine.create import create as create_machine
lazy from provision.cluster.commands.machine.engine_options import engine_variables
lazy from provision.cluster.connections.machine_lookup import OWN_CLUSTER
lazy from provision.cluster.steps.caller import showing
lazy from provision.invocation.other_project import admit_machine
lazy from provision.machines.driver import SERVER_DRIVER, adopts_servers

_CLOUDS = frozenset(
    {
        *("amazonec2", "azure", "digitalocean", "exoscale", "google", "hetzner", "linode"),
        *("openstack", "packet", "rackspace", "scaleway", "softlayer", "vmwarevcloudair"),
        *("vmwarevsphere", "vultr"),
    }
)
_ALIASES = {"generic": "static", "virtualbox": "vagrant"}

_CLASSIC_SWARM = (
    "belongs to classic Swarm, which no longer exists; `provision --cluster NAME bootstrap swarm` "
    "sets up the swarm mode of Docker"
)
_VAGRANTFILE = "is not supported; change the Vagrantfile instead"
_SHARED_FOLDERS = "is not supported; `provision machine mount` mounts a machine's folder"
_UNSUPPORTED = {
    "--swarm": _CLASSIC_SWARM,
    "--swarm-master": _CLASSIC_SWARM,
    "--swarm-discovery": _CLASSIC_SWARM,
    "--swarm-image": _CLASSIC_SWARM,
    "--swarm-host": _CLASSIC_SWARM,
    "--swarm-addr": _CLASSIC_SWARM,
    "--swarm-strategy": _CLASSIC_SWARM,
    "--swarm-opt": _CLASSIC_SWARM,
    "--swarm-join-opt": _CLASSIC_SWARM,
    "--swarm-experimental": _CLASSIC_SWARM,
    "--virtualbox-boot2docker-url": "is not supported; machines run Debian or Ubuntu, see --image",
    "--virtualbox-import-boot2docker-vm": "is not supported; machines run Debian or Ubuntu",
    "--virtualbox-hostonly-cidr": "is not supported; `provision up --subnet` sets the network",
    "--virtualbox-share-folder": _SHARED_FOLDERS,
    "--virtualbox-host-dns-resolver": _VAGRANTFILE,
    "--virtualbox-hostonly-nicpromisc": _VAGRANTFILE,
    "--virtualbox-hostonly-nictype": _VAGRANTFILE,
    "--virtualbox-hostonly-no-dhcp": _VAGRANTFILE,
    "--virtualbox-nat-nictype": _VAGRANTFILE,
    "--virtualbox-no-dns-proxy": _VAGRANTFILE,
    "--virtualbox-no-share": _SHARED_FOLDERS,
    "--virtualbox-no-vtx-check": _VAGRANTFILE,
    "--virtualbox-ui-type": _VAGRANTFILE,
    "--generic-engine-port": "is not supported; Docker always listens on port 2376",
}
"""Options of docker-machine that are refused, and the reason."""
_UNSUPPORTED_FLAGS = {  # Unsupported options that take no value.
    "--swarm",
    "--swarm-master",
    "--swarm-experimental",
    "--virtualbox-host-dns-resolver",
    "--virtualbox-hostonly-no-dhcp",
    "--virtualbox-no-dns-proxy",
    "--virtualbox-no-share",
    "--virtualbox-no-vtx-check",
}


def _refuse(ctx: click.Context, param: click.Parameter, value: Any) -> None:
    if value:
        name = param.opts[0]
        raise UsageError(f"{name} {_UNSUPPORTED[name]}")


def _unsupported_options[F: Callable[..., Any]](function: F) -> F:
    """Add docker-machine's unsupported options as hidden options that fail with an explanation."""
    for name in _UNSUPPORTED:
        function = click.option(
            name,
            is_flag=name in _UNSUPPORTED_FLAGS,
            hidden=True,
            expose_value=False,
            callback=_refuse,
        )(function)
    return function


@click.command("create")
@click.option("-d", "--driver", metavar="NAME", help="Driver. [default: the cluster's]")
@click.option("--cpus", "--virtualbox-cpu-count", type=CPUS, help="Number of CPUs.")
@click.option("--memory", "--virtualbox-memory", type=MEMORY, help="Memory, such as 2G, or in MiB.")
@click.option("--disk", type=DISK, help="Disk size, such as 20G, or in GiB.")
@click.option(
    "--virtualbox-disk-size", "disk_mib", type=MEMORY, help="Disk size, such as 20G, or in MiB."
)
@click.option("--image", metavar="IMAGE", help=IMAGE_HELP)
@click.option("--ip", "--generic-ip-address", "address", help="Address of an existing server.")
@click.option("--ssh-user", "--generic-ssh-user", "user", help="User to log in as.")
@click.option("--ssh-port", "--generic-ssh-port", "port", type=int, help="SSH port.")
@click.option("--ssh-key", "--generic-ssh-key", "key", type=click.Path(), help="Private key file.")
@click.option("--fingerprint", metavar="SHA256:...", help="Expected SSH host key.")
@click.option("--cluster-address", "cluster_address", help="Address that other nodes connect to.")
@click.option("--keep-hostname", is_flag=True, help="Keep the server's host name.")
@click.option("--engine-opt", "opts", multiple=True, metavar="KEY=VALUE", help="dockerd option.")
@click.option("--engine-label", "labels", multiple=True, metavar="KEY=VALUE",
              help="Label of the Docker Engine.")  # fmt: skip
@click.option("--engine-insecure-registry", "insecure_registries", multiple=True, metavar="HOST",
              help="Registry without TLS.")  # fmt: skip
@click.option("--engine-registry-mirror", "mirrors", multiple=True, metavar="URL",
              help="Mirror of Docker Hub.")  # fmt: skip
@click.option("--engine-env", "environment", multiple=True, metavar="KEY=VALUE",
              help="Environment variable of dockerd.")  # fmt: skip
@click.option("--engine-storage-driver", "storage_driver", metavar="NAME", help="Storage driver.")
@click.option(
    "--engine-install-url",
    "install_url",
    metavar="URL",
    help="Package repository of Docker, or a mirror of it.",
)
@click.option("--tls-san", "tls_sans", multiple=True, metavar="NAME",
              help="Additional name for the TLS certificate.")  # fmt: skip
@_unsupported_options
@click.argument("name")
@gated
def create(ctx: click.Context, /, **options: Any) -> None:
    """Create a machine with Docker, or adopt a server.

    \b
    Examples:
      provision machine create web-1
      provision machine create --driver static --ip 192.0.2.10 db-1
    """
    common = settings(ctx)
    cluster = common.named or OWN_CLUSTER
    admit_machine(common, cluster)
    with showing() as output:
        # Other commands use the cluster of single machines only if it is named.
        output.with_cluster = Invocation(named=cluster).with_cluster
        machine = create_machine(settings(ctx).workspace, cluster, _machine_options(options))
    name = machine.name
    steps(
        [
            (f'eval "$(provision env {name})"', "point `docker` at it"),
            (f"provision machine ssh {name}", "open a shell on it"),
        ]
    )


def _machine_options(options: Mapping[str, Any]) -> Any:

    server = {
        option: str(options[key])
        for option, key in (
            ("address", "address"),
            ("user", "user"),
            ("port", "port"),
            ("key", "key"),
            ("fingerprint", "fingerprint"),
            ("cluster-address", "cluster_address"),
        )
        if options[key] is not None
    }
    driver = _driver(options["driver"], server)
    return MachineOptions(
        name=options["name"],
        driver=driver,
        cpus=options["cpus"],
        memory=options["memory"],
        disk=_disk(options["disk"], options["disk_mib"]),
        image=options["image"],
        options=server,
        tls_sans=options["tls_sans"],
        engine=engine_variables(
            opts=options["opts"],
            labels=options["labels"],
            insecure_registries=options["insecure_registries"],
            mirrors=options["mirrors"],
            environment=options["environment"],
            storage_driver=options["storage_driver"],
            install_url=options["install_url"],
        ),
        rename=not options["keep_hostname"],
    )


def _driver(name: str | None, server: Mapping[str, str]) -> str | None:
    if name in _CLOUDS:
        raise UsageError(
            f"provision cannot create machines with the driver '{name}'",
            hint="create the server with your provider's tools, then run `provision machine create "
            "--driver static --ip ADDRESS --ssh-user USER NAME` to adopt it",
        )
    if name == "none":
        raise UsageError(
            "the driver 'none' is not supported, because provision manages machines over SSH",
            hint="use --driver static to adopt a server, or run `docker context create` to save a "
            "URL",
        )
    if name is not None:
        name = _ALIASES.get(name, name)
    if name is None and "address" in server:
        return SERVER_DRIVER
    if server and not adopts_servers(name):
        raise UsageError(
            f"the driver '{name or 'auto'}' cannot adopt a server, but an address or an SSH option "
            "is given",
            hint="use --driver static to adopt a server",
        )
    return name


def _disk(gib: int | None, mib: int | None) -> int | None:
    return gib if mib is None else -(-mib // 1024)
