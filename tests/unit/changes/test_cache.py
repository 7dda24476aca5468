"""The cache has an entry only while a new build would give the same machines."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.inventory import load_inventory
from provision.machines.store import ClusterStore
from provision.playbook import load_playbook
from provision.rehearsal.changes import cache
from provision.rehearsal.changes.cache import Entry, Unusable, other_version
from provision.rehearsal.changes.inputs import Inputs, of_requirements, texts
from provision.rehearsal.changes.record import Record, State
from provision.rehearsal.health import Problem
from provision.runner.catalog import catalog
from provision.runner.events import Turn
from provision.runner.options import RunOptions
from provision.runner.run import run
from provision.templating import disk_cache
from provision.testing.verdict import PlaybookRun
from tests.unit.changes.records import RUNNING, machine, text
from tests.unit.runner.local_sessions import LocalSessions


def record(version="1", **fields):
    web = machine({"/etc/a": text("a")}, package={"nginx": {"version": version}})
    return Record([State({"web": web})], **fields)


@pytest.fixture
def entry(tmp_path, monkeypatch):
    monkeypatch.setenv("RELEASE", "1")
    monkeypatch.delenv("UNSET", raising=False)
    (tmp_path / "read").write_text("a")
    root = tmp_path / "cache/since"
    (root / "key").mkdir(parents=True)
    names = ("read", "absent", "cache/galaxy/role", "cache/since/state", "provision-guard-0")
    entry = Entry(ClusterStore(root, "since-key"), root / "key")
    paths = [str(tmp_path / name) for name in names]
    paths.append(str(disk_cache.private_folder() / tmp_path.name))
    entry.write(record(paths=paths, variables=["RELEASE", "UNSET"]))
    return entry


def test_an_entry_is_used_while_its_inputs_stay(entry, tmp_path):
    for name in ("cache/since/state", "provision-guard-0"):
        (tmp_path / name).write_text("provision's own")
    (disk_cache.private_folder() / tmp_path.name).touch()
    assert entry.read().machines == record().machines


@pytest.mark.parametrize("name", ["read", "absent", "cache/galaxy/role", "$RELEASE", "$UNSET"])
def test_another_input_is_a_miss(entry, name, tmp_path, monkeypatch):
    if name.startswith("$"):
        monkeypatch.setenv(name[1:], "")
    else:
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("other")
    with pytest.raises(Unusable, match="has changed") as error:
        entry.read()
    assert name in str(error.value)


def test_a_newer_package_on_new_machines_is_a_miss(entry):
    assert "another version of nginx" in other_version(entry.read(), record("2"))
    assert not other_version(entry.read(), record())


@pytest.mark.parametrize("name", ["record.json", "stamps.json"])
@pytest.mark.parametrize("damage", [b"", b"[]", b"{}", b"\xff", None, "one byte"])
def test_a_damaged_entry_is_a_miss(entry, name, damage):
    file = entry.folder / name
    if damage is None:
        file.unlink()
    elif isinstance(damage, str):
        file.write_text(file.read_text().replace("1", "2"))
    else:
        file.write_bytes(damage)
    with pytest.raises(Unusable):
        entry.read()


def test_machines_that_could_turn_out_otherwise_are_not_cached():
    broken = State({}, [Problem("web", "unit", "a", "")])
    unread = State({"web": machine(unread={"unit": "timed out"})})
    assert cache.why_not_cached(record()) == ""
    assert cache.why_not_cached(record(unrecorded=["the lookup pipe"])) == "the lookup pipe"
    assert all(cache.why_not_cached(Record([state, State({})])) for state in (broken, unread))


def test_a_boot_may_restart_a_unit_but_must_not_change_anything_else():
    def web(content="a", **unit):
        return {"web": machine({"/etc/a": text(content)}, unit={"a.service": RUNNING | unit})}

    old = Record([State(web())])
    assert not cache.changed_by_boot(old, web(start="b"))
    assert cache.changed_by_boot(old, web("b")) == ["~ /etc/a on web"]
    assert cache.changed_by_boot(old, web(state="inactive")) == ["- a.service runs on web"]


def inputs_of(folder, task, inventory="a,"):
    (folder / "site.yml").write_text(f"- {{hosts: all, gather_facts: false, tasks: [{task}]}}")
    inputs, recorder = Inputs(), PlaybookRun()
    recorder.witness = inputs.add_turn
    with inputs.recording():
        playbooks, hosts = (
            [load_playbook(folder / "site.yml", catalog())],
            load_inventory([inventory]),
        )
        result = run(
            playbooks, hosts, RunOptions(), sessions=LocalSessions(), subscribers=[recorder]
        )
    assert result.exit_code == 0
    return inputs


def test_a_run_records_its_files_and_variables(tmp_path):
    (tmp_path / "read").write_text("a")
    lookups = [
        "lookup('file', playbook_dir ~ '/read')",
        "lookup('env', 'RELEASE')",
        "(playbook_dir ~ '/tested') is exists",
        "lookup('first_found', [playbook_dir ~ '/searched'], errors='ignore')",
        "lookup('fileglob', playbook_dir ~ '/*.pub')",
    ]
    inputs = inputs_of(tmp_path, f'debug: {{msg: "{{{{ [{", ".join(lookups)}] }}}}"}}')
    (tmp_path / "later").write_text((tmp_path / "site.yml").read_text())
    (tmp_path / "later").read_text()
    own = {os.path.relpath(path, tmp_path) for path in inputs.paths if str(tmp_path) in path}
    assert own >= {".", "site.yml", "read", "tested", "searched"} and "later" not in own
    assert (inputs.variables, inputs.reasons()) == ({"RELEASE"}, [])


def test_a_file_that_is_only_written_is_no_input(tmp_path):
    inputs = Inputs()
    with inputs.recording():
        (tmp_path / "written").write_text("a")
        Path("/proc/self/stat").read_text()
    assert not inputs.paths


@pytest.mark.parametrize(
    ("task", "reason"),
    [
        ("debug: {msg: \"{{ lookup('pipe', 'date') }}\"}", "the lookup pipe"),
        ("{command: date, delegate_to: localhost}", "a task on this machine"),
        ("{command: date, connection: local}", "a task on this machine"),
        ("command: date", None),
    ],
)
def test_a_run_names_what_it_cannot_record(tmp_path, task, reason):
    assert inputs_of(tmp_path, task).reasons() == [reason] * bool(reason)


def test_an_inventory_script_cannot_be_recorded(tmp_path):
    (tmp_path / "hosts").write_text('#!/bin/sh\necho \'{"all": ["a"], "_meta": {"hostvars": {}}}\'')
    (tmp_path / "hosts").chmod(0o755)
    inputs = inputs_of(tmp_path, "ping: ", str(tmp_path / "hosts"))
    assert inputs.reasons() == ["an inventory script or plugin"]


@pytest.mark.parametrize(
    ("module", "arguments", "is_recorded"),
    [
        ("apt", {"name": "nginx"}, True),
        ("apt", {"name": "nginx", "upgrade": "no"}, True),
        ("apt", {"name": "nginx", "state": "latest"}, False),
        ("apt", {"upgrade": "dist"}, False),
        ("git", {"repo": "a", "version": "main"}, False),
        ("git", {"repo": "a", "version": "v1.2.3"}, True),
        ("get_url", {"url": "https://10.0.0.1/latest"}, False),
        ("shell", {"cmd": "curl https://a.test | sh"}, False),
        ("copy", {"content": "https://a.test"}, True),
        ("synchronize", {}, False),
    ],
)
def test_a_download_without_a_version_cannot_be_recorded(module, arguments, is_recorded):
    inputs = Inputs()
    inputs.add_turn(Turn("a", SimpleNamespace(action=module), arguments, {}, False, ()))
    assert bool(inputs.reasons()) != is_recorded


def test_only_the_texts_of_installed_roles_are_public(tmp_path):
    files = {"role/meta/.galaxy_install_info": "", "role/a": "a", "role/b": "b\0", "private/c": "c"}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(content)
    paths = [str(tmp_path / name) for name in ("role", "role/a", "role/b", "role/d", "private/c")]
    assert [*texts(of_requirements(paths))] == ["a"]
