"""A run tells which task has touched a file, and which values are secret."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.agent.record.files import File
from provision.errors import Location
from provision.inventory import Vault, load_inventory
from provision.playbook import load_playbook
from provision.rehearsal.changes.file_changes import Sides, compare
from provision.rehearsal.changes.record import MachineRecord, Record, State
from provision.rehearsal.changes.unmeasured import hidden_by_containers
from provision.rehearsal.evidence import MASKED_ON_CONTAINERS, Evidence
from provision.rehearsal.secrecy import Screen, Secrets, words_of
from provision.runner.catalog import catalog
from provision.runner.events import Turn
from provision.runner.options import RunOptions
from provision.runner.run import run
from provision.testing.verdict import PlaybookRun
from tests.unit.runner.local_sessions import LocalSessions

PLAYBOOK = """\
- hosts: all
  gather_facts: false
  vars: {word: quiet}
  tasks:
    - copy: {content: public, dest: "FOLDER/public"}
    - copy: {content: "{{ word }}-secret", dest: FOLDER/hidden}
      no_log: true
    - command: echo {{ word }} answer
      no_log: true
"""


def test_the_values_of_no_log_are_secret_and_each_file_has_its_task(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "site.yml").write_text(PLAYBOOK.replace("FOLDER", str(tmp_path)))
    recorder, evidence = PlaybookRun(), Evidence()
    recorder.witness = evidence
    playbooks = [load_playbook(tmp_path / "site.yml", catalog())]
    run(
        playbooks,
        load_inventory(["a,"]),
        RunOptions(),
        sessions=LocalSessions(),
        subscribers=[recorder],
    )

    assert evidence.tasks["a", "file", f"{tmp_path}/public"] == "site.yml:5"
    secrets = evidence.secrets()
    assert f"{tmp_path}/hidden" in secrets.in_files - secrets.values
    screen = Screen(secrets)
    assert screen.without_known("a quiet-secret, a quiet answer") == "a ********, a ********"
    assert screen.line("public", None) == "public"
    assert f"{tmp_path}/public" in secrets.rendered and "public" in secrets.passed_words


def test_the_values_of_vaults_are_secret(monkeypatch):
    monkeypatch.setattr("provision.inventory.vault.Vault.plaintexts", {b"token: open-sesame"})
    assert Screen(Evidence().secrets()).without_known("key = open-sesame") == "key = ********"


ENCODING = """\
- hosts: all
  gather_facts: false
  vars_files: [vault.yml]
  tasks:
    - copy: {content: "sum {{ token | hash }}\\nport {{ port }}\\nworkers 8", dest: FOLDER/hashed}
    - shell: echo {{ token }} | base64 > FOLDER/encoded
    - shell: cd FOLDER && echo {{ token | hash }} > relative
    - copy: {content: public, dest: FOLDER/public}
"""


def test_a_task_that_has_read_a_vault_shows_only_what_is_in_the_repository(tmp_path):
    vault = Vault({"default": "open"})
    (tmp_path / "vault.yml").write_text(vault.encrypt("token: open-sesame\nport: 80"))
    (tmp_path / "site.yml").write_text(ENCODING.replace("FOLDER", str(tmp_path)))
    recorder, evidence = PlaybookRun(), Evidence()
    recorder.witness = evidence
    playbooks = [load_playbook(tmp_path / "site.yml", catalog())]
    inventory, options = load_inventory(["a,"]), RunOptions(vault=vault)
    run(playbooks, inventory, options, sessions=LocalSessions(), subscribers=[recorder])

    paths = [tmp_path / name for name in ("hashed", "encoded", "relative", "public")]
    files = {str(p): File("-rw-r--r--", "root:root", p.name, text=p.read_text()) for p in paths}
    secrets = evidence.secrets() | Secrets(public_words=words_of([ENCODING, str(tmp_path), "80"]))
    record = Record.load(Record([State({"a": MachineRecord(files)})], secrets).dump())
    changes = compare(Sides(MachineRecord(), record.machines["a"], Screen(record.secrets)))
    lines = {Path(change.name).name: change.lines for change in changes}
    assert lines == {
        "hashed": ("+ ********", "+ port ********", "+ workers 8"),
        "encoded": ("+ ********",),
        "relative": ("+ ********",),
        "public": ("+ public",),
    }


SKIPPING = """\
- hosts: all
  gather_facts: false
  vars: {ansible_virtualization_type: docker}
  tasks:
    - when: ansible_virtualization_type != 'docker'
      block:
        - {name: Protect, debug: {}}
        - {name: Tune, debug: {}, loop: [a, b]}
    - {name: Other, debug: {}, when: false}
"""


def test_the_tasks_that_only_containers_skip_are_named(tmp_path):
    (tmp_path / "site.yml").write_text(SKIPPING)
    recorder, playbooks = PlaybookRun(), [load_playbook(tmp_path / "site.yml", catalog())]
    inventory = load_inventory(["a,b"])
    run(playbooks, inventory, RunOptions(), sessions=LocalSessions(), subscribers=[recorder])
    (note,) = hidden_by_containers(recorder, Evidence())
    assert note.endswith("servers may get more changes: Protect; Tune")


def test_a_task_for_a_unit_that_containers_have_masked_is_named():
    evidence, task = Evidence(), SimpleNamespace(action="ansible.builtin.systemd", at=None)
    for name in ("systemd-journald-audit.socket", "cron"):
        evidence(Turn("a", task, {"name": name, "masked": True}, {"changed": False}, False, ()))
    (note,) = hidden_by_containers(PlaybookRun(), evidence)
    assert note.endswith("servers may get more changes: systemd-journald-audit.socket")


def test_the_masked_units_are_those_of_the_image():
    script = (Path(__file__).parents[3] / "images/node/setup.sh").read_text()
    units = re.search(r"(?s)for unit in (.*?); do\s+ln -sf /dev/null", script)[1]
    masked = set(re.findall(r"[\w-]+\.(?:service|socket|timer)", units))
    # A rehearsal unmasks this one.
    assert masked - {"systemd-modules-load.service"} == MASKED_ON_CONTAINERS


def turn(module, arguments, result=None, written=None, **fields):
    task = SimpleNamespace(action=module, at=Location("site.yml", 3), args=written, loop=None)
    return Turn("a", task, arguments, result or {}, False, ())._replace(**fields)


@pytest.mark.parametrize(
    ("module", "arguments", "subjects"),
    [
        ("copy", {"dest": "/etc//a", "src": "/b"}, ["file /etc/a"]),
        ("copy", {"dest": "relative"}, []),
        ("apt", {"name": ["a=1", "b"]}, ["package a", "package b"]),
        ("apt", {"package": "a"}, ["package a"]),
        ("systemd", {"name": "a"}, ["unit a.service"]),
        ("systemd", {"name": "a.timer"}, ["unit a.timer"]),
        ("community.general.ufw", {}, ["firewall rule "]),
    ],
)
def test_only_a_task_that_changes_something_is_its_cause(module, arguments, subjects):
    evidence = Evidence()
    evidence(turn(module, arguments))
    assert not evidence.tasks
    evidence(turn(module, arguments, {"changed": True}))
    assert [f"{kind} {name}" for _, kind, name in evidence.tasks] == subjects


@pytest.mark.parametrize(
    ("arguments", "files", "in_files"),
    [
        ({"dest": "/a", "content": "/bb h4sh3d"}, {"/a"}, set()),
        ({"cmd": "write /bb h4sh3d plainly wr1tten"}, {"/bb"}, {"h4sh3d"}),
        ({"cmd": "write /bb h4sh3d", "creates": "/a"}, {"/a", "/bb"}, {"h4sh3d"}),
    ],
)
def test_a_command_that_has_read_a_secret_may_write_it_anywhere(arguments, files, in_files):
    evidence = Evidence()
    evidence(turn("a", arguments, written="wr1tten", has_read_secret=True))
    assert (evidence.secrets().files, evidence.secrets().in_files) == (files, in_files)


def test_an_ordinary_word_of_a_vault_is_secret_once_a_task_has_used_it(monkeypatch):
    monkeypatch.setattr("provision.inventory.vault.Vault.plaintexts", {b"a: alice\nb: robert"})
    evidence = Evidence()
    evidence(turn("user", {"name": "robert"}))
    evidence(turn("user", {"name": "alice"}, has_read_secret=True, secrets=["op3n ses4me"]))
    secrets = evidence.secrets()
    assert secrets.values & {"alice", "robert", "op3n ses4me"} == {"alice", "op3n ses4me"}
    assert {"alice", "robert", "ses4me"} <= secrets.secret_words


def test_the_last_task_for_a_unit_decides_whether_it_is_meant_to_run():
    evidence = Evidence()
    for name, state in (("a", "stopped"), ("b", "stopped"), ("b", "started"), ("a", None)):
        evidence(turn("service", {"name": name, "state": state}))
    assert evidence.stopped_units == {("a", "a.service")}


def test_facts_are_public_except_for_those_that_others_provide():
    evidence = Evidence()
    facts = {"ansible_distribution_release": "bookworm", "ansible_env": {"A": "hunter"}}
    evidence(turn("setup", {}, {"ansible_facts": facts | {"ansible_local": {"a": "sesame"}}}))
    evidence(turn("set_fact", {}, {"ansible_facts": {"a": "swordfish"}}))
    assert evidence.secrets().public_words == {"bookworm"}
