"""The Debian mirror in this machine's apt configuration."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

_KEYRINGS = (
    Path("/usr/share/keyrings/debian-archive-keyring.gpg"),
    Path("/usr/share/keyrings/debian-archive-keyring.pgp"),
)


@dataclass(frozen=True, slots=True)
class Source:
    """A package repository.

    Parameters:
        signed_by: keyring file that apt trusts for this repository; empty if not configured.
    """

    uri: str
    suites: tuple[str, ...]
    components: tuple[str, ...]
    signed_by: str = ""

    @property
    def is_debian(self) -> bool:
        """Return whether this is Debian's own archive."""
        if "main" not in self.components:
            return False
        if self.signed_by:
            return "debian-archive" in Path(self.signed_by).name
        archive = urlsplit(self.uri).path.rstrip("/").rpartition("/")[2]
        return archive in ("debian", "debian-security")


@dataclass(frozen=True, slots=True)
class Mirror:
    """The package sources for mmdebstrap.

    Parameters:
        lines: ``deb`` lines; the first one is the release itself.
        keyring: keyring file for the signatures; None for the keys that apt trusts.
    """

    lines: tuple[str, ...]
    keyring: Path | None


def host_mirror(release: str, apt: Path = Path("/etc/apt")) -> Mirror | None:
    """Return the host's mirror for a release, or None if apt has no Debian mirror.

    Parameters:
        release: Debian codename, such as ``bookworm``; can differ from the host's release.
        apt: apt's configuration directory.
    """
    debian_sources = [source for source in read_sources(apt) if source.is_debian]
    security_sources = [s for s in debian_sources if any("security" in suite for suite in s.suites)]
    main_sources = [s for s in debian_sources if s not in security_sources]
    if not main_sources:
        return None
    uri = main_sources[0].uri
    lines = [f"deb {uri} {release} main"]
    if release not in ("sid", "unstable"):
        if any(suite.endswith("-updates") for source in main_sources for suite in source.suites):
            lines.append(f"deb {uri} {release}-updates main")
        if security_sources:
            lines.append(f"deb {security_sources[0].uri} {release}-security main")
    configured_keyring = Path(main_sources[0].signed_by) if main_sources[0].signed_by else None
    keyrings = [path for path in (configured_keyring, *_KEYRINGS) if path and path.is_file()]
    return Mirror(tuple(lines), keyrings[0] if keyrings else None)


def read_sources(apt: Path) -> list[Source]:
    """Return all enabled sources of binary packages, in apt's order."""
    lists = [apt / "sources.list", *sorted((apt / "sources.list.d").glob("*"))]
    sources: list[Source] = []
    for path in lists:
        try:
            text = path.read_text(encoding="utf-8", errors="replace")
        except OSError:
            continue
        if path.suffix == ".list":
            sources.extend(parse_list(text))
        elif path.suffix == ".sources":
            sources.extend(parse_deb822(text))
    return [_resolve_mirror_list(source) for source in sources]


def parse_list(text: str) -> Iterator[Source]:
    """Parse one-line entries: ``deb [signed-by=FILE] URI SUITE COMPONENT...``."""
    for line in text.splitlines():
        match = re.match(r"\s*deb\s+(?:\[([^]]*)\]\s+)?(\S+)\s+(\S+)\s*([^#]*)", line)
        if match:
            options, uri, suite, components = match.groups()
            signed_by = re.search(r"signed-by=(\S+)", options or "")
            yield Source(
                uri,
                (suite,),
                tuple(components.split()),
                signed_by[1].strip('"') if signed_by else "",
            )


def parse_deb822(text: str) -> Iterator[Source]:
    """Parse stanzas of ``Field: value`` lines. See sources.list(5)."""
    for stanza in re.split(r"\n\s*\n", text):
        fields = dict(_fields(stanza.splitlines()))
        if "deb" not in fields.get("types", "").split():
            continue
        if fields.get("enabled", "yes").lower() in ("no", "false", "0"):
            continue
        signed_by = fields.get("signed-by", "")
        for uri in fields.get("uris", "").split():
            yield Source(
                uri,
                tuple(fields.get("suites", "").split()),
                tuple(fields.get("components", "").split()),
                "" if "\n" in signed_by else signed_by,  # an inline key has no file name
            )


def _fields(lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    name, value = "", ""
    for line in lines:
        if line.startswith("#"):
            continue
        if line[:1] in (" ", "\t"):
            value += "\n" + line.strip()
            continue
        if name:
            yield name, value
        name, _, value = line.partition(":")
        name, value = name.strip().lower(), value.strip()
    if name:
        yield name, value


def _resolve_mirror_list(source: Source) -> Source:
    """Replace a ``mirror+file:`` list, as in cloud images, with the first mirror in it."""
    if not source.uri.startswith("mirror+file:"):
        return source
    try:
        entries = Path(urlsplit(source.uri).path).read_text(encoding="utf-8").split("\n")
    except OSError:
        return source
    uris = [entry.split()[0] for entry in entries if entry.strip() and entry[0] != "#"]
    if not uris:
        return source
    return Source(uris[0], source.suites, source.components, source.signed_by)
