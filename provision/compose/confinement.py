"""Translate the keys that confine a container, and object to those that a swarm cannot enforce.

A key that only grants something, such as ``network_mode: host``, is ignored with a warning.

Source: https://docs.docker.com/reference/compose-file/services/ and
https://docs.docker.com/reference/api/engine/ (ContainerSpec.Privileges)
"""

import copy
import re
from dataclasses import dataclass, field
from typing import Any

from provision.agent.docker.stack_specs import STACK_LABEL
from provision.compose.objections import Objection, Unfollowed
from provision.compose.section import Section, without_none
from provision.docker_types import ServiceSpec, container, service_labels
from provision.errors import DataError

_NO_SETTING = "a swarm has no such setting"
# The values that confine a container no more than a swarm does anyway
_UNCONFINING = {
    "cgroup_parent": "",
    "ipc": "(?!none$).*",
    "network_mode": "|host|bridge|default",
    "runtime": "|runc|io.containerd.runc.v2|nvidia",
    "userns_mode": "|host",
}
_HINTS = {
    "cgroup_parent": "remove it, and set the limits in deploy.resources.limits",
    "network_mode": "replace it with `networks`, and give these `internal: true` if the service "
    "must not reach the internet directly, such as past a VPN",
    "runtime": "remove it, and make that runtime the default-runtime of the service's nodes",
}
_UNCONFINING_OPTION = re.compile(
    r"(seccomp|apparmor|systempaths)[:=]unconfined|seccomp[:=]builtin|apparmor[:=]docker-default"
    r"|(label[:=])?disable|writable-cgroups.*"
)
_NO_NEW_PRIVILEGES = re.compile(r"no-new-privileges(?:[:=](?:(?P<off>false|0)|true|1))?", re.I)
_SELINUX = re.compile(r"label[:=](user|role|type|level):(.+)")
_MAX_NETWORK_NAME = 63

KEYS = (*_UNCONFINING, "security_opt")


@dataclass(slots=True)
class Confinement:
    """What confines a service's containers.

    Parameters:
        privileges: that part of its ContainerSpec.
        is_isolated: it reaches no other service, and nothing outside of the swarm.
        objections: to the settings that a swarm cannot enforce.
    """

    privileges: dict[str, Any] = field(default_factory=dict)
    is_isolated: bool = False
    objections: list[Objection] = field(default_factory=list)

    @property
    def keys(self) -> list[str]:
        """Return the keys of the Compose file that ``apply`` follows."""
        return ["network_mode"] * self.is_isolated + ["security_opt"] * bool(self.privileges)

    def apply(self, spec: ServiceSpec) -> tuple[ServiceSpec, list[dict[str, Any]]]:
        """Return a confined Spec, and the networks that it needs besides those of its stack."""
        confined = copy.deepcopy(spec)
        if self.privileges:
            container(confined)["Privileges"] = copy.deepcopy(self.privileges)
        if not self.is_isolated:
            return confined, []
        # A service cannot join the network none, and without any network it gets Docker's bridge.
        suffix = "-none"
        name = spec["Name"][: _MAX_NETWORK_NAME - len(suffix)] + suffix
        confined["TaskTemplate"]["Networks"] = [{"Target": name}]
        body = {
            "Name": name,
            "CheckDuplicate": True,
            "Driver": "overlay",
            "Internal": True,
            "Labels": {STACK_LABEL: service_labels(spec)[STACK_LABEL]},
        }
        return confined, [{"name": name, "body": body}]


def read_confinement(service: Section, warnings: list[str]) -> Confinement:
    """Return a service's confinement, and warn of the keys that only grant. Raises DataError."""
    confinement = Confinement()
    for key in (key for key in _UNCONFINING if key in service):
        value, at = service.text(key) or "", service.location(key)
        if (key, value) == ("network_mode", "none"):
            _isolate(service, confinement)
        elif re.fullmatch(_UNCONFINING[key], value):
            reason = "use networks" if key == "network_mode" else _NO_SETTING
            warnings.append(f"{at}: {service.name}.{key} is ignored: {reason}")
        else:
            hint = _HINTS.get(key, "remove it, if the service may run without it")
            confinement.objections.append(_unenforced(service, key, value, hint))
    _read_security_options(service, confinement, warnings)
    return confinement


def _isolate(service: Section, confinement: Confinement) -> None:
    if not service.items("ports"):
        confinement.is_isolated = True
        return
    error = DataError(
        f"{service.name} has `network_mode: none`, but its ports would connect it to the network",
        at=service.location("network_mode"),
        hint="remove either ports or network_mode",
    )
    confinement.objections.append(Unfollowed(error))


def _read_security_options(service: Section, confinement: Confinement, warnings: list[str]) -> None:
    forbids_privileges, context = None, {}
    for option in service.texts("security_opt", single=True):
        if switch := _NO_NEW_PRIVILEGES.fullmatch(option):
            forbids_privileges = None if switch["off"] else True
        elif label := _SELINUX.fullmatch(option):
            context[label[1].capitalize()] = label[2]
        elif _UNCONFINING_OPTION.fullmatch(option):
            at = service.location("security_opt")
            warnings.append(f"{at}: {service.name}.security_opt is ignored: {at.hide(option)}")
        else:
            hint = "remove this option, if Docker's default profiles are enough"
            confinement.objections.append(_unenforced(service, "security_opt", option, hint))
    confinement.privileges = without_none(
        NoNewPrivileges=forbids_privileges, SELinuxContext=context or None
    )


def _unenforced(service: Section, key: str, value: str, hint: str) -> Unfollowed:
    message = f"{service.name}.{key} is '{value}', and the containers would not be confined by it"
    return Unfollowed(DataError(message, at=service.location(key), hint=hint))
