"""Return the installed packages as facts."""

from __future__ import annotations

import os
from typing import Any, Dict, Iterator, List

from provision.agent.packages import dpkg, rpm
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="package_facts",
    summary="Return the installed packages as the fact packages.",
    params=(
        Param(
            "manager",
            "The package manager.",
            type="list",
            elements="str",
            default=["auto"],
            choices=("auto", "apt", "rpm", "dnf", "yum"),
        ),
        Param(
            "strategy",
            "Has no effect: only one package manager is queried.",
            default="first",
            choices=("first", "all"),
        ),
    ),
    returns=(
        (
            "ansible_facts",
            "packages: name -> list of name, version, arch, source, ...",
        ),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/package_facts_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    requested = task.args["manager"]
    from_apt = "apt" in requested or ("auto" in requested and os.path.exists(dpkg.STATUS))
    packages: Dict[str, List[Dict[str, str]]] = {}
    for details in _apt_packages() if from_apt else _rpm_packages(task):
        packages.setdefault(details["name"], []).append(details)
    return {"changed": False, "ansible_facts": {"packages": packages}}


def _apt_packages() -> Iterator[Dict[str, str]]:
    for package in dpkg.packages():
        if package.installed:
            yield {
                "name": package.name,
                "version": package.version,
                "arch": package.architecture,
                "category": package.section,
                "source": "apt",
            }


def _rpm_packages(task: ModuleTask) -> Iterator[Dict[str, str]]:
    for package in rpm.installed(task):
        details = package._asdict()
        details["epoch"] = "None" if package.epoch == "0" else package.epoch  # as in Ansible
        yield dict(details, source="rpm")
