"""A rehearsal shares nothing that is stored by host name with the real hosts."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from provision.cli.app import run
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


def test_a_rehearsal_uses_a_stored_password_and_names_one_that_it_generates(
    project, play, caplog, monkeypatch
):
    monkeypatch.setenv("PROVISION_HIDE_SECRETS", "0")
    task = "{debug: {msg: \"<{{ lookup('password', 'passwords/alpha') }}>\"}}"
    output = play([task], hosts="alpha")
    assert f"<{Path('passwords/alpha').read_text().strip()}>" in output
    assert "has generated the password" in caplog.text
    caplog.clear()
    project.write("passwords/alpha", "production\n")
    assert "<production>" in play([task], hosts="alpha")
    assert Path("passwords/alpha").read_text() == "production\n"
    assert not caplog.text


@pytest.mark.parametrize(
    ("arguments", "selection", "is_refused"),
    [
        ("'db', overwrite=true", (), True),
        ("'db create=true overwrite=Yes'", (), True),
        ("'db', overwrite=not cluster_is_created | default(false)", (), False),
        ("'db create=true'", (), False),
        ("'db', overwrite=true", PRODUCTION, False),
    ],
)
def test_a_rehearsal_does_not_overwrite_in_a_password_store(
    play, monkeypatch, arguments, selection, is_refused
):
    calls = []

    def plugin(*request):
        calls.append(request)
        return ["secret"]

    monkeypatch.setattr("provision.templating.plugins.PLUGINS.lookup", lambda name: plugin)
    lookup = f"lookup('community.general.passwordstore', {arguments})"
    task = f'{{debug: {{msg: "{{{{ {lookup} }}}}"}}}}'
    output = play([task], *selection, hosts="alpha", code=2 if is_refused else 0)
    assert ("PROVISION_OVERWRITE" in output, not calls) == (is_refused, is_refused)
