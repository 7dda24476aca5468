"""The answers of a real Consul cluster with three servers and a client, under the lab's names.

To record them again, form such a cluster, and run `python -m tests.simulator.real_consul NAME`.
This stops and starts the Consul of its third node.
"""

import json
import re
import sys
from pathlib import Path

from provision.cluster.cluster import Cluster
from provision.cluster.project.workspace import workspace
from provision.transport.pool import SessionPool
from provision.verify.checks import consul, consul_api
from tests.waiting import eventually

FILE = Path(__file__).with_name("consul-answers.json")
PATHS = (
    "/v1/agent/self",
    "/v1/agent/members",
    "/v1/operator/autopilot/health",
    "/v1/operator/keyring",
    "/v1/operator/raft/configuration",
    "/v1/status/leader",
)


def responses(state):
    """Return the first node's status and body by path, if "healthy" or with a "dead server"."""
    return json.loads(FILE.read_text())[state]


def answers():
    """Return the bodies of the healthy cluster by path."""
    return {path: response["body"] for path, response in responses("healthy").items()}


def _ask(view, path):
    response = consul_api.request(view, view.nodes[0], path)
    text = re.sub(r'"[\w+/]{43}="', '"gossip key"', response.body)
    for number, node in enumerate(view.nodes, 1):
        text = re.sub(rf"{re.escape(node.address)}\b", f"127.0.0.{number}", text)
        text = text.replace(node.name, f"lab-node-{number}")
    body = json.loads(text) if text[0] in '[{"' else text
    if path == "/v1/agent/self":  # The rest is long, and provision does not read it.
        body = {part: body[part] for part in ("Config", "Member", "Stats")}
    return {"status": response.status, "body": body}


def _is_noticed(view):
    members = _ask(view, "/v1/agent/members")["body"]
    health = _ask(view, "/v1/operator/autopilot/health")
    is_dead = any(member["Status"] != consul.ALIVE for member in members)
    return is_dead and health["status"] != 500 and health["body"]["FailureTolerance"] == 0


def record(name):
    with SessionPool() as sessions:
        view = Cluster.open(workspace(name), name).view(sessions)
        states = {"healthy": {path: _ask(view, path) for path in PATHS}}
        view.run(view.nodes[2], "systemctl", "stop", "consul")
        try:
            eventually(lambda: _is_noticed(view))
            states["dead server"] = {path: _ask(view, path) for path in PATHS}
        finally:
            view.run(view.nodes[2], "systemctl", "start", "consul")
    FILE.write_text(json.dumps(states, indent=1) + "\n")


if __name__ == "__main__":
    record(sys.argv[1])
