"""The docker_stack action reads compose files on the node and deploys them."""

import base64
import json
import tempfile
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.access import homes
from provision.access.view import ClusterView
from provision.agent.docker.connection import connect
from provision.agent.modules.docker_stack import SPEC
from provision.agent.task import ModuleTask
from provision.cluster.steps.caller import Caller, calling
from provision.errors import TaskFailed
from provision.stacks import commands, executor
from provision.stacks.project import read_stack
from provision.stacks.request import DeployOptions
from tests.unit.agent.docker.fake_engine import FakeEngine
from tests.unit.compose.support import web
from tests.unit.fake_nodes import FakeNodes
from tests.unit.runner.harness import Project, Recorded

FILE = """
services:
  web: {image: "i:${TAG}", secrets: [pw], restart: always}
secrets: {pw: {file: pw.txt}}
"""


@pytest.fixture
def engine() -> Iterator[Any]:
    with tempfile.TemporaryDirectory() as folder:  # the path of a socket has at most 107 bytes
        fake = FakeEngine(Path(folder) / "engine.sock")
        swarm = {"LocalNodeState": "active", "ControlAvailable": True, "NodeID": "x"}
        fake.answers = {
            ("GET", "/info"): (200, {"Swarm": swarm}),
            ("GET", "/networks"): (200, b"[]"),
            ("GET", "/nodes"): (200, b"[]"),
            ("GET", "/services"): (200, b"[]"),
            ("GET", "/secrets"): (200, b"[]"),
            ("GET", "/configs"): (200, b"[]"),
            ("POST", "/networks/create"): (201, {"Id": "net1"}),
            ("POST", "/secrets/create"): (201, {"ID": "sec1"}),
            ("POST", "/services/create"): (201, {"ID": "svc1"}),
        }
        yield fake
        fake.close()


def deploy(project: Project, engine: Any, compose: str, **options: Any) -> Recorded:
    return project.tasks(
        f"""
        - docker_stack: {{name: st, compose: [{compose}], docker_host: "{engine.host}"}}
          environment: {{TAG: "7"}}
        """,
        hosts="a",
        **options,
    )


def test_a_stack_is_deployed(project: Project, engine: Any, tmp_path: Path) -> None:
    (tmp_path / "stack.yml").write_text(FILE)
    (tmp_path / "pw.txt").write_text("open sesame")
    run = deploy(project, engine, f"{tmp_path}/stack.yml")
    assert run.exit_code == 0
    bodies = {path: body for method, _, path, _, body in engine.requests if method == "POST"}
    assert list(bodies) == ["/networks/create", "/secrets/create", "/services/create"]
    assert base64.b64decode(bodies["/secrets/create"]["Data"]) == b"open sesame"
    task = bodies["/services/create"]["TaskTemplate"]
    assert task["ContainerSpec"]["Image"] == "i:7"
    assert task["ContainerSpec"]["Secrets"][0]["SecretID"] == "sec1"
    assert task["Networks"] == [{"Target": "net1", "Aliases": ["web"]}]
    (result,) = run.results("a")
    assert result["changed"]
    assert "stack.yml:3:" in result["warnings"][0]
    assert "sesame" not in str(result)


def test_paths_start_at_the_first_file_or_at_the_home_folder(
    project: Project, engine: Any, tmp_path: Path
) -> None:
    (tmp_path / "prod").mkdir()
    (tmp_path / "base.yml").write_text("services: {web: {image: i}}", encoding="utf-16")
    (tmp_path / "prod/more.yml").write_text("services: {web: {volumes: ['./a:/a', '~/b:/b']}}")
    assert deploy(project, engine, f"{tmp_path}/base.yml, {tmp_path}/prod/more.yml").exit_code == 0
    (spec,) = (body for _, _, path, _, body in engine.requests if path == "/services/create")
    mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"]
    assert [mount["Source"] for mount in mounts] == [f"{tmp_path}/a", f"{Path.home()}/b"]


def test_neither_the_module_nor_the_command_shows_values(
    project: Project, engine: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "stack.yml"
    file.write_text("services: {web: {image: i, env_file: e}}")
    (tmp_path / "e").write_text("PW=canary-new")
    client = connect(ModuleTask(SPEC.validate({"name": "st", "docker_host": engine.host})))
    monkeypatch.setattr(executor, "manager_of", lambda cluster: ("a", client))
    monkeypatch.setattr(executor, "stack_locked", lambda own, *_: nullcontext((own, client)))
    monkeypatch.setattr(commands, "observe", lambda nodes, swarm, request: swarm)
    store = SimpleNamespace(state_file=tmp_path / "no-state")
    cluster = SimpleNamespace(
        store=store, nodes=[], view=lambda sessions: ClusterView([], FakeNodes())
    )
    stack = read_stack("st", [str(file)], {})
    network = {"Id": "net1", "Name": "st_default", "Scope": "swarm", "Driver": "overlay"}
    networks = [stack.networks[0]["body"] | network]
    engine.answers["GET", "/networks"] = (200, json.dumps(networks).encode())
    engine.answers["GET", "/tasks"] = engine.answers["GET", "/nodes"] = (200, b"[]")

    def command(*, check: bool = False, **flags: bool) -> dict[str, Any]:
        options = DeployOptions(resolve_image="never", **flags)
        with calling(Caller(check=check)):
            return commands.deploy(cluster, stack, options)

    engine.answers["POST", "/services/create"] = (400, {"message": "bad canary-new"})
    failure = str(deploy(project, engine, str(file)).results("a"))
    assert "bad " in failure and "canary" not in failure
    with pytest.raises(TaskFailed, match=r"bad \$\{PW\}"):
        command(detach=True)

    rows = json.dumps([{"ID": "svc1", "Version": {"Index": 1}, "Spec": stack.services[0]}])
    engine.answers["GET", "/services"] = (200, rows.replace("-new", "-old").encode())
    for output in (
        deploy(project, engine, str(file), check=True, diff=True).results("a"),
        command(check=True),
    ):
        assert "PW=******** (new)" in str(output) and "canary" not in str(output)


def test_check_mode_creates_nothing(project: Project, engine: Any, tmp_path: Path) -> None:
    (tmp_path / "stack.yml").write_text(FILE)
    (tmp_path / "pw.txt").write_text("x")
    run = deploy(project, engine, f"{tmp_path}/stack.yml", check=True)
    assert run.results("a")[0]["changed"]
    assert not [request for request in engine.requests if request[0] == "POST"]


@pytest.mark.parametrize(
    ("compose", "message"),
    [
        ("/nowhere/stack.yml", "cannot read /nowhere/stack.yml on the node"),
        ("{services: {web: {image: i, ports: [http]}}}", "'http' is not a port"),
        ("{services: {web: {image: i, env_file: e}}}", "the path e is relative"),
        ("1", "neither a path nor a mapping"),
        ("", "compose is missing"),
    ],
)
def test_invalid_compose_files_are_refused(
    project: Project, engine: Any, compose: str, message: str
) -> None:
    run = deploy(project, engine, compose)
    assert run.exit_code == 2
    assert message in str(run.results("a")[0]["msg"])
    assert engine.requests == []


def test_errors_in_compose_files_have_a_location(
    project: Project, engine: Any, tmp_path: Path
) -> None:
    (tmp_path / "stack.yml").write_text("services:\n  web:\n    image: i\n    prots: []\n")
    run = deploy(project, engine, f"{tmp_path}/stack.yml")
    assert f"{tmp_path}/stack.yml:4:5" in str(run.results("a")[0])
    assert "did you mean 'ports'" in str(run.results("a")[0])


def run_with(engine: Any, spec: dict[str, Any]) -> None:
    """Let the swarm have a service of the stack, and its network."""
    spec["TaskTemplate"]["Networks"][0]["Target"] = "net1"
    network = {"Id": "net1", "Name": "st_default", "Scope": "swarm", "Driver": "overlay"}
    network["Labels"] = {"com.docker.stack.namespace": "st"}
    row = {"ID": "svc1", "Version": {"Index": 1}, "Spec": spec}
    engine.answers["GET", "/networks"] = (200, json.dumps([network]).encode())
    engine.answers["GET", "/services"] = (200, json.dumps([row]).encode())
    engine.answers["GET", "/services/svc1"] = (200, row)
    engine.answers["POST", "/services/svc1/update"] = (200, {})
    engine.answers["GET", "/tasks"] = (200, b"[]")


def posted(engine: Any) -> dict[str, Any]:
    return {path: body for method, _, path, _, body in engine.requests if method == "POST"}


def test_an_update_keeps_the_home_of_a_service(project: Project, engine: Any) -> None:
    home = homes.constraint("st_web")
    run_with(engine, web(f"volumes: ['/a:/a'], deploy: {{placement: {{constraints: [{home}]}}}}"))
    run = deploy(project, engine, "{services: {web: {image: other, volumes: ['/a:/a']}}}")
    assert run.exit_code == 0
    assert homes.constraints(posted(engine)["/services/svc1/update"]) == [home]


@pytest.mark.parametrize(("version", "code"), [("28.1.0", 0), ("24.0.9", 2)])
def test_a_new_service_is_confined_or_refused(
    project: Project, engine: Any, version: str, code: int
) -> None:
    nodes = [{"Description": {"Engine": {"EngineVersion": version}}}]
    engine.answers["GET", "/nodes"] = (200, json.dumps(nodes).encode())
    compose = "{services: {web: {image: i, security_opt: [no-new-privileges]}}}"
    assert deploy(project, engine, compose).exit_code == code
    assert bool(posted(engine)) == ("'NoNewPrivileges': True" in str(posted(engine))) == (code == 0)


def test_an_unset_variable_does_not_empty_a_running_value(project: Project, engine: Any) -> None:
    run_with(engine, web("environment: [URL=live]"))
    run = deploy(project, engine, "{services: {web: {image: i, environment: [URL=$UNSET]}}}")
    assert "URL would be empty" in run.results("a")[0]["msg"]
    assert not posted(engine)
