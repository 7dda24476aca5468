"""Updates of the system. The real apt plans them in a folder, and a script installs them."""

import os
import shutil
import subprocess
import sys
from functools import partial
from types import SimpleNamespace

import pytest

from provision.agent import process
from provision.agent.cluster import upgrades
from provision.agent.packages import aptget, dpkg
from provision.agent.task import ModuleFailed
from provision.cluster.swarm import upgrade
from provision.cluster.swarm.upgrade import parse_changes
from tests.unit.roles.selection import named_tasks, run_in_role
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
    assert bool(planned_changes(monkeypatch, None)) == (state == "unpacked")


def planned_changes(monkeypatch, declared):
    def call_apt(operation, node, function, *arguments):
        return function({}, *arguments)

    monkeypatch.setattr(upgrade, "call_apt", call_apt)
    monkeypatch.setattr(upgrade, "setting", lambda cluster, node, name: declared)
    return upgrade.package_changes(SimpleNamespace(cluster=None), SimpleNamespace(name="a"))


@pytest.fixture
def docker_28(root):
    """Install Docker 28.1.1, and offer older and newer versions. The owner excludes 30."""
    packages = ("docker-ce", "docker-ce-cli")
    versions = ("27.5.1", "28.1.0", "28.1.2", "28.10.0", "29.0.1", "30.0.0")
    installed = (stanza(name, "5:28.1.1-1", "Status: install ok installed") for name in packages)
    (root / "status").write_text("".join(installed))
    (root / "source/Packages").write_text(
        "".join(
            stanza(name, f"5:{version}-1", f"Filename: {name}{version}.deb\nSize: 1")
            for name in packages
            for version in versions
        )
    )
    pin = "Package: docker-ce*\nPin: version 5:30*\nPin-Priority: -1\n"
    (root / "etc/apt/preferences").write_text(pin)


def upgrade_by_role(root, declared):
    """Return the run of the role's tasks that select the packages of an upgrade."""
    (block,) = named_tasks("docker", "upgrade.yml", "Upgrade within docker_version")
    block["block"][-1] = {"debug": {"msg": block["block"][-1]["ansible.builtin.apt"]["name"]}}
    block["environment"] = {"APT_CONFIG": str(root / "config")}
    variables = {"docker_version": declared, "docker_node_source": "docker-ce"}
    variables["ansible_facts"] = {"distribution": "Ubuntu"}
    return run_in_role(root, "docker", [block], extra_vars=variables)


@pytest.mark.usefixtures("docker_28")
@pytest.mark.parametrize(
    ("declared", "version"),
    [(28, "28.10.0"), ("28.1.*", "28.1.2"), ("5:28.1.1-1", "28.1.1"), ("29", "29.0.1")],
)
def test_an_upgrade_stays_within_the_declared_version(root, monkeypatch, declared, version):
    pinned = [f"docker-ce=5:{version}-1", f"docker-ce-cli=5:{version}-1"]
    planned = sorted(f"{c.name}={c.new}" for c in planned_changes(monkeypatch, declared))
    assert planned == ([] if version == "28.1.1" else sorted(pinned))
    assert upgrade_by_role(root, declared).messages("a") == [[*pinned, "containerd.io"]]


@pytest.mark.usefixtures("docker_28")
@pytest.mark.parametrize("declared", ["27", "28.1.0", "30", "31"])
def test_an_upgrade_that_cannot_end_at_the_declared_version_fails(root, monkeypatch, declared):
    with pytest.raises(ModuleFailed, match=rf"28\.1\.1-1 to docker_version={declared};"):
        planned_changes(monkeypatch, declared)
    assert (
        "no upgrade leads from 5:28.1.1-1"
        in upgrade_by_role(root, declared).results("a")[-1]["msg"]
    )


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
        "import sys; from provision.agent.cluster import upgrades;"
        "from provision.agent.packages import aptget; aptget.has_lists = lambda: True;"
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
