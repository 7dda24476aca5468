"""Patch and reboot three managers with autolock, from an apt repository on each node."""

import os
import signal
import subprocess
import sys

import pytest

from provision.runner.actions.reboot import BOOT_ID
from tests.integration.cluster.conftest import CommandLine
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(3600),  # The first test also creates the nodes of three releases.
]

NODES = (1, 2, 3)
# offer NAME VERSION [POSTINST] publishes an empty package.
OFFER = r"""set -e; umask 022; mkdir -p /srv/updates; cd /srv/updates
offer() {
    mkdir -p $1/DEBIAN
    printf 'Package: %s\nVersion: %s\nArchitecture: all\n' $1 $2 > $1/DEBIAN/control
    printf 'Maintainer: test\nDescription: test\n' >> $1/DEBIAN/control
    printf '#!/bin/sh\n%s\n' "$3" > $1/DEBIAN/postinst
    chmod 755 $1/DEBIAN/postinst
    file=$1_$2.deb
    dpkg-deb --build $1 $file
    cat $1/DEBIAN/control >> Packages
    printf 'Filename: ./%s\nSize: %s\n' $file $(stat -c %s $file) >> Packages
    printf 'SHA256: %s\n\n' $(sha256sum $file | cut -c1-64) >> Packages
}
"""
SOURCES = """
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/updates ./' > /etc/apt/sources.list
offer patched 1; offer held 1; dpkg -i patched_1.deb held_1.deb; apt-mark hold held
for name in held docker.io docker-ce containerd containerd.io runc consul; do offer $name 999; done
"""
REBOOT = "touch /run/reboot-required"
VERSION = "dpkg-query -W -f '${Version} ${db:Status-Status}' patched"


def everywhere(cluster: CommandLine, command: str) -> list[str]:
    return [cluster.on(number, command).strip() for number in NODES]


def starts(cluster: CommandLine, service: str) -> list[int]:
    """Return how many starts the data of a service's container shows, for each node."""
    script = f"for c in $(docker ps -qf name={service}); do docker exec $c cat /data/log; done"
    return [len(text.split()) for text in everywhere(cluster, script)]


def test_all_nodes_are_patched_and_rebooted_and_keep_their_data(cluster: CommandLine) -> None:
    cluster.run("swarm", "autolock", "on")
    cluster.run("consul", "kv", "put", "shop/key", "precious")
    for name, mount in (("named", "src=db,dst=/data"), ("anonymous", "dst=/data")):
        options = f"--name {name} --mount {mount} --no-resolve-image --stop-grace-period 1s"
        script = "echo started >> /data/log; exec sleep 99999"
        cluster.on(1, f"docker service create -q {options} provision/probe:1 sh -c '{script}'")
    before = {name: starts(cluster, name) for name in ("named", "anonymous")}
    everywhere(cluster, f"{OFFER}{SOURCES}offer patched 2 '{REBOOT}'")
    boots, holds = everywhere(cluster, BOOT_ID), everywhere(cluster, "apt-mark showhold")

    plan = cluster.run("node", "upgrade", "--check").stdout
    assert plan.count(": patched 1 -> 2\n") == 3
    assert "will restart: service named" in plan
    assert everywhere(cluster, VERSION) == ["1 installed"] * 3

    cluster.run("node", "upgrade", "--yes", timeout=1500)
    assert everywhere(cluster, VERSION) == ["2 installed"] * 3
    assert not set(boots) & set(everywhere(cluster, BOOT_ID))
    assert "999" not in " ".join(everywhere(cluster, "dpkg-query -W")).split()
    assert everywhere(cluster, "apt-mark showhold") == holds
    for name, counts in before.items():
        assert (sum(counts), starts(cluster, name)) == (1, [2 * count for count in counts])
    assert cluster.run("consul", "kv", "get", "shop/key").stdout.strip() == "precious"
    assert "no updates" in cluster.run("node", "upgrade").stdout


def test_an_upgrade_that_was_killed_during_dpkg_continues(cluster: CommandLine) -> None:
    postinst = f"touch /run/began; until [ -e /run/continue ]; do sleep 1; done; {REBOOT}"
    cluster.on(2, f"{OFFER}offer patched 3 '{postinst}'")
    boots, holds = everywhere(cluster, BOOT_ID), cluster.on(2, "apt-mark showhold")
    command = [sys.executable, "-m", "provision", "--cluster", cluster.cluster, "node", "upgrade"]
    with subprocess.Popen([*command, "--yes"], cwd=cluster.folder, process_group=0) as process:
        try:
            eventually(
                lambda: cluster.on(2, "ls /run/began", check=False), "dpkg runs", timeout=300
            )
        finally:
            os.killpg(process.pid, signal.SIGKILL)
    assert cluster.on(2, "apt-mark showhold; touch /run/continue") == holds
    eventually(lambda: cluster.on(2, VERSION) == "3 installed", "dpkg has finished by itself")

    cluster.run("node", "upgrade", "--yes")
    assert [boot in boots for boot in everywhere(cluster, BOOT_ID)] == [True, False, True]
    cluster.wait_until_healthy()


def test_a_playbook_may_reboot_its_drained_node(cluster: CommandLine) -> None:
    query = "docker node inspect --pretty self | grep -q 'Availability:.*Drain'"
    tasks = f'[{{shell: "{query}"}}, {{reboot: {{}}}}]'
    (cluster.folder / "own.yml").write_text(f"[{{hosts: all, become: true, tasks: {tasks}}}]")
    boots = everywhere(cluster, BOOT_ID)
    cluster.run("node", "upgrade", "3", "--playbook", "own.yml", "--yes")
    assert [boot in boots for boot in everywhere(cluster, BOOT_ID)] == [True, True, False]
    cluster.wait_until_healthy()


def test_a_node_returns_after_a_playbook_that_fails_with_its_programs_stopped(cluster):
    tasks = "[{shell: systemctl stop docker.socket docker consul; false}]"
    (cluster.folder / "own.yml").write_text(f"[{{hosts: all, become: true, tasks: {tasks}}}]")
    result = cluster.run("node", "upgrade", "3", "--playbook", "own.yml", "--yes", expect=1)
    assert f"for these nodes: {cluster.node(3)}" in result.stderr
    cluster.wait_until_healthy()
