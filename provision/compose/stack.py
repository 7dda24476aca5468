"""Turn compose files into the stack that provision.agent's docker_stack deploys."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, cast

from provision.agent.docker.stack_specs import STACK_LABEL
from provision.compose.confidential import Confidential
from provision.compose.confinement import Confinement, read_confinement
from provision.compose.document import Document, read_document
from provision.compose.mistakes import Mistakes
from provision.compose.names import PREDEFINED_NETWORKS, Names, external_name
from provision.compose.objections import OBJECTIONS_KEY, Objection
from provision.compose.section import Section, without_none
from provision.compose.service import service_spec
from provision.compose.sources import Source
from provision.docker_types import ServiceSpec
from provision.errors import DataError, UsageError

_NAME = re.compile(r"^[a-zA-Z0-9][a-zA-Z0-9_.-]*$")


@dataclass(frozen=True, slots=True)
class Stack:
    """A stack, ready to deploy.

    Parameters:
        networks, secrets, configs: ``{name, body}``. An object without a body must already exist.
        services: the Specs. They refer to networks, secrets and configs by name.
        warnings: messages about unset variables and ignored keys.
        sections: per kind of object, the declaration of each object, in the same order. It
            is empty for a stack that does not come from files.
        dependencies: maps a service to the others that come before it, each with its condition:
            ``started``, ``healthy`` or ``completed``.
        confidential: the values and files that others must not see.
        readings: both readings of the files, if earlier releases read them differently.
        inactive: the services that the files have only for other profiles.
        files: the names of its Compose files, which are the same in every checkout.
        objections, confinements: by service. ``review`` decides about them.
        unread_dotenv: the effect of a ``.env`` that is read although the files were named.
    """

    name: str
    networks: list[dict[str, Any]]
    secrets: list[dict[str, Any]] = field(repr=False)
    configs: list[dict[str, Any]] = field(repr=False)
    services: list[ServiceSpec]
    warnings: list[str]
    sections: Mapping[str, Sequence[Section]] = field(
        default_factory=dict, repr=False, compare=False
    )
    dependencies: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    confidential: Confidential = field(default_factory=Confidential, repr=False, compare=False)
    readings: Readings | None = field(default=None, repr=False, compare=False)
    inactive: Sequence[str] = field(default=(), repr=False, compare=False)
    files: Sequence[str] = field(default=(), repr=False, compare=False)
    objections: Mapping[str, Sequence[Objection]] = field(
        default_factory=dict, repr=False, compare=False
    )
    confinements: Mapping[str, Confinement] = field(default_factory=dict, compare=False)
    unread_dotenv: DotenvEffect | None = field(default=None, repr=False, compare=False)

    def data(self) -> dict[str, Any]:
        """Return the stack as JSON-compatible data."""
        return {
            "networks": self.networks,
            "secrets": self.secrets,
            "configs": self.configs,
            "services": self.services,
        }


@dataclass(frozen=True, slots=True)
class Readings:
    """What a project means today and what it meant up to 0.5.0, before any adaptation.

    Parameters:
        earlier: the stack, or the mistake that the project has in that reading.
        earlier_files: the files of that reading, if they are other ones.
        is_earlier_chosen: the files ask that running services keep that reading.
    """

    current: Stack
    earlier: Stack | DataError
    earlier_files: Sequence[str] = ()
    is_earlier_chosen: bool = False


@dataclass(frozen=True, slots=True)
class DotenvEffect:
    """The Specs of a project by name, with and without its files of variables."""

    files: Sequence[str]
    with_file: Mapping[str, ServiceSpec]
    without_file: Mapping[str, ServiceSpec]


def load_stack(name: str, sources: Sequence[Source], variables: Mapping[str, str]) -> Stack:
    """Return the stack that compose files describe.

    Parameters:
        name: the name of the stack.
        sources: the files. Later files override earlier ones.
        variables: the values for ``${NAME}``.

    Raises:
        DataError: a file is not valid.
        UsageError: the name is not valid.
    """
    check_stack_name(name)
    return stack_of(name, read_document(sources, variables))


def check_stack_name(name: str) -> None:
    """Raise UsageError if a stack cannot have this name."""
    if not _NAME.match(name):
        raise UsageError(
            f"'{name}' is not a valid name for a stack",
            hint="use letters, digits, '_', '.' and '-', starting with a letter or digit",
        )


def stack_of(name: str, document: Document, mistakes: Mistakes | None = None) -> Stack:
    """Return the stack that merged compose files describe. Raises DataError."""
    parts, warnings = document.parts, document.warnings
    if not parts["services"]:
        raise DataError("this compose file has no services", at=document.at)
    document.confidential.add_public(name)
    names = Names(name, parts)
    mistakes, networks = mistakes or Mistakes(stops=True), []
    services: list[ServiceSpec] = []
    objections: dict[str, list[Objection]] = {}
    confinements = {}
    for key, section in parts["services"].sections():
        count = len(services)
        with mistakes.collect():
            services.append(cast(ServiceSpec, service_spec(section, key, names, warnings)))
            confinement = read_confinement(section, warnings)
            if confinement.keys:
                confinements[f"{name}_{key}"] = confinement
            if own := [*_objections(section, parts), *confinement.objections]:
                objections[f"{name}_{key}"] = own
        # A service's first mistake must not hide its others.
        for setting in section.names() if len(services) == count else ():
            with mistakes.collect():
                service_spec(section.only(setting, image="any"), key, names, [])
    network_keys = sorted(names.used_networks)
    for key in network_keys:
        with mistakes.collect():
            networks.append(_network(name, key, parts["networks"]))
    sections = {
        kind: [section for _, section in parts[kind].sections()]
        for kind in ("services", "secrets", "configs")
    }
    sections["networks"] = [parts["networks"].section(key) for key in network_keys]
    return Stack(
        name,
        networks,
        _stored_objects(names, "secrets"),
        _stored_objects(names, "configs"),
        services,
        warnings,
        sections,
        confidential=document.confidential,
        objections=objections,
        confinements=confinements,
    )


def _objections(service: Section, parts: Mapping[str, Section]) -> list[Objection]:
    """Return the objections to a service, and to its secrets and configs."""
    sections = [service]
    for kind in ("secrets", "configs"):
        sources = [entry.text("source") or "" for entry in service.entries(kind)]
        sections += map(parts[kind].section, sources)
    return [objection for section in sections for objection in section.items(OBJECTIONS_KEY)]


def _network(stack: str, key: str, networks: Section) -> dict[str, Any]:
    section = networks.section(key)
    section.allow_only(
        (
            "attachable", "driver", "driver_opts", "enable_ipv6", "external", "internal", "ipam",
            "labels", "name",
        )
    )  # fmt: skip
    existing_name = external_name(section, key)
    if existing_name:
        return {"name": existing_name, "predefined": existing_name in PREDEFINED_NETWORKS}
    name = section.text("name") or f"{stack}_{key}"
    body = without_none(
        Name=name,
        CheckDuplicate=True,
        Driver=section.text("driver") or "overlay",
        Options=section.labels("driver_opts") or None,
        Labels={**section.labels("labels"), STACK_LABEL: stack},
        Attachable=section.flag("attachable"),
        Internal=section.flag("internal"),
        EnableIPv6=section.flag("enable_ipv6"),
        IPAM=_ipam(section),
    )
    return {"name": name, "body": body}


def _ipam(section: Section) -> dict[str, Any] | None:
    ipam = section.section("ipam")
    ipam.allow_only(("driver", "config", "options"))
    subnets = []
    for subnet in ipam.entries("config"):
        subnet.allow_only(("subnet", "gateway", "ip_range", "aux_addresses"))
        subnets.append(
            without_none(
                Subnet=subnet.text("subnet"),
                Gateway=subnet.text("gateway"),
                IPRange=subnet.text("ip_range"),
                AuxiliaryAddresses=subnet.labels("aux_addresses") or None,
            )
        )
    settings = without_none(
        Driver=ipam.text("driver") or None,
        Config=subnets or None,
        Options=ipam.labels("options") or None,
    )
    return {"Driver": "default", **settings} if settings else None


def _stored_objects(names: Names, kind: str) -> list[dict[str, Any]]:
    objects = names.stored_objects[kind].values()
    return [without_none(name=stored.name, body=stored.body) for stored in objects]
