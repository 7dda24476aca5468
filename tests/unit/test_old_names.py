"""Programs that use the Python names of earlier releases keep working."""

import importlib
import inspect
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision import deprecation, old_names
from provision.cluster.commands.up import old_arguments
from provision.cluster.steps.operation import Operation
from provision.cluster.up import Up, up
from provision.errors import Location, UsageError, nearest
from provision.inventory import Group, Host, load_inventory
from provision.playbook import load_playbook
from provision.runner import events
from provision.runner.catalog import catalog
from tests.unit.fake_nodes import FakeNodes


@pytest.fixture(autouse=True)
def no_warning_was_printed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(deprecation, "_reported", set())


def python(code: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)


def test_every_old_name_has_its_successor() -> None:
    for module, names in old_names.table().items():
        for name, successor in names.items():
            value = getattr(importlib.import_module(module), name)
            if successor.keywords:
                arguments = inspect.signature(value).parameters
                assert set(successor.keywords.values()) <= set(arguments), (module, name)


def test_an_old_import_is_the_new_object_and_warns_once() -> None:
    result = python(
        "import provision.engine.events, provision.runner.events as new\n"
        "from provision.engine.events import Status\n"
        "assert Status is provision.engine.events.Status is new.Status\n"
    )
    assert result.returncode == 0
    assert result.stderr == (
        "warning: `provision.engine.events.Status` is deprecated; "
        "use `provision.runner.events.Status`\n"
    )


def test_todays_imports_do_not_load_the_old_names() -> None:
    result = python(
        "import sys, provision.cli.app, provision.cluster.up, provision.runner.run\n"
        "assert 'provision.old_names' not in sys.modules"
    )
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.parametrize("code", ["import provision.engine.no", "from provision.errors import no"])
def test_a_name_that_never_existed_cannot_be_imported(code: str) -> None:
    with pytest.raises(ImportError):
        exec(code)


def test_a_check_of_the_first_release_runs() -> None:
    from provision.verify.probes.base import ClusterView, Finding, Node, probe

    @probe("own.name", claim="the node has a name")
    def has_name(view):
        if not view.output(view.nodes[0], "hostname", expected="a name"):
            yield Finding("n1", expected="a name", found="nothing")

    view = ClusterView([Node("n1", "10.0.0.1", "manager", "server")], runner=FakeNodes())
    assert [(each.expected, each.found) for each in has_name.findings(view)] == [
        ("a name", "nothing")
    ]


def test_an_operation_still_runs_shell_text(capsys: pytest.CaptureFixture[str]) -> None:
    from provision.access.view import ClusterView, Node

    nodes = FakeNodes()
    cluster = SimpleNamespace(view=lambda sessions: ClusterView([], nodes))
    Operation(cluster, None, print).run(Node("n1", "", "worker", ""), "a; b")
    assert nodes.commands == [("n1", "sh -ec 'a; b'")]
    assert "`Operation.run` is deprecated" in capsys.readouterr().err


def test_an_old_keyword_works_and_warns(capsys: pytest.CaptureFixture[str]) -> None:
    assert nearest("wob", known=["web"]) == "web"
    assert capsys.readouterr().err == (
        "warning: `nearest(known=)` is deprecated; use `nearest(names=)`\n"
    )
    with pytest.raises(TypeError, match="got both 'known' and 'names'"):
        nearest("wob", known=[], names=[])


def test_old_methods_of_inventories_work(capsys: pytest.CaptureFixture[str]) -> None:
    group, host = Group("web"), Host("n1")
    group.add(host)
    assert group.hosts == [host]
    assert "`Group.add` is deprecated; use `Group.add_host`" in capsys.readouterr().err
    assert [name for name, _ in load_inventory(["n1,"]).unknown("n2")] == ["n2"]


def test_the_loader_accepts_its_old_arguments(tmp_path: Path) -> None:
    from provision.playbook.complaints import Complaints

    (tmp_path / "site.yml").write_text("- hosts: all\n  taskz: []\n")
    complaints = Complaints()
    load_playbook(tmp_path / "site.yml", catalog(), complaints=complaints, first=False)
    assert ["taskz" in error.message for error in complaints.found] == [True]


def test_a_location_is_parsed_from_its_text() -> None:
    assert Location.parse("a:b.yml:3:4") == Location("a:b.yml", 3, 4)
    assert Location.parse("site.yml") == Location("site.yml")


def test_up_accepts_its_old_arguments(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="managers"):
        up(tmp_path, "lab", asked={"managers": 2}, driver="static", say=print, subscribers=[])


def test_the_old_callbacks_of_up_get_progress_and_events() -> None:
    lines, received = [], []
    arguments = {"say": lambda *line: lines.append(line), "subscribers": [received.append]}
    old_arguments.convert(arguments)
    event = events.Warned(message="careful")
    with arguments["output"].phase("Machines") as phase:
        phase.progress("n1", "created")
        phase(event)
    assert (lines, received) == ([("n1", "created")], [event])


def test_the_result_of_up_has_its_old_attributes() -> None:
    result = Up(None, {"n1": "running", "n2": "created"}, (), {"Machines": 2.0})
    assert (result.created, result.exit_code) == (["n2"], 0)
    assert result.timings.seconds == {"Machines": 2.0}


def test_a_moved_module_is_the_same_under_both_names() -> None:
    for old in old_names.moves():
        package, _, name = old.rpartition(".")
        module = importlib.import_module(old)
        new = importlib.import_module(old_names.current_name(old))
        assert getattr(importlib.import_module(package), name) is module
        # A package gets a stand-in. A file in the old place would hide the move.
        assert module is new or (hasattr(new, "__path__") and "__file__" not in vars(module)), old


def with_moves(moves, table, code):
    """Run a program with more lines in moved.txt and table.txt."""
    return python(
        "from provision import old_names\n"
        f"rows, more = old_names._rows, {{'moved.txt': {moves}, 'table.txt': {table}}}\n"
        "old_names._rows = lambda file: [*rows(file), *map(str.split, more[file])]\n" + code
    )


def test_a_module_is_found_after_several_moves():
    result = with_moves(
        ["first second.waits", "second.waits waiting"],
        ["first errors suggest=nearest", "second.waits errors Wrong=UsageError"],
        "import provision.first, provision.waiting, provision.errors as errors\n"
        "assert provision.first is provision.waiting\n"
        "assert (provision.first.suggest, provision.first.Wrong) == "
        "(errors.nearest, errors.UsageError)",
    )
    assert result.returncode == 0, result.stderr
    assert "`provision.first` is deprecated; use `provision.waiting`" in result.stderr
    assert "`provision.second.waits` is deprecated" not in result.stderr


def test_a_name_is_found_after_several_moves_with_all_its_old_arguments():
    result = with_moves(
        ["second hostport"],
        ["first second a=b(among=choices)", "hostport errors b=nearest(choices=names)"],
        "from provision.first import a\nassert a('wob', among=['web']) == 'web'",
    )
    assert result.returncode == 0, result.stderr
    assert result.stderr.startswith(
        "warning: `provision.first.a` is deprecated; use `provision.errors.nearest`\n"
    )


def test_inspecting_a_moved_package_prints_no_warning():
    result = python("import inspect, provision.cluster.gate\ninspect.stack()")
    assert (result.returncode, result.stderr) == (0, "")


def test_the_modules_of_a_moved_package_are_loaded_once():
    result = with_moves(
        ["first second", "second inventory", "first.renamed inventory.sources"],
        [],
        "from provision.first import load_inventory, renamed\n"
        "import provision.first.sources as old, provision.inventory as new\n"
        "assert old is renamed is new.sources and load_inventory is new.load_inventory\n"
        "assert 'renamed' not in vars(new)",
    )
    assert result.returncode == 0, result.stderr
