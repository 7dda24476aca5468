"""`provision machine ls`, `status` and `inspect`: show machines, optionally with Go templates."""

import json
import os
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ports, tunnels
from provision.cluster.connections.docker_context import context_name
from provision.cluster.connections.engines import get_over_tls
from provision.cluster.connections.machine_lookup import ClusterMachine, host_vars
from provision.cluster.credentials import docker_tls
from provision.errors import ProvisionError, UsageError, did_you_mean
from provision.located import plain_yaml
from provision.machines.driver import ENGINE_PORT, MachineState
from provision.threads import ThreadPool

FILTERS = ("driver", "state", "name", "label", "cluster")

STATES = {
    MachineState.RUNNING: "Running",
    MachineState.STOPPED: "Stopped",
    MachineState.BROKEN: "Error",
    MachineState.ABSENT: "Not Found",
}
"""The names of states in docker-machine."""


@dataclass(frozen=True, slots=True)
class Row:
    """A row of `machine ls`. It has docker-machine's template fields, plus ``Cluster``.

    Swarm and ActiveSwarm describe the former classic Swarm, so they are always empty and false.
    """

    Name: str
    Active: str
    ActiveHost: bool
    DriverName: str
    State: str
    URL: str
    Cluster: str
    DockerVersion: str
    Error: str
    ResponseTime: str = ""
    Swarm: str = ""
    ActiveSwarm: bool = False

    def fields(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in self.__slots__}


def is_active(machine: ClusterMachine, environment: Mapping[str, str] = os.environ) -> bool:
    """Return whether `docker` in this shell connects to the machine."""
    if host := environment.get("DOCKER_HOST"):
        tunnel = tunnels.recorded(machine.cluster.store, machine.name, ENGINE_PORT)
        if tunnel and host == node_ports.engine_url((tunnels.LOOPBACK, tunnel.port)):
            return True
        return host == machine.endpoint.engine_url
    return environment.get("DOCKER_CONTEXT") == context_name(machine)


def state(lookup: ClusterMachine) -> tuple[str, str]:
    """Return the state of a machine in the terms of docker-machine, and details."""
    machine = lookup.machine()
    return STATES[machine.state], machine.detail


def rows(machines: Sequence[ClusterMachine], *, timeout: float) -> list[Row]:
    """Return the rows of machines. Their Engines are asked in parallel.

    Parameters:
        timeout: seconds to wait for each Engine.
    """
    if not machines:
        return []
    clusters = {machine.cluster.name: machine.cluster for machine in machines}
    with ThreadPool(min(len(machines), 16)) as pool:
        states = dict(pool.map(_states, clusters.values()))
        return list(
            pool.map(lambda machine: _row(machine, states[machine.cluster.name], timeout), machines)
        )


def _states(cluster: Cluster) -> tuple[str, dict[str, tuple[str, str]]]:
    try:
        states = cluster.driver.machines(cluster.spec)
    except ProvisionError as error:
        return cluster.name, dict.fromkeys(cluster.endpoints, ("Error", error.message))
    return cluster.name, {m.name: (STATES[m.state], m.detail) for m in states}


def _row(machine: ClusterMachine, states: Mapping[str, tuple[str, str]], timeout: float) -> Row:
    state_name, detail = states.get(machine.name, (STATES[MachineState.ABSENT], "does not exist"))
    active = is_active(machine)
    version, problem, began = "Unknown", detail, time.monotonic()
    if machine.is_plain:
        version = "-"
    elif state_name == "Running":
        try:
            response = get_over_tls(machine.cluster, machine.name, "/version", timeout)
            version = f"v{response['Version']}"
        except ProvisionError as error:
            problem = error.message
    return Row(
        Name=machine.name,
        Active="*" if active else "-",
        ActiveHost=active,
        DriverName=machine.driver,
        State=state_name,
        URL=_url(machine) if state_name == "Running" else "",
        Cluster=machine.cluster.name,
        DockerVersion=version,
        Error=problem,
        ResponseTime=f"{(time.monotonic() - began) * 1000:.0f}ms"
        if state_name == "Running"
        else "",
    )


def _url(machine: ClusterMachine) -> str:
    if machine.is_plain:
        return ""
    return node_ports.engine_url(node_ports.last_known(machine.cluster, machine.name, ENGINE_PORT))


def filtered(machines: Iterable[ClusterMachine], filters: Sequence[str]) -> list[ClusterMachine]:
    """Return the machines that match all keys. Several values of the same key are alternatives.

    Parameters:
        filters: ``key=value``. The value of ``name`` is a regular expression.

    Raises:
        UsageError: a key or an expression is not valid.
    """
    values_by_key: dict[str, list[str]] = {}
    for text in filters:
        key, equals, value = text.partition("=")
        if key == "swarm":
            raise UsageError(
                "there is no filter 'swarm', because Docker has removed classic Swarm",
                hint="use --filter cluster=NAME",
            )
        if not equals or key not in FILTERS:
            raise UsageError(
                f"there is no filter {text!r}",
                hint=did_you_mean(key, FILTERS)
                or f"use KEY=VALUE with one of these keys: {', '.join(FILTERS)}",
            )
        if key == "name":
            _expression(value)
        values_by_key.setdefault(key, []).append(value)
    return [
        machine
        for machine in machines
        if all(_matches_filter(machine, k, v) for k, v in values_by_key.items())
    ]


def _matches_filter(machine: ClusterMachine, key: str, values: Sequence[str]) -> bool:
    if key == "name":
        return any(_expression(value).search(machine.name) for value in values)
    if key == "label":
        return bool(
            set(values)
            & set(engine_variables(machine).get("docker_daemon_options", {}).get("labels", []))
        )
    if key == "state":
        return state(machine)[0].lower() in [value.lower() for value in values]
    return {"driver": machine.driver, "cluster": machine.cluster.name}[key] in values


def _expression(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise UsageError(f"name={text!r} is not a regular expression: {error}") from None


def engine_variables(machine: ClusterMachine) -> dict[str, Any]:
    """Return the variables of the machine's Docker Engine that were set at its creation."""
    path = host_vars(machine.cluster.store, machine.name)
    try:
        return dict(plain_yaml(path.read_text(encoding="utf-8"), str(path)) or {})
    except FileNotFoundError:
        return {}


def inspection(lookup: ClusterMachine) -> dict[str, Any]:
    """Return all details in the structure of `docker-machine inspect`."""
    endpoint, files = lookup.endpoint, docker_tls.TlsFiles.of(lookup.cluster.store)
    spec = lookup.cluster.declaration.node(lookup.name)
    machine = lookup.machine()
    certificate, key = files.server(lookup.name)
    adopted = lookup.is_server
    expiries = {expiry.subject: expiry for expiry in docker_tls.expiries(lookup.cluster)}
    expiry = expiries.get(lookup.name)
    return {
        "Name": lookup.name,
        "Cluster": lookup.cluster.name,
        "DriverName": lookup.driver,
        "State": STATES[machine.state],
        "Detail": machine.detail,
        "URL": _url(lookup),
        "Driver": {
            "MachineName": lookup.name,
            "IPAddress": endpoint.address,
            "ClusterAddress": endpoint.cluster_address,
            "SSHUser": endpoint.user,
            "SSHPort": endpoint.port,
            "SSHKeyPath": str(endpoint.key_file or ""),
            "HostKeys": list(endpoint.host_keys),
            "CPU": None if adopted else spec.cpus,
            "Memory": None if adopted else spec.memory,
            "DiskSize": spec.disk,
            "Image": spec.image,
        },
        "HostOptions": {
            "EngineOptions": engine_variables(lookup),
            "AuthOptions": {
                "CaCertPath": str(files.authority[0]),
                "CaPrivateKeyPath": str(files.authority[1]),
                "ClientCertPath": str(files.client[0]),
                "ClientKeyPath": str(files.client[1]),
                "ServerCertPath": str(certificate),
                "ServerKeyPath": str(key),
                "ServerCertSANs": docker_tls.server_names(lookup.cluster, lookup.name),
                "ServerCertDaysLeft": int(expiry.days) if expiry else None,
                "StorePath": str(Path(files.directory)),
            },
        },
    }


_ACTION = re.compile(r"\{\{-?\s*(.*?)\s*-?\}\}")
_FIELD = re.compile(r"(?:(json|prettyjson)\s+)?\.((?:\w+(?:\.\w+)*)?)")
_ESCAPES = {r"\t": "\t", r"\n": "\n"}


def render(template: str, value: Mapping[str, Any]) -> str:
    """Render a Go template for ``--format``. Only fields and their JSON are supported.

    https://pkg.go.dev/text/template

    Raises:
        UsageError: a field does not exist, or the template uses other features.
    """
    for escape, character in _ESCAPES.items():
        template = template.replace(escape, character)
    return _ACTION.sub(lambda match: _action(match[1], value), template)


def aligned(lines: Sequence[str]) -> list[str]:
    """Align columns that are separated by tabs."""
    rows = [line.split("\t") for line in lines]
    widths: dict[int, int] = {}
    for row in rows:
        for column, cell in enumerate(row):
            widths[column] = max(widths.get(column, 0), len(cell))
    return [
        "   ".join(cell.ljust(widths[column]) for column, cell in enumerate(row)).rstrip()
        for row in rows
    ]


def _action(text: str, value: Mapping[str, Any]) -> str:
    match = _FIELD.fullmatch(text)
    if match is None:
        raise UsageError(
            f"--format does not support {{{{{text}}}}}",
            hint="use {{.Field}}, {{.Field.Inner}}, {{json .Field}} or {{json .}}",
        )
    field = _look_up(match[2], value)
    if match[1]:
        return json.dumps(field, indent=4 if match[1] == "prettyjson" else None)
    if field is None:
        return ""
    if isinstance(field, bool):
        return str(field).lower()
    return str(field)


def _look_up(path: str, value: Mapping[str, Any]) -> Any:
    field: Any = value
    for name in filter(None, path.split(".")):
        if not isinstance(field, Mapping) or name not in field:
            names = list(field) if isinstance(field, Mapping) else []
            raise UsageError(
                f"--format: there is no field .{path}",
                hint=did_you_mean(name, names)
                or (f"use one of: {', '.join(names)}" if names else None),
            )
        field = field[name]
    return field
