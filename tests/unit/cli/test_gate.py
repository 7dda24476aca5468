"""Every command that changes a cluster goes through the gate."""

from importlib import import_module
from pathlib import Path
from pkgutil import walk_packages

import pytest

from provision.cli.app import run
from provision.cluster.commands.sharing.exporting import export
from provision.cluster.executor import execution, unfinished
from provision.cluster.executor.approval import carry_out
from provision.cluster.model.changes import Effect
from provision.cluster.steps import caller
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.step import Reach
from provision.errors import UsageError
from provision.threads import ThreadPool
from tests.dry_runs import CHANGING, COMMANDS, EXEMPT
from tests.unit.cli.test_other_project import create
from tests.unit.function_steps import FunctionStep

ARGUMENTS = {
    "cluster home": "db --empty",
    "cluster import": "export",
    "consul upgrade": "--version 1.22.0",
    "drill": "all",
    "machine rm": "1",
    "node label": "1 disk=ssd",
    "swarm restore": "export",
}


def line(name):
    required = [getattr(p.type, "choices", "1")[0] for p in COMMANDS[name].params if p.required]
    return [*name.split(), *(ARGUMENTS[name].split() if name in ARGUMENTS else required)]


def files(store):
    return {p: p.read_bytes() for p in store.root.rglob("*") if p.is_file() and p.name != "lock"}


@pytest.fixture
def store(tmp_path, monkeypatch):
    for name in ("PROVISION_DIR", "PROVISION_CLUSTER"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    monkeypatch.setattr("provision.data.restic.location", lambda *arguments: "backups")
    for project in ("other", "own"):
        (tmp_path / project).mkdir()
        monkeypatch.chdir(tmp_path / project)
        Path("compose.yaml").write_text("services: {web: {image: web}}")
        Path("export").touch()
    return create()


class Reached(BaseException):
    pass


def test_the_exempt_commands_exist():
    assert not EXEMPT - COMMANDS.keys()


@pytest.fixture(scope="module")
def imported():
    """Import what commands import late. Otherwise these modules would keep a patched function."""
    for package in map(import_module, ("provision.cluster", "provision.data", "provision.stacks")):
        for module in walk_packages(package.__path__, f"{package.__name__}."):
            import_module(module.name)


@pytest.mark.usefixtures("imported")
@pytest.mark.parametrize("name", sorted(CHANGING))
def test_a_command_changes_nothing_before_it_reaches_the_gate(name, store, monkeypatch):
    dry_runs = []

    def stop(*arguments, **options):
        assert caller.current().selection is not None, "the command lacks @gated"
        dry_runs.append(caller.current().check)
        raise Reached

    if name == "cluster import":
        Path("export").write_text(export(store.root, store.name, "only for these tests").text)
    before = files(store)
    monkeypatch.setattr(execution, "Execution", stop)
    monkeypatch.setattr("provision.stacks.examples.plan", stop)
    monkeypatch.setattr("provision.cluster.commands.push.image_sources", lambda *arguments: [])
    monkeypatch.setattr("provision.cluster.commands.change.execute_as_guest", stop)
    monkeypatch.setattr("provision.stacks.commands.execute", stop)
    monkeypatch.setattr("provision.cluster.connections.engines.manager_of", stop)
    monkeypatch.setattr("provision.cluster.executor.lock.stack_locked", stop)
    for options in ([], ["--check"]):
        with pytest.raises(Reached):
            run([*line(name), *options])
    assert files(store) == before
    assert dry_runs == [False, True]


def test_a_dry_run_shows_the_steps_that_a_real_one_runs_under_one_lock(store):
    events = []

    def change(plan):
        return execution.execute(store.root, store.name, plan)

    def plan(visit):
        return [
            FunctionStep(
                "nest",
                lambda: change(lambda inner: events.append(inner.store is visit.store) or []),
                reach=Reach.WORKSPACE,
            )
        ]

    checking = caller.Caller(consent=Consent(show=events.append), check=True)
    with caller.calling(checking), pytest.raises(caller.DryRunFinished):
        change(plan)
    change(plan)
    assert events == ["1. nest", True]


def test_workers_inherit_a_dry_run_and_no_block_can_end_it():
    with caller.calling(caller.Caller(check=True)), caller.showing(), ThreadPool(1) as pool:
        assert pool.submit(caller.current).result().check
        with pytest.raises(TypeError):
            caller.changed(check=False)


def test_a_loss_needs_consent_with_and_without_a_terminal():
    loss = Effect("delete", "volume", "cache", loses_data=True)
    step, lines = FunctionStep("stop", lambda: "stopped", [loss]), []
    with pytest.raises(UsageError, match="would delete data"):
        carry_out([step], None, Consent(show=lines.append))
    carry_out([step], None, Consent(prompt=lines.append))
    assert lines == [str(loss), "This deletes data for good: volume cache. Continue?"]
    with pytest.raises(UsageError, match="nothing was changed"):
        carry_out(
            [FunctionStep("first", pytest.fail), FunctionStep("stop", pytest.fail, [loss])],
            None,
            Consent(yes=True),
        )


def test_unfinished_work_names_its_command(store):
    for name in ("replacing/n1/record.json", "pinned"):
        store.write_file(store.directory / name, "")
    commands = [work.command for work in unfinished.read(store, None)]
    assert commands == ["provision node replace n1", "provision start"]
