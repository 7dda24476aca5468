"""A rehearsal has the logins of its inventory and its first plays, and notices a lockout."""

import json
import os
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description
from provision.cluster.rehearsal import logins, logins_program, logins_watch
from provision.cluster.steps import playbooks
from provision.errors import LoginRefused, PasswordWrong, Unreachable
from provision.machines.docker.boot import parse_boot
from provision.machines.driver import Capabilities, Endpoint
from provision.machines.static import StaticDriver
from provision.transport.pool import SessionPool
from tests.unit.cluster.inventories.conftest import project as project

ALL = "- hosts: all\n"


@dataclass
class Machine:
    """Answers logins and the calls of the program. ``sudo`` has each user's password for it."""

    sudo: dict = field(default_factory=lambda: {"root": None, "deploy": "secret"})
    ports: list = field(default_factory=lambda: [22])
    blocked: tuple = ()
    password: str = "login"
    has_key: bool = False
    first_run: dict | None = None
    obstacles: dict = field(default_factory=dict)
    refused: list = field(default_factory=list)

    def get(self, target, become=None):
        if target.port not in self.ports or target.port in self.blocked:
            raise Unreachable("connection refused")
        lacks_key = target.key_files == (os.devnull,)
        if target.user not in self.sudo or (lacks_key and target.password != self.password):
            self.refused.append(target.user)
            raise LoginRefused("permission denied")
        if become and self.sudo[target.user] not in (None, become.password):
            raise PasswordWrong("cannot become root: the password is wrong")
        return self

    def call(self, session, action, **request):
        if action == "first-run":
            self.first_run = request
            return {}
        if action == "listen":
            self.ports = [request["port"]]
        return {
            "listening": [("0.0.0.0", port) for port in self.ports],
            "configured_ports": [22],
            "users": {
                user: {"has_key": self.has_key, "obstacle": self.obstacles.get(user, "")}
                for user in request.get("users", ())
            },
        }


@pytest.fixture
def machine(monkeypatch):
    machine = Machine()
    monkeypatch.setattr(SessionPool, "get", lambda pool, *login: machine.get(*login))
    monkeypatch.setattr(logins_program, "call", machine.call)
    monkeypatch.setattr(logins_watch, "_RESTART_TIMEOUT", 0)
    monkeypatch.setattr(logins_watch.network_host_names, "record", lambda *arguments: None)
    monkeypatch.setattr("getpass.getuser", lambda: "me")
    monkeypatch.setattr(description, "configured_login", description.written_login)
    capabilities = Capabilities(logins=("root", "provision"))
    monkeypatch.setattr(StaticDriver, "capabilities", capabilities, raising=False)
    return machine


def up(project, variables):
    hosts = project.write("hosts.ini", f"[swarm_managers]\nweb ansible_host=192.0.2.1 {variables}")
    project.up(machines=hosts, is_rehearsal=True)
    with Cluster.open_for_change(project.workspace, "lab") as cluster:
        cluster.endpoints["web"] = replace(cluster.endpoints["web"], port=22)
        cluster.save()
    return cluster, description.of_cluster(cluster.store, cluster.declaration)


@contextmanager
def run(project, variables="ansible_user=deploy ansible_become_pass=secret", plays=ALL, user=None):
    cluster, rehearsal = up(project, variables)
    site = Path(project.write("site.yml", plays))
    with logins_watch.for_test(cluster, rehearsal, [site], user) as watch:
        yield
        watch.require_logins()


def test_the_role_gets_only_hashes_of_the_passwords(project, machine):
    cluster, rehearsal = up(project, "ansible_user=ops ansible_password=p.1 ansible_sudo_pass=p.2")
    variables = logins.playbook_variables(cluster, rehearsal)
    (account,) = variables["web"]["rehearsal_logins"]["accounts"]
    assert (account["user"], account["asks_for_roots"]) == ("ops", True)
    assert account["password"].startswith("$6$")
    assert account["become_password"].startswith("$6$")
    assert not {"p.1", "p.2"} & set(json.dumps(variables).split('"'))


def test_the_endpoint_follows_the_inventorys_port(project, machine):
    _, rehearsal = up(project, "ansible_port=2200")
    with Cluster.open_for_change(project.workspace, "lab") as cluster:
        logins.use_servers_logins(cluster, rehearsal, SessionPool())
    assert project.open().endpoints["web"].port == 2200
    assert project.open().spec.ssh_ports == {"web": 2200}


@pytest.mark.parametrize(
    ("variables", "plays", "user", "expected", "unused"),
    [
        ("", f"{ALL}  remote_user: deploy\n{ALL}  remote_user: later", None, "deploy", ["me"]),
        ("", "- import_playbook: sub/first.yml", None, "deploy", ["me"]),
        ("", f"{ALL}  gather_facts: false\n{ALL}  remote_user: deploy", None, "deploy", ["me"]),
        ("", ALL, "deploy", "deploy", ["me"]),
        ("", f"{ALL}{ALL}  remote_user: deploy", None, "me", []),
        ("ansible_user=deploy", f"{ALL}  remote_user: other", None, "deploy", []),
    ],
)
def test_only_the_first_login_is_created(
    project, machine, variables, plays, user, expected, unused
):
    project.write(
        "sub/first.yml", f"{ALL}  vars_files: [v.yml]\n  vars: {{ansible_user: '{{{{ u }}}}'}}"
    )
    project.write("sub/v.yml", "u: deploy")
    with run(project, variables, plays, user):
        assert [account["user"] for account in machine.first_run["accounts"]] == [expected]
        assert machine.first_run["unused"] == unused


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ({"sudo": {"root": None}}, "sshd refuses the login"),
        ({"sudo": {"root": None, "deploy": "new"}}, "the password is wrong"),
        ({"ports": []}, "sshd does not run"),
        ({"blocked": (22,)}, "a firewall probably blocks it"),
    ],
)
def test_a_lockout_fails_with_its_cause(project, machine, change, cause):
    with (
        pytest.raises(logins_watch.LockedOut, match=f"deploy on web: .*{cause}") as error,
        run(project),
    ):
        vars(machine).update(change)
    assert error.value.exit_code == 2


def test_sudo_is_required_only_if_it_worked_before(project, machine):
    with run(project, "ansible_user=deploy"):
        assert machine.sudo["deploy"]


def test_a_login_by_password_needs_that_password_or_a_key(project, machine):
    variables = "ansible_user=deploy ansible_password=login"
    with (
        pytest.raises(logins_watch.LockedOut, match="password has changed"),
        run(project, variables),
    ):
        machine.password = "new"
    machine.password = "login"
    with run(project, variables):
        machine.password, machine.has_key = "new", True


def test_a_login_that_sshd_has_closed_is_not_tried_because_fail2ban_counts_it(project, machine):
    with run(project):
        del machine.sudo["root"]
        machine.obstacles = dict.fromkeys(("root", "provision"), "sshd has `AllowUsers deploy`")
    assert project.open().endpoints["web"].user == "deploy"
    assert machine.refused == []


def test_a_login_that_only_seems_closed_stays_in_use(project, machine):
    with run(project):
        users = ("root", "provision", "deploy")
        machine.obstacles = dict.fromkeys(users, "sshd has `AllowUsers *@10.*`")
    assert project.open().endpoints["web"].user == "root"


def test_root_may_close_only_if_the_inventory_does_not_name_it(project, machine):
    plays = f"{ALL}  remote_user: root\n{ALL}  remote_user: deploy"
    machine.sudo["deploy"] = None
    with run(project, "", plays):
        del machine.sudo["root"]
    assert project.open().endpoints["web"].user == "deploy"
    machine.sudo["root"] = None
    with pytest.raises(logins_watch.LockedOut) as error, run(project, "ansible_user=root", plays):
        del machine.sudo["root"]
    assert "meant to close" in error.value.hint


@pytest.mark.parametrize("change", [{"ports": [2222]}, {"ports": [22, 2222], "blocked": (22,)}])
def test_provision_follows_a_hardened_sshd(project, machine, change):
    with run(project):
        vars(machine).update(change)
        del machine.sudo["root"]
    cluster = project.open()
    assert (cluster.endpoints["web"].user, cluster.endpoints["web"].port) == ("deploy", 2222)
    assert cluster.become("web").password == "secret"
    assert "secret" not in cluster.store.state_file.read_text()
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    (line,) = logins.differences(cluster, rehearsal, SessionPool())
    assert "ansible_port=2222" in line


def test_shipped_playbooks_keep_provisions_own_login(project, machine, monkeypatch):
    cluster, _ = up(project, "ansible_user=deploy ansible_become_pass=secret")
    cluster.endpoints["web"] = replace(cluster.endpoints["web"], user="deploy")
    cluster.variables = {"ansible_host": "192.0.2.9", "ansible_user": "other", "kept": 1}

    def check(loaded, inventory, options, **_):
        assert options.extra_vars == {"kept": 1, "provision_created_machines": ["web"]}
        assert inventory.hosts["web"].vars["ansible_become_password"] == "secret"
        raise InterruptedError

    monkeypatch.setattr(playbooks, "run", check)
    with pytest.raises(InterruptedError):
        playbooks.run_playbooks(
            cluster, ["rehearsal/imitation"], inventory=cluster.inventory_of_machines()
        )


@pytest.mark.parametrize(
    ("address", "port", "output", "expected"),
    [
        ("127.0.0.2", 2200, "port 22\nport 2200", 2200),
        ("127.0.0.2", 22, "port 2222", 2222),
        ("127.0.0.2", 2200, "", 22),
        ("127.0.0.1", 20000, "port 2222", 20000),
    ],
)
def test_the_driver_finds_a_containers_sshd(address, port, output, expected):
    endpoint = Endpoint(address, "root", port, cluster_address="127.0.0.2")
    assert parse_boot(output).complete(endpoint).port == expected
