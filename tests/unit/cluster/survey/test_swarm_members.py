"""A swarm is adopted only with all its members."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.survey import swarm
from provision.errors import UsageError
from tests.unit.cluster.inventories.project import Project


def test_a_silent_new_server_is_not_taken_for_an_unlisted_member(tmp_path: Path) -> None:
    project = Project(tmp_path)
    project.write("hosts.ini", "a\nb\n")
    rows = [
        {"ID": name, "Description": {"Hostname": f"host-{name}"}, "Status": {"State": "ready"}}
        for name in "ab"
    ]
    manager = SimpleNamespace(
        name="a",
        is_new=True,
        is_in_swarm=True,
        services=[],
        docker={},
        swarm={"NodeID": "a", "LocalNodeState": "active"},
        schedule=SimpleNamespace(nodes=rows),
    )
    survey: Any = SimpleNamespace(nodes={"a": manager}, silent={"b": "no answer"})
    swarm.refuse(project.propose("hosts.ini"), survey)
    with pytest.raises(UsageError, match="not listed: host-b"):
        swarm.refuse(project.up("hosts.ini"), survey)
