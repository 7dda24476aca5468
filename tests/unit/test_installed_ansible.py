from pathlib import Path

import pytest

from provision import installed_ansible
from provision.installed_ansible import InstalledAnsible
from provision.runner.events import Warned
from tests.unit.runner.harness import Project


def install(monkeypatch, version):
    ansible = version and InstalledAnsible(Path("lib/python3/site-packages/ansible"), version)
    monkeypatch.setattr(installed_ansible, "installed_ansible", lambda: ansible)


@pytest.mark.parametrize(
    ("installed", "followed"),
    [(None, "2.22.0"), ("2.14.3", "2.19.0"), ("2.20.4rc1", "2.20.4"), ("2.99.1", "2.22.0")],
)
def test_ansible_version_is_the_installed_one_if_it_is_followed(monkeypatch, installed, followed):
    install(monkeypatch, installed)
    assert installed_ansible.followed_version()["full"] == followed


@pytest.mark.parametrize(("installed", "count"), [("2.22.9", 0), ("2.99.1", 1)])
def test_an_untested_release_gets_one_warning(monkeypatch, tmp_path, installed, count):
    install(monkeypatch, installed)
    recorded = Project(tmp_path).play("[{hosts: all, gather_facts: false, tasks: [debug: {}]}]")
    warnings = [event.message for event in recorded.events if isinstance(event, Warned)]
    assert sum(f"ansible-core {installed} is newer" in text for text in warnings) == count
