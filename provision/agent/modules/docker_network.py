"""Manage Docker networks."""

from __future__ import annotations

from typing import Any, Dict, List, Optional

from provision.agent import kernel
from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.networks import body, containers, differences, find_network
from provision.agent.engine_api import Engine, segment
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_network",
    collection=COLLECTION,
    summary="Create, change or remove a Docker network.",
    params=(
        Param("name", "The network's name.", required=True, aliases=("network_name",)),
        Param("state", default="present", choices=("present", "absent")),
        Param("driver", "The network driver. Swarms use overlay.", default="bridge"),
        Param("driver_options", "Driver options. Others are not compared.", type="dict"),
        Param("ipam_driver", "The driver for IP address management."),
        Param("ipam_driver_options", "Its options.", type="dict"),
        Param(
            "ipam_config",
            "Subnets.",
            type="list",
            options=(
                Param("subnet", "A subnet in CIDR notation."),
                Param("iprange", "The address range for containers, in CIDR notation."),
                Param("gateway", "The gateway's address."),
                Param("aux_addresses", "Host name -> reserved address.", type="dict"),
            ),
        ),
        Param("attachable", "Allow containers to join an overlay network.", type="bool"),
        Param("ingress", "Create the network of the swarm's routing mesh.", type="bool"),
        Param("internal", "Isolate the network from other networks.", type="bool"),
        Param("scope", "The network's scope.", choices=("local", "global", "swarm")),
        Param("labels", "Labels. Others are not compared.", type="dict"),
        Param("enable_ipv4", "Enable IPv4. Needs API 1.47.", type="bool"),
        Param("enable_ipv6", "Enable IPv6.", type="bool"),
        Param("config_only", "Only create a configuration for other networks.", type="bool"),
        Param("config_from", "The network that has the configuration."),
        Param(
            "connected",
            "Containers to connect. If given, even if empty, others on this node are disconnected "
            "unless appends is set. If omitted, no container changes. (community.docker would "
            "disconnect all, even a swarm's tasks.)",
            type="list",
            elements="str",
            aliases=("containers",),
        ),
        Param(
            "appends",
            "Do not disconnect other containers.",
            type="bool",
            default=False,
            aliases=("incremental",),
        ),
        Param(
            "force",
            "present: recreate the network even without differences. absent: disconnect its "
            "containers first.",
            type="bool",
            default=False,
        ),
        *CONNECTION,
    ),
    diff=True,
    returns=(
        ("network", "The Engine's description of the network."),
        ("actions", "Sentences that describe the changes."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Network)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    network = find_network(engine, task.args["name"])
    change = _Change(task, engine)
    if task.args["state"] == "absent":
        if network is not None:
            change.remove(network, task.args["force"])
        return change.result(None)
    connected = containers(network) if network else []
    if network is not None:
        network = _remove_if_outdated(task, change, network)
    if network is None:
        change.create()
        network = find_network(engine, task.args["name"])
        if task.args["connected"] is None or task.args["appends"]:
            change.reconnect(network, connected)
            network = find_network(engine, task.args["name"])
    change.connect(network)
    return change.result(find_network(engine, task.args["name"]))


run = with_engine(_run)


def _remove_if_outdated(
    task: ModuleTask, change: _Change, network: Dict[str, Any]
) -> Optional[Dict[str, Any]]:
    """Return the network, or remove it and return None if it has to be recreated.

    An Engine cannot change an existing network.
    """
    changed_settings = differences(network, task.args)
    if not changed_settings and not task.args["force"]:
        return network
    for param, (current, requested) in changed_settings.items():
        change.before[param], change.after[param] = current, requested
    change.remove(network, True)
    return None


class _Change:
    def __init__(self, task: ModuleTask, engine: Engine) -> None:
        self.actions: List[str] = []
        self.before: Dict[str, Any] = {}
        self.after: Dict[str, Any] = {}
        self._hints: List[str] = []
        self._task = task
        self._engine = engine
        self._name = task.args["name"]

    def create(self) -> None:
        driver = self._task.args["driver"]
        self._do(f"Created network {self._name} with driver {driver}")
        self._hints = kernel.network_hints(driver, self._task.args["driver_options"])
        self.before.setdefault("exists", False)
        self.after["exists"] = True
        if not self._task.check:
            self._engine.post("/networks/create", body(self._task.args))

    def remove(self, network: Dict[str, Any], disconnect: bool) -> None:
        if disconnect:
            for name in containers(network):
                self._disconnect(network, name)
        self._do(f"Removed network {self._name}")
        self.before["exists"] = True
        self.after["exists"] = False
        if not self._task.check:
            self._engine.delete(f"/networks/{segment(network['Id'])}")

    def reconnect(self, network: Optional[Dict[str, Any]], names: List[str]) -> None:
        """Connect the containers of a network's predecessor."""
        for name in names:
            self._do(f"Connected container {name}")
            self._move("connect", network, {"Container": name})

    def connect(self, network: Optional[Dict[str, Any]]) -> None:
        requested = self._task.args["connected"]
        if requested is None:
            return
        connected = containers(network) if network else []
        for name in requested:
            if name not in connected:
                self._do(f"Connected container {name}")
                self._move("connect", network, {"Container": name})
        if not self._task.args["appends"] and network:
            for name in connected:
                if name not in requested:
                    self._disconnect(network, name)
        others = connected if self._task.args["appends"] else []
        after = sorted(set(requested) | set(others))
        if after != connected:
            self.before["connected"], self.after["connected"] = connected, after

    def _disconnect(self, network: Dict[str, Any], name: str) -> None:
        self._do(f"Disconnected container {name}")
        self._move("disconnect", network, {"Container": name, "Force": True})

    def _move(self, verb: str, network: Optional[Dict[str, Any]], data: Dict[str, Any]) -> None:
        if network is not None and not self._task.check:
            self._engine.post(f"/networks/{segment(network['Id'])}/{verb}", data)

    def _do(self, action: str) -> None:
        self.actions.append(action)

    def result(self, network: Optional[Dict[str, Any]]) -> Dict[str, Any]:
        result: Dict[str, Any] = {"changed": bool(self.actions), "actions": self.actions}
        if self._hints:
            result["warnings"] = self._hints
        if self._task.args["state"] == "present":
            result["network"] = network or {}
        if self._task.diff:
            result["diff"] = {"before": self.before, "after": self.after}
        return result
