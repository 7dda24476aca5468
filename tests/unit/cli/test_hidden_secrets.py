"""The values of vaults and prompts stay out of all output if a setting says so."""

import getpass
import json
import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.cli.ansible_cfg import AnsibleSettings
from provision.cli.app import run
from provision.cli.hidden_secrets import hides_secrets
from provision.inventory.vault import Vault

SECRET = "correct-horse-battery"
PRINTING = [
    {"name": "use {{ key }}", "debug": {"msg": "the key is {{ key }}"}},
    {"debug": {"var": "item"}, "loop": ["{{ key }}"]},
    {"fail": {"msg": "{{ key }}"}, "ignore_errors": True},
    {"copy": {"content": "{{ key }}", "dest": "{{ playbook_dir }}/written"}, "diff": True},
]
NOTICE = "contains a value from a vault or a prompt"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    Path("password").write_text("open\n")
    Path("vault.yml").write_text(Vault({"default": "open"}).encrypt(f"key: {SECRET}\n"))


@pytest.fixture
def play(capfd):
    """Return a function that plays tasks, and returns the output and the reports."""

    def play(tasks=PRINTING, *, password="password", options=(), **keywords):
        keywords = keywords or {"vars_files": ["vault.yml"]}
        first_play = {"hosts": "all", "gather_facts": False, "tasks": tasks, **keywords}
        Path("site.yml").write_text(json.dumps([first_play]))
        arguments = ["-i", "web1,web2", "-c", "local", "--vault-password-file", password]
        reports = ["--junit", "junit.xml", "--html", "report.html"]
        assert run(["play", "site.yml", *arguments, *reports, *options]) == 0
        return "".join(capfd.readouterr()) + "".join(Path(f).read_text() for f in reports[1::2])

    return play


@pytest.mark.parametrize(
    "options",
    [
        {"key": {"no_log": True}},
        {"token": {"no_log": True, "aliases": ["key"]}},
        {"token": {"no_log": True, "default": "{{ key }}"}},
    ],
)
def test_the_setting_hides_a_no_log_argument_in_later_tasks(play, monkeypatch, options):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "1")
    validation = {"validate_argument_spec": {"argument_spec": options}}
    output = play([validation, *PRINTING], options=["-ekey=an-argument-of-a-role"], vars={})
    assert "the key is ********" in output
    assert "an-argument-of-a-role" not in output


@pytest.mark.parametrize(
    "use",
    [
        "lookup('password', 'stored')",
        "lookup('password', 'stored encrypt=md5_crypt')",
        "'text' | vault(lookup('file', 'stored'))",
    ],
)
def test_the_setting_hides_the_passwords_of_lookups_and_filters(play, monkeypatch, use):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "1")
    stored = f"stored-for-{use[1:5]}"
    Path("stored").write_text(f"{stored}\n")
    first = {"set_fact": {"used": f"{{{{ {use} }}}}"}}
    output = play([first, *PRINTING], vars={"key": "{{ lookup('file', 'stored').split()[0] }}"})
    assert "the key is ********" in output
    assert stored not in output


@pytest.mark.parametrize("source", ["environment", "project", "init"])
def test_the_setting_hides_a_vaults_value_everywhere_but_in_files(play, monkeypatch, source):
    if source == "environment":
        monkeypatch.setenv("PROVISION_HIDE_SECRETS", "1")
    elif source == "project":
        Path("provision.yaml").write_text("hide_secrets: true")
    else:
        assert run(["init", "shop"]) == 0
    output = play(options=["-vvv"])
    assert "the key is ********" in output
    assert SECRET not in output
    assert NOTICE not in output
    assert Path("written").read_text() == SECRET


def test_without_the_setting_the_value_is_printed_with_one_warning(play):
    output = play()
    assert f"the key is {SECRET}" in output
    assert output.count(NOTICE) == 1


def test_a_value_that_is_only_used_gets_no_warning(play):
    assert NOTICE not in play([{"set_fact": {"other": "{{ key }}"}}])


def test_a_script_can_print_the_value_on_purpose(play, monkeypatch):
    Path("provision.yaml").write_text("hide_secrets: true")
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    output = play()
    assert f"the key is {SECRET}" in output
    assert NOTICE not in output


@pytest.mark.parametrize("prompt", ["vars_prompt", "pause"])
def test_a_private_answer_is_hidden(play, monkeypatch, prompt):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "1")
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(getpass, "getpass", lambda question: SECRET)
    if prompt == "vars_prompt":
        output = play(vars_prompt=[{"name": "key"}])
    else:
        pause = {"pause": {"echo": False}, "register": "answer", "run_once": True}
        output = play([pause, *PRINTING], vars={"key": "{{ answer.user_input }}"})
    assert "the key is ********" in output
    assert SECRET not in output


def test_the_default_of_a_private_prompt_is_hidden(play, monkeypatch):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "1")
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(getpass, "getpass", lambda question: "")
    output = play(PRINTING[:1], vars_prompt=[{"name": "key", "default": "the-default-key"}])
    assert "the key is ********" in output


def test_a_skipped_item_of_debug_shows_only_its_label(play):
    task = {"debug": None, "loop": "{{ [1, key] }}", "when": "item == 1"}
    assert SECRET not in play([{**task, "loop_control": {"label": "user"}}])


def test_a_rehearsal_hides_them_unless_told_otherwise():
    rehearsed, real = SimpleNamespace(rehearsal=object()), SimpleNamespace(rehearsal=None)
    assert hides_secrets(AnsibleSettings(), rehearsed)
    assert not hides_secrets(AnsibleSettings(), real)
    assert not hides_secrets(AnsibleSettings(hides_secrets=False), rehearsed)


@pytest.mark.parametrize("kind", ["github", "gitlab", "jenkins"])
def test_the_jobs_that_init_writes_hide_them(kind):
    assert run(["init", "shop", "--with", kind]) == 0
    files = [path for path in Path().rglob("*") if path.is_file() and "state" not in path.parts]
    assert any("PROVISION_HIDE_SECRETS" in path.read_text() for path in files)


@pytest.fixture
def pipe():
    """Return a function that makes a pipe with some text, as `<(echo TEXT)` does."""
    descriptors = []

    def pipe(text):
        readable, writable = os.pipe()
        os.write(writable, text.encode())
        os.close(writable)
        descriptors.append(readable)
        return f"/dev/fd/{readable}"

    yield pipe
    for descriptor in descriptors:
        os.close(descriptor)


def test_options_that_name_a_file_take_a_pipe(play, pipe):
    options = [
        *("--limit", f"@{pipe('web2')}", "-e", f"@{pipe('word: piped')}"),
        *("--become-password-file", pipe("a"), "--connection-password-file", pipe("b")),
    ]
    task = {"debug": {"msg": "{{ word }} {{ ansible_play_hosts | join }} {{ ansible_password }}"}}
    assert "piped web2 b" in play([task], password=pipe("open\n"), options=options)
