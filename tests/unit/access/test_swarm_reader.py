"""One reader asks for the swarm's services, nodes and tasks."""

import ast
import re
from dataclasses import FrozenInstanceError
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.access import swarm_reader
from provision.access.swarm_reader import SwarmNode, SwarmReader, SwarmService, SwarmTask, rows_of

READER = Path(swarm_reader.__file__)
PACKAGE = READER.parents[1]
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
        return []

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


def test_a_missing_field_fails_only_when_it_is_read():
    (service,) = SwarmReader(SimpleNamespace(get=lambda *_: [{"ID": "s1"}])).services()
    assert service.id == "s1"
    with pytest.raises(KeyError, match="Spec"):
        _ = service.name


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
