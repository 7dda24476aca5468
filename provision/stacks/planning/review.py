"""Refuse the harmful settings of a stack's files, and confine its services.

A service that is created or gets new tasks has passed this review, and gets a label. With it, a
harmful setting is known to be an edit. Without it, the service may have run that way all along.
"""

from __future__ import annotations

from collections.abc import Mapping

from provision.agent.docker.stack_specs import IMAGE_LABEL, forbids_privileges, privileges_conflict
from provision.compose.objections import Update
from provision.compose.review import asks_for_all_settings, review
from provision.compose.stack import Stack
from provision.errors import DataError
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.spec_settings import agree, describe, settings_of
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import Row, changes

REVIEWED = "provision.reviewed"


def was_reviewed(spec: Row) -> bool:
    return REVIEWED in (spec.get("Labels") or {})


def reviewed(plan: StackPlan, stack: Stack) -> Stack:
    """Return the stack with its confinements and labels.

    Raises:
        DataError: a service would get a harmful setting, or lack one that confines it.
    """
    snapshot = plan.snapshot
    updates = {spec["Name"]: _update(snapshot, stack, spec) for spec in stack.services}
    stack = review(stack, updates, plan.warn)
    for spec in stack.services:
        _require_new_engines(snapshot, spec)
        if updates[spec["Name"]].follows_files:
            spec["Labels"][REVIEWED] = "true"
    return stack


def _update(snapshot: StackSnapshot, stack: Stack, spec: Row) -> Update:
    name = spec["Name"]
    old = snapshot.live.get(name)
    if old is None:
        return Update(spec, None)
    is_requested = name in stack.confinements and asks_for_all_settings(stack, name)
    return Update(spec, changes(old, spec), was_reviewed(old) or is_requested)


def _require_new_engines(snapshot: StackSnapshot, spec: Row) -> None:
    """Raise DataError if a node would drop a service's no-new-privileges without a word."""
    nodes = [row for _, row in snapshot.layout.entries]
    reason = privileges_conflict(spec["Name"], nodes) if forbids_privileges(spec) else ""
    if reason:
        raise DataError(reason, hint="remove it from security_opt, or first upgrade Docker there")


def refuse_unread_dotenv(stack: Stack, running: Mapping[str, Row]) -> None:
    """Raise DataError if a service runs with the values that its files have without ``.env``.

    Such a stack was deployed with -c, which did not read that file. It may be for development.
    """
    if stack.unread_dotenv is None or all(map(was_reviewed, running.values())):
        return
    files, without_file = stack.unread_dotenv.files, stack.unread_dotenv.without_file
    options = " ".join(f"--env-file {file}" for file in files)
    for name, with_file in stack.unread_dotenv.with_file.items():
        old = running.get(name)
        if old is None and name not in without_file:
            effect = f"add service {name}"
        elif old and name in without_file and not was_reviewed(old):
            settings = _changed_by_dotenv(old, without_file[name], with_file)
            effect = settings and f"change the {settings} of service {name}"
        else:
            continue
        if effect:
            raise DataError(
                f"stack {stack.name} runs without the values in {' and '.join(files)}, which "
                f"would {effect}",
                hint=f"add `{options}` to use them, or `--env-file /dev/null` to go on "
                "without them",
            )


def _changed_by_dotenv(old: Row, without_file: Row, with_file: Row) -> str:
    """Return the names of the running settings that have their values from before ``.env``."""
    running, before, after = map(settings_of, (old, without_file, with_file))
    changed = []
    for key in sorted(before.keys() | after.keys()):
        if agree(running, before, [key]) and not agree(running, after, [key]):
            changed.append(key)
    names = describe(changed)
    return ", ".join(dict.fromkeys("image" if IMAGE_LABEL in name else name for name in names))
