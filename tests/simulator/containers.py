"""Containers that write rows as a database does."""

import math
from dataclasses import dataclass, field

from tests.simulator.images import image_id


@dataclass
class Container:
    """A container that needs some seconds to stop, and writes a last row then.

    The variable SAVES makes it work like Redis: it loads the rows whose names begin with that text
    from the folder DATA into ``memory``, and replaces them with those in its memory when it stops.
    With PROGRAM, it works like WordPress: it copies its program into that folder if that has none.
    """

    machine: object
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
    """The new names of its volumes, and of its folders below a new mount. It goes on using them."""
    inodes: list = field(default_factory=list)
    memory: set = field(default_factory=set)

    def mount(self):
        """Hold the present folders of its mounts, even if they are renamed later."""
        for mount in self.mounts:
            if mount["Type"] == "volume":
                settings = mount.get("VolumeOptions") or {}
                options = (settings.get("DriverConfig") or {}).get("Options")
                self.machine.create_volume(mount["Source"], settings.get("Labels"), options)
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
        """Return the data that it writes to, by the names of ``Machine.resolve``."""
        return [self._source(mount) for mount in self.mounts if not mount.get("ReadOnly")]

    def _source(self, mount):
        return self.machine.resolve(self.moved.get(mount["Source"], mount["Source"]))

    def folder(self, target):
        """Return the folder on the machine that it has mounted at a target."""
        (mount,) = (mount for mount in self.mounts if mount["Target"] == target)
        return self.machine.path(self._source(mount))

    @property
    def state(self):
        is_paused = self.name in (self.machine.read("paused") or "").split()
        return "paused" if is_paused else "running" if self.is_running else "exited"

    def write(self):
        for source in self.sources if self.state == "running" else ():
            rows = self.machine.lab.written[source]
            rows.add(row := f"row-{len(rows)}")
            self.machine.put(source, row)

    def start(self):
        self.memory = {file.name for file in self._saved_rows()}
        if self.program and not self.program.exists():
            self.program.write_text(self.build)

    @property
    def program(self):
        """Return the file that it runs in place of its image's program, or None."""
        target = self.environment.get("PROGRAM")
        return self.folder(target) / "program" if target else None

    def _saved_rows(self):
        """Return the files from which it loads its memory."""
        prefix = self.environment.get("SAVES")
        return list(self.folder(self.environment["DATA"]).glob(f"{prefix}*")) if prefix else []

    def _save(self):
        for file in self._saved_rows():
            file.unlink()
        for row in self.memory:
            (self.folder(self.environment["DATA"]) / row).touch()

    def signal(self):
        self.stops_at = min(self.stops_at, self.machine.lab.now + self.stop_seconds)

    def stop(self):
        self.write()
        if self.is_running:
            self._save()
        self.is_running, self.stops = False, self.stops + 1

    def describe(self, identity):
        names = {
            "Id": identity,
            "Name": f"/{self.name}",
            "Names": [f"/{self.name}"],
            "Image": self.image,
            "ImageID": image_id(self.build),
        }
        return names | {
            "State": self.state,
            "Labels": self.labels,
            "Mounts": list(map(self._describe_mount, self.mounts)),
            "HostConfig": {},
            "Created": 0,
        }

    def _describe_mount(self, mount):
        row = {
            "Type": mount["Type"],
            "Source": mount["Source"],
            "Destination": mount.get("Target", "/data"),
            "RW": not mount.get("ReadOnly"),
        }
        if mount["Type"] == "volume":
            mountpoint = str(self.machine.mountpoint(mount["Source"]))
            row |= {"Name": mount["Source"], "Source": mountpoint, "Driver": "local"}
        return row
