"""Substitutes replace everything that is encrypted in a rehearsal, and nowhere else."""

import textwrap
from contextlib import nullcontext
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.errors import ProvisionError, UsageError
from provision.inventory import Vault, substitutes
from provision.inventory.substitutes import FILE
from provision.located import parse_yaml
from provision.templating import Templar
from tests.simulator.fixtures import tools, unformed

__all__ = ["tools", "unformed"]

VAULT = Vault({"default": "password"})
HOSTS = "[swarm_managers]\nlab-node-1\n"
UP = "up hosts.ini --driver fake --no-consul --no-install"


def write(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def inline(indent=2):
    return "!vault |\n" + textwrap.indent(VAULT.encrypt("real"), " " * indent)


def show(expression):
    task = f"debug: {{msg: '<{{{{ {expression} }}}}>'}}"
    write("site.yml", f"- {{hosts: all, gather_facts: false, tasks: [{task}]}}")


@pytest.fixture
def project(unformed):
    write("hosts.ini", HOSTS)
    write("group_vars/all/vault.yml", VAULT.encrypt("token: real"))
    write("password", "password")
    write(FILE, "token: substitute")
    show("token")
    return unformed


@pytest.fixture
def rehearsal(project):
    project.run(f"{UP} --rehearse")
    return project


def test_each_encrypted_place_gets_its_substitute_with_its_precedence(rehearsal):
    encrypted = (
        "host_vars/lab-node-1.yml secrets.yml vars/included.yml extra.yml files/key "
        "templates/page roles/web/defaults/main.yml roles/web/vars/main.yml"
    )
    for name in encrypted.split():
        write(name, VAULT.encrypt("real: real"))
    users = f"users:\n  - key: {inline(6)}  - key: {inline(6)}"
    write("group_vars/swarm_managers.yml", f"of_all: plain\nof_host: plain\npin: {inline()}{users}")
    write(
        FILE,
        """
        pin: 1234
        group_vars/all/vault.yml: {of_all: hidden, of_default: all}
        group_vars/swarm_managers.yml: {key: any, users.1.key: second}
        host_vars/lab-node-1.yml: {of_host: host}
        secrets.yml: {of_file: file}
        vars/included.yml: {of_include: include}
        extra.yml: {of_extra: extra}
        roles/web/defaults/main.yml: {of_default: hidden, only_default: default}
        roles/web/vars/main.yml: {of_role: role}
        files/key: key
        templates/page: page of {{ of_host }}
        """,
    )
    write(
        "site.yml",
        """
        - hosts: all
          gather_facts: false
          vars_files: [secrets.yml]
          roles: [web]
          tasks:
            - include_vars: included.yml
            - debug:
                msg: >-
                  {{ of_all }} {{ of_host }} {{ of_default }} {{ only_default }} {{ of_role }}
                  {{ of_file }} {{ of_include }} {{ of_extra }} {{ pin }} {{ users[0].key }}
                  {{ users[1].key }} {{ lookup('file', 'key') }} {{ lookup('template', 'page') }}
        """,
    )
    expected = "plain host all default role file include extra 1234 any second key page of host"
    assert expected in rehearsal.run("play site.yml -e @extra.yml")


def test_the_password_of_ansible_cfg_is_not_read(project):
    write("ansible.cfg", "[defaults]\nvault_password_file = missing\nask_vault_pass = true\n")
    project.run(f"{UP} --rehearse")
    assert "<substitute>" in project.run("play site.yml")
    assert "substitute" in project.run("run all -m debug -a var=token")
    assert "substitute" in project.run("explain lab-node-1 token")
    assert "substitute" in project.run("inventory --host lab-node-1")
    project.run("plan --no-install")


def test_substitutes_win_over_a_password_unless_they_are_off(rehearsal, monkeypatch):
    output = rehearsal.run("play site.yml --vault-password-file password")
    assert "<substitute>" in output
    assert "PROVISION_SUBSTITUTES=off" in output
    monkeypatch.setenv("PROVISION_SUBSTITUTES", "off")
    assert "<********>" in rehearsal.run("play site.yml --vault-password-file password")
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    assert "<real>" in rehearsal.run("play site.yml --vault-password-file password")
    write("other.yml", "token: other")
    monkeypatch.setenv("PROVISION_SUBSTITUTES", "other.yml")
    assert "<other>" in rehearsal.run("play site.yml")
    monkeypatch.setenv("PROVISION_SUBSTITUTES", "missing.yml")
    assert "missing.yml" in rehearsal.run("play site.yml", 2)


def test_real_hosts_get_no_substitutes_while_a_rehearsal_is_selected(rehearsal, monkeypatch):
    rehearsal.run("use lab")
    monkeypatch.delenv("PROVISION_CLUSTER")
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    play = "play site.yml -i hosts.ini -c local"
    assert "no vault password" in rehearsal.run(play, 4)
    assert "<real>" in rehearsal.run(f"{play} --vault-password-file password")
    assert "no vault password" in rehearsal.run("run all -i hosts.ini -m debug", 4)
    assert "no vault password" in rehearsal.run("inventory -i hosts.ini", 4)


def test_other_clusters_get_no_substitutes(project, monkeypatch):
    monkeypatch.setenv("PROVISION_SUBSTITUTES", FILE)
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    assert "no vault password" in project.run(f"{UP} --create", 4)
    project.run(f"{UP} --create --vault-password-file password")
    assert "<real>" in project.run("play site.yml --vault-password-file password")
    assert "no vault password" in project.run("play site.yml", 4)
    with pytest.raises(ProvisionError, match="no vault password"):
        inventory = Cluster.open(project.store.root, "lab").inventory()
        inventory.variables(inventory.hosts["lab-node-1"])


def test_a_program_finds_the_substitutes_from_another_folder(rehearsal, monkeypatch):
    monkeypatch.chdir(rehearsal.folder)
    inventory = Cluster.open(rehearsal.store.root, "lab").inventory()
    assert inventory.variables(inventory.hosts["lab-node-1"])["token"] == "substitute"


@pytest.mark.parametrize(
    ("expression", "words"),
    [
        ("vault_key", ["'vault_key' is in", "(group_vars/all/vault.yml)"]),
        ("pin", ["'pin' in host_vars/lab-node-1.yml", "`pin: VALUE`"]),
        ('lookup("file", "key")', ["`files/key: TEXT`"]),
    ],
)
def test_a_missing_substitute_is_named(rehearsal, expression, words):
    write("host_vars/lab-node-1.yml", f"pin: {inline()}")
    write("files/key", VAULT.encrypt("real"))
    show(expression)
    output = rehearsal.run("play site.yml", 2)
    assert all(word in output for word in (*words, FILE)), output


@pytest.mark.parametrize("setting", ["", "vault_password_file = missing"])
def test_without_password_and_substitutes_the_error_shows_how_to_start(project, setting):
    Path(FILE).unlink()
    write("ansible.cfg", f"[defaults]\n{setting}\n")
    project.refuse(f"{UP} --rehearse", "`provision init --with substitutes`", 4)


def test_an_encrypted_inventory_needs_its_text(project):
    write("hosts.ini", VAULT.encrypt(HOSTS))
    project.refuse(f"{UP} --rehearse", "`hosts.ini: TEXT`", 4)
    write(FILE, f"hosts.ini: |\n{textwrap.indent(HOSTS, '  ')}")
    project.run(f"{UP} --rehearse")


def test_ansible_playbook_is_refused(project):
    project.refuse("rehearse site.yml -i hosts.ini --runner ansible-playbook", f"cannot use {FILE}")


@pytest.mark.parametrize("text", ["- a", "1: a", f"a: {inline()}", VAULT.encrypt("a: 1")])
def test_a_file_that_is_not_valid_is_refused(project, text):
    write(FILE, text)
    project.refuse(f"{UP} --rehearse", FILE, 4)


def test_a_file_above_the_repository_is_not_used(project):
    Path(FILE).rename(project.folder / FILE)
    assert substitutes.find("hosts.ini")
    Path(".git").mkdir()
    assert substitutes.find("hosts.ini") is None


def test_the_last_lines_tell_files_with_substitutes_from_those_without(project):
    write(FILE, "a.yml: {token: x}")
    vault = substitutes.find("hosts.ini")
    assert vault.differences() == []
    for name in ("a.yml", "b.yml"):
        vault.substitute_variables(Path(name))
    assert vault.differences() == [
        f"substitutes from {FILE} replace the secrets in a.yml",
        f"{FILE} has no substitutes for the variables in b.yml",
    ]


@pytest.mark.parametrize(
    ("entries", "error"),
    [
        ("b.yml: {a: x}", "no substitutes for the variables in a.yml"),
        ("a.yml:", "no substitutes for the variables in a.yml"),
        ("a.yml: {}", "has run without vault_token, which may be in a.yml"),
        ("other: x", "has run without vault_token"),
        ("{a.yml: {}, not encrypted: [vault_token]}", None),
        ("{a.yml: {}, host_vars/b.yml: {vault_token: x}}", None),
    ],
)
def test_a_default_does_not_hide_a_missing_substitute(project, entries, error):
    write(FILE, entries)
    vault = substitutes.find("hosts.ini")
    vault.substitute_variables(Path("a.yml"))
    templar = Templar(vault=vault)
    template = parse_yaml(
        "a{{ vault_token | default('') }}{{ b | default('') }}", "a", trusted=True
    )
    assert templar.render(template, templar.scope({})) == "a"
    with pytest.raises(UsageError, match=error) if error else nullcontext():
        vault.require_complete()
