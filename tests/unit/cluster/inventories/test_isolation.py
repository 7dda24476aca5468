"""A rehearsal shares nothing that is stored by host name with the real hosts."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.inventories.server_logins import LoginReader
from tests.compat import ansible_venv

PRODUCTION = ("-i", "production")
CACHE = "[defaults]\nfact_caching = jsonfile\nfact_caching_connection = facts\n"
REMEMBER = "{set_fact: {place: '{{ value }}', cacheable: true}}"
SHOW = "{debug: {msg: \"{{ inventory_hostname }} has {{ place | default('nothing') }}\"}}"
FETCH = "{fetch: {src: token, dest: fetched}}"


@pytest.fixture(autouse=True)
def rehearsal(project):
    hosts = project.write("production/hosts.ini", "[swarm_managers]\nalpha ansible_host=192.0.2.1")
    return project.up(machines=hosts)


def write_playbook(*tasks, hosts="alpha,localhost", handlers=""):
    Path("site.yml").write_text(
        f"- {{hosts: '{hosts}', connection: local, gather_facts: false, "
        f"tasks: [{', '.join(tasks)}], handlers: [{handlers}]}}"
    )


@pytest.fixture
def play(monkeypatch, capsys):
    """Return a function that plays tasks on the rehearsal, or with -i on the real hosts."""
    monkeypatch.delenv("PROVISION_CLUSTER")

    def run_tasks(tasks, *options, code=0, **keywords):
        write_playbook(*tasks, **keywords)
        selection = () if "-i" in options else ("--cluster", "lab")
        assert run(["play", "site.yml", *selection, *options]) == code
        return capsys.readouterr().out

    return run_tasks


def files_in(folder):
    return {file: file.read_bytes() for file in Path(folder).rglob("*") if file.is_file()}


def test_facts_stay_on_their_side(project, play):
    project.write("ansible.cfg", CACHE)
    play([REMEMBER], *PRODUCTION, "-e", "value=production")
    real_facts = files_in("facts")
    assert play([SHOW]).count("has nothing") == 2
    play([REMEMBER], "-e", "value=rehearsal")
    assert play([SHOW]).count("has rehearsal") == 2
    assert play([SHOW], *PRODUCTION).count("has production") == 2
    assert files_in("facts") == real_facts


@pytest.mark.parametrize(
    ("task", "options"), [("{meta: clear_facts}", ()), (SHOW, ("--flush-cache",))]
)
def test_a_rehearsal_forgets_only_its_own_facts(project, play, task, options):
    project.write("ansible.cfg", CACHE)
    play([REMEMBER], *PRODUCTION, "-e", "value=production")
    play([REMEMBER], "-e", "value=rehearsal")
    play([task], *options)
    assert play([SHOW]).count("has nothing") == 2
    assert play([SHOW], *PRODUCTION).count("has production") == 2


def test_a_second_rehearsal_and_a_new_one_of_the_same_name_begin_without_facts(
    project, rehearsal, play
):
    project.write("ansible.cfg", CACHE)
    other = shutil.copytree(rehearsal.store.directory, rehearsal.store.directory.with_name("other"))
    play([REMEMBER], "-i", str(rehearsal.store.inventory), "-e", "value=first")
    assert "alpha has first" in play([SHOW])
    assert "alpha has nothing" in play([SHOW], "-i", str(other / "inventory.yml"))
    rehearsal.store.remove()
    project.up(machines=str(project.folder / "production/hosts.ini"))
    assert "alpha has nothing" in play([SHOW])


def test_without_a_fact_cache_a_rehearsal_has_none_either(play):
    play([REMEMBER], "-e", "value=rehearsal")
    assert "alpha has nothing" in play([SHOW])


def test_a_cluster_of_servers_uses_the_configured_cache(project, rehearsal, play):
    rehearsal.store.remove()
    project.up("production/hosts.ini")
    project.write("ansible.cfg", CACHE)
    play([REMEMBER], "-e", "value=production")
    assert json.loads(Path("facts/alpha").read_text())["place"] == "production"


def test_pending_handlers_stay_with_the_machines(project, rehearsal, play):
    more = project.write("groups.ini", "[web]\nalpha")
    sources = ("-i", str(rehearsal.store.inventory), "-i", more)
    keywords = {"handlers": "{name: restart, debug: {msg: restarted}}", "hosts": "alpha"}
    play(["{debug: , changed_when: true, notify: restart}", "fail: "], *sources, code=2, **keywords)
    assert "restarted" not in play([SHOW], *PRODUCTION, **keywords)
    assert rehearsal.store.pending_handlers.exists()
    assert "restarted" in play([SHOW], *sources, **keywords)


def test_plugins_of_ansible_write_into_the_clusters_directory(project, rehearsal):
    project.write("ansible.cfg", "[callback_tree]\ndirectory = tree\n")
    write_playbook(REMEMBER)
    command, variables = ansible_venv.provision_with(newest=False)
    variables |= {
        "ANSIBLE_CALLBACKS_ENABLED": "tree,community.general.log_plays",
        "ANSIBLE_LOG_FOLDER": str(project.folder / "log_plays"),
        "ANSIBLE_CACHE_PLUGIN": "community.general.yaml",
        "ANSIBLE_CACHE_PLUGIN_CONNECTION": str(project.folder / "facts"),
    }
    subprocess.run(
        [*command, "play", "site.yml", "-e", "value=1"], env=os.environ | variables, check=True
    )
    for folder in ("tree", "log_plays", "facts"):
        assert (rehearsal.store.directory / folder / "alpha").is_file()
        assert not Path(folder).exists()


def test_a_rehearsal_does_not_replace_a_file_from_a_real_host(project, play, monkeypatch):
    project.write("token", "production")
    play([FETCH], *PRODUCTION, hosts="alpha")
    project.write("token", "rehearsal")
    assert "does not replace" in play([FETCH], hosts="alpha", code=2)
    ad_hoc = ["run", "localhost", "-m", "fetch", "-a", "src=token dest=fetched/alpha/ flat=true"]
    assert run([*ad_hoc, "--cluster", "lab"]) == 2
    assert Path("fetched/alpha/token").read_text() == "production"
    monkeypatch.setenv("PROVISION_OVERWRITE", "1")
    play([FETCH], hosts="alpha")
    assert Path("fetched/alpha/token").read_text() == "rehearsal"


@pytest.mark.parametrize(("name", "code"), [("lab", 0), ("staging", 2)])
def test_only_the_projects_own_machines_replace_any_fetched_file(project, play, name, code):
    project.write("provision.yaml", f"name: {name}\nmachines: production")
    project.write("fetched/alpha/token", "from an earlier release")
    project.write("token", "new")
    play([FETCH], hosts="alpha", code=code)
    assert (Path("fetched/alpha/token").read_text() == "new") == (code == 0)


def test_a_rehearsal_replaces_the_files_of_earlier_rehearsals(project, rehearsal, play):
    project.write("fetched/alpha/token", "")  # as the module tempfile leaves it
    for text in ("first", "second"):
        project.write("token", text)
        play([FETCH], hosts="alpha")
        assert Path("fetched/alpha/token").read_text() == text
        rehearsal.store.remove()
        project.up(machines=str(project.folder / "production/hosts.ini"))


def writing(*expressions):
    """Return a task that writes the values of expressions to the file `values`."""
    content = f"{{{{ [{', '.join(expressions)}] | join(' ') }}}}"
    return json.dumps({"copy": {"dest": "values", "content": content}})


def values():
    return Path("values").read_text().split()


@pytest.mark.parametrize("overwrite", ["0", "1"])
def test_a_rehearsal_neither_reads_nor_writes_the_passwords_of_real_hosts(
    project, rehearsal, play, monkeypatch, overwrite
):
    monkeypatch.setenv("PROVISION_OVERWRITE", overwrite)
    project.write("passwords/db", "production\n")
    before = files_in("passwords")
    task = writing(
        "lookup('password', 'passwords/db')",
        "lookup('file', 'passwords/db')",
        "lookup('password', playbook_dir ~ '/passwords/admin', length=9)",
    )
    play([task], hosts="alpha")
    first = db, read_back, admin = values()
    assert read_back == db != "production"
    assert len(admin) == 9
    assert files_in("passwords") == before
    stored = files_in(rehearsal.store.directory / "passwords")
    assert sorted(text.decode().strip() for text in stored.values()) == sorted([db, admin])
    assert {file.stat().st_mode & 0o777 for file in stored} == {0o600}
    play([task], hosts="alpha")
    assert values() == first
    play([task], *PRODUCTION, hosts="alpha")
    assert values()[0] == "production"
    assert values()[2] != admin


def test_run_uses_the_passwords_of_the_rehearsal(project):
    project.write("db", "production\n")
    arguments = "dest=values content={{ lookup('password', 'db') }}"
    assert run(["run", "localhost", "-m", "copy", "-a", arguments, "--cluster", "lab"]) == 0
    assert values() != ["production"]


def test_the_projects_own_machines_use_its_passwords(project, play):
    project.write("provision.yaml", "name: lab\nmachines: production")
    project.write("db", "stored\n")
    play([writing("lookup('password', 'db')")], hosts="alpha")
    assert values() == ["stored"]


def test_another_checkout_on_other_machines_gets_the_same_passwords(
    project, rehearsal, play, monkeypatch, tmp_path_factory
):
    """Otherwise, `rehearse --since` would report each of them as a change."""
    task = writing("lookup('password', 'db encrypt=md5_crypt')", "lookup('password', 'other')")
    play([task], hosts="alpha")
    first = values()
    shutil.rmtree(rehearsal.store.directory / "passwords")
    monkeypatch.chdir(tmp_path_factory.mktemp("revision"))
    play([task], "-i", str(rehearsal.store.inventory), hosts="alpha")
    assert values() == first


def test_the_logins_of_a_rehearsal_get_its_own_passwords(project, rehearsal, play):
    project.write("sudo", "production\n")
    lookup = f"lookup('password', '{project.folder}/sudo')"
    project.write("production/group_vars/all.yml", f'sudo_password: "{{{{ {lookup} }}}}"')
    play([writing("sudo_password")], hosts="alpha")
    scope = LoginReader(rehearsal.store, rehearsal.declaration).scope("alpha")
    assert [scope["sudo_password"]] == values() != ["production"]


def test_a_rehearsal_has_its_own_entries_for_passwordstore(play, monkeypatch):
    calls = []

    def plugin(*request):
        calls.append(request)
        return ["from-production"]

    monkeypatch.setattr("provision.templating.plugins.PLUGINS.lookup", lambda name: plugin)
    terms = ("'db'", "'db overwrite=true'", "'db', subkey='user', length=5", "'db userpass=given'")
    lookups = [f"lookup('community.general.passwordstore', {term})" for term in terms]
    replacing = lookups[3].replace("given", "given overwrite=true")
    play([writing(*lookups, replacing, lookups[0])], hosts="alpha")
    db, overwritten, user, existing, *replaced = values()
    assert not calls
    assert db == overwritten == existing
    assert (len(db), len(user), replaced) == (16, 5, ["given", "given"])
    show = json.dumps({"debug": {"msg": f"<{{{{ {lookups[0]} }}}}>"}})
    assert "<********>" in play([writing(lookups[0]), show], *PRODUCTION, hosts="alpha")
    assert values() == ["from-production"]
