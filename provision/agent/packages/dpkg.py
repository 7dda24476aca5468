"""Debian's packages as recorded in dpkg's status file.

See deb-control(5) for the format, and deb-version(7) for the order of versions.
"""

from __future__ import annotations

import fnmatch
import os
import re
from typing import Dict, Iterable, Iterator, List, NamedTuple, Optional, Tuple

from provision.agent.task import ModuleFailed

STATUS = "/var/lib/dpkg/status"
EXTENDED_STATES = "/var/lib/apt/extended_states"

_USED_FIELDS = frozenset({"Package", "Status", "Version", "Architecture", "Provides", "Section"})
_cache: Dict[str, Tuple[Tuple[int, int], "Packages"]] = {}


class Package(NamedTuple):
    """One package of one architecture."""

    name: str
    version: str
    architecture: str
    status: str
    provides: Tuple[str, ...]
    section: str

    @property
    def installed(self) -> bool:
        return self.status.endswith(" installed")

    @property
    def configured_only(self) -> bool:
        """Return whether the package was removed but its configuration files remain."""
        return self.status.endswith(" config-files")


class Packages:
    """The packages that dpkg knows, by name."""

    def __init__(self, packages: Iterable[Package]) -> None:
        self.by_name: Dict[str, List[Package]] = {}
        self.providers: Dict[str, List[Package]] = {}
        for package in packages:
            self.by_name.setdefault(package.name, []).append(package)
            for name in package.provides if package.installed else ():
                self.providers.setdefault(name, []).append(package)

    def __iter__(self) -> Iterator[Package]:
        for packages in self.by_name.values():
            yield from packages

    def find(self, name: str) -> Optional[Package]:
        """Return the package ``name`` or ``name:arch``. Installed ones take precedence."""
        base_name, _, architecture = name.partition(":")
        matching = [
            package
            for package in self.by_name.get(base_name, [])
            if architecture in ("", "any", "native", package.architecture)
        ]
        return max(matching, key=lambda package: package.installed) if matching else None

    def installed(self, name: str) -> Optional[Package]:
        """Return the same as ``find``, but only if it is installed."""
        package = self.find(name)
        return package if package and package.installed else None


def stanzas(text: str, keys: "frozenset[str]") -> Iterator[Dict[str, str]]:
    """Yield the first line of each field in ``keys``, as one dict per stanza."""
    current: Dict[str, str] = {}
    for line in text.split("\n"):
        if not line:
            if current:
                yield current
                current = {}
        elif line[0] not in " \t":
            key, _, value = line.partition(":")
            if key in keys:
                current[key] = value.strip()
    if current:
        yield current


def packages(path: str = STATUS) -> Packages:
    """Return the recorded packages. The file is only read again after it has changed.

    Raises:
        ModuleFailed: the file does not exist, so this is not a Debian system.
    """
    try:
        info = os.stat(path)
        key = (info.st_mtime_ns, info.st_size)
        cached = _cache.get(path)
        if cached and cached[0] == key:
            return cached[1]
        with open(path, encoding="utf-8", errors="replace") as file:
            text = file.read()
    except OSError as error:
        raise ModuleFailed(
            f"cannot read {path}: {error.strerror}; this module needs Debian or Ubuntu"
        ) from None
    recorded = Packages(
        Package(
            fields["Package"],
            fields.get("Version", ""),
            fields.get("Architecture", ""),
            fields.get("Status", ""),
            tuple(re.findall(r"(?:^|,)\s*([^\s,(]+)", fields.get("Provides", ""))),
            fields.get("Section", ""),
        )
        for fields in stanzas(text, _USED_FIELDS)
        if "Package" in fields
    )
    _cache[path] = (key, recorded)
    return recorded


def auto_installed_names(path: str = EXTENDED_STATES) -> "set[str]":
    """Return the names of the packages that apt installed as dependencies."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            text = file.read()
    except OSError:
        return set()
    return {
        fields["Package"]
        for fields in stanzas(text, frozenset({"Package", "Auto-Installed"}))
        if fields.get("Auto-Installed") == "1" and "Package" in fields
    }


class Request(NamedTuple):
    """A package that a task names, optionally with a version (=1.2*, >=1.2)."""

    name: str
    relation: str = ""
    version: str = ""

    def satisfied_by(self, version: str) -> bool:
        if self.relation == "=":
            return fnmatch.fnmatchcase(version, self.version)
        return self.relation != ">=" or compare(version, self.version) >= 0

    @property
    def for_apt(self) -> str:
        """Return the argument for apt-get. A ">=" is omitted, since apt-get does not support it."""
        return f"{self.name}={self.version}" if self.relation == "=" else self.name


def parse_request(text: str) -> Request:
    """Parse a package's name and version. Raises ModuleFailed if it is invalid."""
    match = re.match(r"^([^\s=<>]+?)\s*(?:(>=|=)\s*([^\s]+))?$", text.strip())
    if not match:
        raise ModuleFailed(
            f"'{text}' is not a package name: write name, name=version, name=1.2* or name>=version"
        )
    return Request(match.group(1), match.group(2) or "", match.group(3) or "")


def compare(version: str, other: str) -> int:
    """Return -1, 0 or 1 if ``version`` is older than, equal to or newer than ``other``."""
    for left, right in zip(_split(version), _split(other)):
        left_parts, right_parts = _parts(left), _parts(right)
        if left_parts != right_parts:
            return -1 if left_parts < right_parts else 1
    return 0


def _split(version: str) -> Tuple[str, str, str]:
    epoch, colon, rest = version.partition(":")
    if not colon:
        epoch, rest = "0", version
    upstream, hyphen, revision = rest.rpartition("-")
    if not hyphen:
        upstream, revision = rest, "0"
    return epoch, upstream, revision


def _parts(text: str) -> List[Tuple[Tuple[int, ...], int]]:
    """Split a version into (non-digits, number) pairs that sort in dpkg's order."""
    parts = []
    for letters, digits in re.findall(r"(\D*)(\d*)", text):
        # The order is: a tilde, the end of the part, letters, and then all other characters.
        order = [-1 if c == "~" else ord(c) if c.isalpha() else ord(c) + 256 for c in letters]
        parts.append(((*order, 0), int(digits or 0)))
    return parts
