"""``provision init`` writes the files of a project."""

import dataclasses
import re
import subprocess
import sys
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.cluster import requested_declaration
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, Declaration, DeclaredNode
from provision.cluster.project.project_file import FILE, SCHEMA, ProjectFile, read_project_file
from provision.commands.up import cluster_request
from provision.commands.up_options import UpOptions
from provision.invocation.invocation import Invocation
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

SERVER = DeclaredNode(
    "web", FIRST_NAMED_INDEX, "static", options={"address": "192.0.2.1", "port": "2222"}
)
IMPORTED = tuple(DeclaredNode(f"lab-node-{n}", n, "static") for n in (1, 2, 4))


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to a new project folder and return it. Clusters are stored in `../state`."""
    folder = tmp_path / "My Project"
    folder.mkdir()
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    return folder


def create(project: Path, declaration: Declaration, name: str = "lab") -> None:
    """Write the state of a cluster whose machines exist."""
    machines = {spec.name: Endpoint("192.0.2.1", "root") for spec in declaration.specs()}
    static_cluster(project.parent / "state", machines, declaration, name=name)


def as_created(declaration: Declaration) -> Declaration:
    """Return the declaration that an imported cluster has in its managing workspace."""
    return declaration.with_nodes(
        dataclasses.replace(node, driver=None, image=declaration.defaults.image)
        if node.is_numbered and node.is_server
        else node
        for node in declaration.nodes
    )


def test_a_new_cluster_has_the_name_of_the_folder_and_examples_that_work(project: Path) -> None:
    assert run(["init"]) == 0
    text = (project / FILE).read_text()
    assert read_project_file(project).name == "my-project"
    (project / FILE).write_text(re.sub(r"^# (?=\w+:|  - )", "", text, flags=re.MULTILINE))
    assert len(read_project_file(project).variables) == 4


@pytest.mark.parametrize("name", ["2024", "on", "null"])
def test_a_name_that_yaml_reads_as_another_type_is_quoted(project: Path, name: str) -> None:
    assert run(["init", name]) == 0
    assert read_project_file(project).name == name


@pytest.mark.parametrize(
    "declaration",
    [
        declared(nodes=4, memory=1024, cpus=0.5, disk=20),
        declared(nodes=2, managers=2),
        declared(nodes=4, numbers=(1, 3, 4, 5), leaders=(1, 3, 5), image="trixie"),
        declared(nodes=1, managers=1, image="bookworm", releases={1: "trixie"}),
        declared(nodes=2, managers=1, image="bookworm", releases={1: "trixie"}),
        declared(nodes=1, managers=1, image="registry.example/node:1", subnet="10.8.0.0/24"),
        declared(nodes=1, managers=1, insecure_consul=True, autolock=False, drain_managers=True),
        declared(nodes=0, managers=1, named=(SERVER,)),
        declared(nodes=0, managers=1, named=(*IMPORTED, SERVER), leaders=(2,)),
    ],
)
def test_up_changes_nothing_with_the_file_of_an_existing_cluster(
    project: Path, declaration: Declaration
) -> None:
    create(project, declaration)
    assert run(["init", "lab"]) == 0
    file = read_project_file(project)
    assert file.servers == (("web=192.0.2.1:2222",) if SERVER.name in declaration.names else ())
    # `up` would log in to the servers to read their names.
    file = dataclasses.replace(file, servers=())
    store = ClusterStore(project.parent / "state", "lab")
    requested = requested_declaration(
        store, store.read(), cluster_request(UpOptions(), file, Invocation())
    )
    assert as_created(requested) == as_created(declaration)


def test_machines_that_the_file_cannot_describe_are_named(
    project: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    database = DeclaredNode(
        "db", FIRST_NAMED_INDEX + 1, "static", options={"address": "192.0.2.2", "key": "/k"}
    )
    create(project, declared(nodes=0, managers=1, named=(SERVER, database)))
    assert run(["init", "lab"]) == 0
    assert read_project_file(project).servers == ("web=192.0.2.1:2222",)
    assert "but `provision up` keeps them: db\n" in capsys.readouterr().out


def test_variables_of_an_earlier_file_are_kept(project: Path) -> None:
    create(project, declared(nodes=1, managers=1))
    store = ClusterStore(project.parent / "state", "lab")
    variables = {"consul_dns": True, "docker_daemon_options": {"format": "{{.Name}}"}}
    ProjectFile(variables=variables).store_variables(store)
    assert run(["init", "lab"]) == 0
    assert read_project_file(project).variables == variables


@pytest.mark.parametrize(
    ("existing", "words", "expected"),
    [
        (["swarm"], [], ("swarm", 4)),
        (["swarm", "my-project"], [], ("my-project", 4)),
        (["swarm", "lab"], ["--cluster", "lab"], ("lab", 4)),
        (["swarm"], ["new"], ("new", 3)),
        ([], [], ("my-project", 3)),
    ],
)
def test_without_a_name_a_cluster_that_exists_is_declared(
    project: Path, existing: list[str], words: list[str], expected: tuple[str, int]
) -> None:
    for name in existing:
        create(project, declared(nodes=4, cluster=name), name=name)
    assert run(["init", *words]) == 0
    file = read_project_file(project)
    assert (file.name, file.shape["nodes"]) == expected


def test_files_that_exist_are_never_changed(
    project: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in (FILE, "site.yml"):
        (project / name).write_text("# mine\n")
    assert run(["init"]) == 2
    assert run(["init", "--with", "github"]) == 0
    assert "site.yml exists and was not changed" in capsys.readouterr().out
    assert {(project / name).read_text() for name in (FILE, "site.yml")} == {"# mine\n"}


def test_all_files_that_can_be_requested_are_valid(
    project: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    kinds = ("playbook", "inventory", "github", "gitlab", "jenkins")
    assert run(["init", *(word for kind in kinds for word in ("--with", kind))]) == 0
    assert run(["play", "--syntax-check", "--strict", "-i", "inventory.yml", "site.yml"]) == 0
    assert "WARNING" not in capfd.readouterr().err
    assert (project / "Jenkinsfile").exists()
    for schema, file in (
        (f"--schemafile={SCHEMA}", FILE),
        ("--builtin-schema=vendor.github-workflows", ".github/workflows/cluster.yml"),
        ("--builtin-schema=vendor.gitlab-ci", ".gitlab-ci.yml"),
    ):
        process = subprocess.run(
            [sys.executable, "-m", "check_jsonschema", schema, file], capture_output=True, text=True
        )
        assert process.returncode == 0, process.stdout + process.stderr
