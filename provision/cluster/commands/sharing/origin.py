"""Record where an imported cluster was exported from."""

import dataclasses
import json
from dataclasses import dataclass
from datetime import UTC, datetime

from provision.cluster.steps.ownership import home_of
from provision.errors import DataError, Location
from provision.machines.store import ClusterStore, rename_hint


@dataclass(frozen=True, slots=True)
class Origin:
    """The origin of an imported cluster.

    Parameters:
        identity: the ID of the cluster in its home workspace.
        home: the home workspace as ``user@host:folder``.
        exported: the time of the export as ISO 8601.
        person: the person whose access was exported, or "" if the whole cluster was exported.
    """

    identity: str
    home: str
    exported: str
    person: str = ""

    @classmethod
    def of_workspace(cls, store: ClusterStore, person: str = "") -> Origin:
        """Return the origin for an export from this workspace."""
        return cls(
            identity=store.ensure_identity(),
            home=home_of(store),
            exported=datetime.now(UTC).isoformat(timespec="seconds"),
            person=person,
        )

    def __str__(self) -> str:
        person = f", as access for {self.person}" if self.person else ""
        return f"{self.home} on {self.exported[:16].replace('T', ' ')} UTC{person}"


def read(store: ClusterStore) -> Origin | None:
    """Return the origin of a cluster, or None if this workspace is its home.

    Raises:
        DataError: the file is damaged.
    """
    try:
        return Origin(**json.loads(store.imported.read_text(encoding="utf-8")))
    except FileNotFoundError:
        return None
    except (ValueError, TypeError) as error:
        raise DataError(
            f"the file that names the cluster's managing workspace is damaged: {error}",
            at=Location(str(store.imported)),
            hint=f"correct the file, or {rename_hint(store.state_file)}, then "
            "`provision cluster import FILE`",
        ) from error


def write(store: ClusterStore, origin: Origin) -> None:
    """Save the origin of a cluster."""
    store.write_file(store.imported, json.dumps(dataclasses.asdict(origin), indent=2) + "\n")
