"""The containers, volumes, networks and image names of a node's Engine as a world."""

import json
import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from tests.differential.differences.docker import IMAGE, OTHER_IMAGE

from .archives import MAKE_IMAGE

# One process per reset or snapshot: the docker command would need a process per object.
_PROGRAM = r"""
import json, os, socket, sys

def call(method, path):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect("/var/run/docker.sock")
        connection.sendall(("%s %s HTTP/1.0\r\n\r\n" % (method, path)).encode())
        head, _, text = connection.makefile("rb").read().partition(b"\r\n\r\n")
    assert int(head.split()[1]) < 400, text
    return json.loads(text or "null")

def own(entries):
    return [entry for entry in entries or () if entry["Name"].lstrip("/").startswith("df-")]

containers = [dict(c, Name=c["Names"][0]) for c in call("GET", "/containers/json?all=1")]
containers = own([dict(c, Name="/" + c["Name"].split("/")[-1]) for c in containers])
networks = own(call("GET", "/networks"))
volumes = own(call("GET", "/volumes")["Volumes"])
tags = {
    tag: image["Id"]
    for image in call("GET", "/images/json")
    for tag in image["RepoTags"] or ()
    if tag.startswith("df-")
}
if sys.argv[1] == "clear":
    for container in containers:
        call("DELETE", "/containers/%s?force=1&v=1" % container["Id"])
    for network in networks:
        if network["Name"] not in sys.argv:
            call("DELETE", "/networks/" + network["Id"])
    for volume in volumes:
        call("DELETE", "/volumes/" + volume["Name"])
    for tag in tags:
        if tag not in sys.argv:
            call("DELETE", "/images/" + tag + "?force=1")
else:
    print(json.dumps({
        "containers": [call("GET", "/containers/%s/json" % c["Id"]) for c in containers],
        "networks": [call("GET", "/networks/" + n["Id"]) for n in networks],
        "volumes": [dict(v, Files=os.listdir(v["Mountpoint"])) for v in volumes],
        "tags": tags,
    }))
"""
_PATH = "/root/engine-world.py"


class EngineWorld:
    """The objects whose names begin with ``df-``.

    A state is a sequence of shell scripts and of ``(tool, module, args)``.

    Parameters:
        kept: the networks that `reset` does not remove.
    """

    def __init__(self, machine, kept=()):
        self._machine = machine
        self._kept = " ".join((IMAGE, OTHER_IMAGE, *kept))
        self._first_ids = None

    def reset(self, state):
        self._machine.shell(f"python3 -S {_PATH} clear {self._kept}")
        for step in state or ():
            if isinstance(step, str):
                self._machine.shell(step)
            else:
                tool, module, args = step
                result = getattr(self._machine, tool)(module, args)
                assert not result.get("failed"), (step, result)
        self._first_ids = None

    def snapshot(self):
        """Return the objects by name. ``Original`` tells whether the starting state had one."""
        engine = json.loads(self._machine.shell(f"python3 -S {_PATH} show"))
        ids = {entry["Id"] for entry in (*engine["containers"], *engine["networks"])}
        if self._first_ids is None:
            self._first_ids = ids
        objects = {f"image {tag}": identity for tag, identity in engine["tags"].items()}
        for kind, describe in (("container", _container), ("network", _network)):
            for entry in engine[kind + "s"]:
                description = dict(describe(entry), Original=entry["Id"] in self._first_ids)
                objects[f"{kind} {entry['Name'].lstrip('/')}"] = description
        for volume in engine["volumes"]:
            keys = ("Driver", "Labels", "Options", "Files")
            objects[f"volume {volume['Name']}"] = _without_empty({key: volume[key] for key in keys})
        return objects


class EngineTools:
    """Both tools on a machine. The reference's result has a diff, which says why it acts.

    docker_prune has no check mode, so it is skipped there, as both runners do.
    """

    def __init__(self, machine):
        self._machine = machine

    def provision(self, module, args, check):
        if check and module == "docker_prune":
            return {}
        return self._machine.provision(module, args, check)

    def reference(self, module, args, check):
        if check and module == "docker_prune":
            return {}
        return self._machine.reference(module, {**args, "_ansible_diff": True}, check)


@contextmanager
def engine_world(machine) -> Iterator[EngineWorld]:
    """Provide a world with two images, and remove all its objects afterwards."""
    machine.shell(f"printf %s {shlex.quote(_PROGRAM)} > {_PATH}")
    for mark, name in enumerate((IMAGE, OTHER_IMAGE)):
        variables = f"export IMAGE={name} ARCHIVE=/root/df-{mark}.tar MARK=df-{mark}\n"
        machine.shell(f"{variables}{MAKE_IMAGE}\ndocker load -i $ARCHIVE")
    try:
        yield EngineWorld(machine)
    finally:
        machine.shell(f"python3 -S {_PATH} clear; rm {_PATH} /root/df-?.tar")


def _container(container):
    """Describe a container without the spellings that have no effect on it."""
    short_id = container["Id"][:12]
    settings = {**container["Config"], **container["HostConfig"], "Image": container["Image"]}
    settings["Status"] = container["State"]["Status"]
    # The Engine fills this in when it starts a container that was created without host settings.
    settings["Runtime"] = settings.get("Runtime") or "runc"
    if settings["Hostname"] == short_id:
        del settings["Hostname"]
    # The API ignores these unless a client attaches.
    for key in ("AttachStdin", "AttachStdout", "AttachStderr", "StdinOnce"):
        del settings[key]
    for key in ("CapAdd", "CapDrop"):
        settings[key] = [name.upper().removeprefix("CAP_") for name in settings[key] or ()]
    for key in ("Env", "Binds", "CapAdd", "CapDrop", "ExtraHosts", "Ulimits", "GroupAdd"):
        settings[key] = sorted(settings[key] or (), key=str)
    settings["ExposedPorts"] = sorted(settings.get("ExposedPorts") or ())
    settings["Volumes"] = sorted(mount["Destination"] for mount in container["Mounts"])
    settings["PortBindings"] = {
        port: sorted((entry["HostIp"] or "0.0.0.0", entry["HostPort"]) for entry in bindings)
        for port, bindings in (settings["PortBindings"] or {}).items()
    }
    settings["Networks"] = {
        name: {
            "Connected": True,
            "Aliases": sorted(set(endpoint["Aliases"] or ()) - {short_id}),
            "Addresses": endpoint["IPAMConfig"],
        }
        for name, endpoint in container["NetworkSettings"]["Networks"].items()
    }
    return _without_empty(settings)


def _network(network):
    settings = {key: value for key, value in network.items() if key not in ("Id", "Created")}
    settings["Containers"] = sorted(entry["Name"] for entry in network["Containers"].values())
    # The Engine chooses the other subnets.
    subnets = network["IPAM"]["Config"] or ()
    settings["IPAM"]["Config"] = [entry for entry in subnets if entry["Subnet"].startswith("10.")]
    return _without_empty(settings)


def _without_empty(value):
    if isinstance(value, list):
        return [_without_empty(item) for item in value]
    if not isinstance(value, dict):
        return value
    # An empty label differs from a missing one.
    entries = {k: v if k == "Labels" else _without_empty(v) for k, v in value.items()}
    return {key: entry for key, entry in entries.items() if entry}
