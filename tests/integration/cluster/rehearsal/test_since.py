"""`provision rehearse --since` measures what the working tree changes.

``DIFFERENTIAL_SCALE=10`` runs ten times as many generated scripts.
"""

import json
import os
import re
import signal
import subprocess
import sys

import pytest

from provision import api
from provision.inventory.vault import Vault
from provision.machines.docker.engine import Engine
from provision.rehearsal.changes import cache
from tests.integration.cluster.rehearsal import random_changes
from tests.integration.command_line import provision
from tests.software import SOFTWARE
from tests.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.timeout(900)]

WEB = "web1 ansible_host=198.51.100.11 ansible_user=deploy\n"
SLOW = {"shell": "sleep 6; touch /etc/slow", "args": {"creates": "/etc/slow"}}
"""Only machines that take some time are cached."""
SCALE = max(1, int(os.environ.get("DIFFERENTIAL_SCALE", "1")))


class Repository:
    def __init__(self, folder):
        self.folder = folder / "shop"
        self.folder.mkdir()
        self.environment = {
            "XDG_CACHE_HOME": str(folder / "cache"),
            "GITHUB_STEP_SUMMARY": str(folder / "summary.md"),
        }
        self.git("init", "--quiet")
        self.write({"hosts": WEB, ".gitignore": "reports\npassword\n"})

    def git(self, *arguments):
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
        return subprocess.check_output(["git", *identity, *arguments], cwd=self.folder, text=True)

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def tasks(self, *tasks):
        play = {"hosts": "all", "become": True, "gather_facts": False, "tasks": tasks}
        self.write({"site.yml": json.dumps([play], indent=1)})

    def commit(self):
        self.git("add", ".")
        self.git("commit", "--quiet", "--message=a step")

    def rehearse(self, *options, expect=0):
        arguments = ("rehearse", "site.yml", "-i", "hosts", "--since", "HEAD", *options)
        result = provision(*arguments, folder=self.folder, env=self.environment, expect=expect)
        return result.stdout + result.stderr

    @property
    def comment(self):
        return (self.folder / "reports/changes.md").read_text()

    def changes(self, part="effects"):
        report = json.loads((self.folder / "reports/changes.json").read_text())
        return {
            (",".join(group["hosts"]), f"{change['sign']} {change['kind']} {change['name']}")
            for group in report[part]
            for change in group["changes"]
        }


@pytest.fixture
def repository(tmp_path, monkeypatch):
    repository = Repository(tmp_path)
    yield repository
    monkeypatch.setenv("XDG_CACHE_HOME", repository.environment["XDG_CACHE_HOME"])
    cache.clear()
    assert not list((tmp_path / "cache/provision/since/clusters").glob("since-*"))


def copy(dest, content, **keywords):
    return {"copy": {"dest": dest, "content": content, "mode": "0644"}, **keywords}


@pytest.mark.parametrize("seed", range(SCALE))
def test_each_random_change_is_reported_and_nothing_else(repository, seed):
    preparation = {"shell": random_changes.PREPARATION, "args": {"creates": "/etc/item0.conf"}}
    repository.tasks(preparation)
    repository.commit()
    script = random_changes.generate(seed)
    repository.tasks({"shell": f"set -e\n{script.text}"})
    repository.rehearse("--no-leftovers", "--no-idempotence")
    assert repository.changes() == {("web1", change) for change in script.changes}


def test_a_second_call_restores_the_revision_and_follows_the_inventory(repository):
    repository.tasks(SLOW, copy("/etc/path", "{{ playbook_dir }}"), copy("/etc/old", "old"))
    repository.commit()
    index = (repository.folder / ".git/index").read_bytes()
    assert "no changes since HEAD" in repository.rehearse("--exit-on-change")

    repository.write({"hosts": WEB + "web2 ansible_host=198.51.100.12 ansible_user=deploy"})
    repository.tasks(SLOW, copy("/etc/path", "{{ playbook_dir }}"), copy("/etc/new", "new"))
    repository.environment["ANSIBLE_SSH_CONTROL_PATH_DIR"] = str(repository.folder.parent)
    output = repository.rehearse("--exit-on-change", expect=3)
    assert "Restoring the machines" in output and "Building the machines" not in output
    assert repository.changes() == {
        ("web1,web2", "+ file /etc/new"),
        ("web2", "+ file /etc/path"),
        ("web2", "+ file /etc/slow"),
    }
    assert repository.changes("left_behind") == {("web1", "+ file /etc/old")}
    assert (repository.folder / ".git/index").read_bytes() == index
    workspace = f"{repository.environment['XDG_CACHE_HOME']}/provision/since"
    filters = {"label": f"provision.workspace={workspace}"}
    assert not Engine().client.containers.list(all=True, filters=filters)


def test_a_revision_that_works_only_on_top_of_the_old_one_fails(repository):
    repository.tasks({"file": {"path": "/srv/shop", "state": "directory"}})
    repository.commit()
    repository.tasks(copy("/srv/shop/page", "new"))
    output = repository.rehearse(expect=2)
    assert "works only on top of HEAD" in output
    assert output.count("✓ Machines") == 3  # Both workers show their progress.
    assert repository.changes() == {("web1", "+ file /srv/shop/page")}


def test_a_program_measures_an_edit_with_absolute_paths(repository, monkeypatch):
    repository.tasks(copy("/etc/motd", "old {{ name }}\n"))
    repository.commit()
    repository.tasks(copy("/etc/motd", "new {{ name }}\n"))
    monkeypatch.chdir(repository.folder)
    monkeypatch.setenv("XDG_CACHE_HOME", repository.environment["XDG_CACHE_HOME"])
    playbook, hosts = repository.folder / "site.yml", repository.folder / "hosts"
    result = api.rehearse(playbook, inventory=hosts, since="HEAD", variables={"name": "shop"})
    assert result.summary.startswith(f"{playbook} passed")
    assert result.changes == json.loads((repository.folder / "reports/changes.json").read_text())
    assert repository.changes() == {("web1", "~ file /etc/motd")}


def test_no_format_has_a_secret_of_either_revision(repository, tmp_path):
    def revision(word):
        vault = Vault({"default": "open"}).encrypt(f"token: {word}-vault-secret")
        repository.write({"password": "open", "group_vars/all.yml": vault})
        repository.tasks(
            copy("/etc/app.conf", "token = {{ token | reverse }}\n"),
            copy("/etc/workers.conf", f"workers = {len(word)}\n"),
            copy("/etc/quiet.conf", f"{word}-quiet-secret", no_log=True),
            {"shell": f"echo {word}-shell-secret > /etc/shell.conf", "no_log": True},
            {"command": f"echo {word} registered secret", "register": "answer", "no_log": True},
            copy("/etc/answer.conf", "{{ answer.stdout }}"),
            copy("/root/private.conf", f"{word}-private-secret"),
            copy("/etc/token.conf", "a {{ lookup('env', 'SHOP') | b64encode }} {{ ignored }}"),
            {"debug": {"msg": f"{word} {{{{ lookup('env', 'SHOP') }}}}"}},
            {"shell": "od -An -N16 -tx8 /dev/urandom > /etc/generated.conf"},
        )

    repository.environment["SHOP"] = "outer-secret"
    revision("first")
    repository.commit()
    repository.write({".git/info/exclude": "host_vars", "host_vars/web1": "ignored: local-secret"})
    revision("second")
    output = repository.rehearse("--vault-password-file", "password", "--no-idempotence")
    reports = [*(repository.folder / "reports").iterdir(), tmp_path / "summary.md"]
    for text in (output, *(report.read_text() for report in reports)):
        assert "-secret" not in text and "registered secret" not in text
        assert "terces-" not in text and "b3V0ZXIt" not in text
    assert not re.search(r"[0-9a-f]{16}", repository.comment)
    assert "+ workers = 6" in output
    assert "provision rehearse site.yml" in (repository.folder / "reports/test.html").read_text()
    assert len(repository.changes()) == 6


def test_the_swarms_services_and_labels_and_consuls_keys_are_measured(repository):
    repository.write({"hosts": f"[swarm_managers]\n{WEB}"})
    repository.tasks({"ping": {}})
    repository.commit()
    repository.write(
        {"hosts": f"[swarm_managers]\n{WEB.strip()} swarm_node_labels=\"{{'zone': 'a'}}\""}
    )
    service = "docker service create --name shop --entrypoint busybox provision/probe:1 sleep 9999"
    repository.tasks({"command": service}, {"consul_kv": {"key": "shop/mode", "value": "live"}})
    software = ("-e", "docker_source=distribution", "-e", "consul_source=distribution")
    repository.rehearse("--no-leftovers", "--no-idempotence", *software)
    assert repository.changes() == {
        ("the cluster", "+ service shop"),
        ("the cluster", "+ label zone of web1"),
        ("the cluster", "+ Consul key shop/mode"),
    }
    assert "3 changes on the cluster since HEAD" in repository.comment

    repository.commit()  # Its second run fails, because the service exists.
    repository.tasks({"command": service.replace("sleep", "slep").replace("create", "create -d")})
    output = repository.rehearse("--no-leftovers", *software, expect=2)
    assert "HEAD fails, so the working tree is rehearsed on new machines" in output
    assert "service shop runs 0/1 replicas" in repository.comment
    assert "slep: applet not found" in repository.comment


def unit(name, command, restart="no"):
    content = f"[Service]\nExecStart=/bin/sh -c '{command}'\nRestart={restart}\nRestartSec=1\n"
    written = copy(f"/etc/systemd/system/{name}.service", content, register="unit")
    arguments = {"name": name, "state": "restarted", "daemon_reload": True}
    return written, {"systemd": arguments, "when": "unit is changed"}


def test_what_the_edit_breaks_fails_and_what_was_broken_is_set_apart(repository):
    known = unit("mail", "exit 7")
    late = unit(
        "late", "test -e /run/tried && exec sleep infinity; touch /run/tried; false", "always"
    )
    repository.tasks(*known, *late, *unit("web", "sleep infinity"), *unit("jobs", "sleep infinity"))
    repository.commit()
    crashing = unit("jobs", "sleep 1; echo no queue; false", "always")
    repository.tasks(*known, *late, *unit("web", "sleep 1; echo no port; false"), *crashing)
    output = repository.rehearse("--no-leftovers", expect=2)
    assert repository.changes("broken") == {
        ("web1", f"! unit {n}.service") for n in ("web", "jobs")
    }
    assert repository.changes("already_broken") == {("web1", "! unit mail.service")}
    assert repository.comment.startswith("## Failed: ")
    assert all(
        log in text for log in ("no queue", "no port") for text in (output, repository.comment)
    )


def test_each_rehearsal_fails_for_a_broken_unit_unless_that_is_meant(repository):
    stopped = {"service": {"name": "old", "state": "stopped"}}
    needs = {"shell": "nft list ruleset && ifquery --list && which vi cpio fdisk udevadm"}
    units = (*unit("web", "echo no port; false"), *unit("old", "false"), *unit("smartd", "false"))
    repository.tasks(needs, *units, {"command": "sleep 1"}, stopped)
    words = ("rehearse", "site.yml", "-i", "hosts", "--no-idempotence")
    result = provision(*words, folder=repository.folder, expect=2)
    assert "has left web.service broken" in result.stderr and "no port" in result.stderr
    assert "smartd.service on web1 does not work: a container has no devices" in result.stdout
    result = provision(*words, "-e", "machine_ignored_services=web", folder=repository.folder)
    assert "web.service on web1 may not work" in result.stdout


def test_the_edit_that_repairs_a_failing_revision_passes(repository):
    repository.tasks(copy("/etc/half", "a"), {"fail": {"msg": "a mistake"}})
    repository.commit()
    repository.tasks({"command": "test ! -e /etc/half", "changed_when": False})
    repository.rehearse("--no-leftovers", "--exit-on-change", expect=3)
    assert repository.comment.startswith("## Passed: the changes since HEAD are not measured")
    assert "a mistake" in repository.comment


def test_only_a_new_task_fails_for_changing_something_in_each_run(repository):
    stamp = {"shell": "date +%N > /etc/stamp"}
    repository.tasks(SLOW, stamp, copy("/etc/release", "{{ lookup('env', 'RELEASE') }}"))
    repository.commit()
    repository.environment["RELEASE"] = "1"
    assert "no changes since HEAD" in repository.rehearse("--exit-on-change")
    assert repository.changes("repeated") == {("web1", "~ file /etc/stamp")}
    repository.environment["RELEASE"] = "2"  # The cached machines would have the first value.
    repository.tasks(SLOW, stamp, copy("/etc/release", "2"), {"name": "Again", "command": "true"})
    output = repository.rehearse("--no-leftovers", expect=3)
    assert not repository.changes() and "$RELEASE has changed" in output
    assert "is not idempotent" in repository.comment and "Again" in repository.comment


def test_a_damaged_cache_is_a_miss(repository, tmp_path):
    repository.tasks(SLOW)
    repository.commit()
    repository.rehearse("--no-leftovers", "--no-idempotence")
    files = [*(tmp_path / "cache/provision/since/clusters").rglob("*.json")]
    assert files
    for file in files:
        file.write_text("{")
    assert "no changes since HEAD" in repository.rehearse("--no-leftovers", "--no-idempotence")


def test_a_signal_leaves_no_machine_and_no_folder(repository, tmp_path):
    repository.tasks(
        {"command": f"touch {tmp_path}/began", "delegate_to": "localhost", "become": False},
        {"command": "sleep 600"},
    )
    repository.commit()
    (tmp_path / "tmp").mkdir()
    environment = os.environ | repository.environment | {"TMPDIR": str(tmp_path / "tmp")}
    words = ("rehearse", "site.yml", "-i", "hosts", "--since", "HEAD", "--no-leftovers")
    command = [sys.executable, "-m", "provision", *words]
    with subprocess.Popen(
        command, cwd=repository.folder, env=environment, process_group=0
    ) as process:
        try:
            eventually((tmp_path / "began").exists, timeout=300)
        finally:
            os.killpg(process.pid, signal.SIGTERM)
    root = tmp_path / "cache/provision/since"
    filters = {"label": f"provision.workspace={root}"}
    assert not Engine().client.containers.list(all=True, filters=filters)
    assert not [*(tmp_path / "tmp").iterdir(), *root.glob("*/tree"), *root.glob("clusters/since-*")]


def test_a_swarm_and_a_consul_of_the_playbook_are_measured_and_checked(repository):
    baked = provision("image", "bake", "-e", json.dumps(SOFTWARE), folder=repository.folder).stdout
    image = re.search(r"provision-baked:[\w-]+", baked)[0]
    consul = unit("agent", "consul agent -dev -hcl disable_update_check=true")
    swarm = """docker node ls && exit
        rm -rf /etc/docker/daemon.json /etc/systemd/system/docker.service.d
        systemctl daemon-reload; systemctl reset-failed; systemctl restart docker
        docker swarm init --advertise-addr {{ ansible_host }}"""
    basics = (*consul, {"shell": swarm}, {"wait_for": {"port": 8500}})
    repository.tasks(*basics)
    repository.commit()
    service = {"Name": "shop", "Check": {"TCP": "127.0.0.1:9", "Interval": "1s"}}
    url = "http://127.0.0.1:8500/v1/agent/service/register"
    register = {"uri": {"url": url, "method": "PUT", "body": json.dumps(service)}}
    added = "consul kv put shop/mode live; echo a | docker config create page -"
    repository.tasks(*basics, {"shell": added}, register)
    repository.rehearse("--no-leftovers", "--up", f"--image {image}", expect=2)
    names = ("Consul key shop/mode", "Consul service shop", "config page")
    assert repository.changes() == {("the cluster", f"+ {name}") for name in names}
    assert "Consul check shop of " in repository.comment
