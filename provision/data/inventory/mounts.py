"""Account for every mount and volume: it is saved, disposable, or left out for a reason."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from provision.access import homes
from provision.agent.cluster.data import STACK_FOLDERS
from provision.agent.cluster.survey.stored import ANONYMOUS, is_of_the_host, may_hold_data
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.cluster.placement.rules import allowed
from provision.data.contents import Item, Result, kind_of
from provision.data.snapshot import INCLUDE, Snapshot, declared_mounts, included_targets
from provision.stacks.snapshot import Mount
from provision.stacks.specs import Row

READ_ONLY = "read-only"
"""The reason of an item that is saved only so that its service can start."""

READ_ONLY_LIMIT = 1 << 30
"""Without the label, more bytes that no service writes count as a library with its own backup."""


@dataclass(frozen=True, slots=True)
class Use:
    """A mount by a service, or else by a plain container."""

    name: str
    is_service: bool
    writes: bool
    is_included: bool
    is_disposable: bool


def can_be_saved(source: str) -> bool:
    """Return whether a source can be replaced without harm to its node's system."""
    return may_hold_data(source) or source.startswith(("/var/log/", "/usr/share/"))


def account(snapshot: Snapshot) -> list[Item]:
    """Return a row for each mount and named volume of each node, and for data that is missing."""
    items = []
    permitted = {name: allowed(snapshot.layout, spec) for name, spec in snapshot.specs.items()}
    for node in snapshot.copies:
        for source, uses in sorted(_uses(snapshot, node, permitted).items()):
            users = {use.name: use.writes for use in sorted(uses, key=lambda use: use.writes)}
            verdict = _decide(snapshot, node, source, uses)
            items.append(Item(kind_of(source), source, node, dict(sorted(users.items())), *verdict))
    missing = list(_missing(snapshot, permitted))
    lost = {(item.node, item.name) for item in missing}
    return [*(item for item in items if (item.node, item.name) not in lost), *missing]


def _use(spec: Row, mount: Mount) -> Use:
    is_included = mount.target in included_targets(homes.setting(spec, INCLUDE))
    is_disposable = homes.setting(spec, homes.SETTING) == homes.DISPOSABLE
    return Use(spec["Name"], True, mount.writes, is_included, is_disposable)


def _uses(
    snapshot: Snapshot, node: str, permitted: Mapping[str, Sequence[str]]
) -> dict[str, list[Use]]:
    present = snapshot.copies[node]
    uses = defaultdict[str, list[Use]](list, {s: [] for s in present if not ANONYMOUS.fullmatch(s)})
    for container in (c for c in snapshot.containers if c.node == node):
        spec, labels = snapshot.specs.get(container.service), container.labels
        for mount in container.mounts:
            if spec and container.is_running:
                uses[mount.source].append(_use(spec, mount))
            elif not container.service:
                is_included = mount.target in included_targets(labels.get(INCLUDE, ""))
                is_disposable = labels.get(homes.SETTING) == homes.DISPOSABLE
                use = Use(container.name, False, mount.writes, is_included, is_disposable)
                uses[mount.source].append(use)
    for name, spec in snapshot.specs.items():  # Its next task may start here.
        is_elsewhere = homes.has_home(spec) and snapshot.places[name].node != node
        for mount in declared_mounts(spec) if node in permitted[name] else ():
            pattern = ".+".join(map(re.escape, re.split("{{.*?}}", mount.source)))
            for source in present if not (is_elsewhere and mount.writes) else ():
                if re.fullmatch(pattern, source):
                    uses[source].append(_use(spec, mount))
    return uses


def _decide(snapshot: Snapshot, node: str, source: str, uses: Sequence[Use]) -> tuple[Result, str]:
    copy, labels = snapshot.copy(node, source), snapshot.labels(node, source)
    is_included = labels.get(INCLUDE) == "true" or any(use.is_included for use in uses)
    writers = [use for use in uses if use.writes and use.is_service]
    if not can_be_saved(source) or copy.path == "special file":
        return Result.MISSING if is_included else Result.SKIPPED, "the host's own system"
    if not is_included and (
        labels.get(homes.SETTING) == homes.DISPOSABLE
        or {use.is_disposable for use in writers or uses if use.writes} == {True}
    ):
        return Result.DISPOSABLE, ""
    left_out = Result.MISSING if is_included else Result.UNPROTECTED
    if copy.is_unreadable:
        return Result.MISSING if any(use.is_service for use in uses) else left_out, copy.path
    if copy.is_tmpfs and not uses:
        return Result.SKIPPED, "empty"
    if not copy.is_local:
        return left_out, f"not on the node's disk ({copy.path}); a dump can save it"
    if source not in snapshot.copies[node]:
        return Result.MISSING if writers else Result.SKIPPED, "it no longer exists"
    named = (m.source for spec in snapshot.specs.values() for m in declared_mounts(spec))
    if writers and ANONYMOUS.fullmatch(source) and source not in named:
        reason = "each task gets a new one; give it a name in `volumes`"
        return Result.SKIPPED if copy.is_empty and not is_included else left_out, reason
    return _decide_local(snapshot, node, source, uses, is_included=is_included)


def _decide_local(
    snapshot: Snapshot, node: str, source: str, uses: Sequence[Use], *, is_included: bool
) -> tuple[Result, str]:
    copy, services = snapshot.copy(node, source), [use for use in uses if use.is_service]
    owners = [h for h in snapshot.places.values() if source in h.data and snapshot.is_intact(h)]
    if is_included or any(home.node == node for home in owners):
        return Result.SAVED, ""
    advice, is_written = f"the label {INCLUDE} includes it", any(use.writes for use in services)
    may_be_data = may_hold_data(source) or (source.startswith("/usr/share/") and not copy.is_empty)
    if is_of_the_host(source) and is_written and may_be_data:
        return Result.UNPROTECTED, f"it also has files of the host's own system; {advice}"
    if is_of_the_host(source):
        return Result.SKIPPED, "the host's own system"
    if is_written:
        return Result.SAVED, ""
    if copy.is_empty and not (services and source.startswith("/")):
        return Result.SKIPPED, "empty"
    if services and copy.size > READ_ONLY_LIMIT:
        return Result.UNPROTECTED, f"read-only and larger than 1 GiB; {advice}"
    if services:
        return Result.SAVED, READ_ONLY
    # Any other copy may be the real data, as on a node that was down when the home was chosen.
    if not uses and copy.is_outdated and (home := next((h for h in owners if h.token), None)):
        return Result.OUTDATED, f"the home is {home.node}"
    specs = (*snapshot.specs.values(), *snapshot.earlier)
    if (
        STACK_LABEL in snapshot.volumes.get(node, {}).get(source, {})
        or source.startswith(f"{STACK_FOLDERS}/")
        or any(source in homes.data_of(spec) for spec in specs)
        or any(source in h.data and h.node == node for h in snapshot.layout.records.values())
    ):
        return Result.SAVED, "no service uses it here"
    if uses:
        return Result.UNPROTECTED, f"only a plain container uses it; {advice}"
    return Result.SKIPPED, "unused, and of no stack"


def _missing(snapshot: Snapshot, permitted: Mapping[str, Sequence[str]]) -> Iterator[Item]:
    lost = defaultdict[tuple[str, str], dict[str, bool]](dict)
    for service, home in snapshot.places.items():
        is_due = service in snapshot.specs or home.node in snapshot.silent
        has_run = home.node or service in snapshot.layout.records
        for source in home.data if is_due and has_run else ():
            single = homes.Home(service, home.node, home.token, [source])
            if snapshot.copy(home.node, source).is_local and not snapshot.is_intact(single):
                lost[home.node, source][service] = True
    drained = {n for n, row in snapshot.layout.entries if row["Spec"]["Availability"] == "drain"}
    for service, spec in snapshot.specs.items():
        for node in sorted({*snapshot.silent} - drained) if service not in snapshot.places else ():
            for source in homes.data_of(spec) if node in permitted[service] else ():
                lost[node, source][service] = True
        included = included_targets(homes.setting(spec, INCLUDE))
        running = [c for c in snapshot.containers if c.service == service and c.is_running]
        targets = {mount.target for container in running for mount in container.mounts}
        for target in (text for text in included if running and text not in targets):
            reason = f"the label {INCLUDE} names it, but it is the target of no mount"
            yield Item("folder", target, "", {service: True}, Result.MISSING, reason)
    for (node, source), users in lost.items():
        single = homes.Home("", node, "", [source])
        reason = (
            single.loss(snapshot.copies) if node in snapshot.copies else "that node does not answer"
        )
        yield Item(kind_of(source), source, node, users, Result.MISSING, reason)
    for node in snapshot.silent:
        yield Item("node", node, "", {}, Result.UNPROTECTED, "it does not answer")
