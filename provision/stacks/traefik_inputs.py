"""Check the user's files for the Traefik example. Traefik starts despite mistakes in them."""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from provision.errors import DataError
from provision.located import parse_compose
from provision.notices import Notice
from provision.stacks.specs import Row
from provision.text_files import decode, read_bytes

PATHS = ("TRAEFIK_CERTIFICATE", "TRAEFIK_KEY", "TRAEFIK_ROUTES", "TRAEFIK_ACME_CA")
_TARGETS = {"/tls.yml": "TRAEFIK_CERTIFICATE", "/dynamic/routes.yml": "TRAEFIK_ROUTES"}


def check_files(environment: Mapping[str, str]) -> None:
    """Refuse unreadable files, a key of another certificate, and routes that lead nowhere."""
    for name in filter(environment.get, PATHS):
        path = environment[name]
        try:
            content = read_bytes(Path(path))
        except OSError as error:
            raise DataError(
                f"cannot read {path}: {error.strerror}", hint=f"correct the variable {name}"
            ) from None
        if name == "TRAEFIK_ROUTES" and b"{{" not in content:  # Traefik renders Go templates.
            _check_routes(parse_compose(decode(content, path), path), path)
    certificate, key = map(environment.get, PATHS[:2])
    if certificate and key:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_ciphers("ALL:@SECLEVEL=0")  # Judge the pair, and not its strength.
        try:
            context.load_cert_chain(certificate, key, password="")
        except ssl.SSLError:
            raise DataError(
                f"{key} is not the key of a certificate at the start of {certificate}",
                hint="name a matching pair of PEM files without a passphrase in "
                "TRAEFIK_CERTIFICATE and TRAEFIK_KEY",
            ) from None


def _check_routes(routes: Any, path: str) -> None:
    for section in map(_mapping, _mapping(routes).values()):
        services = set(map(str, _mapping(section.get("services"))))
        for name, router in _mapping(section.get("routers")).items():
            service = str(_mapping(router).get("service", ""))
            if service and "@" not in service and service not in services:
                raise DataError(
                    f"router {name} in {path} leads to the unknown service {service}",
                    hint="use a name from `services` in that file",
                )


def _mapping(value: Any) -> Mapping[Any, Any]:
    return value if isinstance(value, Mapping) else {}


def describe_dropped_files(running: Row, environment: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning for each file that the running service has, and would lose."""
    for config in running["TaskTemplate"]["ContainerSpec"].get("Configs") or ():
        target = config.get("File", {}).get("Name")
        name = _TARGETS.get(target)
        if name and not environment.get(name):
            yield Notice.warning(f"{name} is no longer set, so Traefik stops using that file")
