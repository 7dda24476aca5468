"""The systems on which the roles install Docker and Consul."""

from pathlib import Path

import pytest
import yaml

from provision.located import trust
from provision.templating.templar import Templar

ROLES = Path(__file__).parents[3] / "playbooks" / "roles"


@pytest.mark.parametrize("role", ["docker", "consul"])
@pytest.mark.parametrize(
    ("distribution", "version", "machine", "supported"),
    [
        ("Debian", "11.11", "x86_64", True),
        ("Debian", "12.9", "aarch64", True),
        ("Debian", "13", "armv7l", True),
        ("Ubuntu", "24.04", "x86_64", True),
        ("Ubuntu", "26.04", "aarch64", True),
        ("Ubuntu", "23.10", "x86_64", False),
        ("Debian", "10.13", "x86_64", False),
        ("Fedora", "41", "x86_64", False),
        ("Debian", "12.9", "riscv64", False),
    ],
)
def test_unsupported_systems_are_refused_by_name(
    role: str, distribution: str, version: str, machine: str, supported: bool
) -> None:
    task = yaml.safe_load((ROLES / role / "tasks" / "supported.yml").read_text())[0]
    check = task["ansible.builtin.assert"]
    variables = yaml.safe_load((ROLES / role / "defaults" / "main.yml").read_text())
    variables["ansible_facts"] = {
        "distribution": distribution,
        "distribution_version": version,
        "distribution_major_version": version.split(".", maxsplit=1)[0],
        "architecture": machine,
    }
    templar = Templar()
    scope = templar.scope(trust(variables))
    conditions = [templar.render(trust(f"{{{{ {text} }}}}"), scope) for text in check["that"]]
    assert all(conditions) is supported
    message = str(templar.render(trust(check["fail_msg"]), scope))
    assert f"{distribution} {version} on {machine}" in message
