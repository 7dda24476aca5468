"""Account for every mount and volume: it is saved, disposable, or left out for a reason.

docs/reference/backup-rules.md lists the results. In each ``_decide`` function, the first
rule that applies wins.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from provision.access import homes
from provision.access.homes import Copy, Home
from provision.agent.cluster.data import STACK_FOLDERS, notes_of
from provision.agent.cluster.disk_notes import NOTE
from provision.agent.cluster.sources import KERNEL_TYPES
from provision.agent.cluster.survey.stored import ANONYMOUS, is_of_the_host, may_hold_data
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.cluster.placement.rules import allowed
from provision.data.contents import DUMP, Item, Result, kind_of
from provision.data.inventory.missing import missing_items
from provision.data.inventory.uses import Use, uses_by_source
from provision.data.snapshot import INCLUDE, DataSnapshot, declared_mounts

READ_ONLY = "read-only"
"""The reason of an item that is saved only so that its service can start."""

NO_FILES = "it has no files"
"""The reason of an item that is saved, but must not replace the last backup that has its files."""

READ_ONLY_LIMIT = 1 << 30
"""Without the label, more bytes that nothing writes count as a library with its own backup."""

_HOST_SYSTEM = "the host's own system"
_LABEL_HINT = f"the label {INCLUDE} includes it"
_DISPOSABLE_LABEL = f"`{homes.SETTING}: {homes.DISPOSABLE}`"

_BUILD_CACHE = re.compile("buildx_buildkit_.+_state")
_SYSTEM_WITH_DATA = re.compile(
    r"/(root|home(/[^/]+)?|usr(/local)?|var(/(lib|spool))?)"
    r"|/usr/share/(?!(zoneinfo|ca-certificates|fonts)(/|$)).+"
)
"""Matches the folders of a node's system in which a container may also keep a user's data."""


@dataclass(frozen=True, slots=True)
class _Verdict:
    """What a backup does with a volume or path, and the reason that its table gives."""

    result: Result
    reason: str = ""


@dataclass(frozen=True, slots=True)
class _Source:
    """A volume or path on one node.

    Parameters:
        copy: what the node has under this name.
        labels: those of a volume.
        uses: the services and plain containers that mount it there.
    """

    name: str
    node: str
    copy: Copy
    labels: Mapping[str, str]
    uses: Sequence[Use]

    @property
    def is_used_by_service(self) -> bool:
        return any(use.is_service for use in self.uses)

    @property
    def writers(self) -> list[Use]:
        return [use for use in self.uses if use.writes]

    @property
    def is_shared(self) -> bool:
        """Return whether a label of the volume or of a writer says that it is shared storage."""
        if self.labels.get(homes.SETTING) == homes.SHARED:
            return True
        return any(use.is_shared for use in self.writers)

    @property
    def is_written_by_service(self) -> bool:
        return any(use.is_service and use.writes for use in self.uses)

    @property
    def is_included(self) -> bool:
        """Return whether a label ``provision.backup`` on the volume or on a user asks for it."""
        if self.labels.get(INCLUDE) == "true":
            return True
        return any(use.is_included for use in self.uses)

    @property
    def is_disposable(self) -> bool:
        """Return whether the volume is labeled as disposable, or all of its writers are.

        Plain containers count only if no service writes to it.
        """
        if homes.says_disposable(self.labels):
            return True
        writers = self.writers
        if self.is_written_by_service:
            writers = [use for use in writers if use.is_service]
        return bool(writers) and all(use.is_disposable for use in writers)

    @property
    def users(self) -> dict[str, bool]:
        """Return the sorted names of its users, each with whether any of its mounts can write."""
        names = sorted({use.name for use in self.uses})
        writers = {use.name for use in self.writers}
        return {name: name in writers for name in names}


def can_be_saved(source: str) -> bool:
    """Return whether a source can be replaced without harm to its node's system."""
    return may_hold_data(source) or source.startswith(("/var/log/", "/usr/share/"))


def account(snapshot: DataSnapshot) -> list[Item]:
    """Return a row for each mount and named volume of each node, and for data that is missing."""
    allowed_nodes = {name: allowed(snapshot.layout, spec) for name, spec in snapshot.specs.items()}
    items = []
    for node in snapshot.copies:
        uses = uses_by_source(snapshot, node, allowed_nodes)
        for name in sorted(uses):
            items.append(_item(snapshot, node, name, uses[name]))
    # A node that has lost some data may have other files under its name. Only the loss gets a row.
    missing = missing_items(snapshot, allowed_nodes)
    missing_places = {(item.node, item.name) for item in missing}
    present = [item for item in items if (item.node, item.name) not in missing_places]
    return [*present, *missing]


def _item(snapshot: DataSnapshot, node: str, name: str, uses: Sequence[Use]) -> Item:
    """Return the row of the backup's table for a volume or path on a node."""
    source = _Source(name, node, snapshot.copy(node, name), snapshot.labels(node, name), uses)
    verdict = _decide(snapshot, source)
    if verdict == _Verdict(Result.SAVED) and source.copy.is_empty:
        verdict = _Verdict(Result.SAVED, NO_FILES)
    return Item(kind_of(name), name, node, source.users, verdict.result, verdict.reason)


def _decide(snapshot: DataSnapshot, source: _Source) -> _Verdict:
    """Decide whether a backup saves a source, starting with those that it cannot or need not."""
    copy = source.copy
    is_of_the_kernel = copy.path == "special file" or copy.path in KERNEL_TYPES
    if not can_be_saved(source.name) or is_of_the_kernel:
        return _skipped(source, _HOST_SYSTEM)
    if source.is_disposable and not source.is_included:
        return _Verdict(Result.DISPOSABLE)
    if copy.missing_disk:
        return _without_disk(source)
    if copy.is_unreadable:
        # A copy that is not local has a description in place of its path.
        if source.is_used_by_service or source.writers:
            return _Verdict(Result.MISSING, copy.path)
        return _left_out(source, copy.path)
    if not copy.is_local:
        return _decide_elsewhere(source)
    if source.name not in snapshot.copies[source.node]:
        result = Result.MISSING if source.is_written_by_service else Result.SKIPPED
        return _Verdict(result, "it no longer exists")
    if source.writers and _is_anonymous(snapshot, source.name):
        return _decide_anonymous(snapshot, source)
    return _decide_local(snapshot, source)


def _without_disk(source: _Source) -> _Verdict:
    """Save nothing from a folder whose disk is missing, because its files are not the data."""
    reason = f"its disk is not mounted on {source.copy.missing_disk}"
    if source.name.startswith("/"):  # A service without a home has no other way out.
        reason += f"; if that is intended, delete {notes_of(source.name)}/{NOTE} on the node"
    if source.writers:
        return _Verdict(Result.MISSING, reason)
    return _left_out(source, reason)


def _skipped(source: _Source, reason: str) -> _Verdict:
    """Return the verdict for what is no data, or a failure if a label asks for it."""
    return _Verdict(Result.MISSING if source.is_included else Result.SKIPPED, reason)


def _left_out(source: _Source, reason: str) -> _Verdict:
    """Return the verdict for data that cannot be copied. With a writer, it fails the backup."""
    return _Verdict(Result.MISSING if source.is_included else Result.UNPROTECTED, reason)


def _decide_elsewhere(source: _Source) -> _Verdict:
    """Decide about a source in memory, on a device, on a file server or of a plugin."""
    copy = source.copy
    if copy.is_tmpfs:
        return _skipped(source, "it is only in memory")
    if copy.is_device:
        place = f"on a device ({copy.path}), which only Docker mounts"
        way_out = f"or label the volume {_DISPOSABLE_LABEL}"
    else:
        place = f"not on the node's disk ({copy.path})"
        way_out = f"or, if its server has backups, label it `{homes.SETTING}: {homes.SHARED}`"
    if not source.writers:
        return _left_out(source, place)
    if source.is_shared:
        return _skipped(source, f"{place}, and labeled as shared")
    if any(use.has_dump for use in source.writers):
        return _skipped(source, f"{place}; the dump is saved instead")
    return _left_out(source, f"{place}; save it with the label {DUMP}, {way_out}")


def _decide_anonymous(snapshot: DataSnapshot, source: _Source) -> _Verdict:
    """Decide about an anonymous volume. That of a single replica's data has a name by now."""
    is_scratch = all(use.is_scratch for use in source.writers)
    if not source.is_written_by_service:  # A plain container keeps its volume.
        if (is_scratch or source.copy.is_empty) and not source.is_included:
            return _Verdict(Result.SKIPPED, "empty, or with temporary files")
        return _decide_local(snapshot, source)
    is_from_image = (source.node, source.name) in snapshot.from_images
    if source.copy.is_empty or is_scratch or is_from_image:
        return _skipped(source, "each task gets a new one")
    # A copy would be of no use, because no later task mounts this volume.
    return _left_out(
        source,
        "each task gets a new one; give it a name in `volumes`, or label the service "
        + _DISPOSABLE_LABEL,
    )


def _is_anonymous(snapshot: DataSnapshot, volume: str) -> bool:
    """Return whether Docker has generated a volume's name, and no service mounts it by that."""
    if not ANONYMOUS.fullmatch(volume):
        return False
    for spec in snapshot.specs.values():
        if any(mount.source == volume for mount in declared_mounts(spec)):
            return False
    return True


def _decide_local(snapshot: DataSnapshot, source: _Source) -> _Verdict:
    """Decide about a source that exists on its node's own disk, and that could be saved."""
    is_at_home = any(home.node == source.node for home in _intact_homes(snapshot, source.name))
    if source.is_included or is_at_home:
        return _Verdict(Result.SAVED)
    if is_of_the_host(source.name):
        return _decide_host_path(source)
    if source.is_written_by_service:
        return _Verdict(Result.SAVED)
    if _BUILD_CACHE.fullmatch(source.name):
        return _Verdict(Result.SKIPPED, "a build cache")
    if source.writers:  # Even an empty one, so that the last backup with its files stays.
        return _Verdict(Result.SAVED)
    # Swarm creates a missing volume, but a service does not start without a path that it mounts.
    is_required_path = source.is_used_by_service and source.name.startswith("/")
    if source.copy.is_empty and not is_required_path:
        return _Verdict(Result.SKIPPED, "empty")
    if not source.is_used_by_service:
        return _decide_without_service(snapshot, source)
    return _decide_read_only(source)


def _decide_read_only(source: _Source) -> _Verdict:
    if source.copy.size > READ_ONLY_LIMIT:
        return _Verdict(Result.UNPROTECTED, f"read-only and larger than 1 GiB; {_LABEL_HINT}")
    return _Verdict(Result.SAVED, READ_ONLY)


def _decide_host_path(source: _Source) -> _Verdict:
    """Leave out a path of the node's system, which a rebuild must not replace unasked."""
    may_be_data = bool(_SYSTEM_WITH_DATA.fullmatch(source.name)) and not source.copy.is_empty
    if source.writers and may_be_data:
        return _Verdict(
            Result.UNPROTECTED,
            f"it also has files of {_HOST_SYSTEM}; {_LABEL_HINT}, or mount it read-only",
        )
    return _Verdict(Result.SKIPPED, _HOST_SYSTEM)


def _decide_without_service(snapshot: DataSnapshot, source: _Source) -> _Verdict:
    """Decide about a source with files that no service mounts, and that nothing writes to."""
    # Only a move or a restore marks a copy as outdated. Any other copy may be the real data, as on
    # a node that was down when the home was chosen.
    if source.copy.is_outdated and not source.uses:
        for home in _intact_homes(snapshot, source.name):
            if home.token:  # It proves that the home has the current files.
                return _Verdict(Result.OUTDATED, f"the home is {home.node}")
    # Between the runs of `docker run --rm`, and after `docker compose down`, nothing mounts it.
    is_volume = kind_of(source.name) == "volume"
    if is_volume or _belongs_to_stack_or_service(snapshot, source):
        return _Verdict(Result.SAVED, "no service uses it here")
    if source.uses:
        return _decide_read_only(source)
    return _Verdict(Result.SKIPPED, "unused, and of no stack")


def _intact_homes(snapshot: DataSnapshot, source: str) -> list[Home]:
    """Return the homes, on any node, that list a source and still have all their data."""
    owners = [home for home in snapshot.places.values() if source in home.data]
    return [home for home in owners if snapshot.is_intact(home)]


def _belongs_to_stack_or_service(snapshot: DataSnapshot, source: _Source) -> bool:
    """Return whether a stack has created a folder, or a service writes or wrote to that path."""
    # A volume that binds a folder lends it its labels.
    is_volume_of_stack = STACK_LABEL in snapshot.volumes.get(source.node, {}).get(source.name, {})
    is_project_folder = source.name.startswith(f"{STACK_FOLDERS}/")
    if is_volume_of_stack or is_project_folder:
        return True
    present_and_released = (*snapshot.specs.values(), *snapshot.earlier)
    if any(source.name in homes.data_of(spec) for spec in present_and_released):
        return True
    # The record of a home outlasts its service.
    homes_on_node = [home for home in snapshot.layout.records.values() if home.node == source.node]
    return any(source.name in home.data for home in homes_on_node)
