"""Read the packages in an RPM database, and what dnf plans to do with them."""

from __future__ import annotations

import re
from typing import Dict, Iterable, List, NamedTuple, Tuple

from provision.agent.task import ModuleTask

_FORMAT = "%{NAME}|%{EPOCHNUM}|%{VERSION}|%{RELEASE}|%{ARCH}\\n"
_SECTION = re.compile(r"(?m)^(Install|Upgrad|Downgrad|Reinstall|Remov)\w*\b.*:$")
_ROW = re.compile(
    r"(replacing\s+)?(\S+)\s+(noarch|x86_64|i[3-6]86|aarch64|armv7hl|ppc64le|s390x)"
    r"\s+(?:0:)?(\S+-\S+)\s"
)


class Package(NamedTuple):
    """One installed package. ``epoch`` is "0" if the package has none."""

    name: str
    epoch: str
    version: str
    release: str
    arch: str

    def __str__(self) -> str:
        epoch = "" if self.epoch == "0" else self.epoch + ":"
        return f"{self.name}-{epoch}{self.version}-{self.release}.{self.arch}"

    def specs(self) -> Iterable[str]:
        """Return the ways in which a task may name this package."""
        plain = f"{self.version}-{self.release}"
        for name in (self.name, f"{self.name}-{self.version}"):
            yield name
        for version in (plain, f"{self.epoch}:{plain}"):
            yield f"{self.name}-{version}"
            yield f"{self.name}-{version}.{self.arch}"
        yield f"{self.name}.{self.arch}"


def installed(task: ModuleTask, root: str = "/") -> List[Package]:
    """Return the installed packages. Raises ModuleFailed if rpm is not installed."""
    command = ["rpm", "--root", root, "-qa", "--qf", _FORMAT]
    rows = task.run(command, must_succeed=True).stdout.splitlines()
    packages = (Package(*row.split("|")) for row in rows if row.count("|") == 4)
    # Imported signing keys are recorded as packages too.
    return sorted(package for package in packages if package.name != "gpg-pubkey")


def parse_transaction(output: str, present: List[Package]) -> Tuple[List[str], List[str]]:
    """Read the table that dnf prints before a transaction.

    Returns:
        The packages that it would install, and those that it would remove.
    """
    installed_versions: Dict[Tuple[str, str], List[str]] = {}
    for package in present:
        installed_versions.setdefault((package.name, package.arch), []).append(str(package))
    added, removed = [], []
    table = output.partition("\nTransaction Summary")[0]
    parts = _SECTION.split(table)
    for section, text in zip(parts[1::2], parts[2::2]):
        for replaced, name, arch, version in _ROW.findall(text):
            if replaced:
                continue
            if section == "Remov":
                removed.append(f"{name}-{version}.{arch}")
                continue
            added.append(f"{name}-{version}.{arch}")
            if section != "Install":
                removed += installed_versions.get((name, arch), [])
    return added, removed
