"""The program of the role docker that merges, checks and restores Docker's configuration.

The node is a folder. Its systemctl, journalctl and dockerd are scripts, and no others are in reach.
"""

import json
import os
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.located import load_yaml
from provision.resources import resource
from provision.templating.templar import Templar
from provision.waiting import attempts

ROLE = resource("playbooks", "roles", "docker")
DAEMON_JSON = "/etc/docker/daemon.json"
ORIGINAL = "/etc/docker/daemon.json.before-provision"
RECORD = "/var/lib/provision/docker/record.json"
PORT = "/etc/systemd/system/docker.socket.d/tls.conf"
ENVIRONMENT = "/etc/systemd/system/docker.service.d/environment.conf"
OVERRIDE = "/etc/systemd/system/docker.service.d/override.conf"
CERTIFICATES = {f"/etc/docker/tls/{name}.pem": f"{name}\n" for name in ("ca", "cert", "key")}
LOGS = {"log-driver": "json-file", "log-opts": {"max-file": "3", "max-size": "10m"}}
TLS = {
    "tlsverify": True,
    "tlscacert": "/etc/docker/tls/ca.pem",
    "tlscert": "/etc/docker/tls/cert.pem",
    "tlskey": "/etc/docker/tls/key.pem",
}
PACKAGE = {
    "/lib/systemd/system/docker.service": (
        "[Service]\nEnvironmentFile=-/etc/default/docker\n"
        "ExecStart=/usr/sbin/dockerd -H fd:// $DOCKER_OPTS\n"
    ),
    "/lib/systemd/system/docker.socket": "[Socket]\nListenStream=/run/docker.sock\n",
    "/var/run/docker.pid": "77",
    "/proc/77/comm": "dockerd\n",
}
PROGRAMS = {
    "systemctl": """[ "$1" = start ] || exit 0
        echo start >> ../starts
        while [ -e ../hold ]; do sleep 0.02; done
        ! grep -qs broken ../etc/docker/daemon.json""",
    "journalctl": """echo 'time=1 level=info msg=Starting'
        echo 'failed to start daemon: http://me:secret@proxy is broken'""",
    "dockerd": "! grep -o unknown-key",
}


@dataclass(frozen=True)
class Node:
    root: Path

    def path(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def write(self, files: dict[str, Any]) -> None:
        for path, content in files.items():
            self.path(path).parent.mkdir(parents=True, exist_ok=True)
            self.path(path).write_text(content if isinstance(content, str) else json.dumps(content))

    @property
    def settings(self) -> dict[str, Any]:
        return dict(json.loads(self.path(DAEMON_JSON).read_text()))

    @property
    def files(self) -> dict[str, str]:
        paths = (path for path in self.path("/etc").rglob("*") if path.is_file())
        return {f"/{path.relative_to(self.root)}": path.read_text() for path in paths}

    def start(self, action: str, request: Any = None, **variables: Any) -> subprocess.Popen[str]:
        """Start the program as the role's tasks do, with these variables."""
        values = {
            **load_yaml(ROLE / "defaults" / "main.yml"),
            **load_yaml(ROLE / "vars" / "main.yml"),
            "role_path": str(ROLE),
            "group_names": ["swarm_workers"],
            "docker_installed_version": "26.1",
            "docker_tls": True,
            "docker_certificate_files": CERTIFICATES,
            **{f"docker_{name}": value for name, value in variables.items()},
        }
        templar = Templar()
        program, modules, wanted = (
            templar.render(values[name], templar.scope(values))
            for name in ("docker_program", "docker_modules", "docker_request")
        )
        place = ["place", f"import node_files; node_files.ROOT = {str(self.root)!r}"]
        modules.insert([name for name, _ in modules].index("node_files") + 1, place)
        message = self.root / "message"
        message.write_text(
            json.dumps({"modules": modules, "action": action, "request": request or wanted})
        )
        with message.open() as stdin:
            return subprocess.Popen(
                [sys.executable, *program[1:]],
                stdin=stdin,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
                env={"PATH": str(self.root / "bin")},
                start_new_session=True,
            )

    def run(self, action: str, request: Any = None, **variables: Any) -> Any:
        process = self.start(action, request, **variables)
        output, errors = process.communicate()
        assert process.returncode == 0, errors
        return json.loads(output)

    def configure(self, **variables: Any) -> None:
        assert self.run("check", **variables)["conflicts"] == []
        self.run("write", **variables)
        self.run("restart")
        assert self.run("check", **variables)["files"] == []

    def release(self) -> None:
        self.run("release", {"restart": True})

    def failed_restart(self) -> str:
        process = self.start("restart")
        errors = process.communicate()[1]
        assert process.returncode == 1
        return errors


@pytest.fixture
def node(tmp_path: Path) -> Node:
    node = Node(tmp_path)
    node.write(PACKAGE)
    for name, script in PROGRAMS.items():
        node.write({f"/bin/{name}": f'#!/bin/sh\nPATH=/usr/bin:/bin\ncd "${{0%/*}}"\n{script}\n'})
        node.path(f"/bin/{name}").chmod(0o755)
    return node


def test_the_users_settings_stay_and_come_back_byte_for_byte(node: Node) -> None:
    own = {"data-root": "/data", "ip": "127.0.0.1", "insecure-registries": ["lan:5000"]}
    node.write({DAEMON_JSON: own})
    node.path(DAEMON_JSON).chmod(0o600)
    before = node.files
    node.configure(insecure_registries=["new:5000"])
    assert node.settings == own | LOGS | TLS | {"insecure-registries": ["lan:5000", "new:5000"]}
    assert node.files[ORIGINAL] == before[DAEMON_JSON]
    private = (DAEMON_JSON, ORIGINAL, "/etc/docker/tls/key.pem")
    assert {node.path(path).stat().st_mode & 0o777 for path in private} == {0o600}
    node.configure()
    assert node.settings == own | LOGS | TLS
    node.release()
    assert node.files == before


@pytest.mark.parametrize(
    ("files", "added"),
    [
        ({DAEMON_JSON: {"log-driver": "journald"}}, {}),
        ({DAEMON_JSON: {"log-driver": "local"}}, {}),
        ({DAEMON_JSON: {"log-opts": {"max-size": "1g", "max-file": "9"}}}, {"log-driver"}),
        ({"/etc/default/docker": 'DOCKER_OPTS="--log-driver=journald"\n'}, {}),
        ({"/etc/default/docker": "DOCKER_OPTS='--log-opt max-size=1g'\n"}, {"log-driver"}),
        ({"/etc/default/docker": '#DOCKER_OPTS="--log-driver=journald"\n'}, LOGS),
        ({DAEMON_JSON: ""}, LOGS),
    ],
)
def test_defaults_give_way_to_the_users_logging(
    node: Node, files: dict[str, Any], added: Any
) -> None:
    node.write(files)
    node.configure()
    assert node.settings == (files.get(DAEMON_JSON) or {}) | TLS | {key: LOGS[key] for key in added}


def test_a_requested_value_replaces_the_users_until_it_is_unset(node: Node) -> None:
    node.write({DAEMON_JSON: {"log-opts": {"max-size": "1g"}, "mtu": 1400}})
    variables = {"log_max_size": "20m", "daemon_options": {"mtu": 1300}}
    changes = node.run("check", **variables)["settings"]
    assert ["log-opts.max-size", "1g", "20m"] in changes
    assert ["mtu", 1400, 1300] in changes
    node.configure(**variables)
    node.configure()
    assert (node.settings["mtu"], node.settings["log-opts"]["max-size"]) == (1400, "1g")


def test_later_edits_by_hand_outlast_the_role(node: Node) -> None:
    node.configure()
    edits = {"debug": True, "log-opts": {"max-file": "3", "max-size": "1g"}}
    node.write({DAEMON_JSON: node.settings | edits})
    assert node.run("check")["files"] == []
    node.release()
    assert node.settings == {"debug": True, "log-opts": {"max-size": "1g"}}


def test_settings_that_guard_data_and_ports_stay_without_their_variable(node: Node) -> None:
    options = {"data-root": "/data", "ip": "127.0.0.1"}
    node.configure(daemon_options=options)
    assert node.run("check")["files"] == []
    node.release()
    assert node.settings == options


@pytest.mark.parametrize(
    "comment",
    [
        "In a file of its own: everyone may read a unit's Environment (`systemctl show docker`).",
        "Proxy passwords belong in this file, because all users can read a unit's Environment.",
    ],
)
def test_a_node_of_an_earlier_release_needs_no_restart(node: Node, comment: str) -> None:
    settings = LOGS | TLS | {"registry-mirrors": ["https://mirror.example"], "mtu": 1400}
    node.write(
        {
            DAEMON_JSON: json.dumps(settings, indent=2, sort_keys=True) + "\n",
            PORT: "[Socket]\nListenStream=2376\n",
            ENVIRONMENT: f"# {comment}\n[Service]\nEnvironmentFile=/etc/docker/environment\n",
            "/etc/docker/environment": 'A="b"\n',
            **CERTIFICATES,
        }
    )
    for path in ("/etc/docker/environment", "/etc/docker/tls/key.pem"):
        node.path(path).chmod(0o600)
    variables = {
        "registry_mirrors": ["https://mirror.example"],
        "daemon_options": {"mtu": 1400},
        "environment": {"A": "b"},
    }
    assert node.run("check", **variables)["conflicts"] == []
    assert node.run("write", **variables)["files"] == []
    node.configure()
    assert node.settings == LOGS | TLS
    node.release()
    assert node.files == {}


def test_drop_ins_of_the_user_with_the_roles_names_stay(node: Node) -> None:
    own = {ENVIRONMENT: "[Service]\nEnvironment=A=b\n", PORT: "[Socket]\nSocketMode=0600\n"}
    node.write(own)
    node.configure(environment={"C": "d"})
    assert node.files.items() >= own.items()
    assert "2376" in node.files[PORT.replace("tls.conf", "provision-tls.conf")]
    node.configure()
    assert not [path for path in node.files if "provision-environment" in path]
    node.release()
    assert node.files == own


def _command(flags: str) -> dict[str, str]:
    return {OVERRIDE: f"[Service]\nExecStart=\nExecStart=/usr/sbin/dockerd \\\n  {flags}\n"}


_DATA = {"/var/lib/docker/volumes/db/_data/row": ""}
_LISTENER = "0: 00000000:{:04X} 00000000:0000 0A 0:0 0:0 0 0 0 4711\n"


@pytest.mark.parametrize(
    ("files", "variables", "message"),
    [
        ({DAEMON_JSON: "{,}"}, {}, "daemon.json is not valid JSON"),
        ({DAEMON_JSON: []}, {}, "does not contain a JSON object"),
        ({DAEMON_JSON: {"live-restore": True}}, {}, f"live-restore in {DAEMON_JSON}"),
        (_command("-H fd:// --live-restore"), {}, f"live-restore in {OVERRIDE}"),
        (
            _command("-H fd:// -H tcp://127.0.0.1:2375"),
            {},
            "tcp://127.0.0.1:2375 in Docker's hosts",
        ),
        (_command(""), {}, f"{OVERRIDE} leaves fd:// out"),
        (_command("") | {DAEMON_JSON: {"hosts": ["unix:///s"]}}, {}, "daemon.json leaves fd://"),
        (_command("-H fd:// --config-file /opt/d.json"), {}, "read /opt/d.json"),
        (_command("-H fd:// --tlsverify"), {}, f"own TLS settings in {OVERRIDE}"),
        ({DAEMON_JSON: TLS | {"tlskey": "/own.pem"}}, {}, f"own TLS settings in {DAEMON_JSON}"),
        ({DAEMON_JSON: TLS, **CERTIFICATES}, {}, "own TLS settings in /etc/docker/tls/ca.pem"),
        ({PORT: "[Socket]\nListenStream=2375\n"}, {}, f"{PORT} has 2375"),
        ({"/proc/net/tcp": _LISTENER.format(2376)}, {}, "Port 2376 is in use"),
        ({"/proc/net/tcp6": _LISTENER.format(9323)}, {"metrics_address": ":9323"}, "Port 9323"),
        ({DAEMON_JSON: {"metrics-addr": ":1"}}, {"metrics_address": ":9323"}, "metrics-addr in"),
        ({"/etc/docker/environment": "A=b"}, {"environment": {"C": "d"}}, "Rename the file"),
        (
            {"/etc/default/docker": 'DOCKER_OPTS="--insecure-registry lan:5000"'},
            {"insecure_registries": ["new:5000"]},
            "/etc/default/docker sets insecure-registries",
        ),
        (_DATA, {"daemon_options": {"data-root": "/data"}}, "has its data in /var/lib/docker"),
        (_DATA, {"daemon_options": {"userns-remap": "default"}}, "would hide"),
        ({}, {"daemon_options": {"unknown-key": 1}}, "Docker rejects the merged settings"),
    ],
)
def test_a_conflict_is_named_before_anything_is_written(
    node: Node, files: dict[str, Any], variables: dict[str, Any], message: str
) -> None:
    node.write(files)
    before = node.files
    assert message in " ".join(node.run("check", **variables)["conflicts"])
    assert node.files == before
    assert not node.path("/var/lib/provision").exists()


def test_without_provisions_tls_the_users_tls_and_hosts_stay(node: Node) -> None:
    own = TLS | {"hosts": ["tcp://0.0.0.0:2376"]}
    node.write({DAEMON_JSON: own, **CERTIFICATES, **_command("")})
    before = node.files
    node.configure(tls=False)
    assert node.settings == own | LOGS
    node.release()
    assert node.files == before


def test_changes_do_not_show_secrets(node: Node) -> None:
    options = {"log-opts": {"splunk-token": "hush"}, "proxies": {"http-proxy": "http://a:hush@b"}}
    assert "hush" not in json.dumps(node.run("check", daemon_options=options))


def test_a_failed_start_puts_back_the_files_with_which_docker_ran(node: Node) -> None:
    node.write({DAEMON_JSON: {"debug": True}})
    node.configure()
    before, record = node.files, node.path(RECORD).read_text()
    # Two commands were killed between writing and restarting.
    node.run("write", daemon_options={"bip": "broken"}, environment={"A": "b"})
    node.run("write", daemon_options={"bip": "broken", "mtu": 1})
    errors = node.failed_restart()
    assert "so it runs with the old one" in errors
    assert errors.endswith("says:\n  failed to start daemon: http://***@proxy is broken\n")
    assert (node.files, node.path(RECORD).read_text()) == (before, record)


def test_a_rollback_does_not_discard_a_later_edit_by_hand(node: Node) -> None:
    node.run("write", daemon_options={"bip": "broken"})
    node.write({DAEMON_JSON: node.settings | {"data-root": "/data"}})
    assert "no earlier configuration" in node.failed_restart()
    assert node.settings["data-root"] == "/data"


def test_the_rollback_outlives_a_killed_command(node: Node) -> None:
    node.write({DAEMON_JSON: {"debug": True}})
    node.run("write", daemon_options={"bip": "broken"})
    node.write({"/hold": ""})
    process = node.start("restart")
    try:
        assert any(node.path("/starts").exists() for _ in attempts(120, 0.02))
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate()
    finally:
        node.path("/hold").unlink()
    assert node.run("check")["is_original"]  # This waits for the lock of the rollback.
    assert node.settings == {"debug": True}
    assert node.path("/starts").read_text().count("start") == 2


_MERGE: dict[str, Any] = {}
exec((ROLE / "files" / "daemon_json.py").read_text(), _MERGE)
_SETTINGS = st.fixed_dictionaries(
    {},
    optional={
        "log-driver": st.sampled_from(["json-file", "local", "journald"]),
        "log-opts": st.dictionaries(
            st.sampled_from(["max-size", "max-file", "tag"]), st.sampled_from(["10m", "3", "x"])
        ),
        "dns": st.lists(st.sampled_from("abc"), unique=True),
        "labels": st.lists(st.sampled_from("abc"), unique=True),
        "debug": st.booleans(),
        "mtu": st.integers(0, 2),
    },
)


@given(own=_SETTINGS, options=_SETTINGS)
def test_undoing_a_merge_gives_the_users_settings(
    own: dict[str, Any], options: dict[str, Any]
) -> None:
    merged, edits = _MERGE["merge"](own, LOGS | options, options, {})
    assert _MERGE["differences"](_MERGE["undo"](merged, edits), own) == []


def test_an_inventory_without_the_cluster_does_not_close_its_port(node):
    node.configure()
    assert node.run("check", tls=False)["conflicts"] == []
    node.write({"/var/lib/provision/owner.json": {"cluster": "shop"}})
    assert "would lose its TLS port" in node.run("check", tls=False)["conflicts"][0]


@pytest.mark.parametrize(
    ("own", "options", "address"),
    [
        ({}, {}, "172.17.0.1"),
        ({"bip": "10.9.0.1/24"}, {}, "10.9.0.1"),
        ({"bip": "10.9.0.1/24"}, {"bip": "10.8.0.7/24"}, "10.8.0.7"),
        ({}, {"default-address-pools": [{"base": "10.7.0.0/16", "size": 24}]}, "10.7.0.1"),
    ],
)
def test_the_name_server_follows_the_bridge(node, own, options, address):
    node.write({DAEMON_JSON: own})
    request = {
        "wanted": {"dns": ["172.17.0.1"], **options},
        "options": options,
        "files": {},
        "tls_port": 0,
        "swarm": False,
        "follows_bridge": True,
    }
    node.run("write", request)
    assert node.settings["dns"] == [address]
    assert node.run("check", request)["name_server"] == address
