"""The Ubuntu mirror that the user names, or that this machine's apt uses."""

import os
import re
from pathlib import Path

from provision.errors import UsageError
from provision.machines.debian_sources import Mirror, Source, read_sources
from provision.machines.release_file import Suite, probe

MIRROR_VARIABLE = "PROVISION_UBUNTU_MIRROR"
"""Environment variable with the URL of a mirror of Ubuntu's packages."""

KEYRING = Path("/usr/share/keyrings/ubuntu-archive-keyring.gpg")

SET_MIRROR = f"set {MIRROR_VARIABLE} to a URL such as http://archive.ubuntu.com/ubuntu"
INSTALL_KEYRING = f"install the package ubuntu-keyring, or copy {KEYRING} from Ubuntu"

_COMPONENTS = "main universe"  # docker.io is in universe.
_APT = Path("/etc/apt")


def possible_mirrors(apt: Path = _APT) -> Mirror | None:
    """Return the addresses among which ``host_mirror`` chooses, without using the network."""
    uris = _candidates(apt)
    return Mirror(tuple(uris), None) if uris else None


def host_mirror(release: str, apt: Path = _APT) -> Mirror | None:
    """Return the package sources for a release, or None if no known mirror offers it.

    Raises:
        UsageError: the mirror that the user has named does not offer it.
    """
    uris = _candidates(apt)
    main = _first_with(release, uris)
    if main is None and os.environ.get(MIRROR_VARIABLE):
        raise UsageError(
            f"{uris[0]} does not answer, or is no mirror of Ubuntu {release}",
            hint=f"check the network and HTTP_PROXY, or {SET_MIRROR}",
        )
    if main is None:
        return None
    lines = [f"deb {main} {release} {_COMPONENTS}"]
    for suite in (f"{release}-updates", f"{release}-security"):
        states = {uri: probe(uri, suite, "Ubuntu") for uri in uris}
        # A server that is down must not leave an image without security updates.
        if states[main] is Suite.UNKNOWN:
            states[main] = Suite.CURRENT
        if offering := [uri for uri in uris if states[uri] is Suite.CURRENT]:
            lines.append(f"deb {offering[0]} {suite} {_COMPONENTS}")
    return Mirror(tuple(lines), KEYRING if KEYRING.is_file() else None)


def _candidates(apt: Path) -> list[str]:
    named = os.environ.get(MIRROR_VARIABLE, "").rstrip("/")
    if not named:
        sources = filter(_may_be_ubuntu, read_sources(apt))
        return list(dict.fromkeys(source.uri.rstrip("/") for source in sources))
    # Images keep their sources, so a password would be readable on every node.
    if not re.fullmatch(r"https?://[^/@\s]+(/[\w.~%+/-]*)?", named):
        raise UsageError(
            f"{MIRROR_VARIABLE} is not a plain http:// or https:// URL without a password",
            hint=SET_MIRROR,
        )
    return [named]


def _may_be_ubuntu(source: Source) -> bool:
    """Return whether an entry looks like an Ubuntu mirror. PPAs and some vendors do, too."""
    if "main" not in source.components:
        return False
    if source.signed_by:
        return "ubuntu-archive" in Path(source.signed_by).name
    return source.uri.rstrip("/").endswith(("/ubuntu", "/ubuntu-ports"))


def _first_with(suite: str, uris: list[str]) -> str | None:
    return next((uri for uri in uris if probe(uri, suite, "Ubuntu") is Suite.CURRENT), None)
