"""Remember when `provision drill restore` last passed."""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from urllib.parse import quote

from provision import whole_file
from provision.cluster.nodes.data.last_backup import without
from provision.machines.store import ClusterStore

FOLDER = "drills"
"""The folder of a workspace for these records. It is also the workspace of the drills' clusters,
so that a drill writes nothing into the directory of the original, which may not exist."""


@dataclass(frozen=True, slots=True)
class LastRestoreDrill:
    """When a drill passed (ISO 8601), the ID of its backup, and how long the restore took.

    Parameters:
        ignored: the services for which it did not wait.
        not_saved: what the backup had left out with a warning.
    """

    time: str
    backup: str
    seconds: int
    ignored: Sequence[str] = ()
    not_saved: Sequence[str] = ()

    @classmethod
    def read(cls, store: ClusterStore) -> LastRestoreDrill | None:
        with suppress(OSError, ValueError, TypeError, KeyError):
            fields = json.loads(_file(store.root, store.read_identity()).read_bytes())
            time = datetime.fromisoformat(fields["time"]).isoformat()
            ignored = list(map(str, fields["ignored"]))
            not_saved = list(map(str, fields.get("not_saved", ())))
            return cls(time, str(fields["backup"]), int(fields["seconds"]), ignored, not_saved)
        return None

    def write(self, workspace: Path, cluster_id: str) -> None:
        whole_file.write(_file(workspace, cluster_id), json.dumps(asdict(self)))

    def __str__(self) -> str:
        time = datetime.fromisoformat(self.time).astimezone()
        text = f"passed on {time:%Y-%m-%d at %H:%M}, with backup {self.backup} in {self.seconds} s"
        if self.ignored:
            text += f", ignoring {', '.join(self.ignored)}"
        return text + without(self.not_saved)


def _file(workspace: Path, cluster_id: str) -> Path:
    return workspace / FOLDER / f"passed-{quote(cluster_id, safe='')}.json"
