"""Machines whose disks are folders, with their tasks and their shell."""

import re
import secrets
import shutil
import subprocess
from contextlib import contextmanager

from provision.agent.cluster.data import STACK_FOLDERS
from tests.simulator.containers import Container
from tests.simulator.images import digest_of, image_id, volumes_of
from tests.unit.cluster.swarm.test_backup import certificate

LOG = "var/lib/docker/swarm/raft/wal-v3-encrypted/0.wal"
CERTIFICATE = "var/lib/docker/swarm/certificates/swarm-node.crt"
VOLUMES = "/var/lib/docker/volumes"

_MOUNTPOINT = re.compile(f"{VOLUMES}/([^/]+)/_data/?")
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
        """Return the folder that a volume or a mounted path leads to."""
        source = self.resolve(source)
        return self.root / source[1:] if source[0] == "/" else self.mountpoint(source)

    def mountpoint(self, volume):
        return self.root / f"{VOLUMES[1:]}/{volume}/_data"

    def resolve(self, source):
        """Return the one name of some data: a plain volume's name, or else its folder.

        A path may begin with ``root``, as those do that the Engine and the agent report.
        """
        if source[0] == "/":
            source = source.removeprefix(str(self.root)) or "/"
            volume = _MOUNTPOINT.fullmatch(source)
            return self.resolve(volume[1]) if volume else source
        options = self.volume_options.get(source) or {}
        return self.resolve(options["device"]) if "bind" in options.get("o", "") else source

    def has_volume(self, name):
        return self.mountpoint(name).parent.exists()

    def create_volume(self, name, labels=None, options=None):
        """Create a volume. One that exists keeps its labels and options."""
        if not self.has_volume(name):
            self.volume_labels[name] = labels
            if options:
                self.volume_options[name] = options
        self.mountpoint(name).mkdir(parents=True, exist_ok=True)

    def remove_volume(self, name):
        """Remove a volume. The files in the ``device`` of a bound one stay."""
        shutil.rmtree(self.mountpoint(name).parent)
        self.volume_labels.pop(name, None)
        self.volume_options.pop(name, None)

    def unmount_unused_volumes(self):
        """Erase each volume of the type tmpfs that no running container has mounted."""
        for name, options in self.volume_options.items():
            if options.get("type") != "tmpfs" or (self.root / "run/provision-held" / name).exists():
                continue
            running = (container for container in self.containers.values() if container.is_running)
            if not any(mount["Source"] == name for c in running for mount in c.mounts):
                shutil.rmtree(self.mountpoint(name))
                self.mountpoint(name).mkdir()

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
                    container.moved.setdefault(old, new)  # It holds the folder that went first.

    def lose(self, volume):
        """Delete a volume, as `docker volume prune` does while its service is down."""
        self.containers = {i: c for i, c in self.containers.items() if volume not in c.sources}
        self.remove_volume(volume)

    def power(self, *, on):
        with self.lab.lock:  # Another thread could be placing a task on this machine.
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
        mounts = {path: {"Type": "volume", "Target": path} for path in volumes_of(build)}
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
        container.start()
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
                    self.remove_volume(mount["Source"])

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

    def image(self, name):
        for tag, content in [*self.images.items(), *(("", build) for build in self.untagged)]:
            digest = self.digests.get(content)
            if name in (tag, identity := image_id(content)) or re.sub(":.*@", "@", name) == digest:
                return {
                    "Id": identity,
                    "RepoTags": [tag],
                    "RepoDigests": [digest] if digest else [],
                    "Config": {"Volumes": dict.fromkeys(volumes_of(content)), "Cmd": [content]},
                    "Size": 1,
                    "RootFS": {"Layers": [content]},
                }
        return None
