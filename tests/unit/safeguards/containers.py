"""Containers that write rows as a database does."""

from __future__ import annotations

import math
from dataclasses import dataclass, field

from tests.unit.safeguards.images import image_id


@dataclass
class Container:
    """A container that needs some seconds to stop, and writes a last row then."""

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
            "ImageID": image_id(self.build),
        }
        return names | {
            "State": self.state,
            "Labels": self.labels,
            "Mounts": mounts,
            "HostConfig": {},
            "Created": 0,
        }
