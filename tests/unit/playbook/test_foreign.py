"""Modules that are not part of provision: how they are found, and errors if they cannot run."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from provision import installed_ansible
from provision.agent.spec import Spec
from provision.errors import PlaybookError
from provision.extras import install_command
from provision.installed_ansible import InstalledAnsible
from provision.playbook import collections, foreign, load_playbook
from provision.playbook.catalog import Catalog
from provision.playbook.collections import Collections, split_name
from provision.playbook.foreign import ForeignModules, ForeignSpec
from tests.unit.playbook.support import only_error

RUNTIME = """\
plugin_routing:
  modules:
    alternatives:
      redirect: community.general.alternatives
    yum:
      redirect: ansible.builtin.dnf
  module_utils:
    old:
      redirect: community.general.new
"""


@pytest.fixture
def ansible(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[InstalledAnsible]:
    """Fake an Ansible installation with ansible.builtin and community.general."""
    installation = InstalledAnsible(tmp_path / "site" / "ansible", "2.19.0")
    _write(installation.core / "config" / "ansible_builtin_runtime.yml", RUNTIME)
    _write(installation.core / "modules" / "dnf.py")
    _write(installation.core / "modules" / "iptables.py")
    _write(installation.core / "plugins" / "action" / "dnf.py")
    general = installation.site / "ansible_collections" / "community" / "general"
    _write(general / "plugins" / "modules" / "alternatives.py")
    _write(
        general / "meta" / "runtime.yml",
        "plugin_routing:\n"
        "  modules:\n"
        "    docker_swarm: {redirect: community.docker.docker_swarm}\n"
        "    gone: {tombstone: {removal_version: 1.0.0, warning_text: Use another.}}\n",
    )
    for module in (collections, foreign, installed_ansible):
        monkeypatch.setattr(module, "installed_ansible", lambda: installation)
    collections._builtin_sections.cache_clear()
    yield installation
    collections._builtin_sections.cache_clear()


@pytest.fixture
def without_ansible(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    for module in (collections, foreign, installed_ansible):
        monkeypatch.setattr(module, "installed_ansible", lambda: None)
    collections._builtin_sections.cache_clear()
    yield
    collections._builtin_sections.cache_clear()


def _write(path: Path, text: str = "") -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def _catalog(path: tuple[Path, ...] = ()) -> Catalog:
    own_specs = (
        Spec("ping", "Answer."),
        Spec("docker_swarm", "Swarms.", collection="community.docker"),
    )
    return Catalog(own_specs, foreign=ForeignModules(Collections(path)))


def _load(catalog: Catalog, folder: Path, task: str) -> None:
    playbook = folder / "site.yml"
    playbook.write_text(f"- hosts: all\n  tasks:\n    - {task}\n")
    load_playbook(playbook, catalog)


def _error(catalog: Catalog, folder: Path, task: str) -> tuple[str, str]:
    with pytest.raises(PlaybookError) as caught:
        _load(catalog, folder, task)
    assert caught.value.at is not None and caught.value.at.line == 3
    return caught.value.message, caught.value.hint or ""


def test_split_name_separates_the_collection() -> None:
    assert split_name("community.general.ini_file") == ("community.general", "ini_file")
    assert split_name("a.b.sub.module") == ("a.b", "sub.module")
    assert split_name("copy") == ("", "copy")


@pytest.mark.parametrize("name", ["alternatives", "community.general.alternatives"])
def test_a_module_is_found_in_a_collection(ansible: InstalledAnsible, name: str) -> None:
    spec = _catalog().find(name)
    assert isinstance(spec, ForeignSpec)
    assert spec.name == "community.general.alternatives" and not spec.refusal
    assert spec.path.name == "alternatives.py"


def test_a_module_is_found_in_ansible_core(ansible: InstalledAnsible) -> None:
    for name in ("iptables", "ansible.builtin.iptables"):
        spec = _catalog().find(name)
        assert isinstance(spec, ForeignSpec) and spec.name == "ansible.builtin.iptables"


def test_a_redirect_can_lead_to_a_module_of_provision(ansible: InstalledAnsible) -> None:
    spec = _catalog().find("community.general.docker_swarm")
    assert spec is not None and not isinstance(spec, ForeignSpec)


def test_collections_beside_the_playbook_come_first(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    collection = (
        tmp_path / "project" / "collections" / "ansible_collections" / "community" / "general"
    )
    _write(collection / "plugins" / "modules" / "alternatives.py")
    catalog = _catalog()
    _load(catalog, tmp_path / "project", "alternatives:")
    spec = catalog.find("alternatives")
    assert isinstance(spec, ForeignSpec) and spec.path.is_relative_to(tmp_path / "project")


def test_find_searches_the_given_collections_first(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    _write(tmp_path / "c" / "ansible_collections/my/own/plugins/modules/ping.py")
    catalog = _catalog((tmp_path / "c",))
    spec = catalog.find("ping", ["my.own"])
    assert isinstance(spec, ForeignSpec) and spec.name == "my.own.ping"
    assert not isinstance(catalog.find("ping"), ForeignSpec)


def test_an_error_in_module_defaults_does_not_hide_the_collections_of_the_play(
    tmp_path: Path,
) -> None:
    _write(tmp_path / "collections/ansible_collections/my/own/plugins/modules/mine.py")
    playbook = tmp_path / "site.yml"
    playbook.write_text(
        "- hosts: all\n  collections: [my.own]\n  module_defaults: {group/none: {}}\n"
        "  tasks: [{mine: {}}]\n"
    )
    assert "there is no group" in only_error(playbook).message


def test_library_hides_a_builtin_by_its_short_name_only(tmp_path: Path) -> None:
    _write(tmp_path / "library" / "ping.py")
    catalog = _catalog()
    catalog.foreign.add(tmp_path)
    assert isinstance(catalog.find("ping"), ForeignSpec)
    assert isinstance(catalog.find("ansible.legacy.ping"), ForeignSpec)
    assert not isinstance(catalog.find("ansible.builtin.ping"), ForeignSpec)
    assert catalog.of_task("ping") is catalog.own("ping")
    assert catalog.of_task("ansible.legacy.ping") is catalog.find("ping")


def test_the_file_of_a_deprecated_module_begins_with_an_underscore(tmp_path: Path) -> None:
    for name in ("_old.py", "_both.py", "both.py", "__init__.py"):
        _write(tmp_path / "library" / name)
    catalog = _catalog()
    catalog.foreign.add(tmp_path)
    modules = [catalog.find(name) for name in ("old", "both")]
    paths = [spec.path.name for spec in modules if isinstance(spec, ForeignSpec)]
    assert paths == ["_old.py", "both.py"]


def test_the_first_library_has_precedence(tmp_path: Path) -> None:
    for folder in ("one", "two"):
        _write(tmp_path / folder / "library" / "mine.py")
    catalog = _catalog()
    for folder in ("one", "two"):
        catalog.foreign.add(tmp_path / folder)
    spec = catalog.find("mine")
    assert isinstance(spec, ForeignSpec) and spec.path.is_relative_to(tmp_path / "one")


def test_the_spec_of_a_module_names_its_action_plugin(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    spec = _catalog().find("yum")
    assert isinstance(spec, ForeignSpec) and spec.action == "ansible.builtin.dnf"
    _write(tmp_path / "action_plugins" / "ping.py")
    catalog = _catalog()
    catalog.foreign.add(tmp_path)
    spec = catalog.find("ping")
    assert isinstance(spec, ForeignSpec) and spec.action == "ping"
    assert not isinstance(catalog.find("ansible.builtin.ping"), ForeignSpec)


def test_an_action_plugin_is_refused_without_ansible(without_ansible: None, tmp_path: Path) -> None:
    _write(tmp_path / "action_plugins" / "mine.py")
    message, hint = _error(_catalog(), tmp_path, "mine:")
    assert (
        message == "'ansible.legacy.mine' needs ansible-core on this machine for its action plugin"
    )
    assert install_command("ansible") in hint


def test_a_module_for_windows_is_refused_whatever_its_arguments(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    modules = ansible.site / "ansible_collections" / "ansible" / "windows" / "plugins" / "modules"
    for ending in ("py", "ps1"):  # the documentation, the module
        _write(modules / f"win_command.{ending}")
    message, _ = _error(_catalog(), tmp_path, "ansible.windows.win_command: whoami /all")
    assert message == "'ansible.windows.win_command' is for Windows"


def test_a_task_with_a_condition_can_name_a_module_that_cannot_run(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    _write(tmp_path / "library" / "update.ps1")
    _load(_catalog(), tmp_path, "{update: {name: x}, when: is_windows}")
    _load(_catalog(), tmp_path, "{mysql_db: {name: x}, when: has_mysql}")


def test_the_hint_for_a_removed_module_gives_the_reason(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    message, hint = _error(_catalog(), tmp_path, "community.general.gone:")
    assert message == "there is no module 'community.general.gone' here"
    assert hint == "community.general no longer has it: Use another."


def test_the_hint_for_a_missing_collection_installs_it(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    _, hint = _error(_catalog(), tmp_path, "amazon.aws.ec2_instance:")
    assert hint.endswith("ansible-galaxy collection install amazon.aws")
    assert "pip install" not in hint


@pytest.mark.parametrize(
    ("task", "package"),
    [
        ("iptables:", "it comes with ansible-core: "),
        ("ufw:", "ansible-galaxy collection install community.general"),
        ("amazon.aws.ec2_instance:", "ansible-galaxy collection install amazon.aws"),
    ],
)
def test_the_hint_without_ansible_names_the_package(
    without_ansible: None, tmp_path: Path, task: str, package: str
) -> None:
    message, hint = _error(_catalog(), tmp_path, task)
    assert message.startswith("there is no module '")
    assert package in hint and install_command("ansible") in hint


@pytest.mark.parametrize(
    ("task", "correct"),
    [
        ("pingg:", "ping"),
        ("community.docker.docker_swrm:", "community.docker.docker_swarm"),
        ("ansible.builtin.pong:", "ansible.builtin.ping"),
    ],
)
def test_a_misspelled_name_is_corrected(
    without_ansible: None, tmp_path: Path, task: str, correct: str
) -> None:
    message, hint = _error(_catalog(), tmp_path, task)
    assert "there is no module or keyword" in message
    assert hint == f"did you mean '{correct}'?"


def test_an_installation_is_found_by_its_program_behind_a_wrapper(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    core = tmp_path / "venv" / "lib" / "python3.12" / "site-packages" / "ansible"
    _write(core / "module_utils" / "basic.py")
    _write(core / "release.py", "__version__ = '2.18.3'\n")
    program = tmp_path / "venv" / "bin" / "ansible-playbook"
    _write(program)
    program.chmod(0o755)
    link = tmp_path / "bin" / "ansible-playbook"
    link.parent.mkdir()
    link.symlink_to(program)
    wrapper = tmp_path / "wrapper" / "ansible-playbook"
    _write(wrapper, "exec provision play")
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", f"{wrapper.parent}:{link.parent}")
    monkeypatch.setattr("importlib.util.find_spec", lambda name: None)
    installed_ansible.installed_ansible.cache_clear()
    try:
        assert installed_ansible.installed_ansible() == InstalledAnsible(core, "2.18.3")
    finally:
        installed_ansible.installed_ansible.cache_clear()


def test_a_role_searches_its_own_collection_first(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    root = tmp_path / "c" / "ansible_collections" / "my" / "own"
    _write(root / "roles" / "site" / "tasks" / "main.yml", "- import_role: {name: base}\n")
    _write(root / "roles" / "base" / "tasks" / "main.yml", "- tell:\n")
    _write(root / "plugins" / "modules" / "tell.py")
    playbook = tmp_path / "site.yml"
    playbook.write_text("- hosts: all\n  roles: [my.own.site]\n")
    [play] = load_playbook(playbook, _catalog((tmp_path / "c",))).plays
    [task] = play.sections[1]
    assert task.action == "my.own.tell"  # type: ignore[union-attr]
    assert task.role is not None
    assert task.role.name == "my.own.base"


def test_the_hint_for_a_missing_role_names_a_similar_role_or_the_collection(
    ansible: InstalledAnsible, tmp_path: Path
) -> None:
    _write(tmp_path / "c" / "ansible_collections/my/own/roles/site/tasks/main.yml")
    for role, expected in (
        ("my.own.sity", "did you mean 'site'?"),
        ("no.such.role", "ansible-galaxy collection install no.such"),
    ):
        (tmp_path / "site.yml").write_text(f"- hosts: all\n  roles: [{role}]\n")
        with pytest.raises(PlaybookError) as caught:
            load_playbook(tmp_path / "site.yml", _catalog((tmp_path / "c",)))
        assert expected in (caught.value.hint or "")
