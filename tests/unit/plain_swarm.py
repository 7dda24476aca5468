"""A swarm as plain data, from which the planners get their snapshots. Names are also IDs."""

import base64
import json
import zlib
from dataclasses import asdict, replace

from provision.access.homes import Copy, Home, Layout, constraint, data_of, label
from provision.agent.cluster.data import STACK_FOLDERS
from provision.compose.conflicts import SwarmObjects
from provision.compose.stack import Stack
from provision.data import snapshot as data
from provision.stacks import snapshot as stacks
from provision.stacks.planning.plan import StackPlan
from provision.stacks.releases import Release
from provision.stacks.request import DeployOptions, StackRequest

OF_STACK = {"com.docker.stack.namespace": "st"}
DISPOSABLE = {"provision.data": "disposable"}
ANONYMOUS = "a" * 64
FOLDERS = STACK_FOLDERS


def mount(text, **options):
    """Return the mount for `SOURCE:TARGET`, `SOURCE:TARGET:ro` or an anonymous `:TARGET`."""
    source, target, *flags = text.split(":")
    row = {"Type": "bind" if source.startswith("/") else "volume", "Target": target}
    if source:
        row["Source"] = source
    if flags:
        row["ReadOnly"] = True
    if options:
        row["VolumeOptions"] = options
    return row


def bound(text, folder):
    """Return the mount of a volume that binds a folder."""
    return mount(text, DriverConfig={"Options": {"o": "bind", "device": folder}})


def port(number, mode="host"):
    return {"PublishedPort": number, "TargetPort": 80, "PublishMode": mode, "Protocol": "tcp"}


def spec(name, *mounts, replicas=1, labels=(), where=(), ports=(), top=(), task=(), **container):
    """Return a Spec. ``replicas`` may also be a mode, such as ``Global``."""
    is_mode = isinstance(replicas, str)
    rows = [mount(entry) if isinstance(entry, str) else entry for entry in mounts]
    return {
        "Name": name,
        "Labels": {"com.docker.stack.namespace": name.partition("_")[0], **dict(labels)},
        "Mode": {replicas: {}} if is_mode else {"Replicated": {"Replicas": replicas}},
        "EndpointSpec": {"Ports": list(ports)},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "db:1", "Mounts": rows, **container},
            "Placement": {"Constraints": list(where)},
            "Networks": [],
            **dict(task),
        },
        **dict(top),
    }


def request(*specs, dependencies=(), paths=(), built=(), logins=(), files=(), **options):
    stack = Stack("st", [], [], [], list(specs), [], dependencies=dict(dependencies), files=files)
    return StackRequest(stack, DeployOptions(**options), dict(paths), dict(built), logins)


def only(steps, kind):
    return [step for step in steps if isinstance(step, kind)]


class PlainSwarm:
    """The manager a, and the workers b and c."""

    def __init__(self):
        self.nodes = {
            name: {
                "ID": name,
                "CreatedAt": "",
                "Description": {"Hostname": name},
                "Spec": {"Role": "worker", "Availability": "active", "Labels": {}},
                "Status": {"State": "ready"},
            }
            for name in "abc"
        }
        self.copies = {name: {} for name in self.nodes}
        self.specs, self.records, self.images = {}, {}, {}
        self.tasks, self.containers, self.configs = [], [], []

    def put(self, nodes, source, **fields):
        """Give nodes a volume or folder, which has files unless it ``is_empty``."""
        path = source if source.startswith("/") else f"/volumes/{source}"
        for node in nodes:
            self.copies[node][source] = Copy(**{"path": path, "is_empty": False, **fields})
        return self

    def silence(self, nodes):
        for node in nodes:
            del self.copies[node]
        return self

    def drain(self, node):
        self.nodes[node]["Spec"]["Availability"] = "drain"
        return self

    def run(self, spec, nodes="", state="running", also=()):
        """Add a service with a task per node. ``also`` has the further mounts of its containers."""
        name, container = spec["Name"], spec["TaskTemplate"]["ContainerSpec"]
        self.specs[name] = spec
        for slot, node in enumerate(nodes, 1):
            identity, time = f"task{len(self.tasks)}", f"2026-01-01T00:00:{len(self.tasks):02}Z"
            status = {"ContainerStatus": {"ContainerID": identity}, "Timestamp": time}
            self.tasks.append(
                {
                    "ID": identity,
                    "ServiceID": name,
                    "NodeID": node,
                    "Slot": slot,
                    "CreatedAt": time,
                    "Spec": spec["TaskTemplate"],
                    "DesiredState": "running" if state == "running" else "shutdown",
                    "Status": {"State": state, **status},
                }
            )
            self.start(
                f"{name}.{slot}.{identity}",
                node,
                *container["Mounts"],
                *also,
                id=identity,
                service=name,
                stack=name.partition("_")[0],
                is_running=state == "running",
                image_name=container["Image"],
            )
        return self

    def start(self, name, node, *mounts, **fields):
        """Add a container, by default one that runs and belongs to no service."""
        rows = [mount(entry) if isinstance(entry, str) else entry for entry in mounts]
        own = [
            stacks.Mount(r.get("Source", ANONYMOUS), r["Target"], "ReadOnly" not in r) for r in rows
        ]
        container = stacks.Container(name, name, node, "", "", True, "db:1", "id", {}, own)
        self.containers.append(replace(container, **fields))
        return self

    def record(self, service, node, *sources, token="token", **fields):
        """Record a home, label its node, and mark the data there."""
        self.records[service] = Home(service, node, token, list(sources))
        self.nodes[node]["Spec"]["Labels"][label(service)] = "true"
        for source in sources:
            self.put(node, source, tokens=[token] if token else [], **fields)
        return self

    def house(self, spec, node, state="running", also=(), **fields):
        """Run a service at its home."""
        spec["TaskTemplate"]["Placement"]["Constraints"].append(constraint(spec["Name"]))
        self.record(spec["Name"], node, *data_of(spec), **fields)
        return self.run(spec, node if state else "", state, also)

    def release(self, *specs, stack="st", jobs=(), state="running"):
        number, services = len(self.configs) + 1, {spec["Name"]: spec for spec in specs}
        release = Release(number, number - 1, "today", services, {}, list(jobs), [])
        content = base64.b64encode(zlib.compress(json.dumps(asdict(release)).encode())).decode()
        labels = {"provision.release": "1", "provision.release.state": state}
        labels["com.docker.stack.namespace"] = stack
        config = {"Name": f"release-{number}", "Labels": labels, "Data": content}
        self.configs.append({"ID": config["Name"], "CreatedAt": str(number), "Spec": config})
        return self

    def remember(self, usage):
        config = {"Name": usage.config_name, "Labels": usage.labels}
        self.configs.append({"ID": "usage", "Spec": config})
        return self

    @property
    def layout(self):
        return Layout(self.records, self.specs, list(self.nodes.items()))

    def _facts(self):
        return {
            "layout": self.layout,
            "tasks": self.tasks,
            "containers": self.containers,
            "copies": self.copies,
            "images": self.images,
            "managers": ["a"],
        }

    def _services(self):
        return [{"ID": name, "Spec": spec} for name, spec in self.specs.items()]

    def for_data(self, **facts):
        known = self._facts() | {"nodes": list(self.nodes), "services": self._services()}
        return data.DataSnapshot(**known | facts)

    def for_stack(self, networks=(), **facts):
        """Return the snapshot of the stack ``st``."""
        known = self._facts() | {
            "objects": SwarmObjects(self._services(), networks, [], self.configs),
            "engines": list(self.copies),
            "silent": [node for node in self.nodes if node not in self.copies],
            "paths": {node: [s for s in own if s[0] == "/"] for node, own in self.copies.items()},
        }
        return stacks.StackSnapshot("st", **known | facts)

    def plan(self, **facts):
        return StackPlan(self.for_stack(**facts))
