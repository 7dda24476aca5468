"""Decide which changes of Consul's version are supported.

HashiCorp supports upgrades that skip at most one release, and 1.8 and 1.9 must go to 1.10 first:
https://developer.hashicorp.com/consul/docs/upgrade/instructions
"""

import re
from collections.abc import Collection

from provision import pins
from provision.errors import UsageError

VERSION = re.compile(r"\d+\.\d+\.\d+(?:[+-][A-Za-z0-9.+-]+)?")

RELEASES = (
    *("1.8.19", "1.9.17", "1.10.12", "1.11.11", "1.12.9", "1.13.9", "1.14.11", "1.15.10"),
    *("1.16.6", "1.17.3", "1.18.2", "1.19.2", "1.20.6", "1.21.5", "1.22.7", "2.0.4"),
    pins.CONSUL.version,
)
"""The last known community version of each release, in order."""

_REQUIRED_STEP = (1, 10)


def numbers(version: str) -> tuple[int, ...]:
    """Return the numbers of a version, for comparisons, without an epoch and a suffix."""
    match = re.search(r"(?:\d+:)?(\d+(?:\.\d+){0,2})", version)
    return tuple(map(int, match[1].split("."))) if match else ()


def require_valid(version: str) -> None:
    """Raise UsageError unless the text is a complete version."""
    if not VERSION.fullmatch(version):
        example = next(
            (v for v in RELEASES if numbers(v)[:2] == numbers(version)[:2]), RELEASES[-1]
        )
        raise UsageError(
            f"{version!r} is not a version of Consul", hint=f"use three numbers, such as {example}"
        )


def steps_between(old: str, new: str) -> list[str]:
    """Return the fewest versions through which an upgrade must pass; none for a direct upgrade."""
    first, last = numbers(old)[:2], numbers(new)[:2]
    # Releases that appeared after this list was written.
    later = {(last[0], minor): f"{last[0]}.{minor}.0" for minor in range(min(last[1], 100))}
    releases = later | {numbers(version)[:2]: version for version in RELEASES}
    between = sorted(release for release in releases if first < release < last)
    steps = []
    if _REQUIRED_STEP in between:
        steps, between = [_REQUIRED_STEP], between[between.index(_REQUIRED_STEP) + 1 :]
    return [releases[release] for release in (*steps, *between[1::2])]


def upgrade_command(old: str, new: str) -> str:
    """Return a hint with the command that begins an upgrade, and the versions that follow."""
    first, *others = *steps_between(old, new), new
    following = f", then the same for {', '.join(others)}" if others else ""
    return f"run `provision consul upgrade --version {first}`{following}"


def require_supported(running: Collection[str], new: str) -> None:
    """Raise UsageError unless nodes with these versions can go directly to a new one."""
    oldest, newest = min(running, key=numbers), max(running, key=numbers)
    if numbers(new) < numbers(newest):
        raise UsageError(
            f"Consul {new} may not be able to read the data of the running version {newest}",
            hint="run `provision consul restore` in a new cluster to return to an earlier state",
        )
    if steps := steps_between(oldest, new):
        # An interrupted upgrade has to be completed first.
        is_interrupted = numbers(steps[0])[:2] <= numbers(newest)[:2]
        raise UsageError(
            f"HashiCorp does not support an upgrade from Consul {oldest} directly to {new}",
            hint=upgrade_command(oldest, newest if is_interrupted else new),
        )
