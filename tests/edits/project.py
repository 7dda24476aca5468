"""The files of a stack whose services keep their data in each possible way."""

import copy
import json
from dataclasses import dataclass, field

MAIN_FILE = "compose.yaml"

_IMAGE_VOLUMES = {"below": "/data/inner", "above": "/data", "beside": "/side"}
_OPTIONS = {
    "memory": {"type": "tmpfs", "device": "tmpfs"},
    "sized": {"size": "1G"},
    "device": {"type": "ext4", "device": "/dev/sdb"},
}
_NOT_FOR_JOBS = ("deploy.update_config", "deploy.rollback_config", "deploy.restart_policy")
_NOT_FOR_JOBS += ("restart", "healthcheck", "ports")


def volume_of(image):
    """Return the ``VOLUME`` of an image, or ""."""
    layout = image.rpartition("-")[2].partition(":")[0]
    return _IMAGE_VOLUMES.get(layout, "/data" * (layout == "program"))


@dataclass
class Service:
    """A service. ``number`` outlasts its name, and ``store`` says which data the file means.

    Parameters:
        saves: it keeps its rows in memory until it stops, as long as that is safe.
        is_frozen: it ``reads`` data that it has written before.
        label, renews: its values of ``provision.data`` and ``provision.renew``.
        layout, former: its earlier storage and store, if it has named the ``VOLUME`` with its rows.
        device: the folder in the ``driver_opts`` of its volume.
        by_path: it mounts the volume's folder below /var/lib/docker.
    """

    number: int
    store: str
    storage: str
    mode: str = "replicated"
    replicas: int = 1
    node: int = 0
    is_pulled: bool = False
    closes_files: bool = False
    saves: bool = False
    reads: bool = False
    is_frozen: bool = False
    label: str = ""
    renews: str = ""
    layout: str = ""
    former: str = ""
    device: str = ""
    by_path: bool = False
    file: str = MAIN_FILE
    settings: dict = field(default_factory=dict)
    needs: int | None = None

    @property
    def is_job(self):
        return self.mode.endswith("job")

    @property
    def is_single(self):
        return self.mode == "replicated" and self.replicas == 1

    @property
    def data(self):
        """Return the folder of its rows in the container, or ""."""
        if self.storage == "none":
            return ""
        return _IMAGE_VOLUMES.get(self.layout or self.storage, _mount_target(self.storage))

    @property
    def _saves_late(self):
        """Return whether one task at a time has its lasting data, and gets the time to save it."""
        is_alone = self.mode == "replicated" and self.replicas < 2
        is_alone &= self.settings.get("deploy.mode") != "global"
        is_lasting = self.storage not in ("none", "memory") and not self.reads
        is_killed = self.settings.get("stop_signal") == "SIGKILL"
        return self.saves and is_alone and is_lasting and not is_killed

    def volume_name(self, world, stack):
        is_of_stack = self.storage not in ("shared", "external", "missing", "path")
        return f"{stack}_{self.store}" if is_of_stack else f"{world.stack}-{self.store}"

    def disk(self, world):
        """Return the mount point of the disk for the storage "disk"."""
        return f"/mnt/{world.stack}-{self.store}"

    def image(self, world):
        host = world.registry if self.is_pulled else world.no_registry
        has_volume = self.storage in (*_IMAGE_VOLUMES, "program")
        layout = self.layout or (self.storage if has_volume else "plain")
        return f"{host}{world.stack}-{layout}:1"

    def nodes(self, world):
        """Return the nodes that the constraint from ``node`` allows."""
        if self.node > 0:
            return [self.node]
        return [node for node in world.hosts if node != -self.node]

    def section(self, world, stack, neighbors):
        """Return its part of a file. It can depend on ``neighbors``."""
        section = {"image": self.image(world), "environment": self._environment(), "deploy": {}}
        if self.mode != "replicated":
            section["deploy"]["mode"] = self.mode
        for path, value in copy.deepcopy(self.settings).items():
            if not (self.is_job and path in _NOT_FOR_JOBS):
                outer, _, key = path.rpartition(".")
                section.get(outer, section)[key] = value
        self._place(section["deploy"], world)
        if self.storage != "none":
            section.setdefault("volumes", []).append(self._mount(world, stack))
        if self.former:
            section["volumes"].append(f"{self.former}:{_mount_target(self.layout)}")
        labels = {"provision.seed": "/data" * (self.storage == "seeded")}
        labels |= {"provision.data": self.label, "provision.renew": self.renews}
        if any(labels.values()):
            section["deploy"]["labels"] = {key: text for key, text in labels.items() if text}
        section["depends_on"] = {
            name: {"condition": "service_healthy"}
            for name, other in neighbors.items()
            if other.number == self.needs
        }
        return json.loads(json.dumps(section).replace("$PORT", str(world.port + self.number)))

    def volume(self, world, stack):
        """Return the entry of its store under the file's ``volumes``."""
        name = self.volume_name(world, stack)
        if self.storage in ("external", "missing"):
            return {"name": name, "external": True}
        entry = {"name": name} if self.storage == "shared" else {}
        if self.device:
            entry["driver_opts"] = {"type": "none", "o": "bind", "device": self.device}
        elif self.storage in _OPTIONS:
            entry["driver_opts"] = _OPTIONS[self.storage]
        return entry

    def _environment(self):
        values = {"WHO": "{{.Task.Name}}", "NUMBER": self.number, "STORE": self.store}
        values |= {"STORAGE": self.storage, "DATA": self.data}
        if self.storage == "program":
            values["PROGRAM"] = "/data"
        if self._saves_late:
            values["SAVES"] = f"saved-{self.number}-"
        flags = {"JOB": self.is_job, "READS": self.reads, "CLOSES_FILES": self.closes_files}
        flags["FROZEN"] = self.is_frozen
        return values | {name: "yes" for name, is_set in flags.items() if is_set}

    def _place(self, deploy, world):
        if "global" not in deploy.get("mode", ""):
            deploy["replicas"] = self.replicas
        else:
            deploy.get("placement", {}).pop("max_replicas_per_node", None)
        if self.node:
            operator = "==" if self.node > 0 else "!="
            constraint = f"node.hostname{operator}{world.hosts[abs(self.node)]}"
            deploy.setdefault("placement", {})["constraints"] = [constraint]

    def _mount(self, world, stack):
        if self.storage == "anonymous":
            return "/data"
        source = self.store
        if self.storage in ("folder", "seeded"):
            source = f"./{self.store}"
        elif self.storage == "disk":
            source = f"{self.disk(world)}/rows"
        elif self.by_path:
            source = f"/var/lib/docker/volumes/{self.volume_name(world, stack)}/_data"
        target = self.data if self.layout else _mount_target(self.storage)
        return f"{source}:{target}{':ro' * self.reads}"


def _mount_target(storage):
    return "/data/inner" if storage in ("above", "program") else "/data"


def file_names(services):
    """Return the Compose files that have services, the main one first."""
    return sorted({service.file for service in services.values()})


def write(folder, world, stack, services, version):
    """Write a project. ``version`` is in its secret, its config and its mounted files."""
    files = {
        ".env": "COMPOSE_PROFILES=on",
        "app.env": f"VERSION={version}",
        "site/page": f"page {version}",
        "base.yaml": "services: {base: {labels: {extended: 'yes'}}}",
        **{f"{s.store}/sample": "sample" for s in services.values() if s.storage == "seeded"},
    }
    for file in file_names(services):
        own = {name: service for name, service in services.items() if service.file == file}
        volumes = {s.former: {} for s in own.values() if s.former}
        files[file] = json.dumps(
            {
                "services": {name: s.section(world, stack, own) for name, s in own.items()},
                "volumes": volumes | {s.store: s.volume(world, stack) for s in own.values()},
                "networks": {"back": {}},
                "secrets": {"key": {"content": f"key {version}"}},
                "configs": {"text": {"content": f"text {version}"}},
            }
        )
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
