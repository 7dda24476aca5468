"""A loss needs --delete-volumes with and without a terminal, and a stated disruption nothing."""

import io

import pytest

from provision.cluster.commands.bootstrap.plan import BootstrapSnapshot, plan
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.survey.model import Container, NodeSurvey, Survey, Volume
from provision.cluster.swarm import restart_steps
from tests.declarations import declared

ENDING_TASKS = ["node drain 3", "machine stop 3", "machine kill 3", "machine restart 3", "stop"]


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.fixture
def books(lab):
    """Return a swarm whose service ``books`` has files in an anonymous volume on node 3."""
    lab.create_service("books", "")
    assert lab.running("books")[0].machine is lab[3]
    return lab


@pytest.mark.parametrize("line", ENDING_TASKS)
def test_a_script_loses_an_anonymous_volume_only_with_the_option_of_the_hint(books, line):
    for options in ("", "--yes", "--check --yes"):
        books.refuse(f"{line} {options}", "add --delete-volumes")
    assert "will be deleted: volume" in books.run(f"{line} --delete-volumes")


@pytest.mark.parametrize("has_terminal", [False, True])
@pytest.mark.parametrize("line", [*ENDING_TASKS, "node label 3 disk=ssd", "node upgrade"])
def test_a_disruption_that_the_command_names_needs_no_answer(lab, monkeypatch, line, has_terminal):
    lab.create_service("web")
    lab[3].write("updates", "kernel")
    monkeypatch.setattr("sys.stdin", Terminal() if has_terminal else io.StringIO())
    assert "[y/N]" not in lab.run(line)


def test_forcing_new_certificates_gives_up_no_volume(lab, monkeypatch):
    loss = Effect(Verb.DELETE, Kind.VOLUME, "scratch", lab[3].name, loses_data=True)
    monkeypatch.setattr(restart_steps, "of_temporary_containers", lambda *_: [loss])
    lab.refuse("machine regenerate-certs 3 --force", "add --delete-volumes")


def test_a_repair_that_restarts_docker_counts_the_volume_of_a_temporary_container_as_lost():
    node, volume = "lab-node-1", "0" * 64
    container = Container("job", node, volumes=(volume,), is_temporary=True)
    contents = NodeSurvey(
        node, containers=(container,), volumes=(Volume(volume, node, containers=("job",)),)
    )
    snapshot = BootstrapSnapshot({}, restarting=[node], survey=Survey({node: contents}))
    declaration = declared(1, 1, has_consul=False)
    steps = plan(snapshot, declaration, ["swarm"], attempt=None, in_turn=False)
    assert [e.name for step in steps for e in step.effects() if e.loses_data] == [volume]


@pytest.mark.parametrize("line", ["monitoring install", "machine provision 3"])
def test_a_restart_of_docker_needs_an_option_only_for_a_loss(lab, monkeypatch, line):
    loss = Effect(Verb.DELETE, Kind.VOLUME, "scratch", lab[3].name, loses_data=True)
    with monkeypatch.context() as patch:
        patch.setattr(restart_steps, "of_temporary_containers", lambda *_: [loss])
        lab.refuse(line, "add --delete-volumes")
    lab.run(line)
