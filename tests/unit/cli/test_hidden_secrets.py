"""The values of vaults and prompts stay out of all output."""

import base64
import getpass
import json
import os
import sys
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.project.project_file import read_project_file
from provision.inventory.vault import Vault

SECRET = "correct-horse-battery"
PRINTING = [
    {"name": "use {{ key }}", "debug": {"msg": "the key is {{ key }}"}},
    {"debug": {"var": "item"}, "loop": ["{{ key }}"]},
    {"fail": {"msg": "{{ key }}"}, "ignore_errors": True},
    {"copy": {"content": "{{ key }}", "dest": "{{ playbook_dir }}/written"}, "diff": True},
]
LOCAL = ["-i", "web1,web2", "-c", "local", "--vault-password-file", "password"]


def encrypt(file, text):
    Path(file).write_text(Vault({"default": "open"}).encrypt(text))


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    Path("password").write_text("open\n")
    encrypt("vault.yml", f"key: {SECRET}\n")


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
def test_a_run_hides_a_no_log_argument_in_later_tasks(play, options):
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
def test_a_run_hides_the_passwords_of_lookups_and_filters(play, use):
    stored = f"stored-for-{use[1:5]}"
    Path("stored").write_text(f"{stored}\n")
    first = {"set_fact": {"used": f"{{{{ {use} }}}}"}}
    output = play([first, *PRINTING], vars={"key": "{{ lookup('file', 'stored').split()[0] }}"})
    assert "the key is ********" in output
    assert stored not in output


@pytest.mark.parametrize("project_file", ["", "hide_secrets: true", "hide_secrets: false"])
def test_a_vaults_value_is_hidden_everywhere_but_in_files(play, project_file):
    Path("provision.yaml").write_text(project_file)
    output = play(options=["-vvv"])
    assert "the key is ********" in output
    assert SECRET not in output
    assert Path("written").read_text() == SECRET
    assert read_project_file(Path()).exists


def test_a_script_can_print_the_value_on_purpose(play, monkeypatch):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    assert f"the key is {SECRET}" in play()


@pytest.mark.parametrize("setting", ["0", "1"])
def test_the_setting_does_not_change_what_a_playbook_computes(play, monkeypatch, setting):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", setting)
    content = "{{ echo.stdout }} {{ key | mask_secrets }}"
    play(
        [
            {"command": "echo {{ key }}", "register": "echo"},
            {"copy": {"content": content, "dest": "{{ playbook_dir }}/written"}},
        ]
    )
    assert Path("written").read_text() == f"{SECRET} $REDACTED$"


def test_ordinary_values_of_a_vault_do_not_garble_other_output(play):
    encrypt("vault.yml", "tls: 'yes'\nport: 80\nname: app\nuser: root\nusers:\n  - 'true'\n")
    message = "yes, app runs as root on port 80; users: true"
    assert play([{"name": message, "debug": {"msg": message}}]).count(f'"msg": "{message}"') == 2


def test_an_ordinary_word_is_hidden_where_a_task_reads_it(play):
    encrypt("vault.yml", "login: walrus\nnumber: 4711\nurl: https://walrus:tusk@example.org\n")
    tasks = [
        {"name": "add {{ login }}", "debug": {"msg": "{{ login }} {{ number }} {{ url }} 147110"}},
        {"command": "echo {{ item }}", "loop": ["{{ login }}"], "register": "echo"},
        {"debug": {"var": "echo"}},
    ]
    output = play(tasks, options=["-v"])
    assert '"msg": "******** ******** ******** 147110"' in output
    assert "walrus" not in output


def test_a_password_that_is_a_word_is_hidden_as_a_whole_word(play):
    encrypt("vault.yml", "db_password: admin\n")
    task = {"name": "add an admin", "debug": {"msg": {"admin": "admin -padmin administrator"}}}
    output = play([task])
    assert "TASK [add an admin]" in output
    assert '"admin": "******** -p******** administrator"' in output


@pytest.mark.parametrize(
    ("value", "expression"),
    [
        ("it's 100% s3cret", "key | quote"),
        ("it's 100% s3cret", "key | urlencode"),
        ("s3cret", "key | b64encode"),
        ("db://app:s3cret@{{ inventory_hostname }}", "key"),
        ("USER=app\nPASSWORD=s3cret\n", "key.split('=')[-1]"),
    ],
)
def test_common_forms_of_a_value_are_hidden(play, value, expression):
    encrypt("vault.yml", json.dumps({"key": value}))
    output = play([{"debug": {"msg": f"<{{{{ {expression} }}}}>"}}])
    assert "********" in output.partition('"msg": "<')[2].partition(">")[0]
    assert "s3cret" not in output


@pytest.mark.parametrize("options", [[], ["--list-tasks"]])
def test_the_title_of_a_play_and_an_error_that_ends_the_run_hide_the_value(capfd, options):
    tasks = [{"debug": {}}]
    first_play = {"name": "as {{ key }}", "hosts": "all", "gather_facts": False, "tasks": tasks}
    second_play = {"hosts": "all", "serial": "{{ key }}", "tasks": tasks}
    Path("site.yml").write_text(json.dumps([first_play, *([] if options else [second_play])]))
    run(["play", "site.yml", *LOCAL, "-e", "@vault.yml", *options])
    output, errors = capfd.readouterr()
    assert "as ********" in output
    assert options or "********" in errors
    assert SECRET not in output + errors


def test_a_modules_secret_parameter_is_hidden_in_later_tasks(play):
    download = {"url": "file://{{ playbook_dir }}/password", "dest": "copy"}
    first = {"get_url": {**download, "url_password": "{{ key }}"}}
    output = play([first, *PRINTING], options=["-ekey=given-to-a-module"], vars={})
    assert "the key is ********" in output
    assert "given-to-a-module" not in output


def test_run_hides_the_value(capfd):
    arguments = ["-e", "@vault.yml", "-e", "ansible_connection=local", "-a", "echo is {{ key }}"]
    assert run(["run", "all", "-i", "web1,", "--vault-password-file=password", *arguments]) == 0
    assert "is ********" in capfd.readouterr().out


@pytest.mark.parametrize(
    "command", ["explain web1 db", "explain web1 db --json", "inventory", "inventory --host web1"]
)
def test_commands_that_print_variables_hide_those_of_a_vault(capfd, monkeypatch, command):
    Path("ansible.cfg").write_text("[defaults]\nvault_password_file = password\n")
    Path("group_vars").mkdir()
    encrypt("group_vars/all.yml", f"db: {{port: 81, keys: [{SECRET}]}}\npin: 82\n")
    Path("hosts.ini").write_text("web1 pin=1 plain=83")
    assert run([*command.split(), "-i", "hosts.ini"]) == 0
    output, errors = capfd.readouterr()
    assert '"port": "********"' in output
    assert SECRET not in output
    is_inventory = command.startswith("inventory")
    assert ('"plain": 83' in output, "PROVISION_HIDE_SECRETS=0" in errors) == (is_inventory,) * 2
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    assert run([*command.split(), "-i", "hosts.ini"]) == 0
    assert SECRET in capfd.readouterr().out


def test_only_the_private_file_of_an_inventory_has_the_values_of_a_vault(capfd):
    Path("ansible.cfg").write_text("[defaults]\nvault_password_file = password\n")
    Path("group_vars").mkdir()
    encrypt("group_vars/all.yml", f"key: {SECRET}\n")
    Path("list.json").touch(0o644)
    assert run(["inventory", "--list", "-i", "web1,", "--output", "list.json"]) == 0
    assert capfd.readouterr() == ("", "")
    assert SECRET in Path("list.json").read_text()
    assert Path("list.json").stat().st_mode & 0o777 == 0o600
    os.mkfifo("pipe")
    assert run(["inventory", "-i", "web1,", "--output", "pipe"]) == 2
    assert Path("pipe").is_fifo()


@pytest.mark.parametrize("prompt", ["vars_prompt", "pause"])
def test_a_private_answer_is_hidden(play, monkeypatch, prompt):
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
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(getpass, "getpass", lambda question: "")
    output = play(PRINTING[:1], vars_prompt=[{"name": "key", "default": "the-default-key"}])
    assert "the key is ********" in output


def test_a_prompt_hides_a_default_from_a_vault(play, monkeypatch):
    questions = []
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(getpass, "getpass", lambda question: questions.append(question) or "")
    prompt = {"name": "token", "default": "{{ key }}"}
    play(PRINTING[:1], options=["-e@vault.yml"], vars_prompt=[prompt])
    assert questions == ["token [********]: "]


def test_a_skipped_item_of_debug_shows_only_its_label(play):
    task = {"debug": None, "loop": "{{ [1, key] }}", "when": "item == 1"}
    assert SECRET not in play([{**task, "loop_control": {"label": "user"}}])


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


@pytest.mark.parametrize("login", ["u:", "us:", "use:"])
def test_a_secret_is_hidden_within_a_longer_base64_text(play, login):
    message = f"{{{{ ('{login}' ~ key ~ '!') | b64encode }}}}"
    output = str(play([{"debug": {"msg": message}}]))
    encoded = base64.b64encode(f"{login}{SECRET}!".encode()).decode()
    assert encoded[8:20] not in output
    assert encoded[:2] in output and "********" in output


def test_a_secret_is_hidden_in_capitals(play):
    output = str(play([{"debug": {"msg": "{{ key | upper }}"}}]))
    assert SECRET.upper() not in output and "********" in output


def test_the_context_of_a_later_diff_does_not_show_the_previous_secret(play):
    Path("app.conf").write_text("key=previous-secret\nworkers=2\n")
    Path("other.conf").write_text("workers=2\n")
    edits = [("app.conf", "key={{ key }}"), ("app.conf", "workers=16"), ("other.conf", "workers=8")]
    tasks = [
        {"lineinfile": {"path": str(Path(file).absolute()), "regexp": line[:3], "line": line}}
        for file, line in edits
    ]
    output = str(play(tasks, options=["--check", "--diff"]))
    assert "previous-secret" not in output
    assert "+workers=8" in output
