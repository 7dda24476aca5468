import getpass
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from provision.errors import UsageError
from provision.transport.route import route
from provision.transport.ssh import SshConnection
from provision.transport.target import Target
from tests.ssh_home import ssh_home


@pytest.fixture(autouse=True)
def home(tmp_path: Path) -> Iterator[Path]:
    with ssh_home(tmp_path):
        yield tmp_path


def configure(home: Path, text: str) -> None:
    (home / ".ssh/config").write_text(text)


def test_defaults_apply_without_ssh_config() -> None:
    (hop,) = route(Target("node1"))
    assert (hop.address, hop.port, hop.user) == ("node1", 22, getpass.getuser())
    assert hop.use_agent
    assert hop.check_key
    assert hop.where == f"{getpass.getuser()}@node1:22"


def test_settings_of_the_target_override_ssh_config(home: Path) -> None:
    configure(
        home,
        "Host node1\n  HostName 10.0.0.1\n  Port 2222\n  User admin\n  IdentityFile ~/%r\n"
        f"  HostKeyAlias pinned\n  IdentitiesOnly yes\n  UserKnownHostsFile {home}/kh\n",
    )
    (home / "admin").touch()
    (hop,) = route(Target("node1"))
    assert hop.where == "admin@10.0.0.1:2222"
    assert hop.key_files == (home / "admin",)
    assert (hop.name, hop.use_agent, hop.known_hosts[0]) == ("pinned", False, home / "kh")
    (hop,) = route(Target("node1", port=22, user="root", key_files=("/key",), known_hosts="/kh"))
    assert hop.where == "root@10.0.0.1:22"
    assert hop.key_files == (Path("/key"),)
    assert hop.known_hosts == (Path("/kh"),)
    assert not hop.use_agent


def test_command_line_options_override_ssh_config(home: Path) -> None:
    configure(home, "Host *\n  ConnectionAttempts 1\n  ProxyCommand none\n")
    options = ("connectionattempts 3", "proxycommand ssh -W %h:%p bastion")
    (hop,) = route(Target("node1", ssh_options=options))
    assert (hop.attempts, hop.proxy_command) == (3, "ssh -W node1:22 bastion")


@pytest.mark.parametrize(
    "change",
    [
        {"address": "$(touch mark)"},
        {"address": "x;touch mark"},
        {"address": "`touch mark`"},
        {"address": "x\ntouch mark"},
        {"address": "-oProxyCommand=touch mark"},
        {"user": "x;touch mark"},
        {"user": "-oProxyCommand=touch"},
        {"jump_hosts": ("$(touch${IFS}mark)",)},
        {"jump_hosts": ("-oProxyCommand=x",)},
        {"jump_hosts": ("a;b@jump",)},
    ],
    ids=str,
)
def test_names_cannot_inject_shell_commands(
    home: Path, monkeypatch: pytest.MonkeyPatch, change: dict[str, Any]
) -> None:
    monkeypatch.chdir(home)
    configure(home, 'Match host !node1,* exec "true %n"\nHost *\n  ProxyCommand echo %h %r\n')
    with pytest.raises(
        UsageError, match=r"cannot be a (host|user) name|is not a jump host"
    ) as caught:
        SshConnection(Target("node1", **change))
    assert caught.value.host == "node1"
    assert not (home / "mark").exists()


@pytest.mark.parametrize("address", ["10.0.0.1", "fe80::1%eth0", "db_1.example.org"])
def test_ordinary_names_are_accepted(address: str) -> None:
    assert route(Target("n", address=address, user="DOMAIN\\me@corp"))[0].address == address


def test_the_usual_keys_are_offered_if_they_exist(home: Path) -> None:
    (home / ".ssh/id_rsa").touch()
    (home / ".ssh/id_ed25519").touch()
    (hop,) = route(Target("node1"))
    assert {path.name for path in hop.key_files} == {"id_ed25519", "id_rsa"}


def test_the_target_can_name_another_ssh_config(home: Path, tmp_path: Path) -> None:
    configure(home, "Host *\n  User wrong\n")
    other_config = tmp_path / "other"
    other_config.write_text("Host *\n  User right\n")
    assert route(Target("n", ssh_config=str(other_config)))[0].user == "right"
    with pytest.raises(UsageError, match="there is no ssh_config file"):
        route(Target("n", ssh_config=str(tmp_path / "absent")))


def test_include_lines_are_followed(home: Path) -> None:
    (home / ".ssh/conf.d").mkdir()
    (home / ".ssh/conf.d/one").write_text("Host node1\n  User included\n")
    configure(home, f"Include {home}/.ssh/conf.d/*\nHost node1\n  User later\n")
    assert route(Target("node1"))[0].user == "included"


def test_proxy_jump_adds_hops(home: Path) -> None:
    configure(
        home,
        "Host node1\n  ProxyJump a@first:2201,second\nHost second\n  HostName 10.0.0.2\n  User b\n",
    )
    assert [hop.where for hop in route(Target("node1", user="root"))] == [
        "a@first:2201",
        "b@10.0.0.2:22",
        "root@node1:22",
    ]


def test_jump_hosts_of_the_target_override_ssh_config_and_get_no_password(home: Path) -> None:
    configure(home, "Host node1\n  ProxyJump unused\n")
    target = Target("node1", jump_hosts=("u@[fe80::1]:2222", "plain"), password="s3cret")
    hops = route(target)
    assert [(hop.address, hop.port) for hop in hops] == [
        ("fe80::1", 2222),
        ("plain", 22),
        ("node1", 22),
    ]
    assert [hop.password for hop in hops] == [None, None, "s3cret"]
    target = Target("node1", jump_hosts=("j",), known_hosts="/kh", key_files=("/key",))
    jump, last = route(target)
    assert jump.use_agent
    assert (jump.key_files, last.key_files) == ((Path("/key"),), (Path("/key"),))
    assert jump.known_hosts[0] == Path("/kh")
    assert Path("/etc/ssh/ssh_known_hosts") in jump.known_hosts
    assert "s3cret" not in repr(hops)


def test_proxy_command_is_ignored_with_jump_hosts(home: Path) -> None:
    configure(home, "Host node1\n  ProxyCommand nc %h %p\n  Port 2222\n")
    (hop,) = route(Target("node1"))
    assert hop.proxy_command == "nc node1 2222"
    hops = route(Target("node1", jump_hosts=("jump",)))
    assert [h.proxy_command for h in hops] == [None, None]


@pytest.mark.parametrize("text", ["a b@", "host:port", "[::1", ""])
def test_invalid_jump_hosts_are_refused(text: str) -> None:
    with pytest.raises(UsageError, match="is not a jump host"):
        route(Target("node1", jump_hosts=(text,)))


def test_ssh_config_and_target_can_disable_host_key_checking(home: Path) -> None:
    assert not route(Target("n", host_key_checking=False))[0].check_key
    configure(home, "Host n\n  StrictHostKeyChecking no\n")
    assert not route(Target("n"))[0].check_key


def test_pinned_host_keys_are_checked_whatever_ssh_config_says(home: Path) -> None:
    configure(home, "Host n\n  StrictHostKeyChecking no\n")
    assert route(Target("n", known_hosts="/kh"))[0].check_key


def test_a_target_can_ignore_an_invalid_ssh_config(home: Path) -> None:
    configure(home, "User wrong\nNoSuchSetting yes\n")
    assert route(Target("n", ssh_config=os.devnull))[0].user == getpass.getuser()
    with pytest.raises(UsageError, match=r"line 2: Bad configuration option: nosuchsetting"):
        route(Target("n"))


def test_without_ssh_plain_settings_still_apply(
    home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(home / "empty"))
    configure(home, "Host node1\n  HostName 10.0.0.1\n  User admin\n  ProxyJump a@first:2201\n")
    hops = route(Target("node1", port=2222), through_ssh=True)
    assert [hop.where for hop in hops] == ["a@first:2201", "admin@10.0.0.1:2222"]


def test_proxy_command_gets_the_port_and_user_of_the_inventory(home: Path) -> None:
    configure(home, "Host *\n  ProxyCommand ssh -W %h:%p %r@bastion\n")
    (hop,) = route(Target("node1", port=2222, user="deploy"))
    assert hop.proxy_command == "ssh -W node1:2222 deploy@bastion"
