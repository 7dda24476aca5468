"""Run every command once, on one cluster with data that has to survive all of them.

The long tests in the folders beside this file cover the options and the failures of each command.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
from contextlib import suppress
from functools import partial

import click
import pytest

from provision.cli.app import cli
from provision.machines.store import ClusterStore
from tests.contract.cluster_outputs import DRILL, MONITORING, OF_WEB_EXAMPLE, printed
from tests.contract.promises import assert_outputs_kept
from tests.data_keepers import IMPORT_IMAGE, create_writer, lines_written, writer_node
from tests.dry_runs import ON_REAL_NODES
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.effects import announced
from tests.integration.cluster.existing.servers import PACKAGES, SMALL, command_line
from tests.integration.cluster.networks import clients
from tests.integration.command_line import provision
from tests.software import SOFTWARE
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]

WITHOUT_NODES = {
    *("doc", "doctor", "completion", "consul certificates"),
    *(f"image {name}" for name in ("node", "rm", "prune", "prepare", "box")),
}
ELSEWHERE = {"test": "ci/test_throwaway.py", "image bake": "make node-image"}
executed, compared = [], set()


class Lab(CommandLine):
    def run(self, *arguments, **options):
        """Run a command. If the simulator cannot, compare its first run with a dry run."""
        executed.append(line := " ".join(arguments))
        run = partial(super().run, *arguments, **options)
        names = {name for name in ON_REAL_NODES - compared if f"{line} ".startswith(f"{name} ")}
        if not names or "--check" in arguments:
            return run()
        compared.update(names)
        with announced(self, lambda: run("--check").stdout):
            return run()

    def __call__(self, line, *more, **options):
        """Run a command line in which @2 is the name of node 2, and return its output."""
        words = line.replace("@", f"{self.cluster}-node-").split()
        return self.run(*words, *more, **options).stdout.strip()

    def row(self, number):
        return next(r for r in json.loads(self("node ls --json")) if r["name"] == self.node(number))

    def page(self, command, path):
        """Return a page through the tunnel of a command."""
        executed.append(command)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]

        def read():
            with suppress(OSError):
                return clients.get(f"http://127.0.0.1:{port}{path}")

        words = f"-m provision --cluster {self.cluster} {command} --port {port}".split()
        with subprocess.Popen([sys.executable, *words], cwd=self.folder) as process:
            try:
                return eventually(read, f"{command} serves {path}", timeout=90)
            finally:
                process.terminate()

    def assert_has_its_data(self):
        assert self("consul kv get kept") == "yes"
        assert self.on(1, "docker config ls --format '{{.Name}}' -f name=kept") == "kept\n"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("workspace")
    lab = Lab(folder, command_line(folder).cluster)
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("XDG_STATE_HOME", str(folder / "user"))  # `use` writes there.
        environment.setenv("PROVISION_PASSPHRASE", "only for this scenario")
        environment.setenv("XDG_DATA_HOME", str(folder / "data"))
        environment.setenv("RESTIC_CACHE_DIR", str(folder / "cache"))
        try:
            lab("up --nodes 3", *SMALL)
            lab("bootstrap")
            lab("consul kv put kept yes")
            lab.on(1, "echo yes | docker config create kept -")
            yield lab
        finally:
            lab("down --yes", expect=None)


def test_a_drill_passes(lab):
    (lab.state / "group_vars/all/drills.yml").write_text("drills: allowed\n")
    assert_outputs_kept(printed(lab.run, lab.cluster, (DRILL,)), lab.cluster)


def test_a_node_is_demoted_and_removed(lab):
    lab("node demote 3 --force")
    assert lab.row(3)["swarm"] == "worker"
    lab("node remove 3 --yes")
    assert lab.nodes == [lab.node(1), lab.node(2)]


def test_both_quorums_are_recovered(lab):
    lab.on(2, "systemctl kill -s KILL consul; systemctl stop consul docker.socket docker")
    lab.on(2, "rm -rf /var/lib/consul/*")
    lab("recover swarm --yes")
    lab("recover consul --yes")
    lab.on(2, "systemctl start docker")
    lab("recover manager 2 --yes")
    lab("bootstrap")
    lab("node demote 2 --force")
    lab.assert_has_its_data()


def test_labels_and_availability_change(lab):
    lab("node label 2 disk=ssd")
    for command, availability in (("pause", "pause"), ("drain", "drain"), ("activate", "active")):
        lab(f"node {command} 2")
        assert lab.row(2)["availability"] == availability
    assert lab.row(2)["labels"] == {"disk": "ssd"}


def test_a_volume_survives_a_stop_and_the_replacement_of_its_node(lab):
    manager, worker = partial(lab.on, 1), partial(lab.on, 2)
    lab("run all -m shell -a", IMPORT_IMAGE)
    lab("node pause 1")
    create_writer(manager, "db")
    eventually(lambda: lines_written(worker, "db"), "db writes")
    lab("node activate 1")
    worker("echo yes > /var/lib/docker/volumes/db_data/_data/kept")
    lab("stop")
    lab("start")
    assert "--delete-volumes" in lab.run("node", "remove", "2", "--yes", expect=2).stderr
    lab("node replace 2 --yes")
    assert eventually(lambda: writer_node(manager, "db"), "db runs") == lab.node(2)
    assert worker("cat /var/lib/docker/volumes/db_data/_data/kept") == "yes\n"


def test_a_service_moves_with_its_data_and_is_restored(lab):
    kept = "/var/lib/docker/volumes/db_data/_data/kept"
    lab("cluster backup")
    assert json.loads(lab("cluster backups --json"))[0]["services"] == ["db"]
    lab("cluster home db --move")
    assert lab.on(1, f"cat {kept}; rm {kept}") == "yes\n"
    lab("cluster restore --volume db_data --yes")
    assert lab.on(1, f"cat {kept}") == "yes\n"


def test_dry_runs_change_nothing(lab):
    def snapshot():
        files = {
            p: p.read_bytes() for p in lab.state.rglob("*") if p.is_file() and p.name != "lock"
        }
        return files, lab("node ls --json"), lab.on(1, "docker ps -q; docker service inspect db")

    before = snapshot()
    # These use the real driver or playbooks. The simulator covers the other commands.
    for line in ("up --nodes 1", "down", "node replace 2", "drill restore"):
        assert lab(f"{line} --check").endswith("dry run: nothing was changed")
    for option, reason in (
        ("--memory 99999999", "this host has"),
        ("--image provision-absent:1", "has no image"),
    ):
        words = f"machine create --driver docker {option} {lab.cluster}-extra".split()
        for check in (["--check"], []):
            assert reason in lab.run(*words, *check, expect=2).stderr
    assert snapshot() == before
    lab("docker service rm db")


def test_a_node_is_promoted_and_the_cluster_shrinks(lab):
    lab("node promote 2")
    assert lab.row(2)["swarm"] == "manager"
    lab("node remove 2 --force --yes --delete-volumes")
    assert "nothing would change" in lab("plan")


def test_commands_describe_and_reach_a_node(lab, monkeypatch):
    address = lab("machine ip @1")
    for line in ("env @1", "consul env", "explain @1 ansible_host", "machine ls"):
        assert address in lab(line), line
    for name in ("env", "config", "url", "inspect"):
        assert address in lab(f"machine {name} @1"), name
    assert lab("machine version @1") == lab("docker info -f {{.ServerVersion}}")
    assert lab.cluster in lab(f"use {lab.cluster}") and lab.cluster in lab("ls")
    assert "provision-baked" in lab("image ls")
    assert "Consul" in lab.page("consul ui", "/ui/")
    monkeypatch.setenv("DOCKER_HOST", lab("machine url @1"))
    assert lab("machine active") == lab.node(1)


def test_files_and_playbooks_reach_a_node(lab, tmp_path):
    lab(f"init {lab.cluster} --join --with playbook")
    (lab.folder / "provision.yaml").unlink()
    lab("play site.yml")
    lab("scp @1:/etc/motd motd")
    lab("machine scp motd @1:/root/motd")
    assert lab("ssh 1 cat /etc/motd") == lab("machine ssh @1 cat /root/motd")


def test_a_folder_of_a_node_is_mounted_if_the_user_may_use_fuse(lab, tmp_path):
    if not os.access("/dev/fuse", os.W_OK):  # machine/test_mount.py covers the mount as root.
        result = lab.run("machine", "mount", f"{lab.node(1)}:/root", str(tmp_path), expect=1)
        assert "fuse" in result.stderr
        return
    lab(f"machine mount @1:/root {tmp_path}")
    try:
        assert lab.node(1) in (tmp_path / "motd").read_text()
    finally:
        lab(f"machine mount -u @1:/root {tmp_path}")


def test_backups_are_restored(lab):
    lab("consul backup consul.snap")
    lab("swarm backup swarm.tar.gz")
    lab("consul kv delete kept")
    lab("consul restore --yes consul.snap")
    lab.on(1, "docker swarm leave --force")
    lab("swarm restore --yes swarm.tar.gz")
    lab.assert_has_its_data()


def test_secrets_are_rotated(lab):
    for rotate, show in (
        ("swarm rotate-tokens", "swarm tokens --show"),
        ("swarm rotate-ca", "swarm tokens --show"),
        ("consul rotate gossip", "consul keyring -list"),
    ):
        before = lab(show)
        lab(rotate)
        assert lab(show) != before, rotate


def test_a_locked_manager_is_unlocked(lab):
    lab("swarm autolock on")
    assert lab("swarm unlock-key --show").startswith("SWMKEY")
    lab.on(1, "systemctl reset-failed docker; systemctl restart docker")
    assert "unlocked" in lab("swarm unlock")
    lab("swarm autolock off")


def test_access_is_granted_and_revoked(lab, tmp_path):
    lab("cluster grant ann")
    lab(f"cluster export --for ann {tmp_path}/access")
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("PROVISION_DIR", str(tmp_path / "ann"))
        lab(f"cluster import {tmp_path}/access")
        assert lab("ssh 1 hostname") == lab.node(1)
    assert "ann" in lab("cluster grants")
    lab("cluster revoke ann --no-rotate")
    as_ann = {"folder": tmp_path, "env": {"PROVISION_DIR": str(tmp_path / "ann")}}
    provision("--cluster", lab.cluster, "ssh", "1", "true", expect=255, **as_ann)


def test_a_lost_state_is_reclaimed(lab):
    shutil.rmtree(lab.state)
    lab("cluster reclaim --yes", *PACKAGES)
    lab.assert_has_its_data()


def test_images_and_stacks_are_deployed(lab):
    image = "127.0.0.1:1/idle:1"
    lab(f"image pack {image} --deb busybox-static -o idle.tar --entrypoint /bin/busybox")
    assert "1 loaded" in lab("image push idle.tar")
    service = {"image": image, "command": "sleep 1d", "stop_grace_period": "1s"}
    service["volumes"] = ["/srv:/data"]
    service["deploy"] = {"endpoint_mode": "dnsrr"}
    (lab.folder / "compose.yaml").write_text(json.dumps({"services": {"idle": service}}))
    assert "has its home" in lab("deploy stack shop")
    assert "current" in lab("deploy releases shop")
    assert "running release 1" in lab("deploy rollback shop --to 1")
    assert "removed 0 images" in lab("deploy prune shop")
    assert "inside" in lab("deploy exec idle /bin/busybox echo inside")
    lab("deploy example web")
    assert lab("docker service ls --format {{.Replicas}}").split() == ["1/1", "1/1"]
    assert_outputs_kept(printed(lab.run, lab.cluster, OF_WEB_EXAMPLE), lab.cluster)
    lab("deploy rm --yes shop web")
    lab("image registry")
    assert "idle" in lab("image push --registry idle.tar")


def test_monitoring_finds_its_targets(lab):
    lab("monitoring install 1")
    assert_outputs_kept(
        printed(partial(lab.run, expect=None), lab.cluster, (MONITORING,)), lab.cluster
    )
    assert "activeTargets" in lab.page("monitoring ui", "/api/v1/targets")


def test_upgrades_leave_a_verified_cluster(lab):
    lab("swarm upgrade")
    lab(f"scp @1:{lab.on(1, 'command -v consul')} consul")
    lab("consul upgrade --file consul")
    lab.wait_until_healthy()
    (lab.folder / "own.yml").write_text(
        "[{hosts: all, tasks: [{command: touch /run/reboot-required}]}]"
    )
    assert "rebooting" in lab("node upgrade 1 --yes --playbook own.yml")
    lab.wait_until_healthy()
    assert not any(lab.verify().values())
    lab.assert_has_its_data()
    lab("down --yes")
    assert not lab.state.exists()


def test_a_single_machine_goes_through_its_life(lab):
    name = f"{lab.cluster}-solo"
    store = ClusterStore(lab.folder / ".provision", lab.cluster)  # There is no option -e.
    store.write_file(store.secrets.with_name("software.yml"), json.dumps(SOFTWARE))
    lab(f"machine create --driver docker {name}")
    for command, state in (
        ("kill", "Stopped"),
        ("start", "Running"),
        ("provision", "Running"),
        ("regenerate-certs --force", "Running"),
        ("upgrade", "Running"),
        ("restart", "Running"),
        ("stop", "Stopped"),
    ):
        lab(f"machine {command} {name}")
        assert lab(f"machine status {name}") == state
    lab(f"machine rm --yes {name}")
    assert name not in subprocess.check_output(["docker", "ps", "--all"], text=True)


def commands(group):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if command.hidden:
            continue
        if isinstance(command, click.Group):
            yield from (f"{name} {subcommand}" for subcommand in commands(command))
        else:
            yield name


def test_no_command_is_left_out():
    missing = {c for c in commands(cli) if not any(f"{e} ".startswith(f"{c} ") for e in executed)}
    assert missing == {*WITHOUT_NODES, *ELSEWHERE}
    assert compared == ON_REAL_NODES
