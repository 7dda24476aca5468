"""The program on a rehearsal's machines accepts the cluster's key only in place of another one."""

import os
import pwd
import types

import pytest

from provision.resources import resource

OWN, TEAM = "ssh-ed25519 AAAAown provision-lab", "ssh-ed25519 AAAAteam alice"


@pytest.fixture
def program(tmp_path):
    path = resource("playbooks", "rehearsal", "files", "logins.py")
    program = types.ModuleType("logins")
    exec(compile(path.read_text(), path, "exec"), vars(program))
    entry = ("deploy", "x", os.geteuid(), os.getegid(), "", str(tmp_path), "/bin/sh")
    program.account, program.settings = pwd.struct_passwd(entry), {}
    program.account_of = lambda user: program.account if user == "deploy" else None
    program.settings_for = lambda user: program.settings
    program.output = lambda *argv: ""
    program.STATE, program.SSHD_CONFIG = str(tmp_path / "state"), str(tmp_path / "sshd_config")
    program.save_state({"key": OWN, "host_keys": []})
    (tmp_path / ".ssh").mkdir(mode=0o700)
    return program


@pytest.mark.parametrize(
    ("keys", "mode", "offered", "is_accepted"),
    [
        (TEAM, 0o600, "AAAAown", True),
        (f'from="192.0.2.1" {TEAM}', 0o644, "AAAAown", True),
        (TEAM, 0o600, "AAAAother", False),
        (TEAM, 0o666, "AAAAown", False),
        ("", 0o600, "AAAAown", False),
        (f"# {TEAM}", 0o600, "AAAAown", False),
        ("files/alice.pub", 0o600, "AAAAown", False),
        (f'command="backup" {TEAM}', 0o600, "AAAAown", False),
        (f"{OWN}\n{TEAM}", 0o600, "AAAAown", False),
    ],
)
def test_the_key_stands_in_only_for_a_usable_one(
    program, tmp_path, capsys, keys, mode, offered, is_accepted
):
    program.write(str(tmp_path / ".ssh/authorized_keys"), keys, mode)
    program.stand_in("deploy", offered)
    assert capsys.readouterr().out == (f"{OWN}\n" if is_accepted else "")
    assert program.report({"users": []})["stand_ins"] == (["deploy"] if is_accepted else [])


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"allowusers": ["dep*"]}, ""),
        ({"allowusers": ["root", "ops"]}, "sshd has `AllowUsers root ops`"),
        ({"denyusers": ["deploy"]}, "sshd has `DenyUsers deploy`"),
        ({"allowgroups": ["nobodys"]}, "sshd has `AllowGroups nobodys`"),
        ({"pubkeyauthentication": ["no"]}, "sshd has `PubkeyAuthentication no`"),
        ({"authorizedkeysfile": ["keys/%u"]}, "the user has no authorized key"),
    ],
)
def test_the_cause_of_a_refusal_is_named(program, tmp_path, settings, expected):
    program.write(str(tmp_path / ".ssh/authorized_keys"), TEAM, 0o600)
    assert program.obstacle(program.account, settings).partition(", or")[0] == expected


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("#Port 22\n#GatewayPorts no\n", "Port 2200\n#GatewayPorts no\n"),
        ("#Port 22\nport 23\n", "#Port 22\nPort 2200\n"),
        ("Match User a\n", "Port 2200\nMatch User a\n"),
    ],
)
def test_a_setting_is_changed_where_an_administrator_would(program, before, after):
    program.write(program.SSHD_CONFIG, before)
    program.configure("Port", 2200)
    assert program.read(program.SSHD_CONFIG) == after


@pytest.mark.parametrize(
    ("user", "state", "expected"),
    [
        ("new", {"has_played": True}, True),
        ("new", {"done": ["new"]}, False),
        ("deploy", {"has_played": True}, False),
        ("deploy", {"image": ["deploy"]}, True),
        ("deploy", {"image": ["deploy"], "has_played": True}, False),
        ("deploy", {"created": ["deploy"], "has_played": True}, True),
    ],
)
def test_up_leaves_alone_what_a_playbook_may_have_changed(program, user, state, expected):
    assert program.is_to_set_up(user, {"done": [], "created": [], "image": [], **state}) is expected
