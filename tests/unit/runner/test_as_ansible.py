"""PROVISION_AS_ANSIBLE turns off tolerances that apply without it."""

import os

import pytest

from provision.agent.packages import aptget
from provision.agent.task import ModuleTask
from tests import forked

GATHER = "getent: {database: passwd, key: root}"
NO_INJECTION = {"ANSIBLE_INJECT_FACT_VARS": "false"}


@pytest.fixture
def play(tmp_path):
    def run(tasks, switch, *options, **variables):
        lines = "".join(f"\n  - {task}" for task in tasks)
        (tmp_path / "site.yml").write_text(f"- hosts: all\n  gather_facts: false\n  tasks:{lines}")
        (tmp_path / "hosts").write_text("one ansible_connection=local getent_passwd=mine")
        env = {**os.environ, **variables, "PROVISION_AS_ANSIBLE": switch}
        arguments = ["play", "-i", "hosts", "site.yml", *options]
        return forked.run(arguments, cwd=tmp_path, env=env, timeout=100, merge_output=True)

    return run


@pytest.mark.parametrize(
    ("tasks", "reason"),
    [
        (["lineinfile: {path: missing, line: x}"], "does not exist"),
        (["user: {name: root, groups: no-such-group}"], "no-such-group"),
        (["find: {paths: ., limit: 0}"], "limit"),
        (['shell: "true # it\'s"'], "is not closed"),
        (["{command: echo 1, register: r}", "assert: {that: r.stdout == '1'}"], "r.stdout"),
        ([GATHER, "assert: {that: getent_passwd == 'mine'}"], "mine"),
        (["{ping: , loop: '{{ r }}', vars: {r: '{{ range(1) }}'}}"], "| list"),
    ],
)
def test_a_tolerated_task_fails(play, tasks, reason):
    assert play(tasks, "0", "--check").returncode == 0
    result = play(tasks, "1", "--check")
    assert result.returncode in (2, 4)
    assert reason in result.stdout


def test_a_variable_can_still_hold_a_range(play):
    task = "{ping: , loop: '{{ r | list }}', vars: {r: '{{ range(1) }}'}}"
    assert play([task], "1").returncode == 0


def test_inject_facts_as_vars_applies(play, tmp_path):
    tasks = [
        "{setup: {gather_subset: min}, failed_when: ansible_system is defined}",
        "assert: {that: [ansible_system is undefined, ansible_facts.system is defined]}",
        "assert: {that: ansible_local is defined}",
    ]
    assert play(tasks, "1").returncode == 2
    from_variable = play(tasks, "", **NO_INJECTION)
    (tmp_path / "ansible.cfg").write_text("[defaults]\ninject_facts_as_vars = False")
    for result in (from_variable, play(tasks, "1")):
        assert result.returncode == 0, result.stdout
        assert "does not use" not in result.stdout


def test_without_injection_the_local_facts_are_always_defined(play, tmp_path):
    empty = "assert: {that: 'ansible_local == {}'}"
    result = play([empty, "meta: clear_facts", empty], "1", **NO_INJECTION)
    assert result.returncode == 0, result.stdout
    assert play([empty], "1").returncode == 2
    env = {**os.environ, **NO_INJECTION, "PROVISION_AS_ANSIBLE": "1"}
    shown = forked.run(
        ["inventory", "-i", "hosts", "--host", "one"], cwd=tmp_path, env=env, timeout=100
    )
    assert '"ansible_local": {}' in shown.stdout


def test_one_warning_says_that_ansible_is_missing(play):
    result = play(["stat: {path: .}", "find: {paths: .}"], "1", PATH="/nonexistent")
    assert result.stdout.count("ansible.builtin is not installed") == 1


def test_an_unclear_value_is_refused(play):
    assert "neither true nor false" in play(["ping:"], "maybe").stdout


@pytest.mark.parametrize(
    ("as_ansible", "library", "fetches"), [(True, ".", 0), (True, "missing", 1), (False, ".", 1)]
)
def test_apt_fetches_missing_lists_only_if_ansible_would(monkeypatch, as_ansible, library, fetches):
    updates = []
    monkeypatch.setattr(aptget, "_PYTHON_APT", library)
    monkeypatch.setattr(aptget, "has_lists", lambda: False)
    monkeypatch.setattr(aptget, "update", lambda task, **options: updates.append(task))
    aptget.need_lists(ModuleTask({"lock_timeout": 1}, as_ansible=as_ansible))
    assert len(updates) == fetches


@pytest.mark.parametrize("switch", ["0", "1"])
@pytest.mark.parametrize("failing", ["one", "none"])
def test_a_failed_host_keeps_the_next_playbook_from_starting(tmp_path, switch, failing):
    starts = failing == "none"
    tasks = {
        "first.yml": f"{{fail: , when: inventory_hostname == '{failing}'}}",
        "second.yml": "debug: {msg: second has started}",
    }
    for name, task in tasks.items():
        (tmp_path / name).write_text(f"- hosts: all\n  gather_facts: false\n  tasks:\n  - {task}")
    env = {**os.environ, "PROVISION_AS_ANSIBLE": switch}
    arguments = ["play", "-i", "one,two", "-c", "local", *tasks]
    result = forked.run(arguments, cwd=tmp_path, env=env, timeout=100, merge_output=True)
    assert result.returncode == (2 if failing == "one" else 0), result.stdout
    assert ("second has started" in result.stdout) == starts
    assert ("an earlier playbook failed on one" in result.stdout) != starts
