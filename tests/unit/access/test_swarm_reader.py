"""One reader asks for the swarm's services, nodes and tasks."""

import ast
import json
import re
from dataclasses import FrozenInstanceError
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.access import swarm_reader
from provision.access.shapes import mismatch
from provision.access.swarm_reader import SwarmNode, SwarmReader, SwarmService, SwarmTask, rows_of
from provision.access.view import NoAnswer
from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed
from tests.unit.task_histories import NODE, view_of

READER = Path(swarm_reader.__file__)
PACKAGE = READER.parents[1]
TESTS = Path(__file__).parents[2]
SPEC = {"Name": "web", "TaskTemplate": {}, "Mode": {"Global": {}}}
SERVICE = {"ID": "s1", "Spec": SPEC}
TASK = {
    "ID": "t1",
    "CreatedAt": "",
    "Spec": {},
    "DesiredState": "ready",
    "Status": {"State": "new"},
}
SWARM_PATH = re.compile(r"""f?['"]/(services|nodes|tasks)\b""")


def raw_reads(source: str) -> list[int]:
    """Return the lines with a GET request whose path is written out and belongs to the reader."""
    lines = []
    for call in ast.walk(ast.parse(source)):
        if not (isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute)):
            continue
        arguments = [ast.unparse(argument) for argument in call.args[:2]]
        is_read = call.func.attr in ("get", "find", "raw") or "'GET'" in arguments
        if is_read and any(map(SWARM_PATH.match, arguments)):
            lines.append(call.lineno)
    return lines


def test_only_the_reader_asks_for_services_nodes_and_tasks():
    places = []
    for file in PACKAGE.rglob("*.py"):
        if file == READER or file.is_relative_to(PACKAGE / "agent"):
            continue
        source = file.read_text()
        if SWARM_PATH.search(source):
            places += [f"{file.relative_to(PACKAGE)}:{line}" for line in raw_reads(source)]
    assert not places, "use provision.access.swarm_reader.SwarmReader"


@pytest.mark.parametrize(
    ("source", "is_raw_read"),
    [
        ('engine.get("/tasks", query)', True),
        ('engine.find(f"/services/{name}")', True),
        ('engine.request("GET", "/nodes")', True),
        ('engine.request("POST", "/services/create")', False),
        ('engine.delete(f"/services/{name}")', False),
        ('engine.get("/configs")', False),
    ],
)
def test_the_rule_tells_reads_from_other_requests(source, is_raw_read):
    assert bool(raw_reads(source)) == is_raw_read


def test_each_method_sends_one_request():
    requests = []

    def get(path, query=None):
        requests.append((path, query))
        return SERVICE if path.startswith("/services/") else []

    reader = SwarmReader(SimpleNamespace(get=get))
    reader.services()
    reader.services({"label": ["a"]}, status=True)
    reader.service("a/b")
    reader.nodes()
    reader.node("n1")
    reader.tasks({})
    assert requests == [
        ("/services", None),
        ("/services", {"filters": {"label": ["a"]}, "status": True}),
        ("/services/a%2Fb", None),
        ("/nodes", None),
        ("/nodes/n1", None),
        ("/tasks", {"filters": {}}),
    ]


def test_a_missing_service_is_none():
    reader = SwarmReader(SimpleNamespace(find=lambda path: None))
    assert reader.find_service("web") is None


def read(kind, answer):
    engine = view_of(SERVICE, [TASK | {"NodeID": "n"}]).engine(NODE, "list the swarm")
    engine.get = lambda *_: answer
    return rows_of(getattr(SwarmReader(engine), kind)())


def service_with(**template):
    return SERVICE | {"Spec": SPEC | {"TaskTemplate": template}}


def test_the_recorded_answers_of_engines_are_accepted():
    histories = json.loads((TESTS / "unit/task_histories.json").read_text()).values()
    assert read("services", [history["service"] for history in histories])
    assert read("tasks", [task for history in histories for task in history["tasks"]])
    for file in (TESTS / "stored/deployments").glob("*.json"):
        stacks = json.loads(file.read_text()).values()
        specs = [spec for stack in stacks for spec in stack["services"]]
        assert read("services", [SERVICE | {"Spec": spec} for spec in specs])


@pytest.mark.parametrize(
    ("kind", "row"),
    [
        ("services", service_with(Runtime="plugin", PluginSpec={"Name": "sshfs"})),
        ("services", service_with(ContainerSpec={"Mounts": None, "Secrets": [{"File": None}]})),
        ("services", service_with(ContainerSpec={"Configs": [{"Runtime": {}}]}, Networks=None)),
        ("services", SERVICE | {"Spec": SPEC | {"Labels": None, "Mode": {"GlobalJob": {}}}}),
        ("tasks", TASK | {"Spec": {"NetworkAttachmentSpec": {}, "Runtime": "attachment"}}),
        ("tasks", TASK | {"NetworksAttachments": [{"Network": {"ID": "n"}}], "Later": [None]}),
    ],
)
def test_unusual_rows_arrive_unchanged(kind, row):
    before = json.dumps(row)
    (arrived,) = read(kind, [row])
    assert arrived is row
    assert json.dumps(arrived) == before


@pytest.mark.parametrize(
    ("kind", "answer", "problem"),
    [
        ("services", {"message": "?"}, "it is not a list"),
        ("services", [SERVICE, {"ID": "s2"}], "[1].Spec is missing"),
        (
            "services",
            [service_with(ContainerSpec={"Mounts": [{"ReadOnly": "false"}]})],
            "[0].Spec.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly is not a boolean",
        ),
        (
            "services",
            [SERVICE | {"Spec": SPEC | {"Labels": {"a\x1b": ["secret"]}}}],
            r"[0].Spec.Labels['a\x1b'] is not a string",
        ),
        ("services", [SERVICE | {"Spec": {"Name": "web"}}], "[0].Spec.TaskTemplate is missing"),
        ("tasks", [TASK | {"Status": None}], "[0].Status is not an object"),
        ("tasks", [TASK | {"Status": {}}], "[0].Status.State is missing"),
        ("tasks", [TASK | {"Slot": "1"}], "[0].Slot is not an integer"),
    ],
)
def test_a_malformed_answer_names_the_node_and_the_key(kind, answer, problem):
    with pytest.raises(NoAnswer) as error:
        read(kind, answer)
    finding = error.value.finding
    assert (finding.node, finding.problem) == (NODE.name, "cannot list the swarm")
    assert finding.reason == f"its answer to GET /{kind} cannot be read: {problem}"


def test_a_direct_client_fails_as_for_its_other_errors():
    engine = Engine("ssh://n1")
    engine.get = lambda *_: {"ID": "s1"}
    with pytest.raises(ModuleFailed, match=r"ssh://n1: .* /services/web .*: Spec is missing"):
        SwarmReader(engine).service("web")


@pytest.mark.parametrize(
    ("value", "problem"),
    [(["a", 1], ""), (["a"], "it is not a list of 2 values"), ([1, 1], "[0] is not a string")],
)
def test_a_tuple_arrives_as_a_list_of_its_length(value, problem):
    assert mismatch(tuple[str, int], value) == problem


def test_a_record_is_frozen_and_passes_on_its_row():
    row = {"Spec": {"Name": "web", "Labels": None, "TaskTemplate": {}}}
    service = SwarmService(row)
    assert (service.name, service.labels, service.image, service.ports) == ("web", {}, "", ())
    assert service.spec is row["Spec"]
    assert rows_of([service])[0] is row
    with pytest.raises(FrozenInstanceError):
        service.row = {}


def test_a_pending_task_has_no_node_and_no_container():
    task = SwarmTask({"Status": {"State": "pending", "Err": "no suitable node"}})
    assert (task.node_id, task.slot, task.container_id) == (None, 0, "")
    assert (task.is_running, task.error) == (False, "no suitable node")


@pytest.mark.parametrize(
    ("status", "reachability"),
    [
        (None, ""),
        ({"Addr": "10.0.0.1:2377"}, "unknown"),
        ({"Reachability": "reachable"}, "reachable"),
    ],
)
def test_only_managers_have_a_reachability(status, reachability):
    assert SwarmNode({"ManagerStatus": status}).reachability == reachability
