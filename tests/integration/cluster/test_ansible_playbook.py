"""Bootstrap and monitor a cluster by running the shipped playbooks with ansible-playbook."""

import json
import os
import re
import shutil
import subprocess
import time
import uuid
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest
import yaml

from provision.resources import resource
from tests.compat import ansible_venv, distributions
from tests.integration.cluster.conftest import HEALTH_TIMEOUT, CommandLine
from tests.integration.command_line import changes
from tests.integration.conftest import image_with_docker
from tests.software import SOFTWARE

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1500)]

PLAYBOOKS = ("copy/site.yml", "copy/monitoring.yml")

OWN_PLAYBOOK = """
- import_playbook: provision.cluster.consul
- hosts: swarm_managers:swarm_workers
  become: true
  roles: [provision.cluster.swarm]
"""

INSTALL_PYTHON_APT = ("--become", "-m", "apt", "-a", "name=apt")
"""The apt module installs python3-apt when it first runs, which it cannot do under Mitogen."""


def run_ansible(
    cluster: CommandLine,
    name: str,
    *arguments: str,
    strategy: str,
    inventory: Path | None = None,
    find_program: Callable[[str], Path] = ansible_venv.program,
) -> str:
    """Run one of Ansible's programs, by default with the cluster's inventory. Return its output."""
    program = find_program(name)
    (plugins,) = program.parents[1].glob("lib/*/site-packages/ansible_mitogen/plugins/strategy")
    result = subprocess.run(
        [program, "-i", inventory or cluster.state / "inventory.yml", *arguments],
        env=dict(
            os.environ,
            ANSIBLE_HOME=str(cluster.folder / "ansible"),
            ANSIBLE_NOCOLOR="1",
            ANSIBLE_STRATEGY=strategy,
            ANSIBLE_STRATEGY_PLUGINS=str(plugins),
            PYTHONPATH=str(cluster.folder / "site-packages"),
        ),
        cwd=cluster.folder,
        capture_output=True,
        text=True,
        timeout=1200,
    )
    assert result.returncode == 0, result.stdout[-6000:] + result.stderr[-3000:]
    return result.stdout


def test_ansible_playbook_forms_a_cluster_that_bootstrap_leaves_unchanged(tmp_path: Path) -> None:
    cluster = CommandLine(tmp_path, f"t{uuid.uuid4().hex[:6]}")
    node = ("--nodes", "1", "--driver", "docker", "--image", image_with_docker())
    distributions.install_wheel(tmp_path / "site-packages")
    (tmp_path / "own.yml").write_text(OWN_PLAYBOOK)
    try:
        cluster.run("up", *node, "--no-install")
        run_ansible(cluster, "ansible", "all", *INSTALL_PYTHON_APT, strategy="linear")
        arguments = ("-e", "docker_python_sdk=true", "provision.cluster.site")
        run_ansible(cluster, "ansible-playbook", *arguments, strategy="mitogen_linear")
        shutil.rmtree(tmp_path / "site-packages")
        distributions.install_archive(tmp_path / "ansible")
        output = run_ansible(cluster, "ansible-playbook", "own.yml", strategy="mitogen_linear")
        assert re.findall(r"changed=(\d+)", output) == ["0"]
        output = cluster.run("play", "provision.cluster.site", "own.yml").stdout
        assert set(re.findall(r"changed=(\d+)", output)) == {"0"}
        assert changes(cluster.run("bootstrap").stdout) == 0
        assert not any(cluster.verify().values())
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


def test_shipped_playbooks_build_the_same_cluster_with_ansible_playbook(tmp_path: Path) -> None:
    cluster = CommandLine(tmp_path, f"t{uuid.uuid4().hex[:6]}")
    # Two nodes suffice for all roles: a manager and Consul server, and a worker and Consul client.
    up = ("up", "--managers", "1", "--driver", "docker", "--no-install")
    try:
        # Ansible installs the packages on the first node, and configures both nodes.
        cluster.run(*up, "--nodes", "1")
        cluster.run(*up, "--nodes", "2", "--image", image_with_docker())
        variables = cluster.state / "group_vars" / "all" / "monitoring.yml"
        variables.write_text(f"monitoring: true\nmonitoring_host: {cluster.node(1)}\n")
        variables.with_name("software.yml").write_text(json.dumps(SOFTWARE))
        # Ansible's own SSH connection has to work with the inventory.
        run_ansible(cluster, "ansible", "all", *INSTALL_PYTHON_APT, strategy="linear")
        # Mitogen runs the same modules, but does not start Python again for each task.
        arguments = ("-e", "docker_python_sdk=true", *PLAYBOOKS)
        # The roles have to work in a copy that has no folder templates beside it.
        subprocess.run(["cp", "-r", resource("playbooks"), tmp_path / "copy"], check=True)
        output = run_ansible(cluster, "ansible-playbook", *arguments, strategy="mitogen_linear")
        # monitoring.yml configures Docker and Consul again, and finds nothing to change.
        second_pass = re.search(
            r"\nPLAY \[Configure Docker.*?(?=\nPLAY \[Export metrics)",
            output,
            re.DOTALL,
        )
        assert second_pass
        assert "changed: " not in second_pass[0]
        # Check mode skips tasks, and Ansible renders some keywords of skipped tasks, too.
        consul = str(resource("playbooks", "consul.yml"))
        run_ansible(cluster, "ansible-playbook", "--check", consul, strategy="mitogen_linear")
        assert changes(cluster.run("bootstrap").stdout) == 0
        play_output = cluster.run("play", str(PLAYBOOKS[1])).stdout
        assert set(re.findall(r"changed=(\d+)", play_output)) == {"0"}
        assert not any(cluster.verify().values())
        deadline = time.monotonic() + HEALTH_TIMEOUT  # for Prometheus's first scrape
        while (status := cluster.run("monitoring", "status", expect=None)).returncode:
            assert time.monotonic() < deadline, status.stdout + status.stderr
            time.sleep(3)
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


def test_the_oldest_ansible_forms_consul_from_the_swarms_groups(tmp_path: Path) -> None:
    cluster = CommandLine(tmp_path, f"t{uuid.uuid4().hex[:6]}")
    up = ("up", "--managers", "1", "--driver", "docker", "--no-install")
    inventory = tmp_path / "production" / "hosts.yml"
    run = partial(
        run_ansible,
        cluster,
        strategy="mitogen_linear",
        inventory=inventory,
        find_program=ansible_venv.oldest_for_collection,
    )
    distributions.install_archive(tmp_path / "ansible")
    try:
        cluster.run(*up, "--nodes", "1", "--image", image_with_docker())
        cluster.run(*up, "--nodes", "2", "--release", "bookworm")
        settings = {**SOFTWARE, "consul_dns": True, "docker_python_sdk": True}
        settings |= {"monitoring": True, "monitoring_host": cluster.node(1)}
        (cluster.state / "group_vars" / "all" / "own.yml").write_text(json.dumps(settings))
        shutil.copytree(cluster.state / "group_vars", inventory.with_name("group_vars"))
        document = yaml.safe_load((cluster.state / "inventory.yml").read_text())
        groups = document["all"]["children"]
        del groups["consul_servers"], groups["consul_clients"]
        # A play that selects this host fails, because nothing listens on its port.
        groups["bastions"] = {"hosts": {"jump": {"ansible_host": "127.0.0.1", "ansible_port": 9}}}
        inventory.write_text(yaml.safe_dump(document))

        run("ansible", "!jump", *INSTALL_PYTHON_APT, strategy="linear")
        output = run("ansible-playbook", "provision.cluster.site", "provision.cluster.monitoring")
        assert "[jump]" not in output
        output = run("ansible-playbook", "--check", "provision.cluster.site")
        assert re.findall(r"changed=(\d+)", output) == ["0", "0"]
        assert changes(cluster.run("bootstrap").stdout) == 0
        assert not any(cluster.verify().values())
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)
