"""``provision init`` prepares an existing Ansible repository for rehearsals."""

import subprocess
import textwrap
from pathlib import Path

import pytest
import yaml

from provision.cli.app import run
from provision.cluster.project.project_file import read_project_file
from provision.inventory import Vault

SECRET = Vault({"default": "password"}).encrypt("real")
PLAY = "- {hosts: all}\n"


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def read(name):
    return yaml.safe_load(Path(name).read_text())


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))


@pytest.mark.parametrize(
    ("files", "arguments"),
    [
        ({"ansible.cfg": "[defaults]\ninventory = ./a", "a": "web", "hosts": "b"}, "main.yml"),
        ({"hosts.ini": "web"}, "main.yml -i hosts.ini"),
        ({"inventory/a.yml": "all:", "inventory/host_vars/a": ""}, "main.yml -i inventory"),
        ({"inventory/dev": "a", "inventory/prod": "b"}, "main.yml -i inventory/prod"),
        ({"inventories/eu/hosts": "a"}, "main.yml -i inventories/eu"),
        ({"production": "a", "playbooks/site.yml": PLAY}, "playbooks/site.yml -i production"),
    ],
)
def test_the_next_step_rehearses_the_inventory_and_the_main_playbook(files, arguments, capsys):
    write({"main.yml": PLAY, "other.yml": PLAY * 2, **files})
    assert run(["init"]) == 0
    assert f"provision rehearse {arguments}\n" in capsys.readouterr().out
    assert not read_project_file(Path.cwd()).sources


def test_jobs_rehearse_and_nothing_else_is_added():
    write({"hosts": "[swarm_managers]\nweb", "web.yml": PLAY})
    assert run(["init", "--with", "github", "--with", "gitlab", "--with", "jenkins"]) == 0
    step = read(".github/workflows/cluster.yml")["jobs"]["rehearsal"]["steps"][-1]
    assert "github.base_ref" in step["with"].pop("since")
    assert step["with"] == {"play": "web.yml", "rehearse": "hosts"}
    variables = read(".gitlab-ci.yml")["variables"]
    assert (variables["PROVISION_PLAY"], variables["PROVISION_REHEARSE"]) == ("web.yml", "hosts")
    assert "\n    PROVISION_REHEARSE = 'hosts'\n" in Path("Jenkinsfile").read_text()
    added = {".github", ".gitlab-ci.yml", "Jenkinsfile", "provision.yaml"}
    assert {path.name for path in Path().iterdir()} == {"hosts", "web.yml", *added}
    assert not read_project_file(Path.cwd()).sources


def test_the_jobs_of_a_subfolder_are_at_the_top_of_its_repository(monkeypatch):
    write({"ops/ansible/hosts": "web", "ops/ansible/site.yml": PLAY})
    subprocess.run(["git", "init", "--quiet"], check=True)
    remote = ("refs/remotes/origin/HEAD", "refs/remotes/origin/trunk")
    subprocess.run(["git", "symbolic-ref", *remote], check=True)
    with monkeypatch.context() as inside:
        inside.chdir("ops/ansible")
        assert run(["init", "--with", "github", "--with", "gitlab", "--with", "jenkins"]) == 0
    workflow = read(".github/workflows/cluster.yml")
    assert workflow["jobs"]["rehearsal"]["steps"][-1]["with"]["folder"] == "ops/ansible"
    assert workflow[True]["push"] == {"branches": ["trunk"]}  # YAML reads `on` as true.
    assert read(".gitlab-ci.yml")["variables"]["PROVISION_FOLDER"] == "ops/ansible"
    assert "PROVISION_FOLDER = 'ops/ansible'" in Path("ops/ansible/Jenkinsfile").read_text()


def test_a_job_rehearses_declared_servers_and_names_the_groups_that_they_lack(capsys):
    write({"hosts": "web", "site.yml": PLAY, "provision.yaml": "servers: [./hosts]"})
    assert run(["init", "--with", "gitlab"]) == 0
    assert read(".gitlab-ci.yml")["variables"]["PROVISION_REHEARSE"] == "hosts"
    assert "add these groups to hosts" in capsys.readouterr().out


def test_hosts_become_servers_on_request():
    assert run(["init", "--with", "servers"]) == 2
    write({"eu": "web"})
    assert run(["init", "--with", "servers", "-i", "eu"]) == 0
    assert read_project_file(Path.cwd()).servers == ("./eu",)


def test_examples_are_not_added_to_an_existing_inventory():
    write({"inventory/hosts.yml": "all:"})
    assert run(["init", "--with", "machines"]) == 0
    assert [path.name for path in Path("inventory").iterdir()] == ["hosts.yml"]


def test_substitutes_start_with_the_names_that_can_be_read():
    inline = "!vault |\n" + textwrap.indent(SECRET, "    ")
    write(
        {
            "hosts": "web",
            "group_vars/db/vars.yml": "password: '{{ vault_db_password }}'",
            "group_vars/db/vault.yml": SECRET,
            "group_vars/web/vault": SECRET,
            "host_vars/web.yml": f"ansible_host: {inline}a:\n  key: {inline}b:\n  key: {inline}",
            "roles/web/defaults/main.yml": "vault_version: 1",
            "roles/web/templates/page.j2": "{{ vault_version }} {{ vault_token }} vault_word",
            "roles/web/tasks/main.yml": "- debug: msg={{ pin }}{{ item }}{{ size | default(1) }}",
            "roles/web/files/tls.key": SECRET,
        }
    )
    assert run(["init"]) == 0
    assert read("vault-substitutes.yml") == {
        "vault_token": "substitute1",
        "group_vars/db/vault.yml": {"vault_db_password": "substitute2"},
        "group_vars/web/vault": None,
        "host_vars/web.yml": {
            "ansible_host": "198.51.100.4",
            "a.key": "substitute4",
            "b.key": "substitute5",
        },
        "roles/web/files/tls.key": "substitute for tls.key",
    }
    assert Path("vault-substitutes.yml").read_text().endswith("ones.\n# pin: substitute6\n")
    write({"vault-substitutes.yml": "# mine"})
    assert run(["init", "--with", "substitutes"]) == 0
    assert Path("vault-substitutes.yml").read_text() == "# mine"
