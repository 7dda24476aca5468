"""Commands name what they stop and delete, even if it appears after their plan."""

import io

import pytest

from provision.cli.app import EXIT_ABORTED
from provision.cluster.credentials.docker_tls import TlsFiles
from provision.cluster.model.changes import Effect
from provision.cluster.swarm import restart_steps
from tests.simulator.lab import DB


@pytest.fixture
def terminal(monkeypatch):
    """Return a function that makes standard input a terminal, and calls another at a question."""

    def attach(answer, meanwhile=lambda: None):
        class Terminal(io.StringIO):
            def isatty(self):
                return True

            def readline(self):
                monkeypatch.setattr("sys.stdin", io.StringIO())
                meanwhile()
                return f"{answer}\n"

        monkeypatch.setattr("sys.stdin", Terminal())

    return attach


@pytest.mark.parametrize(
    "line", ["machine stop 3", "machine kill 3", "machine restart 3", "stop", "node drain 3"]
)
def test_a_terminal_is_asked_before_a_task_loses_its_anonymous_volume(lab, terminal, line):
    lab.create_service("plain", "")
    terminal("n")
    lab.refuse(line, "This deletes data for good: volume", EXIT_ABORTED)


@pytest.mark.parametrize("has_terminal", [True, False])
@pytest.mark.parametrize(
    "line", ["stop", "machine stop 3", "node drain 3", "machine regenerate-certs 3"]
)
def test_yes_does_not_replace_delete_volumes(lab, terminal, monkeypatch, line, has_terminal):
    loss = Effect("delete", "volume", "temporary", lab[3].name, loses_data=True)
    monkeypatch.setattr(restart_steps, "of_temporary_containers", lambda *_: [loss])
    lab.create_service("plain", "")
    if has_terminal:
        terminal("n")
    lab.refuse(f"{line} --yes --check", "add --delete-volumes")
    lab.refuse(f"{line} --yes", "add --delete-volumes")
    lab.run(f"{line} --yes --delete-volumes")


def test_a_server_does_not_keep_the_anonymous_volume_of_a_task(unformed):
    unformed.form(driver="static")
    unformed.create_service("plain", "")
    unformed.refuse("node remove 3 --yes", "--delete-volumes")
    assert "will be deleted: volume" in unformed.run("down --check")
    unformed.refuse("machine stop 3 --check", "did not create this server")


def test_a_drain_names_every_service(lab):
    here = {"placement": {"constraints": ["node.hostname==lab-node-3"]}}
    lab.create_service("web")
    lab.deploy(
        bound={"image": "web:1", "deploy": here},
        everywhere={"image": "web:1", "deploy": {"mode": "global"}},
    )
    output = lab.run("node drain 3 --check")
    for line in ("move: service web", "stop: service shop_bound", "stop: service shop_everywhere"):
        assert f"will {line} on lab-node-3" in output


@pytest.mark.parametrize(
    ("constraint", "line"),
    [("node.labels.disk==ssd", "label 3 --remove disk"), ("node.role==worker", "promote 3")],
)
def test_a_service_whose_constraint_no_longer_holds_is_named(lab, constraint, line):
    lab[3].entry["Labels"]["disk"] = "ssd"
    placement = {"constraints": [constraint, "node.hostname==lab-node-3"]}
    lab.deploy(web={"image": "web:1", "deploy": {"placement": placement}})
    assert "will stop: service shop_web" in lab.run(f"node {line} --check")
    assert "shop_web" not in lab.run("node label 3 rack=7 --check")


def test_a_home_that_is_made_during_the_question_stays(lab, terminal):
    lab[2].path("data").mkdir(parents=True)
    terminal("y", lambda: lab.deploy(db=DB))
    assert "has changed since the plan" in lab.run("node remove 2", 2)
    assert lab.place("shop_db") == 2


@pytest.mark.parametrize("line", ["node remove 3", "node replace 3", "up --nodes 2"])
@pytest.mark.parametrize("event", ["docker_node .*'drain'", "docker_swarm .*'remove'"])
def test_a_volume_that_docker_creates_in_mid_run_stays(lab, line, event):
    with lab.at(event, lambda: lab[3].start("late", "new")):
        assert "volume new on lab-node-3" in lab.run(f"{line} --yes", 2)
    assert lab[3].rows("new")
    assert bool(lab[3].swarm) == ("drain" in event)


@pytest.mark.parametrize("line", ["node remove 2 --move-data", "node replace 2"])
def test_a_volume_that_gets_a_new_writer_after_its_copy_stays(shop, line):
    with shop.at("docker_swarm .*'remove'", lambda: shop[2].start("late", "data")):
        assert "volume data on lab-node-2" in shop.run(f"{line} --yes", 2)
    assert shop[2].rows("data") == shop.written["data"]


def test_a_task_that_starts_before_the_drain_keeps_its_anonymous_volume(lab):
    lab[3].put("files", "row")
    with lab.at("touch .*provision-replacing", lambda: lab.create_service("late", "")):
        assert "did not drain" in lab.run("node replace 3 --yes", 2)
    assert lab.place("late") == 3


def test_a_container_that_starts_before_the_stop_keeps_its_anonymous_volume(lab, terminal):
    lab.create_service("plain", "data")
    terminal("y")

    def start():
        lab[3].start("late", "a" * 64).labels["com.docker.swarm.service.name"] = "late"

    with lab.at("POST /services/.*/update", start):
        assert "did not stop" in lab.run("machine stop 3", 2)
    assert lab[3].is_on


def test_only_the_plan_of_a_removal_surveys_the_other_workers(lab):
    lab.run("node remove 3 --yes")
    later = lab.events[lab.events.index(lab.seen("docker_node .*'drain'")[0]) :]
    assert "lab-node-3 GET /volumes" in later
    assert "lab-node-2 GET /volumes" not in later


def test_new_certificates_name_every_engine_that_restarts(lab):
    line, files = "machine regenerate-certs 2 --force", TlsFiles.of(lab.store)
    lab.run(line)
    lab[3].start("plain", "rows")
    assert "lab-node-3" not in lab.run(f"{line} --check")
    files.server("lab-node-3")[0].unlink()
    assert "will restart: container plain on lab-node-3" in lab.run(f"{line} --check")
    files.authority[1].unlink()
    lab.refuse(f"{line} --check", "key of the certificate authority")
