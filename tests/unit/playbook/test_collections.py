"""Use the shipped roles and playbooks as the collection provision.cluster."""

import os
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from provision import __version__
from provision.cli.app import run
from provision.commands.play_request import PlayRequest
from provision.galaxy.checkout import Checkout
from provision.invocation.invocation import Invocation
from provision.playbook.collections import SHIPPED, Collections
from provision.resources import resource, shipped_collection
from provision.testing.runners import AnsibleRunner
from tests.unit.playbook.support import Write


@pytest.fixture(autouse=True)
def project(tmp_path: Path, write: Write, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ANSIBLE_COLLECTIONS_PATH", str(tmp_path / "installed"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    write("hosts", "[swarm_managers]\nalpha\n[swarm_workers]\n")


def test_collection_is_the_folder_playbooks_and_has_the_version_of_the_package():
    assert shipped_collection().samefile(resource("playbooks"))
    assert yaml.safe_load(resource("playbooks", "galaxy.yml").read_text())["version"] == __version__


def test_each_shipped_playbook_has_a_full_name():
    files = [file for file in resource("playbooks").glob("*.yml") if file.stem != "galaxy"]
    imports = {
        file.stem: yaml.safe_load(file.read_text())[0]["ansible.builtin.import_playbook"]
        for file in resource("playbooks", "playbooks").iterdir()
    }
    assert imports == {file.stem.replace("-", "_"): f"../{file.name}" for file in files}


@pytest.mark.parametrize(
    "entry",
    [
        "import_playbook: provision.cluster.verify",
        "{hosts: all, roles: [provision.cluster.probe]}",
        "{hosts: all, collections: [provision.cluster], roles: [probe]}",
    ],
)
def test_shipped_role_and_own_role_of_the_same_name_stay_apart(entry, write, capsys):
    write("roles/probe/tasks/main.yml", "- {name: Own task, debug: {}}")
    write("site.yml", f"- {entry}\n- {{hosts: all, roles: [probe]}}")
    assert run(["play", "site.yml", "-i", "hosts", "--list-tasks"]) == 0
    output = capsys.readouterr().out
    assert "provision.cluster.probe : " in output
    assert output.count("Own task") == 1


def test_installed_version_comes_before_the_shipped_one(tmp_path, write):
    file = write("installed/ansible_collections/provision/cluster/playbooks/site.yml", "")
    assert Collections([tmp_path / "installed"]).playbook(f"{SHIPPED}.site") == file


@pytest.mark.parametrize(
    ("entry", "hint"),
    [
        ("{hosts: all, roles: [swarm]}", "write 'provision.cluster.swarm'"),
        ("{hosts: all, roles: [provision.swarm]}", "write 'provision.cluster.swarm'"),
        ("{hosts: all, roles: [provision.cluster.swarn]}", "did you mean 'swarm'?"),
        ("{hosts: all, roles: [provision.cluster.nginx]}", "`provision doc provision.cluster`"),
        ("import_playbook: provision.cluster.cluster-store", "'provision.cluster.cluster_store'?"),
        ("import_playbook: provision.cluster.nginx", "`provision doc provision.cluster`"),
    ],
)
def test_wrong_name_gets_a_hint(entry, hint, write, capsys):
    write("site.yml", f"- {entry}")
    assert run(["play", "site.yml", "-i", "hosts", "--syntax-check"])
    assert hint in capsys.readouterr().err


@pytest.mark.parametrize(
    ("command", "code", "text"),
    [
        ("play provision.cluster.verify -i hosts --syntax-check", 0, "no errors"),
        ("play provision.cluster.sitee -i hosts", 4, "did you mean 'provision.cluster.site'?"),
        ("explain alpha probe_image -i hosts -p provision.cluster.verify", 0, "probe: defaults"),
        ("doc provision.cluster", 0, "provision.cluster.site\n"),
        ("doc provision.cluster.swarm", 0, "swarm_drain_managers (bool; default False)"),
        ("doc provision.cluster.site", 0, "site.yml"),
    ],
)
def test_commands_accept_full_names(command, code, text, capsys):
    assert run(command.split()) == code
    assert text in "".join(capsys.readouterr())


def test_testing_a_shipped_role_by_its_path_installs_nothing():
    assert Checkout.around(resource("playbooks", "roles", "probe")).install([], Mock()) == []


def test_ansible_runner_gets_the_collection_after_the_configured_ones(tmp_path, write, monkeypatch):
    script = '#!/bin/sh\nprintf %s "$ANSIBLE_COLLECTIONS_PATH" >path'
    write("bin/ansible-playbook", script).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=os.pathsep)
    assert AnsibleRunner(Invocation(), Path()).check(PlayRequest()) == 0
    configured, added = Path("path").read_text().split(os.pathsep)
    assert configured == str(tmp_path / "installed")
    assert Path(added, "ansible_collections/provision/cluster").samefile(shipped_collection())
