"""Facts about the Linux distribution, from os-release.

os-release: https://www.freedesktop.org/software/systemd/man/latest/os-release.html
"""

from __future__ import annotations

import os
import re
from typing import Any, Dict, Tuple

from provision.agent.facts import sources

# Ansible's names that differ from a capitalized ID.
NAMES = {
    "almalinux": "AlmaLinux",
    "amzn": "Amazon",
    "arch": "Archlinux",
    "centos": "CentOS",
    "kali": "Kali",
    "linuxmint": "Linux Mint",
    "ol": "OracleLinux",
    "opensuse-leap": "openSUSE Leap",
    "opensuse-tumbleweed": "openSUSE Tumbleweed",
    "pop": "Pop!_OS",
    "raspbian": "Debian",
    "rhel": "RedHat",
    "sles": "SLES",
}
FAMILIES = (
    ("Debian", ("debian", "ubuntu", "raspbian", "linuxmint", "kali", "pop", "devuan")),
    ("RedHat", ("rhel", "fedora", "centos", "rocky", "almalinux", "ol", "amzn")),
    ("Suse", ("suse", "sles", "opensuse", "opensuse-leap", "opensuse-tumbleweed")),
    ("Alpine", ("alpine",)),
    ("Archlinux", ("arch", "manjaro")),
    ("Gentoo", ("gentoo",)),
)
PACKAGE_MANAGERS = (
    ("/usr/bin/apt-get", "apt"),
    ("/usr/bin/zypper", "zypper"),
    ("/sbin/apk", "apk"),
    ("/usr/bin/pacman", "pacman"),
)


def collect() -> Dict[str, Any]:
    if os.uname().sysname == "Darwin":
        return _macos()
    release = _release()
    identity = release.get("ID", "linux")
    version = release.get("VERSION_ID", "")
    family = _family(identity, release.get("ID_LIKE", ""))
    precise_version = _precise_version(identity, version)
    facts: Dict[str, Any] = {
        "distribution": _name(identity),
        "distribution_version": precise_version,
        "distribution_major_version": version.split(".")[0],
        "distribution_release": _codename(release, family),
        "distribution_file_parsed": True,
        "distribution_file_path": "/etc/os-release",
        "distribution_file_variety": family,
        "os_family": family,
        "distribution_cpe_name": release.get("CPE_NAME") or None,
    }
    if family == "RedHat":
        if os.path.exists("/etc/redhat-release"):
            facts["distribution_file_path"] = "/etc/redhat-release"
    elif identity == "debian" and "." in precise_version:
        facts["distribution_minor_version"] = precise_version.split(".")[1]
    return facts


def _macos() -> Dict[str, Any]:
    """Return the facts of a controller with macOS, for playbooks that run on localhost."""
    import platform

    version = platform.mac_ver()[0]
    return {
        "distribution": "MacOSX",
        "distribution_version": version,
        "distribution_major_version": version.split(".")[0],
        "distribution_release": os.uname().release,
        "os_family": "Darwin",
    }


def lsb() -> Dict[str, Any]:
    """Return the facts of lsb_release without running it, because it may not be installed."""
    release = _release()
    identity, version = release.get("ID", "linux"), release.get("VERSION_ID", "")
    return {
        "lsb": {
            "id": _name(identity),
            "release": version,
            "major_release": version.split(".")[0],
            "codename": release.get("VERSION_CODENAME", ""),
            "description": release.get("PRETTY_NAME", identity),
        }
    }


def package_manager() -> Dict[str, Any]:
    """Return the distribution's own package manager, even if others are installed."""
    release = _release()
    if _family(release.get("ID", ""), release.get("ID_LIKE", "")) != "RedHat":
        return {"pkg_mgr": _first_present(PACKAGE_MANAGERS, "unknown")}
    if os.path.exists("/run/ostree-booted"):
        return {"pkg_mgr": "atomic_container"}
    program = _first_present((("/usr/bin/dnf",) * 2, ("/usr/bin/microdnf",) * 2), "")
    if not program:
        return {"pkg_mgr": "unknown"}
    return {"pkg_mgr": "dnf5" if os.path.realpath(program) == "/usr/bin/dnf5" else "dnf"}


def _release() -> Dict[str, str]:
    return sources.read_assignments("/etc/os-release") or sources.read_assignments(
        "/usr/lib/os-release"
    )


def _name(identity: str) -> str:
    return NAMES.get(identity, identity.capitalize())


def _family(identity: str, like: str) -> str:
    for candidate in (identity, *like.split()):
        for family, members in FAMILIES:
            if candidate in members:
                return family
    return _name(identity)


def _codename(release: Dict[str, str], family: str) -> str:
    if "VERSION_CODENAME" in release or family != "RedHat":
        return release.get("VERSION_CODENAME") or "NA"
    if release.get("NAME") == "CentOS Stream":
        return "Stream"
    return release.get("VERSION", "").partition("(")[2].rstrip(")") or "n/a"


def _precise_version(identity: str, version: str) -> str:
    """Return the version with its point release, which Debian and CentOS keep in another file."""
    if identity == "centos":
        release = re.search(r" release (\d+\.\d+)", sources.read_text("/etc/centos-release"))
        return release.group(1) if release else version
    if identity == "debian":
        point = sources.read_text("/etc/debian_version")
        if point.split(".")[0] == version:
            return point
    return version


def _first_present(candidates: Tuple[Tuple[str, str], ...], default: str) -> str:
    for path, name in candidates:
        if os.path.exists(path):
            return name
    return default
