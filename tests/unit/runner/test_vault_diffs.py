"""No output or report has the diff of a task that has read a secret."""

import json
import textwrap
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.inventory.vault import Vault
from provision.runner.run_secrets import WITHHELD_DIFF

VAULT = Vault({"default": "words"})
HASHED = "{{ database.key | hash }}"


def copy(content, **keywords):
    return {"copy": {"dest": "settings", "content": content}, **keywords}


@pytest.fixture
def play(tmp_path, monkeypatch, capfd):
    """Return a function that plays tasks with --diff, and returns the output and the reports."""
    monkeypatch.chdir(tmp_path)
    files = {
        "password": "words",
        "a.yml": "inline: !vault |\n" + textwrap.indent(VAULT.encrypt("new-1"), "  "),
        "b.yml": VAULT.encrypt("database: {key: new-2}\npin: abc"),
        "encrypted": VAULT.encrypt("a\nb\n"),
        "outer.j2": "{% include 'inner.j2' %}",
        "inner.j2": "{{ lookup('vars', 'hashed') }}",
        "settings": "password=previous-secret\n",
    }
    for name, text in files.items():
        Path(name).write_text(text)

    def play(tasks, **variables):
        keywords = {"vars_files": ["a.yml", "b.yml"], "vars": {"hashed": HASHED, **variables}}
        first_play = {"hosts": "all", "gather_facts": False, "tasks": tasks, **keywords}
        Path("site.yml").write_text(json.dumps([first_play]))
        command = "play site.yml -i one, -c local --check --diff -v --vault-password-file password"
        reports = ["--html", "report.html", "--json", "report.json", "--junit", "report.xml"]
        assert run([*command.split(), *reports]) == 0
        return "".join([*capfd.readouterr(), *(Path(file).read_text() for file in reports[1::2])])

    return play


TASKS = {
    "inline": [copy("password={{ inline }}")],
    "hashed": [copy(HASHED)],
    "short": [copy("{{ pin }}")],
    "variable": [{"debug": {"var": "hashed"}}, copy("{{ hashed }}")],
    "loop": [copy("{{ item }}", loop=[HASHED])],
    "fact": [{"set_fact": {"fact": HASHED}}, copy("{{ hostvars.one.fact }}")],
    "cached fact": [
        {"set_fact": {"fact": HASHED, "cacheable": True}},
        copy("{{ ansible_facts.fact }}"),
    ],
    "result": [{"debug": {"msg": HASHED}, "register": "made"}, copy("{{ made.msg }}")],
    "registered diff": [
        copy(HASHED, register="written"),
        {"debug": {"var": "written"}},
        {"ping": {}, "loop": ["{{ written }}"]},
    ],
    "template": [{"ping": {}}, {"template": {"dest": "settings", "src": "outer.j2"}}],
    "file": [{"copy": {"dest": "settings", "src": "encrypted"}}],
    "file lookup": [copy("{{ lookup('file', 'encrypted') | hash }}")],
    "password lookup": [copy("{{ lookup('password', 'stored', encrypt='md5_crypt') }}")],
    "line": [{"lineinfile": {"path": "settings", "regexp": "^password", "line": HASHED}}],
}


@pytest.mark.parametrize("name", TASKS)
def test_the_previous_secret_is_not_shown(play, name):
    output = play(TASKS[name])
    assert WITHHELD_DIFF in output
    assert "previous-secret" not in output


def test_the_diff_can_be_shown_on_purpose(play, monkeypatch):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    assert "-password=previous-secret\n+password=new-1" in play(TASKS["inline"])


def test_other_diffs_are_shown_although_the_login_and_a_condition_read_the_vault(play):
    tasks = [
        {"debug": {"var": "hashed"}},
        copy("greeting={{ greeting }}\n", when="pin is defined"),
        {"file": {"path": "{{ pin }}", "state": "directory"}},
    ]
    output = play(
        tasks,
        greeting="hello",
        ansible_connection="{{ pin and 'local' }}",
        ansible_pipelining=False,
    )
    assert "+greeting=hello" in output
    assert WITHHELD_DIFF not in output
