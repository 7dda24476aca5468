"""Create, change, start, stop and remove a container."""

from __future__ import annotations

from typing import Any, Dict, List, Mapping, Optional, Tuple

from provision.agent.docker.api_versions import CONTAINER, require_support
from provision.agent.docker.connection import diff_of, timeout_of
from provision.agent.docker.container_spec import (
    IGNORE,
    STRICT,
    body,
    check_comparisons,
    check_image_labels,
    comparison,
    differences,
    image_difference,
    live_body,
    removed_limits,
    resolve_arguments,
    with_default_swap,
)
from provision.agent.docker.container_waiting import (
    wait_for_exit,
    wait_until_healthy,
    wait_until_removed,
)
from provision.agent.docker.endpoints import (
    configured_settings,
    connect,
    disconnect,
    endpoint_matches,
    endpoint_settings,
)
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.images import find_image, pull
from provision.agent.docker.registries import is_id
from provision.agent.docker.replacement import Replacement
from provision.agent.task import ModuleTask

_NEEDED_TO_RECREATE = (("log_options", "log_driver"), ("restart_retries", "restart_policy"))
"""Settings that would apply to a default, and not to what the old container has."""


class Container:
    """One run of docker_container.

    Parameters:
        task: a task with docker_container's arguments.
        engine: the Engine that runs the container.
    """

    def __init__(self, task: ModuleTask, engine: Engine) -> None:
        self._task = task
        self._args = resolve_arguments(task.args)
        self._engine = engine
        self._path = f"/containers/{segment(task.args['name'])}"
        self._replacement = Replacement(engine, task.args["name"], self._delete)
        self._is_started = False
        self._actions: List[str] = []
        self._warnings: List[str] = []
        self._changes: Dict[str, Tuple[Any, Any]] = {}

    def converge(self) -> Dict[str, Any]:
        """Bring the container to the requested state, and return the module's result."""
        if not self._args["name"].lstrip("/"):
            raise self._task.fail("name is empty; check the variable that it comes from")
        check_comparisons(self._args)
        if self._args["state"] != "absent":
            body(self._args)  # refuses invalid settings before anything changes
        if self._replacement.is_unfinished():
            self._record(f"Cleaned up an interrupted recreation of container {self._args['name']}")
            if not self._task.check:
                self._replacement.clean_up()
        container = self._find()
        if self._args["state"] == "absent":
            if container:
                self._remove(container)
                self._changes["exists"] = (True, False)
            return self._result(None)
        require_support(self._engine, self._args, CONTAINER)
        self._resolve_namespaces()
        self._require_networks([entry["name"] for entry in self._args["networks"] or ()])
        image = self._ensure_image(container)
        if container is None:
            self._record_creation()
            self._create(self._args["name"])
        elif self._differs(container, image) and not self._update(container):
            self._recreate(container)
            container = None
        else:
            self._converge_networks(container)
        return self._converge_state(container)

    def _require_networks(self, names: List[str]) -> None:
        """Refuse missing networks, which the Engine notices only when the container starts."""
        # In check mode, an earlier task may be about to create the network.
        for name in () if self._task.check else names:
            if (
                not self._engine.find(f"/networks/{segment(name)}")
                and self._is_on_manager_or_alone()
            ):
                raise self._task.fail(
                    f"container {self._args['name']} needs the network {name}, which does not "
                    "exist; create it with docker_network"
                )

    def _is_on_manager_or_alone(self) -> bool:
        """Return False on a swarm's worker, which sees only the overlay networks that it uses."""
        swarm = self._engine.get("/info")["Swarm"]
        return bool(swarm["ControlAvailable"] or swarm["LocalNodeState"] != "active")

    def _find(self) -> Optional[Dict[str, Any]]:
        container: Optional[Dict[str, Any]] = self._engine.find(self._path + "/json")
        name = self._args["name"].lstrip("/")
        # The Engine also accepts the beginning of an ID, and a name such as "db" can be one.
        if container and container["Name"] != "/" + name and not is_id(name):
            return None
        return container

    def _resolve_namespaces(self) -> None:
        """Replace container:NAME with container:ID, as the Engine does."""
        for param in ("network_mode", "pid_mode", "ipc_mode"):
            kind, _, name = (self._args[param] or "").partition(":")
            other = kind == "container" and self._engine.find(f"/containers/{segment(name)}/json")
            if other:
                self._args[param] = f"container:{other['Id']}"

    def _ensure_image(self, container: Optional[Mapping[str, Any]]) -> Optional[Dict[str, Any]]:
        name, pull_policy = self._args["image"], self._args["pull"]
        pull_policy = {True: "always", False: "missing"}.get(pull_policy, pull_policy)
        if not name:
            if container is None:
                raise self._task.fail(
                    f"container {self._args['name']} does not exist and image is not given"
                )
            return find_image(self._engine, container["Image"]) or {"Id": container["Image"]}
        image = find_image(self._engine, name)
        if is_id(name):
            pull_policy = "never"
        if pull_policy == "always" or (image is None and pull_policy == "missing"):
            previous_id = image and image["Id"]
            if self._task.check:
                if image is None or self._args["pull_check_mode_behavior"] == "always":
                    self._record(f"Pulled image {name}")
                return image
            pull(self._engine, name, platform=self._args["platform"])
            image = find_image(self._engine, name)
            if image and image["Id"] != previous_id:
                self._record(f"Pulled image {name}")
        if image is None:
            raise self._task.fail(
                f"there is no image {name} on this Engine, and pull is {pull_policy}"
            )
        return image

    def _differs(self, container: Mapping[str, Any], image: Optional[Mapping[str, Any]]) -> bool:
        if image is None:  # check mode has not pulled it
            return False
        reference_image = image
        if self._args["image_comparison"] == "current-image":
            reference_image = self._engine.find(f"/images/{container['Image']}/json") or image
        check_image_labels(self._args, reference_image)
        self._changes.update(differences(container, self._args, reference_image))
        self._changes.update(image_difference(container, self._args, image))
        if self._args["recreate"]:
            self._changes["recreate"] = (False, True)
        return bool(self._changes)

    def _update(self, container: Mapping[str, Any]) -> bool:
        """Update the container in place. Return False if it has to be recreated instead."""
        if live_body(self._args, self._changes) is None:
            return False
        for param in removed_limits(self._changes):
            del self._changes[param]
            self._warnings.append(
                f"container {self._args['name']} keeps its {param}, because Docker cannot remove "
                "a limit from an existing container; it applies until the container is recreated"
            )
        request = live_body(self._args, self._changes)
        if request:
            self._record(f"Updated container {self._args['name']}")
            if not self._task.check:
                self._engine.post(self._path + "/update", with_default_swap(request, container))
        return True

    def _recreate(self, container: Mapping[str, Any]) -> None:
        for option, needed in _NEEDED_TO_RECREATE:
            if option in self._changes and self._args[needed] is None:
                raise self._task.fail(
                    f"container {self._args['name']} was kept: a change of {option} recreates it, "
                    f"which needs {needed}; set {needed}, too"
                )
        if not self._args["image"]:
            self._args["image"] = self._image_of(container)
        mode = self._args["network_mode"]
        if mode and mode != "default" and not mode.startswith("container:"):
            self._require_networks([mode])
        self._record(f"Removed container {self._args['name']}")
        self._record_creation()
        if not self._task.check:
            start = self._args["state"] in ("started", "healthy")
            self._replacement.replace(container, self._create, lambda: self._halt(container), start)
            self._is_started = start

    def _image_of(self, container: Mapping[str, Any]) -> str:
        """Return the image from which a task without ``image`` recreates a container."""
        if self._args["state"] == "present":
            raise self._task.fail(
                f"container {self._args['name']} was kept: a change of {', '.join(self._changes)} "
                "recreates it, which needs image if state is present; set image and all other "
                "settings that the container should have"
            )
        # The name may have moved to another image.
        name = container["Config"]["Image"]
        image = find_image(self._engine, name)
        return str(name if image and image["Id"] == container["Image"] else container["Image"])

    def _record_creation(self) -> None:
        self._record(f"Created container {self._args['name']}")
        self._changes.setdefault("exists", (False, True))

    def _create(self, name: str) -> None:
        if self._task.check:
            return
        request = body(self._args)
        requested = self._args["networks"] or []
        replaces_default_network = (
            self._args["networks_cli_compatible"] and not self._args["network_mode"]
        )
        if requested and replaces_default_network:
            first = requested[0]
            request["HostConfig"]["NetworkMode"] = first["name"]
            request["NetworkingConfig"] = {
                "EndpointsConfig": {first["name"]: endpoint_settings(first)}
            }
            requested = requested[1:]
        query = {"name": name, "platform": self._args["platform"]}
        self._engine.post("/containers/create", request, query)
        for entry in requested:
            connect(self._engine, entry["name"], name, endpoint_settings(entry))
        if self._allows_no_other_networks():
            self._disconnect_others(self._engine.get(f"/containers/{segment(name)}/json"))

    def _converge_networks(self, container: Mapping[str, Any]) -> None:
        connected = container["NetworkSettings"]["Networks"] or {}
        for entry in self._args["networks"] or ():
            if comparison(self._args, "networks", True) == IGNORE:
                break
            current = connected.get(entry["name"])
            if current is not None and endpoint_matches(current, entry):
                continue
            self._changes[f"networks.{entry['name']}"] = (current is not None, True)
            self._record(f"Connected to network {entry['name']}")
            if not self._task.check:
                self._reconnect(container["Id"], entry, current)
        if self._allows_no_other_networks():
            self._disconnect_others(container)

    def _allows_no_other_networks(self) -> bool:
        is_strict = comparison(self._args, "networks", True) == STRICT
        return is_strict and self._args["networks"] is not None

    def _disconnect_others(self, container: Mapping[str, Any]) -> None:
        requested = {entry["name"] for entry in self._args["networks"]}
        for name in sorted(set(container["NetworkSettings"]["Networks"] or ()) - requested):
            self._changes[f"networks.{name}"] = (True, False)
            self._record(f"Disconnected from network {name}")
            if not self._task.check:
                disconnect(self._engine, name, container["Id"])

    def _reconnect(
        self, container: str, entry: Mapping[str, Any], current: Optional[Mapping[str, Any]]
    ) -> None:
        if current is not None:
            disconnect(self._engine, entry["name"], container)
        try:
            connect(self._engine, entry["name"], container, endpoint_settings(entry))
        except EngineError:
            if current is not None:
                connect(self._engine, entry["name"], container, configured_settings(current))
            raise

    def _converge_state(self, container: Optional[Mapping[str, Any]]) -> Dict[str, Any]:
        running = bool(container and container["State"]["Running"])
        requested = self._args["state"]
        if requested == "stopped" and running:
            self._stop()
        elif requested in ("started", "healthy"):
            if not running:
                self._record(f"Started container {self._args['name']}")
                self._changes.setdefault("running", (False, True))
                if not self._is_started:
                    self._call("POST", "/start")
            elif self._args["restart"]:
                self._record(f"Restarted container {self._args['name']}")
                self._changes["restarted"] = (False, True)
                self._call("POST", "/restart", {"t": self._args["stop_timeout"]})
            if not self._args["detach"] and not running and not self._task.check:
                return self._wait()
            self._pause(bool(container and running and container["State"].get("Paused")))
            if requested == "healthy" and not self._task.check:
                seconds = self._args["healthy_wait_timeout"]
                wait_until_healthy(self._engine, self._args["name"], seconds)
        return self._result(self._find())

    def _pause(self, paused: bool) -> None:
        requested = self._args["paused"]
        if requested is None or requested == paused:
            return
        self._record(f"{'Paused' if requested else 'Unpaused'} container {self._args['name']}")
        self._changes["paused"] = (paused, requested)
        self._call("POST", "/pause" if requested else "/unpause")

    def _wait(self) -> Dict[str, Any]:
        status, container = wait_for_exit(self._engine, self._args["name"])
        if self._args["output_logs"]:
            self._task.emit(container["Output"])
        if self._args["cleanup"]:
            self._call("DELETE", "", {"force": True, "v": not self._args["keep_volumes"]})
        result = dict(self._result(container), status=status)
        if status != 0:
            del result["changed"]
            raise self._task.fail(
                f"container {self._args['name']} ended with status {status}: "
                + str(container["Output"]).strip()[-2000:],
                **result,
            )
        return result

    def _stop(self) -> None:
        self._record(f"Stopped container {self._args['name']}")
        self._changes.setdefault("running", (True, False))
        if self._args["force_kill"]:
            self._call("POST", "/kill", {"signal": self._args["kill_signal"]})
        else:
            self._call("POST", "/stop", {"t": self._args["stop_timeout"]})

    def _remove(self, container: Mapping[str, Any]) -> None:
        self._record(f"Removed container {self._args['name']}")
        if self._task.check:
            return
        if not self._args["force_kill"]:
            self._halt(container)
        if self._engine.find(f"/containers/{container['Id']}/json"):
            self._delete(container)

    def _halt(self, container: Mapping[str, Any]) -> None:
        """Stop a container that is about to be removed."""
        if not container["State"]["Running"]:
            return
        timeout = 0 if self._args["force_kill"] else self._args["stop_timeout"]
        self._engine.post(f"/containers/{container['Id']}/stop", query={"t": timeout})
        if container["HostConfig"].get("AutoRemove"):
            self._wait_removed(container["Id"])

    def _delete(self, container: Mapping[str, Any]) -> None:
        query = {"force": True, "v": not self._args["keep_volumes"]}
        self._engine.delete(f"/containers/{container['Id']}", query)
        self._wait_removed(container["Id"])

    def _wait_removed(self, identity: str) -> None:
        seconds = self._args["removal_wait_timeout"]
        seconds = timeout_of(self._task) if seconds is None else seconds
        wait_until_removed(self._engine, self._args["name"], identity, seconds)

    def _call(self, method: str, path: str, query: Optional[Dict[str, Any]] = None) -> None:
        if not self._task.check:
            self._engine.request(method, self._path + path, query)

    def _record(self, action: str) -> None:
        self._actions.append(action)

    def _result(self, container: Optional[Dict[str, Any]]) -> Dict[str, Any]:
        result: Dict[str, Any] = {
            "changed": bool(self._actions),
            "actions": self._actions,
            "container": container or {},
        }
        if self._warnings:
            result["warnings"] = self._warnings
        if self._task.diff:
            result["diff"] = diff_of(self._changes)
        return result
