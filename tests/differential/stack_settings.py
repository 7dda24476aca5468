"""Compare two stacks setting by setting."""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import pytest
from hypothesis import currently_in_test_context, event

from provision.compose import Stack
from provision.errors import DataError
from provision.stacks.project import read_stack
from tests.differential.comparison import Difference
from tests.differential.compose_files import VARIABLES, Files

REFUSED = "refused"
"""The only setting of a stack that a tool refuses. Its value is the message."""

_KEYED_LISTS = {"Mounts": "Target", "Networks": "Target", "Ulimits": "Name"}
_SETS = ("Ports", "Hosts", "Secrets", "Configs", "Aliases")


class Setting(NamedTuple):
    """A value of a Spec, or None. ``path`` is like ``web/TaskTemplate/ContainerSpec/Env/A``."""

    path: str
    value: Any


def settings_of(objects: Mapping[str, Any], path: str = "") -> dict[str, Any]:
    """Flatten Specs. Leave out empty values, and the order of lists in which it has no meaning."""
    settings = {}
    for key, written in objects.items():
        value = _unordered(key, written)
        if isinstance(value, dict):
            settings.update(settings_of(value, f"{path}{key}/"))
        elif value or (
            re.search("/(Env|Labels|Options|Replicated)/$", path) and value is not False
        ):
            settings[path + key] = value
    return settings


def _unordered(key: str, value: Any) -> Any:
    if key == "Env":
        return dict(entry.split("=", 1) for entry in value or () if "=" in entry)
    if key in _KEYED_LISTS:
        return {entry[_KEYED_LISTS[key]]: entry for entry in value or ()}
    if key in _SETS:
        return sorted(value or (), key=lambda entry: json.dumps(entry, sort_keys=True))
    return value


def translate(paths: Sequence[str]) -> dict[str, Any]:
    """Return the settings that provision reads from files."""
    return translated(lambda: read_stack("st", paths, VARIABLES))


def translated(load: Callable[[], Stack]) -> dict[str, Any]:
    """Return the settings of the stack that a function loads."""
    try:
        stack = load()
    except DataError as error:
        return {REFUSED: error.message}
    parts = {
        part: {entry["name"]: entry.get("body", "external") for entry in getattr(stack, part)}
        for part in ("networks", "secrets", "configs")
    }
    settings = settings_of({"web": stack.services[0], **parts})
    return {path: value for path, value in settings.items() if not path.endswith("/EarlierSource")}


def _record(text: str) -> None:
    if currently_in_test_context():
        event(text)


def compare_settings(
    files: Files, ours: Mapping[str, Any], theirs: Mapping[str, Any], known: Sequence[Difference]
) -> list[Difference]:
    """Fail unless a known difference explains each setting that differs. Return these."""
    _record("refused" if REFUSED in theirs else "accepted")
    if REFUSED in ours and REFUSED in theirs:
        return []
    paths = [REFUSED] if REFUSED in {**ours, **theirs} else sorted({*ours, *theirs})
    shown, lines = [], []
    for path in paths:
        our, their = Setting(path, ours.get(path)), Setting(path, theirs.get(path))
        if our == their:
            continue
        difference = next((entry for entry in known if entry.explains(files, our, their)), None)
        if difference:
            _record(f"known: {difference.text[:60]}")
            shown.append(difference)
        else:
            lines += [f"  {path}", f"    provision: {our.value!r}", f"    Docker: {their.value!r}"]
    if lines:
        pytest.fail("\n".join([f"provision and Docker differ for {files}", *lines]), pytrace=False)
    return shown
