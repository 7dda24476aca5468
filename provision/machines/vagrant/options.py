"""The options of the vagrant driver."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from provision.errors import UsageError, did_you_mean

PROVIDERS = ("auto", "virtualbox", "libvirt", "docker")
VIRTUALIZATIONS = ("auto", "kvm", "qemu")

_DIRECT_BOOT = ("kernel", "initrd", "cmdline")
_NAMES = ("provider", "virtualization", "boot-timeout", *_DIRECT_BOOT)

_BOOT_TIMEOUT = 900


@dataclass(frozen=True, slots=True)
class Options:
    """The values of ``--driver-option NAME=VALUE``.

    Parameters:
        provider: ``auto`` selects VirtualBox if it works, otherwise libvirt.
        virtualization: for libvirt: ``kvm``, ``qemu`` (emulation), or ``auto``.
        boot_timeout: seconds to wait until a machine answers SSH.
        direct_boot: for libvirt: kernel, initrd and cmdline for a box that has no boot loader.
    """

    provider: str = "auto"
    virtualization: str = "auto"
    boot_timeout: int = _BOOT_TIMEOUT
    direct_boot: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def parse(cls, options: Mapping[str, str]) -> Options:
        """Parse the options.

        Raises:
            UsageError: an option or its value is invalid.
        """
        for name in options:
            if name not in _NAMES:
                raise UsageError(
                    f"the vagrant driver has no option {name!r}",
                    hint=did_you_mean(name, _NAMES) or f"use one of: {', '.join(_NAMES)}",
                )
        for name, values in (("provider", PROVIDERS), ("virtualization", VIRTUALIZATIONS)):
            if options.get(name, "auto") not in values:
                raise UsageError(
                    f"invalid value {options[name]!r} of the vagrant driver's option {name}",
                    hint=f"use one of: {', '.join(values)}",
                )
        timeout = options.get("boot-timeout", str(_BOOT_TIMEOUT))
        if not timeout.isdigit() or int(timeout) < 1:
            raise UsageError(
                f"invalid value {timeout!r} of the vagrant driver's option boot-timeout",
                hint="use a number of seconds",
            )
        direct_boot = {name: options[name] for name in _DIRECT_BOOT if name in options}
        for name in ("kernel", "initrd"):
            if name in direct_boot:
                direct_boot[name] = str(Path(direct_boot[name]).absolute())
                if not Path(direct_boot[name]).is_file():
                    raise UsageError(
                        f"the file {direct_boot[name]} of the driver option {name} does not exist"
                    )
        return cls(
            provider=options.get("provider", "auto"),
            virtualization=options.get("virtualization", "auto"),
            boot_timeout=int(timeout),
            direct_boot=direct_boot,
        )
