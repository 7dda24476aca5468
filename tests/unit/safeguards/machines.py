"""Machines whose disks are folders, with containers that write rows as a database does."""

from __future__ import annotations

import hashlib
import math
import re
import secrets
import shutil
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass, field

from provision.agent.data import STACK_FOLDERS
from provision.cluster.swarm.state import parse_identity
from provision.machines import driver
from tests.unit.cluster.swarm.test_backup import certificate
from tests.unit.safeguards.swarm import KINDS, Swarm, refusal

LOG = "var/lib/docker/swarm/raft/wal-v3-encrypted/0.wal"
CERTIFICATE = "var/lib/docker/swarm/certificates/swarm-node.crt"

_TOOLS = """bash cat cp cut df du find flock grep gzip head install ls mkdir mv rm sh sort stat
tail tar touch"""
_SCRIPTS = {
    "docker": """echo "docker $*" >> calls
        case $1 in pause) echo "$*" > paused;; unpause) : > paused;;
        save) case $* in *holed*) cat holed.tar;; *) echo "$*";; esac;;
        load) cat >> loaded;; ps) echo id;; exec) shift 3; exec "$@";; esac""",
    # The raft log is only whole while the Engine does not run.
    "systemctl": f"""echo "systemctl $*" >> calls
        case $* in stop*|*STOP) [ ! -e {LOG} ] || cp raft {LOG};; esac""",
    "systemd-run": 'while [ "$1" != sh ]; do shift; done; exec "$@"',
}


def install_tools(folder):
    """Fill the only folder in the PATH of the machines."""
    for name in _TOOLS.split():
        (folder / name).symlink_to(shutil.which(name))
    for name, script in (dict.fromkeys(("sync", "chown"), "") | _SCRIPTS).items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)


@dataclass
class Container:
    """A container that needs some seconds to stop, and writes a last row then."""

    machine: Machine
    name: str
    mounts: list
    image: str = "app:1"
    labels: dict = field(default_factory=dict)
    build: str = ""
    is_running: bool = True
    stop_seconds: float = 5
    stops_at: float = math.inf
    stops: int = 0
    environment: dict = field(default_factory=dict)
    moved: dict = field(default_factory=dict)
    """The volumes that have got the folders of its own, which it goes on writing to."""
    inodes: list = field(default_factory=list)

    def mount(self):
        """Hold the present folders of its mounts, even if they are renamed later."""
        for mount in self.mounts:
            if mount["Type"] == "volume" and not self.machine.path(mount["Source"]).exists():
                self.machine.path(mount["Source"]).mkdir(parents=True)
                labels = mount.get("VolumeOptions", {}).get("Labels")
                self.machine.volume_labels[mount["Source"]] = labels
        self.inodes = self._inodes()

    def _inodes(self):
        paths = (self.machine.path(m["Source"]) for m in self.mounts if m.get("ReadOnly"))
        return [path.stat().st_ino for path in paths if path.exists()]

    @property
    def reads_replaced_files(self):
        return self.inodes != self._inodes()

    @property
    def service(self):
        return self.name.partition(".")[0]

    @property
    def sources(self):
        sources = (mount["Source"] for mount in self.mounts if not mount.get("ReadOnly"))
        return [self.moved.get(source, source) for source in sources]

    def folder(self, target):
        """Return the folder on the machine that it has mounted at a target."""
        (source,) = (mount["Source"] for mount in self.mounts if mount["Target"] == target)
        return self.machine.path(self.moved.get(source, source))

    @property
    def state(self):
        is_paused = self.name in (self.machine.read("paused") or "").split()
        return "paused" if is_paused else "running" if self.is_running else "exited"

    def write(self):
        for source in self.sources if self.state == "running" else ():
            rows = self.machine.lab.written[source]
            rows.add(row := f"row-{len(rows)}")
            self.machine.put(source, row)

    def signal(self):
        self.stops_at = min(self.stops_at, self.machine.lab.now + self.stop_seconds)

    def stop(self):
        self.write()
        self.is_running, self.stops = False, self.stops + 1

    def describe(self, identity):
        mounts = [
            {
                **mount,
                "Destination": mount.get("Target", "/data"),
                "RW": not mount.get("ReadOnly"),
                "Name": mount["Source"] if mount["Type"] == "volume" else "",
            }
            for mount in self.mounts
        ]
        names = {
            "Id": identity,
            "Name": f"/{self.name}",
            "Names": [f"/{self.name}"],
            "Image": self.image,
            "ImageID": _image_id(self.build),
        }
        return names | {
            "State": self.state,
            "Labels": self.labels,
            "Mounts": mounts,
            "HostConfig": {},
            "Created": 0,
        }


class Machine:
    """A node. ``answers`` tells whether SSH works, and ``images`` maps names to contents.

    The words of a content that begin with a slash are the image's ``VOLUME``s.
    """

    def __init__(self, lab, name, index):
        self.lab, self.name, self.index, self.address = lab, name, index, f"127.0.0.{index}"
        self.root = lab.folder / "machines" / name
        self.is_on = self.answers = True
        self.swarm, self.node_id, self.boots = None, "", 1
        self.disk_id = secrets.token_hex(6)
        self.containers, self.images, self.untagged, self.volume_options = {}, {}, [], {}
        self.digests, self.store, self.volume_labels = {}, "overlay2", {}
        self.write("proc/mounts", "disk / ext4\n")
        for folder in ("run", "var/lib/docker/volumes"):
            (self.root / folder).mkdir(parents=True)

    def read(self, path):
        return (self.root / path).read_text() if (self.root / path).exists() else None

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def path(self, source):
        """Return the folder of a volume or of a mounted path."""
        return self.root / (
            source[1:] if source[0] == "/" else f"var/lib/docker/volumes/{source}/_data"
        )

    def put(self, source, row):
        self.write(self.path(source) / row, row)

    def rows(self, source):
        return {file.name for file in self.path(source).glob("[!.]*")}

    def renamed_rows(self, source):
        return {file.name for file in self.path(source).parent.glob("**/*.provision-before-*/*")}

    @contextmanager
    def following(self, old, new):
        """Let containers keep the folder of a volume if the block gives it to another one."""
        inode = self.path(old).stat().st_ino
        try:
            yield
        finally:
            if self.path(new).exists() and self.path(new).stat().st_ino == inode:
                self.lab.written[new] |= self.lab.written[old]
                for container in self.containers.values():
                    container.moved[old] = new

    def lose(self, volume):
        """Delete a volume, as `docker volume prune` does while its service is down."""
        self.containers = {i: c for i, c in self.containers.items() if volume not in c.sources}
        shutil.rmtree(self.path(volume).parent)

    def power(self, *, on):
        self.is_on = self.answers = on
        self.boots += on
        self.containers = {i: c for i, c in self.containers.items() if not c.labels}
        for container in self.containers.values():
            container.is_running, container.stops = False, container.stops + 1
        self.lab.sleep(0)

    @property
    def entry(self):
        return self.swarm.rows["nodes"][self.node_id]["Spec"]

    def join(self, swarm, role):
        spec = {"Role": role, "Availability": "active", "Labels": {}}
        row = swarm.add(
            "nodes",
            spec,
            Description={"Hostname": self.name},
            ManagerStatus={"Addr": f"{self.address}:2377"},
        )
        self.swarm, self.node_id = swarm, row["ID"]
        self.write(CERTIFICATE, certificate(swarm.id, f"swarm-{role}", self.node_id).decode())
        for path in (
            LOG,
            CERTIFICATE.replace(".crt", ".key"),
            CERTIFICATE.replace("node", "root-ca"),
        ):
            self.write(path, "incomplete")

    def leave(self):
        self.swarm, self.node_id = None, ""
        self.containers = {i: c for i, c in self.containers.items() if not c.labels}
        shutil.rmtree(self.root / "var/lib/docker/swarm")

    def start(self, name, volume):
        """Start and return a container that belongs to no service."""
        self.containers[name] = Container(self, name, [{"Type": "volume", "Source": volume}])
        self.containers[name].write()
        return self.containers[name]

    def start_task(self, spec, task):
        settings, name = (
            task["Spec"]["ContainerSpec"],
            f"{spec['Name']}.{task['Slot'] or task['NodeID']}.{task['ID']}",
        )
        labels = {"service.name": spec["Name"], "task.id": task["ID"], "task.name": name}
        labels = {f"com.docker.swarm.{key}": text for key, text in labels.items()} | (
            settings.get("Labels") or {}
        )
        build = self.pull(settings["Image"])
        mounts = {path: {"Type": "volume", "Target": path} for path in _volumes(build)}
        mounts |= {mount["Target"]: mount for mount in settings.get("Mounts") or ()}
        mounts = [
            {**m, "Source": m.get("Source") or secrets.token_hex(32)}
            for m in mounts.values()
            if m["Type"] != "tmpfs"
        ]
        container = Container(self, name, mounts, settings["Image"], labels, build)
        container.mount()
        container.environment = dict(text.partition("=")[::2] for text in settings.get("Env", ()))
        for source in container.sources:
            assert self.path(source).exists() or not source.startswith(STACK_FOLDERS), source
            self.lab.overlaps += [
                (other.name, name)
                for other in self.containers.values()
                if other.is_running and source in other.sources
            ]
            self.path(source).mkdir(parents=True, exist_ok=True)
            if self.rows(source) != self.lab.written[source]:
                self.lab.accidents.append(f"{name} started with other data on {self.name}")
            if any(source in other.sources for other in self.lab.running(container.service)):
                self.lab.accidents.append(f"{name} started beside another writer")
        self.containers[task["ID"]] = container
        self.lab.starts.append(container.service)
        return container

    def pull(self, name):
        """Return the content of an image, after asking its registry as each task does."""
        if content := self.lab.published(name):
            self.images[name] = content
            self.digests[content] = f"{re.split('[:@]', name)[0]}@{digest_of(content)}"
            self.untagged.append(content)
        return self.images.get(name, "")

    def remove_task(self, identity):
        """Remove an ended container with its anonymous volumes."""
        if (container := self.containers.get(identity)) and not container.is_running:
            for mount in self.containers.pop(identity).mounts:
                if re.fullmatch("[0-9a-f]{64}", mount["Source"]):
                    shutil.rmtree(self.path(mount["Source"]).parent)

    def shell(self, command, stdin=b""):
        """Run a command that works on this machine's own files. Other commands just succeed."""
        if command == "cat /var/lib/consul/node-id":
            return subprocess.CompletedProcess(command, 0, self.disk_id.encode(), b"")
        command = re.sub(r"(?<![\w/])/(?=(var/lib|run)/provision|etc/docker|srv/)", "./", command)
        if not re.search(
            rf"{re.escape(str(self.root))}|\./(var|srv)|docker (st|save|load|ps|swarm)", command
        ):
            return subprocess.CompletedProcess(command, 0, b"", b"")
        self.write("raft", self.swarm.dump() if self.swarm else "")
        self.write("calls", "")
        result = subprocess.run(
            ["sh", "-c", command], input=stdin, capture_output=True, **self.process_options
        )
        for line in self.read("calls").splitlines():
            self.lab.events.append(f"{self.name} ran {line}")
            match line.split():
                case ["docker", "stop", "--", *names]:
                    for container in (c for c in self.containers.values() if c.name in names):
                        container.stop()
                case ["docker", "start", "--", name]:
                    self.containers[name].is_running = True
                case ["docker", "swarm", "leave", *_]:
                    self.leave()
                case ["systemctl", "stop", *_]:
                    self.restart_engine()
        return result

    @property
    def process_options(self):
        return {"cwd": self.root, "env": {"PATH": str(self.lab.tools)}}

    def restart_engine(self):
        for container in self.containers.values():
            if container.is_running and container.labels:
                self.lab.accidents.append(f"Docker stopped under {container.name}")
            container.stop()

    def answer(self, method, parts, query, body):
        """Answer a request to the Engine. Raises EngineError."""
        is_manager = (
            self.swarm
            and self.node_id in self.swarm.rows["nodes"]
            and self.entry["Role"] == "manager"
        )
        match parts:
            case ["info"]:
                swarm = {
                    "LocalNodeState": "active" if self.swarm else "inactive",
                    "NodeID": self.node_id,
                }
                swarm |= (
                    {
                        "ControlAvailable": True,
                        "Error": ""
                        if self.swarm.has_leader
                        else "The swarm does not have a leader.",
                        "Cluster": {"ID": self.swarm.id, "Spec": self.swarm.spec},
                    }
                    if is_manager
                    else {}
                )
                return {
                    "Name": self.name,
                    "Swarm": swarm,
                    "DriverStatus": [["driver-type", self.store]],
                    "ServerVersion": "26.1.5",
                    "DockerRootDir": f"{self.root}/var/lib/docker",
                }
            case ["swarm"]:
                return {"Spec": self.swarm.spec}
            case ["swarm", "init"] if is_manager and not self.swarm.has_leader:
                self.swarm.has_leader = True
                for container in self.containers.values():
                    if container.labels:
                        container.stop()
            case ["swarm", "init"]:
                self.swarm = Swarm(self.lab.machines, self.read(LOG))
                self.node_id = parse_identity(self.read(CERTIFICATE).encode()).node
                self.swarm.rows["nodes"][self.node_id]["Description"]["Hostname"] = self.name
            case [kind, *_] if kind in KINDS and is_manager:
                return self.swarm.answer(method, parts, query, body)
            case _:
                return self._answer_locally(method, parts, query, body)
        return {}

    def _answer_locally(self, method, parts, query, body):
        match parts:
            case ["volumes"]:
                return {
                    "Volumes": [
                        self._volume(path.name)
                        for path in sorted(self.root.glob("var/lib/docker/volumes/*"))
                    ]
                }
            case ["volumes", "create"]:
                self.path(body["Name"]).mkdir(parents=True, exist_ok=True)
                self.volume_labels[body["Name"]] = body.get("Labels")
            case ["volumes", name] if self.path(name).parent.exists():
                return self._volume(name)
            case ["containers", "json"]:
                return [
                    c.describe(i)
                    for i, c in self.containers.items()
                    if c.is_running or query.get("all")
                ]
            case ["containers", name, "json"] if container := self.containers.get(name):
                return container.describe(name) | {
                    "State": {"Running": container.is_running},
                    "Image": _image_id(container.build),
                }
            case ["containers", name, "start" | "restart"]:
                self.containers[name].is_running = True
                self.containers[name].stops += 1
                self.containers[name].mount()
            case ["containers", name] if method == "DELETE":
                del self.containers[name]
            case _:
                return self._answer_about_images(method, parts, query)
        return {}

    def _answer_about_images(self, method, parts, query):
        match parts:
            case ["distribution", name, "json"] if content := self.lab.published(name):
                return {"Descriptor": {"digest": digest_of(content)}}
            case ["images", "create"]:
                self.pull(f"{query['fromImage']}:{query['tag']}".replace(":sha256", "@sha256"))
            case ["images", "json"]:
                return [self.image(tag) for tag in self.images]
            case ["images", name, "json"] if image := self.image(name):
                return image
            case ["images", name, "tag"]:
                self.images[f"{query['repo']}:{query['tag']}"] = self.image(name)["RootFS"][
                    "Layers"
                ][0]
            case ["images", name] if method == "DELETE":
                del self.images[name]
            case _:
                raise refusal(404, "not found")
        return {}

    def _volume(self, name):
        return {
            "Name": name,
            "Driver": "local",
            "Mountpoint": str(self.path(name)),
            "Labels": self.volume_labels.get(name),
            "Options": self.volume_options.get(name),
        }

    def image(self, name):
        for tag, content in [*self.images.items(), *(("", build) for build in self.untagged)]:
            digest = self.digests.get(content)
            if name in (tag, identity := _image_id(content)) or re.sub(":.*@", "@", name) == digest:
                return {
                    "Id": identity,
                    "RepoTags": [tag],
                    "RepoDigests": [digest] if digest else [],
                    "Config": {"Volumes": dict.fromkeys(_volumes(content)), "Cmd": [content]},
                    "Size": 1,
                    "RootFS": {"Layers": [content]},
                }
        return None


def _volumes(content):
    return [word for word in content.split() if word.startswith("/")]


def digest_of(content):
    return _image_id(f"manifest of {content}")


def _image_id(content):
    return f"sha256:{hashlib.sha256(content.encode()).hexdigest()}"


class Driver:
    """The driver of the machines. Under the name ``static``, it destroys nothing."""

    def __init__(self, lab, name):
        self.lab, self.name = lab, name

    def check(self):
        return []

    def prepare(self, cluster, specs, progress):
        pass

    def subnet(self, cluster):
        return None

    def create(self, cluster, spec, progress):
        self.lab.happen(f"create {spec.name}")
        if spec.name not in self.lab.machines:
            self.lab.machines[spec.name] = Machine(self.lab, spec.name, spec.index)
        return self.endpoint(cluster, spec.name)

    def endpoint(self, cluster, name):
        address = self.lab.machines[name].address
        return driver.Endpoint(address, "root", cluster_address=address)

    def machines(self, cluster):
        return [
            driver.Machine(
                m.name, m.index, driver.MachineState("running" if m.is_on else "stopped"), self.name
            )
            for m in list(self.lab.machines.values())
            if m.name.startswith(cluster.name)
        ]

    def start(self, cluster, name):
        self.lab.happen(f"start {name}")
        if not self.lab.machines[name].is_on:
            self.lab.machines[name].power(on=True)
        return self.endpoint(cluster, name)

    def stop(self, cluster, name, *, kill=False):
        self.lab.happen(f"{'kill' if kill else 'stop'} {name}")
        self.lab.machines[name].power(on=False)

    def logs(self, cluster, name, lines=20):
        return ""

    def has_disk(self, cluster, name):
        return (self.lab.folder / "machines" / name).exists()

    def destroy(self, cluster, name):
        self.lab.happen(f"destroy {name}")
        if self.name != "static" and name in self.lab.machines:
            shutil.rmtree(self.lab.machines.pop(name).root)

    def cleanup(self, cluster):
        self.lab.happen("remove the network")
