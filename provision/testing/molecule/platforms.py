"""Choose what each platform of a scenario runs on: its own image, or a Debian release."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from provision.errors import DataError
from provision.machines.releases import DEFAULT_RELEASE, RELEASES, has_ended
from provision.templating import Templar
from provision.testing.molecule.config import Config
from provision.testing.molecule.containers import SETTINGS
from provision.testing.molecule.images import Image, Images

_DEBIAN = re.compile("|".join(["debian", "jessie", "stretch", "buster", *RELEASES]))
_OTHER_SYSTEM = re.compile(
    r"ubuntu|centos|rocky|fedora|rhel|redhat|suse|alpine|gentoo|bsd|windows|"
    r"(alma|arch|amazon|enterprise|oracle)-?linux|\b(alma|amazon|arch|el|ubi)\d*\b"
)
_HONORED = ("name", "hostname", "image", "box", "groups", "children", "pre_build_image")
_IMAGE_VARIABLES = ("container_image", "molecule_image", "image")
_OF_HOSTS = (
    "capabilities", "cgroupns_mode", "command", "env", "privileged", "systemd", "tmpfs", "volumes",
)  # fmt: skip
"""The settings that a host of an inventory has as variables with the prefix ``container_``."""
_FOR_SYSTEMD = (
    "cgroupns", "cgroupns_mode", "override_command", "privileged", "pull", "stop_signal",
    "systemd", "tty",
)  # fmt: skip
"""Settings that make a container behave like a server, which a node does anyway."""
_SYSTEMD_VALUE = re.compile(
    r"(/sys/fs/cgroup|/run|/run/lock|/tmp)(:.*)?|\S*/(init|systemd)|SYS_ADMIN|NET_ADMIN"
)
_CONTAINER_DRIVERS = ("containers", "default", "delegated", "docker", "podman")
_BASE_IMAGE = re.compile(r"([^/]*[.:][^/]*/)?(.*library/)?(debian|ubuntu)([:@][^/]*)?")
_MINIMAL_IMAGE = re.compile(
    r"([^/]*[.:][^/]*/)?(geerlingguy/docker-debian\d+-ansible|robertdebock/debian)([:@][^/]*)?"
)
"""Common images for tests that add none of the following packages to the official ones."""
_ONLY_ON_SERVERS = (
    "cpio", "cron", "cron-daemon-common", "dmidecode", "fdisk", "ifupdown", "locales", "logrotate",
    "nano", "nftables", "udev", "vim-tiny", "whiptail",
)  # fmt: skip
_NOT_IN_BASE_IMAGES = (
    "busybox-static", "curl", "iptables", "iputils-ping", "kmod", "less", "lsb-release", "xz-utils",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Platform:
    """A host of a scenario. ``settings`` is its entry in molecule.yml.

    Without ``own_image``, a node with the ``release`` stands for it.
    """

    name: str
    release: str
    groups: Sequence[str]
    children: Sequence[str]
    settings: Mapping[str, Any]
    own_image: Image | None = None

    @property
    def image(self) -> str:
        return _image(self.settings)


def select(
    config: Config, releases: Sequence[str], notes: list[str], images: Images | None = None
) -> list[Platform]:
    """Return the platforms that are tested, and add to ``notes`` what differs from the scenario.

    Parameters:
        releases: codenames that the platforms get in turn, whatever their images are.
        images: finds their own images. Without it, all get stand-ins.
    """
    entries = _entries(config)
    available = images.find(config, entries, notes) if images else {}
    has_match = bool(available) or any(_system(entry) == "debian" for entry in entries)
    platforms: list[Platform] = []
    for entry in entries:
        name = str(entry["name"])
        image = available.get(name)
        if has_match and not image and _system(entry) == "other":  # Debian would not fit it.
            notes.append(
                f"platform {name} is not tested, because nodes cannot run {_image(entry) or 'it'}"
            )
            continue
        release = releases[len(platforms) % len(releases)] if releases else _release(entry)
        groups, children = (
            [*map(str, config.typed(f"{key} of platform {name}", entry.get(key), list[Any]()))]
            for key in ("groups", "children")
        )
        platforms.append(Platform(name, release, groups, children, entry, image))
        unused = [str(key) for key, value in entry.items() if not _is_honored(key, value)]
        if image:
            unused = [str(key) for key in entry if key not in _HONORED + SETTINGS]
        elif (config.file.parent / "Dockerfile.j2").exists() and not entry.get("pre_build_image"):
            unused.append("Dockerfile.j2")
        if unused:
            notes.append(f"platform {name} runs without its {', '.join(unused)}")
    return platforms


def of_host(name: str, variables: Mapping[str, Any], release: str | None) -> Platform:
    """Return the platform for a host of an inventory, whose variables may name an image."""
    entry = {"name": name, "image": next(filter(None, map(variables.get, _IMAGE_VARIABLES)), "")}
    entry |= {k: variables[f"container_{k}"] for k in _OF_HOSTS if f"container_{k}" in variables}
    entry["is_container"] = "container_image" in variables
    templar = Templar()
    with suppress(DataError):  # Only create.yml may have the variables of these templates.
        entry = templar.render(entry, templar.scope({**variables, "inventory_hostname": name}))
    return Platform(name, release or _release(entry), (), (), entry)


def missing_packages(config: Config, platform: Platform) -> list[str]:
    """Return the packages of a container node that the platform's image is known to lack."""
    return _unexpected_packages(config, platform) if _is_known(platform.image) else []


def doubtful_packages(config: Config, platform: Platform) -> list[str]:
    """Return the packages of a container node that the platform's image may have or lack."""
    return [] if _is_known(platform.image) else _unexpected_packages(config, platform)


def _is_known(image: str) -> bool:
    return bool(_BASE_IMAGE.fullmatch(image) or _MINIMAL_IMAGE.fullmatch(image))


def _unexpected_packages(config: Config, platform: Platform) -> list[str]:
    settings = platform.settings
    if not settings.get("image") or config.get("driver.name", "default") not in _CONTAINER_DRIVERS:
        return []
    is_base = _BASE_IMAGE.fullmatch(platform.image)
    packages = _ONLY_ON_SERVERS + (_NOT_IN_BASE_IMAGES if is_base else ())
    dockerfile = config.file.parent / str(settings.get("dockerfile") or "Dockerfile.j2")
    added = []
    if dockerfile.is_file() and not settings.get("pre_build_image"):
        added = re.findall(r"#.*|[\w/.-]+", dockerfile.read_text("utf-8", errors="replace"))
    return [name for name in packages if name.removesuffix("-daemon-common") not in added]


def _entries(config: Config) -> list[dict[str, Any]]:
    entries = config.get("platforms", list[Any]())
    names = [str(entry.get("name") or "") if isinstance(entry, dict) else "" for entry in entries]
    for number, name in enumerate(names, 1):
        twice = ", which another platform has" if name and name in names[number:] else ""
        if twice or not re.fullmatch(r"[\w-][\w.+@-]*", name):
            raise config.error(
                f"platform {number} cannot have the name {name!r}{twice}",
                "give each platform its own name of letters, digits, dots and dashes, and set the "
                "variables that the name uses",
            )
    return entries


def _image(entry: Mapping[str, Any]) -> str:
    return str(entry.get("image") or entry.get("box") or "")


def _descriptions(entry: Mapping[str, Any]) -> tuple[str, str]:
    return _image(entry).lower(), str(entry["name"]).lower()


def _system(entry: Mapping[str, Any]) -> str:
    for text in _descriptions(entry):
        if _DEBIAN.search(text):
            return "debian"
        if _OTHER_SYSTEM.search(text):
            return "other"
    return "unknown"


def _release(entry: Mapping[str, Any]) -> str:
    for text in _descriptions(entry):
        for codename, version in RELEASES.items():
            if re.search(rf"{codename}|debian\D*{version}(?!\d)", text):
                return DEFAULT_RELEASE if has_ended(codename) else codename
    return DEFAULT_RELEASE


def _is_honored(key: str, value: Any) -> bool:
    values = value if isinstance(value, list | dict) else [value] if value else []
    return key in _HONORED + _FOR_SYSTEMD or all(_SYSTEMD_VALUE.fullmatch(str(v)) for v in values)
