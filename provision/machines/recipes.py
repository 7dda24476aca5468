"""Read the recipes in images/node and images/box for a release.

They are written for Debian. Ubuntu gets the same ones with the changes below, so that a change for
Ubuntu does not give Debian's images new names.
"""

from pathlib import Path

from provision.machines.releases import is_ubuntu
from provision.resources import resource

_ADDED_PACKAGES = {"resolute": ["sudo-rs"]}  # the default sudo of its servers
_MISSING_PACKAGES = {"jammy": ["systemd-resolved"]}  # still a part of systemd
_ONLY_ON_DEBIAN = ("ifupdown",)
_DEBIAN_FILES = ("debian-archive-keyring", "debian.sources")


def read(recipe: Path, name: str, release: str) -> str:
    """Return the text of a file of the node image's recipe."""
    text = (recipe / name).read_text(encoding="utf-8")
    if not is_ubuntu(release):
        return text
    if name == "packages.txt":
        return "".join(f"{package}\n" for package in packages(recipe, release))
    if name == "setup.sh":
        return ubuntu_script("node") + text
    if name == "Dockerfile":
        for file in _DEBIAN_FILES:
            text = text.replace(file, file.replace("debian", "ubuntu"))
    return text


def packages(recipe: Path, release: str = "") -> list[str]:
    """Return the packages in the recipe's packages.txt."""
    lines = (recipe / "packages.txt").read_text(encoding="utf-8").splitlines()
    listed = [line.strip() for line in lines if line.strip() and not line.startswith("#")]
    missing = [*_MISSING_PACKAGES.get(release, ()), *(_ONLY_ON_DEBIAN * is_ubuntu(release))]
    available = [name for name in listed if name not in missing]
    return [*available, *_ADDED_PACKAGES.get(release, ())]


def ubuntu_script(kind: str) -> str:
    """Return the script that prepares Ubuntu for the setup.sh of a ``node`` or a ``box``."""
    return resource("images", "ubuntu", f"{kind}.sh").read_text(encoding="utf-8")
