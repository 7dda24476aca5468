"""The Debian mirror in this machine's apt configuration, and Debian's archive."""

import os
import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from provision.machines.release_file import Suite, host_authorities, probe
from provision.machines.releases import has_ended

AUTHORITIES = "/etc/apt/mirror-authorities.pem"
"""The file in an image with which apt verifies the certificates of the host's mirror."""

_PRESENT = (Suite.CURRENT, Suite.EXPIRED)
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
        """Return whether the entry looks like a Debian mirror. Those of some vendors do, too."""
        if "main" not in self.components:
            return False
        if self.signed_by:
            return "debian-archive" in Path(self.signed_by).name
        return self.uri.rstrip("/").endswith(("/debian", "/debian-security"))

    @property
    def is_security(self) -> bool:
        """Return whether the entry is for security updates."""
        return any("security" in suite for suite in self.suites)


@dataclass(frozen=True, slots=True)
class Mirror:
    """The package sources of an image.

    Parameters:
        lines: ``deb`` lines; the first one is the release itself.
        keyring: keyring file for the signatures; None for the keys that apt trusts.
    """

    lines: tuple[str, ...]
    keyring: Path | None

    @property
    def tls_options(self) -> list[str]:
        """Return the options with which apt trusts ``AUTHORITIES`` for these servers only."""
        hosts = {urlsplit(url).hostname for url in re.findall(r"https://\S+", " ".join(self.lines))}
        return sorted(f'Acquire::https::{host}::CaInfo "{AUTHORITIES}"' for host in hosts)

    @property
    def mmdebstrap_options(self) -> list[str]:
        """Return the options with which mmdebstrap and the new system trust these sources."""
        options = [f"--keyring={self.keyring}"] if self.keyring else []
        if self.tls_options:
            settings = shlex.quote("\n".join(f"{option};" for option in self.tls_options))
            options += [
                f"--customize-hook=upload {shlex.quote(host_authorities())} {AUTHORITIES}",
                f'--customize-hook=echo {settings} > "$1/etc/apt/apt.conf.d/99mirror"',
            ]
        return options


def possible_mirrors(apt: Path = Path("/etc/apt")) -> Mirror | None:
    """Return the entries among which ``host_mirror`` chooses, without using the network."""
    sources = [source for source in read_sources(apt) if source.is_debian]
    lines = [f"deb {source.uri} {suite} main" for source in sources for suite in source.suites]
    return Mirror(tuple(lines), None) if lines else None


def host_mirror(release: str, apt: Path = Path("/etc/apt")) -> Mirror | None:
    """Return the host's mirror for a release, or None if apt has no Debian mirror for it.

    The repositories are asked for their Release files. Once the support of a release has ended,
    Debian's archive replaces the suites that they have dropped.

    Parameters:
        release: Debian codename, such as ``bookworm``; can differ from the host's release.
        apt: apt's configuration directory.
    """
    sources = [source for source in read_sources(apt) if source.is_debian]
    main = _choose([source for source in sources if not source.is_security], release)
    if main is None or not (line := _line(release, release, [main.uri])):
        return None
    lines = [line]
    if release not in ("sid", "unstable"):
        if any(suite.endswith("-updates") for source in sources for suite in source.suites):
            lines.append(_line(release, f"{release}-updates", [main.uri]))
        if uris := [source.uri for source in sources if source.is_security]:
            lines.append(_line(release, f"{release}-security", uris))
    keyrings = [path for path in (Path(main.signed_by), *_KEYRINGS) if path.is_file()]
    return Mirror(tuple(filter(None, lines)), keyrings[0] if keyrings else None)


def archive_mirror(release: str) -> Mirror | None:
    """Return Debian's archive, or None if the release is supported or not available there."""
    if not (line := _line(release, release, [])):
        return None
    return Mirror(tuple(filter(None, (line, _line(release, f"{release}-security", [])))), None)


def _choose(sources: list[Source], release: str) -> Source | None:
    """Return the first source that has Debian's release, or else one that is Debian's at all."""
    states: dict[str, Suite] = {}
    for source in sources:
        if source.uri not in states:
            states[source.uri] = probe(source.uri, release)
        if states[source.uri] in _PRESENT:
            return source
    for source in sources:
        # Debian's keyring or domain is proof without an answer. apt then reports what is wrong.
        if source.signed_by or re.match(r"https?://[\w.-]+\.debian\.org/", source.uri):
            return source
        if states[source.uri] is Suite.MISSING and any(
            probe(source.uri, suite) in _PRESENT for suite in (*source.suites[:1], "stable")
        ):
            return source
    return None


def _line(release: str, suite: str, uris: list[str]) -> str:
    """Return the ``deb`` line of the best repository for a suite, or "" if none has it."""
    states = {uri: probe(uri, suite) for uri in uris}
    # A server that is down must not leave an image without security updates.
    preference = (Suite.CURRENT, Suite.UNKNOWN, Suite.EXPIRED)
    best = next((uri for state in preference for uri in uris if states[uri] is state), None)
    if not has_ended(release):
        return f"deb {best} {suite} main" if best else ""
    archive = os.environ.get("PROVISION_DEBIAN_ARCHIVE", "").rstrip("/")
    # Mirrors can keep an expired Release file after they have dropped its packages.
    if archive and (best is None or states[best] is Suite.EXPIRED):
        archive += "/debian-security" if suite.endswith("-security") else "/debian"
        if probe(archive, suite) in _PRESENT:
            best = archive
    # Nobody renews the Release files anymore. apt still verifies their signatures.
    return f"deb [check-valid-until=no] {best} {suite} main" if best else ""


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
