"""Services and their tasks, as Docker 20.10.24 listed them on one node.

Periodic services have a restart delay of one hour. The worker exits with 0 after a minute.
"""

import json
from pathlib import Path

from provision.access.view import ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODE = Node("n1", "10.0.0.1", "manager", "server")


def recorded(name):
    """Return a service and its tasks, the oldest first."""
    history = json.loads(Path(__file__).with_suffix(".json").read_bytes())[name]
    return history["service"], history["tasks"]


def nodes_of(tasks, state="ready"):
    spec = {"Role": "manager", "Availability": "active"}
    row = {"Spec": spec, "Status": {"State": state}, "Description": {"Hostname": NODE.name}}
    return [{"ID": tasks[0]["NodeID"], **row}]


def view_of(service, tasks, configs=()):
    info = {"Swarm": {"ControlAvailable": True}, "DockerRootDir": "/var/lib/docker"}
    rows = {"/services": [service], "/tasks": tasks, "/nodes": nodes_of(tasks), "/configs": configs}
    return ClusterView([NODE], FakeNodes({"/info": info, **rows}))
