"""Settings have the precedence that docs/reference/provision-yaml.md states."""

from pathlib import Path
from typing import Any

import pytest

from provision.cli.app import run
from provision.cli.context import settings
from provision.cli.up import command as up
from provision.cluster.cluster import Cluster, requested_declaration
from provision.cluster.node_variables import declared_variables
from provision.cluster.project.project_file import FILE, ProjectFile, read_project_file
from provision.cluster.steps import playbooks
from provision.commands.up import cluster_request
from provision.commands.up_options import UpOptions
from provision.invocation.invocation import Invocation
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore
from provision.runner.events import Event, HostFinished
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

PLAY = "- {hosts: all, gather_facts: false, connection: local, roles: [show]}"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Change to an empty folder, which also holds the state of clusters."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.delenv("PROVISION_CLUSTER", raising=False)


def create(nodes: int, managers: int = 3) -> Cluster:
    declaration = declared(nodes, managers, cluster="swarm")
    machines = {spec.name: Endpoint("192.0.2.1", "root") for spec in declaration.specs()}
    return static_cluster(Path.cwd(), machines, declaration, name="swarm")


def test_an_option_wins_over_the_file_the_remembered_value_and_the_default() -> None:
    def nodes(*arguments: str) -> int:
        with up.make_context("up", list(arguments)) as context:
            options = {key: context.params[key] for key in ("nodes", "servers", "node_releases")}
            request = cluster_request(
                UpOptions(**options), settings(context).project({}), settings(context)
            )
        store = ClusterStore(Path.cwd(), "swarm")
        return len(requested_declaration(store, store.read(), request).nodes)

    assert nodes() == 3
    create(nodes=4)
    assert nodes() == 4
    Path(FILE).write_text("nodes: 5")
    assert nodes() == 5
    assert nodes("--nodes", "6") == 6
    Path(FILE).write_text("")
    assert nodes() == 4


@pytest.mark.parametrize("is_in_folder", [True, False])
def test_no_autolock_wins_over_the_variable_in_the_file_and_the_remembered_one(
    is_in_folder: bool,
) -> None:
    cluster = create(nodes=1, managers=1)
    ProjectFile(variables={"swarm_autolock": True}).store_variables(cluster.store)
    if is_in_folder:
        Path(FILE).write_text("variables: {swarm_autolock: true}")
    project = read_project_file(Path.cwd())
    assert cluster_request(UpOptions(autolock=None), project, Invocation()).autolock is (
        is_in_folder or None
    )

    request = cluster_request(UpOptions(autolock=False), project, Invocation())
    with cluster.store.lock():
        cluster.declaration = requested_declaration(cluster.store, cluster.store.read(), request)
        cluster.save()
    cluster.use_settings(project, {})
    assert declared_variables(cluster, "swarm-node-1")["swarm_autolock"] is False


def test_secure_consul_wins_over_the_variable_in_the_file() -> None:
    Path(FILE).write_text("variables: {consul_secure: false}")
    project = read_project_file(Path.cwd())
    assert (
        cluster_request(UpOptions(insecure_consul=None), project, Invocation()).insecure_consul
        is True
    )
    assert (
        cluster_request(UpOptions(insecure_consul=False), project, Invocation()).insecure_consul
        is False
    )
    assert "consul_secure" not in project.variables


def test_extra_variables_win_over_the_file_remembered_values_own_files_and_defaults(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = {
        "show.yml": PLAY,
        "roles/show/defaults/main.yml": "consul_log_level: default",
        "roles/show/tasks/main.yml": "- debug: {msg: '{{ consul_log_level }}'}",
    }
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    monkeypatch.setattr(playbooks, "resource", lambda _, name: tmp_path / name)
    cluster = create(nodes=1, managers=1)

    def value(**extra: str) -> Any:
        events: list[Event] = []
        cluster.use_settings(read_project_file(tmp_path), extra)
        playbooks.run_playbooks(cluster, ["show"], subscribers=[events.append])
        cluster.project.store_variables(cluster.store)
        return next(event.result["msg"] for event in events if isinstance(event, HostFinished))

    assert value() == "default"
    (cluster.store.directory / "group_vars/all/own.yml").write_text("consul_log_level: own")
    assert value() == "own"
    Path(FILE).write_text("variables: {consul_log_level: variable}")
    assert value() == "variable"
    Path(FILE).write_text("{consul: {log_level: key}, variables: {consul_log_level: variable}}")
    assert value() == "key"
    assert value(consul_log_level="extra") == "extra"
    Path(FILE).unlink()
    assert value() == "key"
    Path(FILE).write_text("nodes: 1")
    assert value() == "own"


def test_the_option_selects_the_cluster_before_the_environment_the_file_and_use(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def selected(*arguments: str) -> tuple[str, bool]:
        with up.make_context("up", list(arguments)) as context:
            return settings(context).cluster, settings(context).project({}).exists

    assert selected() == ("swarm", False)
    static_cluster(Path.cwd(), {}, name="used")
    assert run(["use", "used"]) == 0
    Path(FILE).write_text("nodes: 1")
    assert selected() == ("used", True)
    Path(FILE).write_text("name: declared")
    assert selected() == ("declared", True)
    monkeypatch.setenv("PROVISION_CLUSTER", "exported")
    assert selected() == ("exported", False)
    assert selected("--cluster", "declared") == ("declared", True)
