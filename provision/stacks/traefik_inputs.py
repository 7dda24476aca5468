"""The inputs of the Traefik example: check the user's files, and keep those that already run.

Traefik starts despite mistakes in its files. A variable that is not set keeps its running value,
and an empty one returns to the default.
"""

import os
import ssl
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from provision.compose.stack import Stack
from provision.docker_types import (
    Reference,
    ServiceSpec,
    attachments,
    configs_of,
    container,
    file_target,
    secrets_of,
)
from provision.errors import DataError
from provision.located import parse_compose
from provision.text_files import decode, read_bytes

PATHS = ("TRAEFIK_CERTIFICATE", "TRAEFIK_KEY", "TRAEFIK_ROUTES", "TRAEFIK_ACME_CA")
_PAIR = PATHS[:2]
# The variable that names each file, by the file's target in the container
_FILES = {
    "certificate": "TRAEFIK_CERTIFICATE",
    "key": "TRAEFIK_KEY",
    "/dynamic/routes.yml": "TRAEFIK_ROUTES",
    "/acme-ca.pem": "TRAEFIK_ACME_CA",
}
_ACME = "TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_"
# The variable that gives each of the container's variables its value
_SETTINGS = {
    "TRAEFIK_ENTRYPOINTS_WEB_ADDRESS": "TRAEFIK_PORT",
    f"{_ACME}EMAIL": "TRAEFIK_ACME_EMAIL",
    f"{_ACME}CASERVER": "TRAEFIK_ACME_SERVER",
    f"{_ACME}CERTIFICATESDURATION": "TRAEFIK_ACME_HOURS",
}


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
    certificate, key = map(environment.get, _PAIR)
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


def running_variables(running: ServiceSpec, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of the running service. An empty file stands in for each kept one."""
    values = dict.fromkeys(_kept_files(running, environment), os.devnull)
    for entry in container(running).get("Env") or ():
        name, _, value = entry.partition("=")
        if name in _SETTINGS:
            values[_SETTINGS[name]] = value.removeprefix(":")
    networks = [row["Target"] for row in attachments(running)]
    if networks and networks != ["host"]:
        values["TRAEFIK_NETWORK"] = networks[0]
    if environment.get("TRAEFIK_ACME_EMAIL") == "":  # The other variables would select ACME too.
        return {name: value for name, value in values.items() if "_ACME_" not in name}
    return values


def keep_running_files(stack: Stack, running: ServiceSpec, environment: Mapping[str, str]) -> None:
    """Replace the stand-ins in a stack with the secrets and configs of the running service."""
    kept = _kept_files(running, environment)
    (spec,) = stack.services

    def keep(declared: list[dict[str, Any]], reference: Reference, name: str) -> str:
        kept_name = kept.get(_FILES.get(file_target(reference), ""))
        if kept_name:
            index = [entry["name"] for entry in declared].index(name)
            declared[index] = {"name": kept_name}
        return kept_name or name

    for secret in secrets_of(spec):
        secret["SecretName"] = keep(stack.secrets, secret, secret["SecretName"])
    for config in configs_of(spec):
        config["ConfigName"] = keep(stack.configs, config, config["ConfigName"])


def _kept_files(running: ServiceSpec, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the running secret or config for each variable that is not set."""
    given = set(environment)
    if given.intersection(_PAIR):  # A certificate and its key change together.
        given.update(_PAIR)
    kept = {}
    for reference in (*secrets_of(running), *configs_of(running)):
        variable = _FILES.get(file_target(reference))
        if variable and variable not in given:
            kept[variable] = reference.get("SecretName") or reference["ConfigName"]
    return kept
