"""Look at the units, containers, swarm services and Consul checks that are not known to work."""

from __future__ import annotations

import contextlib
import re
import time
from typing import Any, Iterator, List, Mapping, NamedTuple, Optional, Sequence

from provision.agent.docker import service_state, streams
from provision.agent.docker.engine_api import Engine, segment
from provision.agent.docker.service_state import State
from provision.agent.record import reading, system, workloads
from provision.agent.task import ModuleFailed

Row = Mapping[str, Any]

FAILED, DOWN, STARTING, YOUNG = "failed", "down", "starting", "young"
"""It stays broken, it may recover, it has yet to start, or it has only just started."""
UNTRIED = "untried"
"""A check of Consul is critical until its first run, which may take as long as its interval."""

FIRST_SECONDS, SECONDS_AFTER_CRASH = 3.0, 10.0
"""How long a program has to run until it counts as working."""

_UNIT_FIELDS = (
    "LoadState,SubState,Result,NRestarts,ExecMainCode,ExecMainStatus,ActiveEnterTimestampMonotonic"
)
_EXITED = "1"
_STOPPED_CODES = (130, 137, 143)
"""A program that is told to stop may exit with 128 plus the number of the signal."""
_LOG_LINES, _READ_LINES = 10, 100
_OF_SYSTEMD = re.compile(
    r"(Start(ed|ing)|Stopp(ed|ing)|Failed to start) .*"
    r"|\S+: (Consumed|Deactivated|Failed with result|Scheduled restart|Start request repeated).*"
)
"""These lines surround each start, and would displace the program's own."""


class Suspect(NamedTuple):
    """Something that is not known to work.

    Parameters:
        text: what is wrong, if it stays so.
        crash: differs after each crash; "" if there was none.
    """

    kind: str
    name: str
    state: str
    text: str
    crash: str = ""


def look(seconds: float, asks_consul: bool, is_first: bool) -> List[Suspect]:
    """Return all suspects.

    Parameters:
        seconds: how long ago the playbook began. What has run for longer has proven itself.
        is_first: wait until the programs that it has started are quiet.
    """
    units = list(system.loaded_units(_UNIT_FIELDS))
    if is_first and any(_age(unit) < seconds for unit in units):
        began = time.monotonic()
        system.settle()
        return look(seconds + time.monotonic() - began, asks_consul, False)
    suspects = [of_unit(unit, seconds) for unit in units]
    engine = reading.engine()
    if engine:
        suspects += _of_docker(engine)
    if asks_consul and reading.is_running("consul"):
        with contextlib.suppress(reading.Unreadable):  # It may have ACLs or another port.
            suspects += _of_consul()
    return [suspect for suspect in suspects if suspect]


def _age(unit: Row) -> float:
    return time.monotonic() - int(unit.get("ActiveEnterTimestampMonotonic") or 0) / 10**6


def _is_young(age: float, has_crashed: bool) -> bool:
    return age < (SECONDS_AFTER_CRASH if has_crashed else FIRST_SECONDS)


def of_unit(unit: Row, seconds: float) -> Optional[Suspect]:
    name, state, restarts = unit["Id"], unit["ActiveState"], int(unit.get("NRestarts") or 0)
    code = int(unit.get("ExecMainStatus") or 0) if unit.get("ExecMainCode") == _EXITED else 0
    cause = "exit code {}".format(code) if code else unit.get("Result", "")
    if state == "failed":
        is_given_up = unit["LoadState"] in ("masked", "not-found") or code in _STOPPED_CODES
        text = "{} has failed ({})".format(name, cause)
        return None if is_given_up else Suspect("unit", name, FAILED, text)
    text, crash = name + " keeps failing and restarting", str(restarts or "")
    if unit["SubState"].startswith("auto-restart"):
        if unit["Result"] == "success" and restarts < 2:  # Its delay may be a schedule.
            return None
        return Suspect("unit", name, DOWN, "{} ({})".format(text, cause), crash)
    if state == "activating" and restarts:
        return Suspect("unit", name, YOUNG, text, crash)
    if state == "activating" and unit.get("Type") != "oneshot":
        return Suspect("unit", name, STARTING, name + " does not finish starting")
    is_new = unit["SubState"] == "running" and (restarts or _age(unit) < seconds)
    if is_new and _is_young(_age(unit), bool(restarts)):
        return Suspect("unit", name, YOUNG, text, crash)
    return None


def _of_docker(engine: Engine) -> Iterator[Optional[Suspect]]:
    try:
        yield from map(of_container, workloads.standalone_containers(engine))
        if engine.get("/info")["Swarm"]["ControlAvailable"]:
            services, tasks, nodes = map(engine.get, ("/services", "/tasks", "/nodes"))
            yield from (of_service(service, tasks, nodes) for service in services)
    except ModuleFailed as error:
        yield Suspect("unit", "docker.service", DOWN, "Docker does not answer: {}".format(error))


def _since(moment: str) -> float:
    return time.time() - service_state.seconds(moment)


def of_container(row: Row) -> Optional[Suspect]:
    name, state = row["Name"].lstrip("/"), row["State"]
    code, crash = state["ExitCode"], str(row["RestartCount"] or "")
    health = (state.get("Health") or {}).get("Status")

    def suspect(verdict: str, text: str) -> Suspect:
        return Suspect("container", name, verdict, "container {} {}".format(name, text), crash)

    if state["Restarting"]:
        return suspect(DOWN, "keeps failing and restarting (exit code {})".format(code))
    if not state["Running"]:
        if not code or (code in _STOPPED_CODES and not state["OOMKilled"]):
            return None
        return suspect(FAILED, "has failed ({})".format(state["Error"] or "exit code " + str(code)))
    if health == "unhealthy":
        return suspect(DOWN, "fails its health check")
    if _is_young(_since(state["StartedAt"]), bool(crash)):
        return suspect(YOUNG, "keeps failing and restarting")
    return suspect(STARTING, "does not pass its health check") if health == "starting" else None


def of_service(service: Row, tasks: Sequence[Row], nodes: Sequence[Row]) -> Optional[Suspect]:
    name, health = service["Spec"]["Name"], service_state.assess(service, tasks, nodes)
    own = [task for task in tasks if task["ServiceID"] == service["ID"]]
    failures = [task for task in own if task["Status"]["State"] in ("failed", "rejected")]
    failures.sort(key=lambda task: task["CreatedAt"])
    crashes = [task for task in failures if service_state.is_current(service, task)]
    crash = crashes[-1]["ID"] if crashes else ""

    def suspect(verdict: str, text: str, ended: Sequence[Row]) -> Suspect:
        cause = ended[-1]["Status"].get("Err") if ended else ""
        text = "service {} {}".format(name, text) + " ({})".format(cause) * bool(cause)
        return Suspect("service", name, verdict, text, crash)

    if service_state.update_state(service).startswith("rollback") and len(failures) > len(crashes):
        return suspect(FAILED, "has failed its update, which Swarm rolls back", failures)
    count = "runs {}/{} replicas".format(health.count - health.missing, health.count)
    if service_state.is_paused(service) and not health.is_healthy:
        count += ", and its update has failed"
    if health.dead:
        return suspect(FAILED, count, health.dead)
    if health.state is State.FAILING:
        return suspect(DOWN, count, health.failed or crashes)
    if not health.is_healthy:
        return suspect(YOUNG if crash else STARTING, count, crashes)
    ages = (_since(task["Status"]["Timestamp"]) for task in health.running)
    if any(_is_young(age, bool(crash)) for age in ages):
        return suspect(YOUNG, "keeps failing and restarting", crashes)
    return None


def _of_consul() -> Iterator[Suspect]:
    if not reading.consul("/v1/status/leader"):
        yield Suspect("Consul", "leader", DOWN, "Consul has no leader")
        return
    # The catalog gets the output of a check only minutes later.
    for check in reading.consul("/v1/agent/checks").values():
        if check["Status"] == "critical":
            name = "{} of {}".format(check["ServiceName"] or check["Name"], check["Node"])
            text = "Consul check {} fails ({})".format(name, check["Output"].strip()[:200])
            yield Suspect("Consul", name, DOWN if check["Output"] else UNTRIED, text)


def last_lines(kind: str, name: str) -> List[str]:
    """Return the end of a suspect's log, which is empty if it cannot be read."""
    with contextlib.suppress(ModuleFailed, OSError):
        if kind == "unit":
            options = ("--quiet", "--output=cat", "--lines={}".format(_READ_LINES), "--unit")
            return telling_lines(reading.output("journalctl", *options, name))
        engine = reading.engine()
        if engine and kind != "Consul":
            query = {"stdout": True, "stderr": True, "tail": _READ_LINES}
            log = engine.raw("/{}s/{}/logs".format(kind, segment(name)), query)
            is_framed = log[1:4] == bytes(3)  # The log of a program with a terminal is not.
            text = (streams.demultiplexed(log) if is_framed else log).decode("utf-8", "replace")
            return telling_lines(text)
    return []


def telling_lines(log: str) -> List[str]:
    """Return the last lines of a log, each only once, because each crash repeats them."""
    lines = (line for line in reversed(log.splitlines()) if not _OF_SYSTEMD.fullmatch(line))
    return list(dict.fromkeys(lines))[:_LOG_LINES][::-1]
