"""Two projects that use the same cluster name do not harm each other's cluster."""

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cli.context import settings
from provision.cli.up import command as up
from provision.cluster.project.project_file import FILE, read_project_file, stored_variables
from provision.cluster.project.project_folders import RECORD, is_same_project, projects_of
from provision.cluster.project.project_links import linked
from provision.cluster.project.workspace import workspace
from provision.errors import UsageError
from provision.invocation.invocation import Invocation
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore
from provision.resources import resource
from tests.unit.cluster.static_cluster import static_cluster

Enter = Callable[..., Path]
Capture = pytest.CaptureFixture[str]


@pytest.fixture
def enter(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Enter:
    """Return a function that changes to a folder, and writes its provision.yaml if one is given."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.delenv("PROVISION_DIR", raising=False)
    monkeypatch.delenv("PROVISION_CLUSTER", raising=False)
    # These clusters have numbered nodes, which the static driver could not create again.
    monkeypatch.setattr("provision.cluster.commands.replace.check_prepare", lambda *_, **__: None)

    def enter(name: str, declaration: str | None = None, *, own_state: bool = False) -> Path:
        folder = tmp_path / name
        folder.mkdir(parents=True, exist_ok=True)
        monkeypatch.chdir(folder)
        if declaration is not None:
            Path(FILE).write_text(declaration)
        if own_state:
            Path(".provision").mkdir(mode=0o700)
        return folder

    return enter


def create(name: str = "swarm") -> ClusterStore:
    """Save a cluster as `up` does in the current folder."""
    machines = {f"{name}-node-1": Endpoint("127.0.0.1", "root", port=1)}
    store = static_cluster(workspace(), machines, name=name).store
    with store.lock(), linked(store):
        store.write_file(store.directory / "any", "")
        read_project_file(Path.cwd()).store_variables(store)
    return store


def options_of_up(*arguments: str) -> Invocation:
    """Return the settings of `up`, after it has read the folder's declaration."""
    with up.make_context("up", list(arguments)) as context:
        settings(context).project(context.params)
        return settings(context)


def project_of_up(*arguments):
    """Return what `up` applies of the folder's declaration."""
    with up.make_context("up", list(arguments)) as context:
        return settings(context).project(context.params)


def remove(*arguments: str) -> None:
    """Run the check of the commands that remove something."""
    with up.make_context("up", list(arguments)) as context:
        settings(context).refuse_loss()


@pytest.mark.parametrize(
    ("markers", "first", "second", "is_same"),
    [
        ("", "a", "b", False),
        ("", "a", "a/scripts", True),
        ("p/.git/", "p/infra", "p/app", True),
        ("p/.provision/", "p/infra", "p/app", True),
        ("p/provision.yaml", "p/infra", "p/app", True),
        ("p/infra/provision.yaml", "p/infra", "p", True),
        ("p/.git/ p/infra/provision.yaml", "p/infra", "p/app", True),
        ("p/.git/ p/module/.git", "p", "p/module", True),
        ("p/.git/ p/a/provision.yaml p/b/provision.yaml", "p/a", "p/b", False),
        ("p/provision.yaml p/a/provision.yaml", "p", "p/a", False),
        ("src/b/.git/", "src", "src/b", False),
        ("a/.git/ b/.git/", "a", "b", False),
        ("", "home", "home/a", False),
        ("home/.git/ home/provision.yaml", "home/a", "home/b", False),
    ],
)
def test_folders_form_projects(
    markers: str,
    first: str,
    second: str,
    is_same: bool,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    folders = [tmp_path / first, tmp_path / second]
    for folder in folders:
        folder.mkdir(parents=True, exist_ok=True)
    for marker in markers.split():
        (Path.mkdir if marker.endswith("/") else Path.touch)(tmp_path / marker)
    assert is_same_project(*folders) is is_same_project(*reversed(folders)) is is_same


@pytest.mark.parametrize(
    "command",
    [
        "down --yes",
        "node replace 1 --yes",
        "machine rm -f swarm-node-1",
        "machine rm -y 1",
    ],
)
def test_the_default_name_removes_nothing_of_another_project(
    command: str, enter: Enter, capsys: Capture
) -> None:
    first = enter("a")
    store = create()
    state = store.state_file.read_bytes()
    enter("b")
    assert run(command.split()) == 2
    error = capsys.readouterr().err
    assert f"belongs to the project in {first}" in error
    assert "add --cluster swarm" in error
    assert store.state_file.read_bytes() == state


def test_other_folders_of_the_project_get_no_warning(enter: Enter, capsys: Capture) -> None:
    (enter("p") / ".git").mkdir()
    enter("p/infra", "nodes: 1")
    create()
    for folder in ("p", "p/infra/scripts", "p/app"):
        enter(folder)
        options_of_up()
        remove()
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("way", ["option", "variable", "use", "state folder"])
def test_a_cluster_that_is_named_on_purpose_gets_a_warning(
    way: str, enter: Enter, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = enter("a")
    store = create()
    enter("b")
    if way == "variable":
        monkeypatch.setenv("PROVISION_CLUSTER", "swarm")
    elif way == "state folder":
        monkeypatch.setenv("PROVISION_DIR", str(store.root))
    elif way == "use":
        assert run(["use", "swarm"]) == 0
    remove(*(["--cluster", "swarm"] if way == "option" else []))
    assert (
        capsys.readouterr().err == f"warning: cluster 'swarm' belongs to the project in {first}\n"
    )


@pytest.mark.parametrize(
    ("declaration", "arguments", "setting"),
    [
        ("name: lab", (), "consul_log_level"),
        ("{name: lab, consul: {log_level: warn}}", (), "consul_log_level"),
        ("{name: lab, consul: {log_level: debug, secure: false}}", (), "insecure_consul"),
        ("{name: lab, consul: {log_level: debug}}", ("--no-consul",), "has_consul"),
    ],
)
def test_another_project_does_not_replace_the_stored_settings(
    declaration: str, arguments: tuple[str, ...], setting: str, enter: Enter, capsys: Capture
) -> None:
    enter("a", "{name: lab, consul: {log_level: debug}}")
    store = create("lab")
    enter("b", declaration)
    assert run(["up", "--yes", *arguments]) == 2
    assert f"would replace its settings ({setting})" in capsys.readouterr().err
    assert stored_variables(store) == {"consul_log_level": "debug"}
    assert project_of_up("--cluster", "lab", *arguments).exists


def test_another_project_does_not_bring_its_roles_unasked(enter: Enter) -> None:
    enter("a")
    create()
    shutil.copytree(resource("playbooks", "roles", "docker"), enter("b") / "roles/docker")
    with pytest.raises(UsageError, match=r"settings \(role docker\)"):
        options_of_up()


def test_equal_settings_of_another_project_get_a_warning(enter: Enter, capsys: Capture) -> None:
    enter("a", "name: lab")
    create("lab")
    enter("b", "name: lab")
    assert project_of_up().exists
    assert "belongs to the project in" in capsys.readouterr().err
    with pytest.raises(UsageError, match="would remove"):
        remove()


def test_a_file_without_a_name_applies_to_the_used_cluster_only_in_its_project(
    enter: Enter, capsys: Capture
) -> None:
    enter("a", "nodes: 2")
    create("lab")
    assert run(["use", "lab"]) == 0
    assert project_of_up().shape == {"nodes": 2}
    enter("b", "nodes: 1")
    assert not project_of_up().exists
    assert f"./{FILE} is not applied, because it has no name" in capsys.readouterr().err
    with pytest.raises(UsageError, match="would remove"):
        remove()


def test_a_file_without_a_name_is_not_ignored_silently(enter: Enter, capsys: Capture) -> None:
    enter("a", "nodes: 2")
    assert not project_of_up("--cluster", "lab").exists
    assert "add `name: lab` to apply it" in capsys.readouterr().err
    enter("a", "name: other")
    assert not project_of_up("--cluster", "lab").exists
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("first_has_state", [False, True])
def test_a_folder_with_its_own_state_keeps_away_from_other_clusters(
    first_has_state: bool, enter: Enter, capsys: Capture
) -> None:
    first = enter("a", own_state=first_has_state)
    store = create("lab")
    second = enter("b", "name: lab", own_state=True)
    assert options_of_up().workspace == second / ".provision"
    assert f"belongs to the project in {first}" in capsys.readouterr().err
    assert options_of_up("--cluster", "lab").workspace == store.root
    with pytest.raises(UsageError, match=r"has its own \.provision") as caught:
        remove("--cluster", "lab")
    assert f"PROVISION_DIR={shlex.quote(str(store.root))}" in str(caught.value.hint)
    Path(FILE).unlink()
    assert run(["use", "lab"]) == 0
    assert run(["machine", "ip", "1"]) == 0
    for command in (
        "up",
        "bootstrap",
        "down --yes",
        "machine rm -f lab-node-1",
        "machine create x",
    ):
        capsys.readouterr()
        assert run(command.split()) == 2
        assert "has its own .provision" in capsys.readouterr().err, command


def test_a_project_keeps_its_cluster_when_it_gets_its_own_state(enter: Enter) -> None:
    enter("a", "name: lab")
    store = create("lab")
    Path(".provision/links-only").unlink()
    assert options_of_up().workspace == store.root
    remove()


def test_a_project_with_its_own_state_can_move(enter: Enter, capsys: Capture) -> None:
    folder = enter("a", own_state=True)
    create()
    folder.rename(folder.with_name("b"))
    enter("b")
    remove()
    assert capsys.readouterr().err == ""


def test_a_cluster_whose_project_is_gone_passes_to_the_next_one(
    enter: Enter, capsys: Capture
) -> None:
    first = enter("a")
    create()
    second = enter("b")
    assert projects_of(create()) == [first]
    shutil.rmtree(first)
    remove()
    assert f"{first}, which no longer exists" in capsys.readouterr().err
    assert projects_of(create()) == [second]


def test_clusters_of_earlier_releases_belong_to_the_folders_with_links(enter: Enter) -> None:
    first = enter("a")
    store = create()
    (store.directory / RECORD).unlink()
    enter("b")
    with pytest.raises(UsageError, match=str(first)):
        remove()
    store.links.unlink()
    remove()


def test_another_checkout_of_the_repository_may_change_its_named_cluster(enter: Enter) -> None:
    def clone(folder: str, origin: str) -> None:
        enter(folder, "name: lab")
        subprocess.run(["git", "init", "-q"], check=True)
        subprocess.run(["git", "remote", "add", "origin", origin], check=True)

    clone("job-1", "https://ci:first@git.example/shop.git")
    create("lab")
    clone("job-2", "https://ci:second@git.example/shop.git")
    remove()
    clone("blog", "https://git.example/blog.git")
    with pytest.raises(UsageError, match="job-1"):
        remove()


def test_init_shares_a_declared_cluster_only_on_request(enter: Enter, capsys: Capture) -> None:
    first = enter("trial")
    store = create("lab")
    second = enter("a")
    assert run(["init", "lab"]) == 0
    third = enter("b")
    assert run(["init", "lab"]) == 0
    assert "`provision init lab --join`" in capsys.readouterr().err
    assert projects_of(store) == [first, second]
    assert run(["init", "--join"]) == 0
    assert projects_of(store) == [first, second, third]
    assert run(["init", "missing", "--join"]) == 2


@pytest.mark.parametrize(
    ("folder", "has_terminal", "stays"),
    [("demo", True, True), ("demo", False, False), ("precious", True, False)],
)
def test_make_down_asks_before_it_removes_another_projects_cluster(
    enter, folder, has_terminal, stays
):
    enter("precious")
    store = create()
    enter(folder)
    script = Path(__file__).parents[3] / "scripts" / "demo-down"
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"n\n")
    try:
        stdin = terminal if has_terminal else subprocess.DEVNULL
        subprocess.run([sys.executable, script, "swarm"], stdin=stdin, timeout=120, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)
    assert store.state_file.exists() == stays
