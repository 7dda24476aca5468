"""A test gets the roles and collections that its project requires, and keeps those that it has."""

import json
import os
import shutil
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from provision import installed_ansible
from provision.errors import UsageError
from provision.galaxy import requirements
from provision.invocation.ansible_cfg import read_settings
from tests.compat import ansible_venv
from tests.simulator.fixtures import tools, unformed

__all__ = ["tools", "unformed"]


def write(name, text=""):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def provide(playbook="site.yml"):
    return requirements.of_project(Path(playbook), read_settings(os.environ))


@pytest.fixture(autouse=True)
def project(unformed, monkeypatch):
    monkeypatch.setenv("PATH", str(ansible_venv.program("ansible-galaxy").parent), prepend=":")
    monkeypatch.setenv("ANSIBLE_GALAXY_SERVER", "http://127.0.0.1:9/")
    for name in ("ANSIBLE_HOME", "ANSIBLE_ROLES_PATH", "ANSIBLE_COLLECTIONS_PATH"):
        monkeypatch.delenv(name, raising=False)
    write("site.yml", "- {hosts: all, gather_facts: false, roles: [acme.motd]}")
    yield unformed
    installed_ansible.installed_ansible.cache_clear()


@pytest.fixture
def entry(tmp_path):
    """Return the entry of a role in an archive."""
    write(tmp_path / "motd/meta/main.yml", "dependencies: []")
    write(tmp_path / "motd/tasks/main.yml", "- debug: {msg: from the archive}")
    with tarfile.open(tmp_path / "motd.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "motd", "motd")
    return {"name": "acme.motd", "src": f"file://{tmp_path}/motd.tar.gz"}


def test_a_kept_rehearsal_installs_once_and_only_into_the_cache(project, entry):
    write("roles/requirements.yaml", json.dumps([entry]))
    write("hosts.ini", "[swarm_managers]\nlab-node-1\n")
    files = set(Path().rglob("*"))
    project.run("up hosts.ini --rehearse --driver fake --no-consul --no-install")
    outputs = [project.run("play site.yml") for _ in range(2)]
    assert all("from the archive" in output for output in outputs)
    assert ["note: installing" in output for output in outputs] == [True, False]
    assert set(Path().rglob("*")) == files
    assert not Path("~/.ansible").expanduser().exists()
    assert "ANSIBLE_ROLES_PATH" not in os.environ


def test_commands_side_by_side_share_one_installation(entry, capsys):
    write("requirements.yml", json.dumps({"roles": [entry]}))
    with ThreadPoolExecutor(2) as pool:
        first, second = pool.map(provide, ["site.yml", "playbooks/site.yml"])
    assert first == second
    assert capsys.readouterr().err.count("note: installing") == 1


def test_a_failure_keeps_what_is_whole_and_the_next_run_tries_again(entry, capsys):
    write("requirements.yml", json.dumps([entry, {"name": "lost", "src": "file:///lost.tar.gz"}]))
    cache = Path(provide()["ANSIBLE_ROLES_PATH"].rpartition(":")[2])
    in_use = (cache / "acme.motd").stat()
    killed = cache.parent.with_suffix(".download-1")
    write(killed / "roles/lost/tasks/main.yml")
    provide()
    assert [*cache.iterdir()] == [cache / "acme.motd"]
    assert os.path.samestat((cache / "acme.motd").stat(), in_use)
    assert not killed.exists()
    assert capsys.readouterr().err.count("warning: cannot install") == 2


def test_what_is_installed_stays_in_use_without_a_download(capsys):
    home = Path("~/.ansible").expanduser()
    for folder in ("roles/acme.motd", "roles/web", "roles/named", "beside"):
        write(f"{folder}/tasks/main.yml")
    write(home / "roles/acme.old/meta/.galaxy_install_info", "version: 1.0.0")
    for folder in (home / "collections", Path("collections")):
        manifest = folder / f"ansible_collections/acme/{folder.is_absolute()}/MANIFEST.json"
        write(manifest, json.dumps({"collection_info": {"version": "2.1.0"}}))
    write("more.yml", "[beside]")
    roles = [
        "acme.motd",
        {"src": "https://git.test/acme/web.git", "version": "main"},
        "git+https://git.test/other.git,v1,named",
        {"name": "acme.old", "version": "v1.0.0"},
        {"include": "more.yml"},
    ]
    collections = ["acme.True", {"name": "acme.False", "version": ">=2.0.0,<3.0.0"}]
    write("requirements.yml", json.dumps({"roles": roles, "collections": collections}))
    assert provide() == {}
    assert not capsys.readouterr().err


@pytest.mark.parametrize("installed", ["1.0.0", "main", ""])
def test_the_required_version_comes_before_an_installed_one(entry, installed):
    home = Path("~/.ansible").expanduser()
    write(home / "roles/acme.motd/meta/.galaxy_install_info", f"version: '{installed}'")
    write("requirements.yml", json.dumps([entry | {"version": "2.0.0"}]))
    first = Path(provide()["ANSIBLE_ROLES_PATH"].partition(":")[0])
    assert "from the archive" in (first / "acme.motd/tasks/main.yml").read_text()


def test_a_collection_from_a_url_that_cannot_be_installed_is_refused():
    write("requirements.yml", "collections: [{name: 'git+file:///lost.git', version: v1}]")
    with pytest.raises(UsageError, match="names by a URL or a path"):
        provide()


def test_another_version_beside_the_playbook_is_refused(entry):
    write("roles/acme.motd/meta/.galaxy_install_info", "version: 1.0.0")
    write("requirements.yml", json.dumps([entry | {"version": "2.0.0"}]))
    with pytest.raises(UsageError, match=r"requires acme.motd 2.0.0, but .* version 1.0.0 in"):
        provide()


def test_another_version_is_refused_if_the_required_one_cannot_be_installed():
    manifest = Path("~/.ansible/collections/ansible_collections/acme/tools/MANIFEST.json")
    write(manifest.expanduser(), json.dumps({"collection_info": {"version": "2.1.0"}}))
    write("requirements.yml", "collections: [{name: acme.tools, version: '<2.0.0'}]")
    with pytest.raises(UsageError, match=r"would get version 2\.1\.0"):
        provide()


@pytest.mark.parametrize("text", ["", "{name: conda, dependencies: [numpy]}", "roles: 1", "a: ["])
def test_a_file_without_requirements_fails_no_test(text):
    write("requirements.yml", text)
    assert provide() == {}


def test_the_hint_for_a_missing_role_names_the_file_and_a_program_that_exists(project, monkeypatch):
    write("roles/requirements.yml", "- {name: acme.motd, src: 'https://git.test/motd.git'}")
    installed_ansible.installed_ansible.cache_clear()
    assert installed_ansible.installed_ansible()
    monkeypatch.setenv("PATH", "/nowhere")
    output = project.run("play site.yml -i localhost, --syntax-check", 1)
    program = ansible_venv.program("ansible-galaxy").resolve()
    assert shutil.which(program)
    assert str(program) in output
    assert " role install -r roles/requirements.yml`" in output
