"""Run the agent's steps for data on a local folder, with a simulated Engine."""

import io
import os
import stat
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

from provision.agent.cluster import data, data_packing, data_staging

STAMP = "20260101T000000Z"


def contents(*tops):
    """Return all that a copy has to preserve. Hard links show as the first name of their file."""
    rows, first_names = {}, {}

    def visit(path, name):
        status = path.lstat()
        if not stat.S_ISSOCK(mode := status.st_mode):
            rows[name] = (
                (stat.filemode(mode), status.st_uid, status.st_mtime_ns),
                str(path.readlink()) if stat.S_ISLNK(mode) else "",
                stat.S_ISREG(mode) and (status.st_size, hash(path.read_bytes())),
                stat.S_ISLNK(mode) or {k: os.getxattr(path, k) for k in os.listxattr(path)},
                first_names.setdefault((status.st_dev, status.st_ino), name),
            )
        for child in sorted(path.iterdir()) if stat.S_ISDIR(mode) else ():
            visit(child, f"{name}/{child.name}")

    for number, top in enumerate(tops):
        visit(Path(data.locate(str(top)).path), str(number))
    return rows


class Node:
    """A node whose data is in ``root``."""

    def __init__(self, folder, monkeypatch):
        self.root, self._monkeypatch = folder / "node", monkeypatch
        self.root.mkdir()
        self.volumes, self.containers, self.mounts = {}, [], {"/": "ext4"}
        self._streams, self._hooks = SimpleNamespace(), {}
        programs = SimpleNamespace(**vars(subprocess) | {"run": self._run})
        monkeypatch.setattr(data, "FOLDER_MARKS", str(folder / "marks"))
        monkeypatch.setattr(data, "_engine", self._answer)
        monkeypatch.setattr(data, "mounts", lambda: self.mounts)
        monkeypatch.setattr(data_packing, "_CLOCK_TICK", -3600)
        monkeypatch.setattr(data_packing, "_RETRY_SECONDS", (0, 0))
        for module in (data_packing, data_staging):
            monkeypatch.setattr(module, "sys", self._streams)
            monkeypatch.setattr(module, "subprocess", programs)

    def _happen(self, event):
        if self._hooks.get(event):
            action = self._hooks[event].pop(0)
            self.sh("sleep 0.011")  # The change gets a later time stamp.
            action() if callable(action) else self.sh(action)

    def _run(self, command, **options):
        self._happen(command[0])
        return command[0] == "sync" or subprocess.run(command, **options)

    def _answer(self, method, path, body=None):
        if path == "/containers/json":
            self._happen("pause")
            return self.containers
        if method == "POST":
            (folder := self.root / "volumes" / body["Name"] / "_data").mkdir(
                parents=True, exist_ok=True
            )
            self.volumes[body["Name"]] = {
                "Driver": "local",
                "Mountpoint": str(folder),
                "Options": body.get("DriverOpts"),
            }
        if isinstance(volume := self.volumes.get(path.rpartition("/")[2]), OSError):
            raise volume
        return volume

    def sh(self, script):
        subprocess.run(["sh", "-ec", script], cwd=self.root, check=True)

    def wipe(self):
        data.remove(str(self.root))
        self.root.mkdir()
        self.volumes.clear()

    def pack(self, *sources, **hooks):
        """Return an archive.

        Parameters:
            hooks: scripts or functions, of which one runs before each ``pause``, or before each
                run of a program. ``sync`` runs between the first scan and the first copy.
        """
        self._hooks = hooks
        self.origins = {str(source): data.locate(str(source)).path for source in sources}
        with tempfile.TemporaryFile() as file:
            self._streams.stdout = SimpleNamespace(buffer=file)
            data_packing.pack(list(self.origins))
            file.seek(0)
            return file.read()

    def unpack(self, archive, *sources):
        self._streams.stdin = SimpleNamespace(buffer=io.BytesIO(archive))
        origins = {str(source): self.origins[str(source)] for source in sources}
        data_staging.unpack(origins, {source: {} for source in origins})

    def switch(self, *sources, empty=False):
        return list(map(Path, data_staging.switch(list(map(str, sources)), STAMP, empty)))

    def restore(self, archive, *sources):
        self.unpack(archive, *sources)
        return self.switch(*sources)

    def require_restorable(self, archive, *sources):
        """Require that a new node gets the present files, together and for each source alone."""
        subsets = {subset: contents(*subset) for subset in (*((s,) for s in sources), sources)}
        for subset, expected in subsets.items():
            self.wipe()
            assert self.restore(archive, *subset) == []
            actual = contents(*subset)
            assert actual == expected, [
                (name, actual.get(name), expected.get(name))
                for name in actual | expected
                if actual.get(name) != expected.get(name)
            ]
        self.restore(archive, *sources)
        assert contents(*sources) == subsets[sources]
