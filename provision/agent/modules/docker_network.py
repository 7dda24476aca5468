"""Manage Docker networks."""

from __future__ import annotations

from typing import Any, Dict, List, Optional

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.endpoints import configured_settings, connect, disconnect
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.networks import (
    body,
    body_of,
    can_coexist,
    check_addresses,
    containers,
    differences,
    find_network,
    overlaps,
    subnets,
)
from provision.agent.spec import Param, Spec
from provision.agent.system import kernel
from provision.agent.task import ModuleFailed, ModuleTask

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
        Param("labels", "Labels, as text or whole numbers. Others are not compared.", type="dict"),
        Param("enable_ipv4", "Enable IPv4. Needs API 1.47.", type="bool"),
        Param("enable_ipv6", "Enable IPv6.", type="bool"),
        Param("config_only", "Only create a configuration for other networks.", type="bool"),
        Param("config_from", "The network that has the configuration."),
        Param(
            "connected",
            "Containers to connect. If given, even if empty, others on this node are disconnected "
            "unless appends is set. If omitted, no container changes.",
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
    args = task.args
    if not args["name"]:
        raise task.fail("name is empty; check the variable that it comes from")
    check_addresses(args)
    change = _Change(task, engine)
    network = find_network(engine, args["name"])
    if args["state"] == "absent":
        if network is not None:
            change.remove(network, args["force"])
        return change.result(None)
    change.skip_missing_containers(network)
    if network is None:
        change.create()
    elif args["force"] or differences(network, args):
        # An Engine cannot change an existing network.
        change.recreate(network)
    change.connect(find_network(engine, args["name"]))
    return change.result(find_network(engine, args["name"]))


run = with_engine(_run)


class _Change:
    def __init__(self, task: ModuleTask, engine: Engine) -> None:
        self.actions: List[str] = []
        self.before: Dict[str, Any] = {}
        self.after: Dict[str, Any] = {}
        self._hints: List[str] = []
        self._task = task
        self._engine = engine
        self._name = task.args["name"]
        self._request = body(task.args)

    def skip_missing_containers(self, network: Optional[Dict[str, Any]]) -> None:
        """Remove missing containers from ``connected``, unless a typo would disconnect one."""
        args = self._task.args
        requested = args["connected"] or []
        missing = [n for n in requested if not self._engine.find(f"/containers/{segment(n)}/json")]
        if not missing:
            return
        problem = f"connected: there is no container {', '.join(missing)}"
        others = [name for name in containers(network or {}) if name not in requested]
        if others and not args["appends"]:
            raise ModuleFailed(
                f"{problem}, so {', '.join(others)} stayed connected; correct the name, or create "
                "the container first"
            )
        self._hints.append(problem)
        args["connected"] = [name for name in requested if name not in missing]

    def create(self) -> None:
        driver = self._task.args["driver"]
        self._do(f"Created network {self._name} with driver {driver}")
        self._hints += kernel.network_hints(driver, self._task.args["driver_options"])
        self.before.setdefault("exists", False)
        self.after["exists"] = True
        if not self._task.check:
            self._engine.post("/networks/create", self._request)

    def remove(self, network: Dict[str, Any], force: bool) -> None:
        """Remove a network. If the Engine refuses, connect its containers again."""
        self._require_removable(network)
        endpoints = self._endpoints(network)
        try:
            for name in containers(network) if force else ():
                self._disconnect(network, name)
            if not self._task.check:
                self._engine.delete(f"/networks/{segment(network['Id'])}")
        except EngineError as error:
            raise self._restore(network, endpoints, error) from None
        self._do(f"Removed network {self._name}")
        self.before["exists"] = True
        self.after["exists"] = False

    def recreate(self, network: Dict[str, Any]) -> None:
        """Replace a network. If the Engine refuses the new one, restore the old one."""
        args = self._task.args
        for param, (current, requested) in differences(network, args).items():
            self.before[param], self.after[param] = current, requested
        if not self._task.check and can_coexist(network, self._request):
            self._try_creation()
        endpoints = self._endpoints(network)
        self.remove(network, True)
        try:
            self.create()
        except EngineError as error:
            # A swarm removes its ingress network in the background; the next attempt succeeds.
            if network.get("Ingress"):
                raise
            raise self._restore(network, endpoints, error) from None
        for name, settings in endpoints.items():
            if args["connected"] is None or args["appends"] or name in args["connected"]:
                self._do(f"Connected container {name}")
                if not self._task.check:
                    connect(self._engine, self._name, name, self._within_subnets(settings))

    def _require_removable(self, network: Dict[str, Any]) -> None:
        """Refuse what the Engine would refuse only after the containers were disconnected."""
        if network["Name"] in ("bridge", "host", "none"):
            raise ModuleFailed(
                f"network {network['Name']} is built into Docker and cannot be removed or "
                "recreated; use another name"
            )
        if network["Scope"] != "swarm" or not containers(network) or network.get("Ingress"):
            return
        for service in self._engine.get("/services"):
            spec = service["Spec"]
            attachments = spec["TaskTemplate"].get("Networks") or spec.get("Networks") or ()
            if any(attachment["Target"] == network["Id"] for attachment in attachments):
                raise ModuleFailed(
                    f"network {self._name} cannot be removed or recreated, because it is in use by "
                    f"service {spec['Name']}; move the service to another network first"
                )

    def _try_creation(self) -> None:
        name = self._name + ".provision-new"
        if find_network(self._engine, name):  # left by an interrupted run
            self._engine.delete(f"/networks/{segment(name)}")
        try:
            trial = self._engine.post("/networks/create", dict(self._request, Name=name))
        except EngineError as error:
            raise ModuleFailed(
                f"network {self._name} was kept, because its replacement cannot be created: "
                + error.reason
            ) from None
        self._engine.delete(f"/networks/{trial['Id']}")

    def _endpoints(self, network: Dict[str, Any]) -> Dict[str, Dict[str, Any]]:
        """Return the aliases, links and fixed addresses of each connected container."""
        endpoints = {}
        for name in containers(network):
            container = self._engine.find(f"/containers/{segment(name)}/json")
            if container:
                networks = container["NetworkSettings"]["Networks"]
                endpoints[name] = configured_settings(networks.get(network["Name"]) or {})
        return endpoints

    def _within_subnets(self, settings: Dict[str, Any]) -> Dict[str, Any]:
        """Return an endpoint's settings without fixed addresses that the new network lacks."""
        addresses = {
            key: address
            for key, address in settings.get("IPAMConfig", {}).items()
            if key.endswith("Address") and address and overlaps(address, subnets(self._request))
        }
        return dict(settings, IPAMConfig=addresses or None)

    def _restore(
        self, network: Dict[str, Any], endpoints: Dict[str, Dict[str, Any]], error: EngineError
    ) -> ModuleFailed:
        name = network["Name"]
        try:
            current = find_network(self._engine, name)
            if current is None:
                self._engine.post("/networks/create", body_of(network))
            for container, settings in endpoints.items():
                if container not in containers(current or {}):
                    connect(self._engine, name, container, settings)
        except EngineError as failure:
            return ModuleFailed(f"{error.message}; cannot restore network {name}: {failure.reason}")
        return ModuleFailed(f"{error.message}; network {name} has its old settings and containers")

    def connect(self, network: Optional[Dict[str, Any]]) -> None:
        requested = self._task.args["connected"]
        if requested is None:
            return
        connected = containers(network) if network else []
        for name in dict.fromkeys(requested):
            if name not in connected:
                self._do(f"Connected container {name}")
                if not self._task.check:
                    connect(self._engine, self._name, name, {})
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
        if not self._task.check:
            disconnect(self._engine, network["Id"], name)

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
