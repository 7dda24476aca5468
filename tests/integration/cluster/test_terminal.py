"""Run the three commands on a terminal, from a cold cache and without an image registry.

Each long step is first interrupted with Ctrl-C. The tests share a cluster and depend on their
order.
"""

import json
import sys
import uuid

import docker
import pytest

from provision.errors import EXIT_ABORTED
from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from tests.integration.backup_password import password_file
from tests.integration.cluster.conftest import CommandLine
from tests.software import SOFTWARE
from tests.terminal import CTRL_C, on_terminal

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1800),
]

UP = "up --nodes 3 --cpus 2 --memory 2048"
RUNNING = r"[\u2800-\u28ff] +"  # the spinner before a phase
YES_OR_NO = r"\[[yY]/[nN]\]"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = CommandLine(tmp_path_factory.mktemp("workspace"), f"y{uuid.uuid4().hex[:6]}")
    (cluster.folder / ".provision").mkdir(mode=0o700)
    project = {"name": cluster.cluster, "driver": "docker", "variables": SOFTWARE}
    (cluster.folder / "provision.yaml").write_text(json.dumps(project))
    with pytest.MonkeyPatch.context() as environment:
        # The registry is part of the images' names, so none of them exists yet.
        environment.setenv("PROVISION_REGISTRY", f"127.0.0.1:1/{cluster.cluster}")
        try:
            yield cluster
        finally:
            cluster.run("down", "--yes", expect=None)
            images, base = docker.from_env().images, NodeImages(Engine()).name(None)
            baked = images.list(filters={"label": f"provision.baked.base={base}"})
            for image in (*baked, *images.list(base)):
                images.remove(image.tags[0])


def typed(cluster, command):
    words = command.format(node=cluster.node(3)).split()
    return on_terminal([sys.executable, "-m", "provision", *words], cluster.folder)


@pytest.mark.parametrize(
    ("command", "step"),
    [
        (UP, "reading the package lists"),
        (UP, "installing essential packages"),
        (UP, "installing the other packages"),
        (UP, "importing the image"),
        (UP, "Install the packages"),
        (UP, "saving the result"),
        (UP, f"{RUNNING}Machines"),
        (UP, f"{RUNNING}Docker"),
        (UP, None),
        ("bootstrap swarm", f"{RUNNING}Consul"),
        ("bootstrap swarm", f"{RUNNING}Swarm .*Join"),
        ("bootstrap swarm", None),
        ("verify", RUNNING),
        ("verify", None),
    ],
)
def test_ctrl_c_ends_a_step_and_the_same_command_continues(cluster, command, step):
    with typed(cluster, command) as terminal:
        if step:
            terminal.wait_for(step)
            terminal.type(CTRL_C)
        output = terminal.finish(EXIT_ABORTED if step else 0)
    assert "Traceback" not in output
    assert ("run the same command again to continue" in output) == bool(step)


@pytest.fixture(scope="module")
def backups(cluster):
    cluster.run("consul", "backup", "consul.snap", "--password-file", password_file(cluster.folder))


@pytest.mark.usefixtures("backups")
@pytest.mark.parametrize(
    ("command", "keys"),
    [
        ("down", "\n"),
        ("down", CTRL_C),
        ("up --nodes 2 --managers 1", "n\n"),
        ("node remove --force {node}", "n\n"),
        ("node replace {node}", CTRL_C),
        ("machine regenerate-certs {node}", "n\n"),
        ("consul restore consul.snap --password-file backup.password", "n\n"),
        ("deploy rm shop", "\x04"),
    ],
)
def test_a_question_stays_visible_and_a_refusal_changes_nothing(cluster, command, keys):
    state = (cluster.state / "inventory.yml").read_text()
    with typed(cluster, command) as terminal:
        terminal.answer(YES_OR_NO, keys)
        terminal.finish(EXIT_ABORTED)
    assert (cluster.state / "inventory.yml").read_text() == state


def test_machine_rm_asks_about_a_node_outside_the_swarm(cluster):
    assert "install Docker" in cluster.run("up", "--nodes", "4", "--no-install").stdout
    for keys, code in (("n\n", EXIT_ABORTED), ("y\n", 0)):
        with typed(cluster, f"machine rm {cluster.node(4)}") as terminal:
            terminal.answer(YES_OR_NO, keys)
            terminal.finish(code)
        assert (cluster.node(4) in cluster.run("machine", "ls", "-q").stdout) == bool(code)
    cluster.run("up", "--nodes", "3", "--yes")


def test_a_question_is_visible_if_the_output_goes_to_a_file(cluster):
    command = ["sh", "-c", '"$0" -m provision down >log', sys.executable]
    with on_terminal(command, cluster.folder) as terminal:
        terminal.wait_for(YES_OR_NO, timeout=120)
        terminal.type("n\n")
        terminal.finish(EXIT_ABORTED)


def test_a_passphrase_is_not_shown(cluster):
    with typed(cluster, "cluster export access.bin") as terminal:
        terminal.answer("Passphrase", "five words make it long\n")
        terminal.answer("Repeat", "five words make it long\n")
        assert "five words" not in terminal.finish()


def test_ssh_gets_the_keyboard(cluster):
    with typed(cluster, "ssh 1") as terminal:
        terminal.wait_for("# $")
        terminal.type("exit 7\n")
        terminal.finish(7)


def test_yes_removes_the_cluster(cluster):
    cluster.wait_until_healthy()
    with typed(cluster, "down") as terminal:
        terminal.answer(YES_OR_NO, "y\n")
        terminal.finish()
    assert not cluster.state.exists()
