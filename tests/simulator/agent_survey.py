"""Simulate the snapshot of a node."""

import json

from provision.agent.cluster import reboots
from provision.agent.cluster.survey import engine
from provision.agent.cluster.survey.owner import MARK
from provision.agent.docker.engine_api import EngineError
from provision.errors import MachineError
from tests.simulator import agent_port_rules


def survey(lab, machine, parts):
    owner = {"mark": machine.read(MARK[1:]), "swarm": bool(machine.swarm)}
    answer = {
        "host_name": machine.name,
        "owner": owner if "owner" in parts else {},
        "holds": (machine.read("held") or "").split(),
        "folders": [
            path
            for path in parts.get("folders", {}).get("paths", ())
            if machine.rows(path) and engine.data_folders([str(machine.path(path))])
        ],
        "engine": engine.read()[0] if "engine" in parts else {},
    }
    if "dockerd" in parts:
        answer["dockerd"] = _get(lab, machine, "http://localhost/info", "/var/run/docker.sock")
    if "consul_agent" in parts:
        agent = _get(lab, machine, "http://127.0.0.1:8500/v1/agent/self", None)
        answer["consul_agent"] = agent | {"info": agent.get("info", {}).get("Config", {})}
    if "network" in parts:
        answer["network"] = agent_port_rules.survey(machine)
    if "reboot" in parts:
        answer["reboot"] = reboots.reason(str(machine.root))
    return answer


def _get(lab, machine, url, socket):
    request = {"url": url, "method": "GET", "body": None, "headers": {}, "unix_socket": socket}
    try:
        return {"info": json.loads(lab.agents.module(machine, "uri", request)["content"])}
    except EngineError, MachineError, OSError, KeyError:
        return {"error": "connection refused"}
