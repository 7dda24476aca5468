"""The releases of Debian and Ubuntu that nodes can run."""

import re
from collections.abc import Mapping
from datetime import UTC, date, datetime

from provision.errors import UsageError, did_you_mean

RELEASES: Mapping[str, str] = {"bullseye": "11", "bookworm": "12", "trixie": "13"}
"""Maps the codenames of Debian's supported releases to their versions."""

UBUNTU_RELEASES: Mapping[str, str] = {"jammy": "22.04", "noble": "24.04", "resolute": "26.04"}

ALL_RELEASES: Mapping[str, str] = {**RELEASES, **UBUNTU_RELEASES}

DEFAULT_RELEASE = "bookworm"

_END_OF_SUPPORT = {
    "bullseye": date(2026, 8, 31),
    "bookworm": date(2028, 6, 30),
    "trixie": date(2030, 6, 30),
}


def release(text: str) -> str:
    """Return the codename of a release, given its codename or version.

    Raises:
        UsageError: nodes cannot run this release.
    """
    name = as_codename(text.strip().lower())
    if name in ALL_RELEASES:
        return name
    choices = ", ".join(f"{codename} ({system_name(codename)})" for codename in ALL_RELEASES)
    raise UsageError(
        f"nodes cannot run the release {text!r}",
        hint=did_you_mean(name, ALL_RELEASES) or f"use one of: {choices}",
    )


def as_codename(text: str) -> str:
    """Return the codename for the version of a supported release, and any other text as it is."""
    return next((name for name, version in ALL_RELEASES.items() if version == text), text)


def is_ubuntu(codename: str) -> bool:
    return codename in UBUNTU_RELEASES


def distribution(codename: str) -> str:
    """Return "Ubuntu" or "Debian". Images can also be built from Debian's other releases."""
    return "Ubuntu" if is_ubuntu(codename) else "Debian"


def system_name(image: str) -> str:
    """Return a name such as "Debian 12" for a codename. Any other image is its own name."""
    return f"{distribution(image)} {ALL_RELEASES[image]}" if image in ALL_RELEASES else image


def needs_cgroup_v2(codename: str) -> bool:
    """Return whether a release has systemd 258 or later, which cannot start with cgroup v1."""
    return codename == "resolute"


def has_ended(codename: str) -> bool:
    """Return whether Debian's long-term support has ended, so that mirrors may drop a release."""
    return datetime.now(UTC).date() > _END_OF_SUPPORT.get(codename, date.max)


def is_codename(image: str) -> bool:
    """Return whether an image is given as a codename instead of an image name."""
    return re.fullmatch(r"[a-z]+", image) is not None
