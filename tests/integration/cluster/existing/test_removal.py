"""Commands that remove a node name what it holds, and never lose data that is in use."""

import json
from collections.abc import Iterator
from functools import partial

import pytest

from tests import data_keepers
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import created_cluster
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]

SHRINK = ("up", "--nodes", "1", "--yes", "--timeout", "10")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Return a manager, and a worker to which the service db is pinned."""
    with created_cluster(tmp_path_factory.mktemp("lab"), "--nodes", "2", "--no-consul") as lab:
        lab.on(2, "mkdir /srv/files && touch /srv/files/precious && docker volume create spare")
        data_keepers.create_writer(
            partial(lab.on, 1),
            "db",
            *("--constraint", f"node.hostname == {lab.node(2)}"),
            *("--mount", "type=bind,source=/srv/files,target=/files"),
            *("--mount", "type=bind,source=/var/run/docker.sock,target=/docker.sock"),
        )
        eventually(lambda: data_keepers.lines_written(partial(lab.on, 2), "db"), "db writes")
        yield lab


def refusal(lab: CommandLine, *arguments: str) -> str:
    result = lab.run(*arguments, expect=2)
    assert "nothing was changed" in result.stderr
    return result.stdout + result.stderr


def effects(lab: CommandLine) -> set[tuple[str, str, str, bool]]:
    # The effects are listed whether or not `up` could remove the node in its present state.
    result = lab.run("plan", "--nodes", "1", "--no-install", "--json", expect=None)
    plan = json.loads(result.stdout)
    return {(e["effect"], e["kind"], e["name"], e["loses_data"]) for e in plan["effects"]}


def test_a_pinned_service_is_refused_every_time_and_keeps_running(lab: CommandLine) -> None:
    state = (lab.state / "state.json").read_bytes()
    for command in (
        ("plan", "--nodes", "1"),
        SHRINK,
        SHRINK,
        (*SHRINK, "--delete-volumes"),
        ("node", "remove", "2", "--yes", "--force"),
    ):
        text = refusal(lab, *command)
        assert f"service db can run only on {lab.node(2)}" in text
        assert "db_data" in text
    assert data_keepers.writer_node(partial(lab.on, 1), "db") == lab.node(2)
    assert len(data_keepers.volume_file(partial(lab.on, 2), "db_data", "starts").split()) == 1
    assert (lab.state / "state.json").read_bytes() == state


def test_a_drain_does_not_change_the_verdict(lab: CommandLine) -> None:
    lab.run("node", "drain", "2", "--no-wait")
    eventually(lambda: not lab.on(2, "docker ps --quiet"), "db has stopped")
    lab.on(2, "docker container prune --force")
    text = refusal(lab, *SHRINK)
    assert "service db can run only on" in text
    assert "db_data" in text


def test_a_plan_names_volumes_folders_and_containers(lab: CommandLine) -> None:
    lab.on(1, "docker service scale --detach db=0")
    lab.on(2, f"docker create --name tool --volume /cache {data_keepers.IMAGE}")
    anonymous = lab.on(2, "docker inspect --format '{{(index .Mounts 0).Name}}' tool").strip()
    assert effects(lab) == {
        ("delete", "volume", "db_data", True),
        ("delete", "folder", "/srv/files", True),
        ("delete", "volume", anonymous, True),
        ("delete", "volume", "spare", False),
        ("delete", "container", "tool", False),
    }


@pytest.mark.parametrize(
    "command",
    [
        SHRINK,
        ("node", "remove", "2"),
        ("node", "remove", "2", "--yes"),
        ("machine", "rm", "-f", "2"),
    ],
)
def test_yes_does_not_approve_the_loss_of_a_volume(
    lab: CommandLine, command: tuple[str, ...]
) -> None:
    text = refusal(lab, *command)
    assert f"volume db_data on {lab.node(2)} (used by service db)" in text
    assert "--delete-volumes" in text


def test_a_stopped_engine_or_machine_is_not_taken_for_empty(lab: CommandLine) -> None:
    expected = effects(lab)
    lab.on(2, "systemctl stop docker.service")
    assert effects(lab) == expected
    assert not lab.on(2, "pidof dockerd", check=False), "the survey has started Docker"
    lab.run("machine", "stop", "2")
    assert effects(lab) == expected
    assert "volume db_data" in refusal(lab, "machine", "rm", "--yes", "2")


def test_the_option_approves_the_loss(lab: CommandLine) -> None:
    result = lab.run(*SHRINK, "--delete-volumes", "--no-install")
    assert f"will be deleted: volume db_data on {lab.node(2)}" in result.stdout
    assert lab.nodes == [lab.node(1)]


def test_a_stopped_machine_without_data_needs_no_option(lab: CommandLine) -> None:
    lab.run("machine", "stop", "1")
    assert "removed" in lab.run("machine", "rm", "--yes", "1").stdout
