"""Updates of the system. The real apt plans them in a folder, and a script installs them."""

import os
import shutil
import subprocess
import sys
from functools import partial

import pytest

from provision.agent import process
from provision.agent.cluster import upgrades
from provision.agent.packages import aptget, dpkg
from provision.agent.task import ModuleFailed
from provision.cluster.swarm import upgrade
from provision.cluster.swarm.upgrade import parse_changes
from tests.waiting import eventually

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt")

DEPENDENCIES = {"kernel": "kernel-2", "plugin": "docker.io (>= 2)"}
INSTALLED = ("docker.io", "runc", "consul", "held", "pinned", "curl", "kernel", "plugin")


def stanza(name, version, more):
    return f"Package: {name}\nVersion: {version}\nArchitecture: all\nDescription: x\n{more}\n\n"


@pytest.fixture
def root(tmp_path, monkeypatch):
    states = dict.fromkeys(INSTALLED, "install ok installed")
    states |= {
        "held": "hold ok installed",
        "runc": "hold ok installed",
        "interrupted": "install ok unpacked",
    }
    offers = "".join(
        stanza(n, 2, f"Depends: {DEPENDENCIES.get(n, '')}\nFilename: {n}.deb\nSize: 1")
        for n in (*INSTALLED, "kernel-2")
    )
    files = {
        "status": "".join(stanza(name, 1, f"Status: {state}") for name, state in states.items()),
        "source/Packages": offers,
        "etc/apt/sources.list": f"deb [trusted=yes] {tmp_path.as_uri()}/source ./",
        "etc/apt/preferences": "Package: pinned\nPin: version 1\nPin-Priority: 999\n",
        "etc/apt/preferences.d/own": "Package: docker.io\nPin: version 2\nPin-Priority: 2000\n",
        "var/lib/apt/lists/partial/file": "",
        "var/cache/apt/archives/partial/file": "",
        "config": f'Dir "{tmp_path}"; Dir::State::status "{tmp_path}/status";\n'
        'APT::Sandbox::User "root";\n',
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "config"))
    monkeypatch.setattr(dpkg, "packages", partial(dpkg.packages, str(tmp_path / "status")))
    monkeypatch.setattr(aptget, "LISTS", str(tmp_path / "var/lib/apt/lists"))
    monkeypatch.setattr(aptget, "_UPDATE_STAMP_FILE", str(tmp_path / "stamp"))
    monkeypatch.setattr(upgrades, "PREFERENCES", str(tmp_path / "pins"))
    return tmp_path


def test_docker_consul_and_the_users_holds_keep_their_versions(root):
    system = {change.name for change in parse_changes(upgrades.simulate_system({}))}
    assert system == {"curl", "kernel", "kernel-2", "interrupted"}
    engine = {change.name for change in parse_changes(upgrades.simulate_engine({})) if change.old}
    assert engine == {"docker.io", "runc"}


@pytest.mark.parametrize("state", ["installed", "unpacked"])
def test_only_dockers_own_interrupted_installation_needs_its_upgrade(root, monkeypatch, state):
    other = stanza("interrupted", 1, "Status: install ok unpacked")
    (root / "status").write_text(other + stanza("docker.io", 2, f"Status: install ok {state}"))
    monkeypatch.setattr(upgrade, "call_apt", lambda operation, node, function: function({}))
    assert bool(upgrade.package_changes(None, None)) == (state == "unpacked")


def replace_apt(root, monkeypatch, script):
    (root / "apt-get").write_text(f'#!/bin/sh\ncd "$(dirname "$0")"\n{script}\n')
    (root / "apt-get").chmod(0o755)
    monkeypatch.setenv("PATH", f"{root}:{os.environ['PATH']}")
    monkeypatch.setattr(aptget, "has_lists", lambda: True)


def test_the_installation_has_the_pins_and_suspends_needrestart(root, monkeypatch):
    replace_apt(root, monkeypatch, 'echo "E: $NEEDRESTART_SUSPEND $own $*"; exit 100')
    with pytest.raises(ModuleFailed, match=r"E: 1 value .*Preferences=.*/pins .*confold upgrade"):
        upgrades.install({"own": "value"})


def test_the_installation_outlives_the_agent(root, monkeypatch):
    os.mkfifo(root / "pipe")
    replace_apt(root, monkeypatch, "read line < pipe; echo unpacking; touch finished")
    program = (
        "import sys; from provision.agent import aptget, upgrades; aptget.has_lists = lambda: True;"
        "upgrades.PREFERENCES = sys.argv[1]; upgrades.install({})"
    )
    with (
        subprocess.Popen([sys.executable, "-c", program, root / "pins"], process_group=0) as agent,
        (root / "pipe").open("w"),
    ):
        eventually(lambda: len(list(process._descendants(agent.pid))) < 2, "the shell has ended")
        process.kill_tree(agent.pid)
        agent.wait()
    eventually((root / "finished").exists, "apt has finished")
