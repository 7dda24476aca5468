"""Find machine drivers by name: built-in ones, and those of other packages."""

import importlib
import shutil
from collections.abc import Mapping, Sequence
from typing import cast
lazy from importlib.metadata import EntryPoint, entry_points

from provision.errors import UsageError, did_you_mean
from provision.machines.driver import Capabilities, Driver, MachineSpec, Problem
lazy from provision.machines.docker.engine import EngineAddress
lazy from provision.machines.vagrant import boxes
lazy from provision.machines.vagrant.driver import VagrantDriver
lazy from provision.machines.vagrant.image import is_file

GROUP = "provision.drivers"
"""Entry point group for drivers: callables that accept the driver's options."""

# Maps a name to a module and class, which are imported when needed.
_BUILT_IN = {
    "docker": ("provision.machines.docker.driver", "DockerDriver"),
    "vagrant": ("provision.machines.vagrant.driver", "VagrantDriver"),
    "static": ("provision.machines.static", "StaticDriver"),
}
_NOT_AUTOMATIC = frozenset({"static"})
"""`auto` never chooses this driver, because it needs a list of servers."""
_REASONS = {
    "docker": "a Docker Engine answers; machines are containers",
    "vagrant": "Vagrant and libvirt work; machines are VMs",
}


def driver_names() -> list[str]:
    """Return the names of all drivers, built-in ones first."""
    return [*_BUILT_IN, *sorted(set(_third_party()) - set(_BUILT_IN))]


def get_driver(name: str, options: Mapping[str, str]) -> Driver:
    """Create a driver with the given options.

    Raises:
        UsageError: the driver or an option is unknown, or the driver cannot be imported.
    """
    if name in _BUILT_IN:
        module, attribute = _BUILT_IN[name]
        factory = getattr(importlib.import_module(module), attribute)
    elif (entry_point := _third_party().get(name)) is not None:
        try:
            factory = entry_point.load()
        except (ImportError, AttributeError) as error:
            raise UsageError(
                f"driver '{name}' cannot be loaded from {entry_point.value}: {error}",
                hint="reinstall the package that contains it",
            ) from error
    else:
        names = driver_names()
        raise UsageError(
            f"unknown driver '{name}'",
            hint=did_you_mean(name, names) or f"use one of: {', '.join(names)}",
        )
    return cast(Driver, factory(options))


def driver_capabilities(name: str, options: Mapping[str, str]) -> Capabilities:
    """Return the capabilities of a driver, or the defaults if ``get_driver`` refuses it."""
    try:
        return Capabilities.of(get_driver(name, options))
    except UsageError:
        return Capabilities()


def is_implied(name: str | None) -> bool:
    """Return whether a project that names this driver asks for no particular kind of machine."""
    return name in (None, "auto", "docker", "static")


def effective_options(name: str, options: Mapping[str, str]) -> Mapping[str, str]:
    """Return a driver's options, including those that it would read from the environment.

    This keeps a cluster on the Docker Engine on which it was created, even if the user's
    ``docker`` command uses another one later.
    """
    if name != "docker" or "engine" in options:
        return options
    address = EngineAddress.current()
    current = {"engine": address.url, "engine-certificates": address.certificates}
    return {**options, **{key: value for key, value in current.items() if value}}


def choose_driver(
    specs: Sequence[MachineSpec] = (), subnet: str | None = None, options: Mapping[str, str] = {}
) -> tuple[str, str]:
    """Return the first driver that can create the machines, and the reason.

    VirtualBox comes first, because people who install it want to use it. Containers come before
    libvirt, because they start in seconds, and libvirt is often installed for other purposes.

    Parameters:
        subnet: the subnet that the user requested.
        options: the driver options that the user gave.

    Raises:
        UsageError: no driver works on this machine.
    """
    if any(is_file(image) or boxes.is_present(image) for image in {spec.image for spec in specs}):
        return "vagrant", "the image is a box or a cloud image; machines are VMs"
    names = [name for name in driver_names() if name not in _NOT_AUTOMATIC]
    if options and (suitable := [name for name in names if _accepts(name, options)]):
        names = suitable
    else:
        options = {}  # the chosen driver reports invalid options
    if names == ["vagrant"] and options.get("provider", "auto") != "auto":
        return "vagrant", "the option provider is set"
    problems: list[tuple[str, str]] = []
    if "vagrant" in names and shutil.which("VBoxManage"):
        obstacles = VagrantDriver({"provider": "virtualbox"}).obstacles(specs, subnet)
        if not obstacles:
            return "vagrant", "VirtualBox works; machines are VMs"
        problems += [("VirtualBox", obstacle) for obstacle in obstacles]
    for name in names:
        if name == "vagrant":
            obstacles = VagrantDriver({"provider": "libvirt"}).obstacles(specs)
        else:
            obstacles = get_driver(name, options).check()
        if not obstacles:
            return name, "; ".join([_REASONS.get(name, "it works"), *map(": ".join, problems)])
        problems += [("libvirt" if name == "vagrant" else name, problem) for problem in obstacles]
    # Suggest the fix for VirtualBox if it is installed, or else for containers, which need least.
    fix = Problem.of(problems[0][1]).fix
    raise UsageError(
        "no driver works on this machine: " + "; ".join(map(": ".join, problems)),
        hint=f"{fix}; run `provision doctor` to see everything that is missing",
    )


def _accepts(name: str, options: Mapping[str, str]) -> bool:
    try:
        get_driver(name, options)
    except UsageError:
        return False
    return True


def _third_party() -> dict[str, EntryPoint]:
    return {point.name: point for point in entry_points(group=GROUP)}
