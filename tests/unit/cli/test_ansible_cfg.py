"""ansible.cfg and Ansible's environment variables."""

import os
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.cli.app import run
from provision.commands.play_request import PlayRequest
from provision.errors import ProvisionError, UsageError
from provision.invocation.ansible_cfg import read_settings
from provision.invocation.known_settings import SETTINGS, is_known


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    project = tmp_path / "project"
    project.mkdir()
    monkeypatch.chdir(project)
    monkeypatch.setenv("HOME", str(tmp_path))
    return project


def test_paths_are_relative_to_the_folder_of_the_file(home: Path) -> None:
    (home / "ansible.cfg").write_text(
        "[defaults]\n"
        "inventory = hosts.ini ; beside it\n"
        "roles_path = ./roles:~/more\n"
        "forks = 7\n"
        "host_key_checking = False\n"
        "private_key_file = keys/one\n"
        "stdout_callback = yaml\n"
        "[privilege_escalation]\n"
        "become = yes\n"
        "[ssh_connection]\n"
        "ssh_args = -o ProxyJump=bastion\n"
        "pipelining = True\n"
        "[callback_mail]\n"
        "smtpport = 2525\n"
    )
    (home / "hosts.ini").write_text("")
    settings = read_settings({})
    assert settings.get("inventory") == (str(home / "hosts.ini"),)
    assert settings.roles_path == (home / "roles", home.parent / "more")
    assert settings.get("private_key_file") == str(home / "keys" / "one")
    assert (settings.get("forks"), settings.get("host_key_checking"), settings.get("become")) == (
        7,
        False,
        True,
    )
    assert settings.variables == {"ansible_ssh_args": "-o ProxyJump=bastion"}
    assert settings.unused == []


def test_variables_override_the_file_and_options_override_both(home: Path) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nremote_user = file\nforks = 7\n")
    settings = read_settings({"ANSIBLE_REMOTE_USER": "variable", "ANSIBLE_FORKS": "9"})
    request = PlayRequest().with_defaults(settings)
    assert (request.user, request.forks) == ("variable", 9)
    assert PlayRequest(user="option").with_defaults(settings).user == "option"


def test_the_nearest_file_is_used(home: Path) -> None:
    (home.parent / ".ansible.cfg").write_text("[defaults]\nforks = 2\n")
    assert read_settings({}).get("forks") == 2
    (home / "ansible.cfg").write_text("[defaults]\nforks = 3\n")
    assert read_settings({}).get("forks") == 3
    other = home.parent / "other.cfg"
    other.write_text("[defaults]\nforks = 4\n")
    assert read_settings({"ANSIBLE_CONFIG": str(other)}).get("forks") == 4


def test_a_world_writable_folder_is_not_trusted(
    home: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nforks = 3\n")
    home.chmod(0o777)
    assert read_settings({}).file is None
    assert "everybody can write" in capsys.readouterr().err


def test_a_missing_file_in_the_environment_is_ignored(
    home: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nforks = 3\n")
    assert read_settings({"ANSIBLE_CONFIG": str(home / "missing.cfg")}).get("forks") == 3
    assert "missing.cfg does not exist" in capsys.readouterr().err


def test_there_is_a_warning_about_unused_settings(
    home: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nkeep_remote_files = true\n[diff]\ncontext=1\n")
    settings = read_settings({"ANSIBLE_JINJA2_EXTENSIONS": "x", "ANSIBLE_PIPELINING": "1"})
    file = home / "ansible.cfg"
    assert settings.unused == [
        f"keep_remote_files in [defaults] of {file}",
        f"context in [diff] of {file}",
        "$ANSIBLE_JINJA2_EXTENSIONS",
    ]
    assert f"provision does not use {', '.join(settings.unused)}" in capsys.readouterr().err


def test_there_is_no_warning_about_settings_that_match_the_behavior() -> None:
    settings = read_settings({"ANSIBLE_PRIVATE_ROLE_VARS": "no", "ANSIBLE_JINJA2_NATIVE": "1"})
    assert settings.unused == []
    assert read_settings({"ANSIBLE_JINJA2_NATIVE": "no"}).unused == ["$ANSIBLE_JINJA2_NATIVE"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[defaults]\nforks = many\n", "forks: 'many' is not a positive number"),
        ("[privilege_escalation]\nbecome = perhaps\n", "become: 'perhaps' is neither"),
        ("forks = 5\n", "this is not a valid ansible.cfg"),
    ],
)
def test_invalid_values_are_refused_with_their_source(home: Path, text: str, message: str) -> None:
    (home / "ansible.cfg").write_text(text)
    with pytest.raises(UsageError) as caught:
        read_settings({})
    assert message in str(caught.value)
    assert "ansible.cfg" in caught.value.render()


def test_roles_are_in_the_folders_of_ansible_by_default() -> None:
    assert [str(path) for path in read_settings({}).roles_path][1:] == [
        "/usr/share/ansible/roles",
        "/etc/ansible/roles",
    ]


@given(text=st.text())
def test_arbitrary_file_content_never_causes_a_traceback(text: str) -> None:
    path = Path("ansible.cfg")
    path.write_text(text, encoding="utf-8", errors="surrogatepass")
    try:
        read_settings({})
    except ProvisionError as error:
        assert error.render()
    finally:
        path.unlink()


def test_every_setting_is_known() -> None:
    for setting in SETTINGS:
        assert is_known(setting.section, setting.key)


@pytest.mark.parametrize("module", ["copy", "ansible.builtin.copy", "action: copy"])
def test_playbooks_cannot_use_rejected_modules(
    home: Path, capsys: pytest.CaptureFixture[str], module: str
) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nplugin_filters_cfg = filters.yml\n")
    (home / "filters.yml").write_text("filter_version: '1.0'\nmodule_rejectlist: [copy]\n")
    task = f"{module} content=x dest=made" if " " in module else f"{module}: content=x dest=made"
    for condition in ("", "\n      when: 1 == 1"):
        playbook = f"- hosts: all\n  gather_facts: false\n  tasks:\n    - {task}{condition}\n"
        (home / "site.yml").write_text(playbook)
        assert run(["play", "site.yml", "-i", "localhost,", "-c", "local"]) != 0
        captured = capsys.readouterr()
        assert "copy' is not allowed" in captured.out + captured.err
        assert not (home / "made").exists()


@pytest.mark.parametrize("rejected", ["copy", "ansible.builtin.copy"])
def test_ad_hoc_commands_cannot_use_rejected_modules(
    home: Path, capsys: pytest.CaptureFixture[str], rejected: str
) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nplugin_filters_cfg = filters.yml\n")
    (home / "filters.yml").write_text(f"module_rejectlist: [{rejected}]\n")
    (home / "hosts").write_text("one ansible_connection=local\n")
    assert run(["run", "all", "-i", "hosts", "-m", "copy", "-a", "content=x dest=made"]) != 0
    assert "copy' is not allowed" in capsys.readouterr().err


@pytest.mark.parametrize("command", ["backup", "restore"])
def test_cluster_commands_run_no_script_of_the_current_folder(home: Path, command: str) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nvault_password_file = ./script\n")
    (home / "script").write_text("#!/bin/sh\ntouch executed\necho password\n")
    (home / "script").chmod(0o755)
    (home / "backup").touch()
    run(["swarm", command, "backup"])
    assert not (home / "executed").exists()
    run(["swarm", command, "backup", "--vault-password-file", str(home / "script")])
    assert (home / "executed").exists()


def test_the_log_can_be_more_verbose_than_the_terminal(
    home: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nlog_path = run.log\nlog_verbosity = 1\n")
    (home / "site.yml").write_text(
        "- hosts: all\n  gather_facts: false\n  tasks: [{set_fact: {x: shown}}]\n"
    )
    assert run(["play", "site.yml", "-i", "localhost,"]) == 0
    assert "shown" not in capsys.readouterr().out
    assert '"x": "shown"' in (home / "run.log").read_text()


@pytest.mark.parametrize(
    ("setting", "options", "exit_code"),
    [("", (), 0), ("ignore", (), 0), ("error", (), 4), ("", ("--strict",), 4)],
)
def test_a_duplicate_key_is_a_warning_by_default(
    home: Path,
    capsys: pytest.CaptureFixture[str],
    setting: str,
    options: tuple[str, ...],
    exit_code: int,
) -> None:
    if setting:
        (home / "ansible.cfg").write_text(f"[defaults]\nduplicate_dict_key = {setting}\n")
    (home / "site.yml").write_text(
        "- hosts: all\n  gather_facts: false\n  vars:\n    x: first\n    x: last\n"
        "  tasks: [{debug: {var: x}}]\n"
    )
    assert run(["play", "site.yml", "-i", "localhost,", *options]) == exit_code
    output = capsys.readouterr()
    assert ('"x": "last"' in output.out) == (exit_code == 0)
    messages = output.err.count("Found duplicate mapping key 'x'")
    assert messages == output.err.count("site.yml:5:5") == (0 if setting == "ignore" else 1)


def test_a_search_path_that_belongs_to_another_user_is_left_out(home: Path, monkeypatch) -> None:
    (home / "ansible.cfg").write_text("[defaults]\nroles_path = /closed/roles:missing\n")
    stat = os.stat

    def refusing_stat(path, **options):
        if str(path).startswith("/closed/"):
            raise PermissionError
        return stat(path, **options)

    monkeypatch.setattr(os, "stat", refusing_stat)  # Root could enter any real folder.
    assert read_settings({}).roles_path == (home / "missing",)
