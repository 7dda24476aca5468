"""Filters, tests and lookups from users and collections, when ansible-core is not installed.

The cases with ansible-core are in tests/compat/cases/foreign.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from provision import installed_ansible
from provision.errors import TemplateError
from provision.located import LocatedStr
from provision.templating import Templar, plugins
from provision.templating.plugins import Plugins


@pytest.fixture(autouse=True)
def without_ansible(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    for module in (plugins, installed_ansible):
        monkeypatch.setattr(module, "installed_ansible", lambda: None)
    plugins._ansible_loaders.cache_clear()
    yield
    plugins._ansible_loaders.cache_clear()


def _evaluation_error(expression: str) -> TemplateError:
    with pytest.raises(TemplateError) as caught:
        Templar().expression(LocatedStr(expression), Templar().scope({}))
    return caught.value


@pytest.mark.parametrize("expression", ["1 | a.b.c", "1 is a.b.c", "lookup('a.b.c')"])
def test_the_hint_for_a_missing_plugin_installs_its_collection(expression: str) -> None:
    error = _evaluation_error(expression)
    assert "'a.b.c'" in error.message
    assert "[ansible]" in str(error.hint) and "collection install a.b" in str(error.hint)


def test_the_hint_for_an_old_ansible_core_upgrades_it(monkeypatch: pytest.MonkeyPatch) -> None:
    old_ansible = installed_ansible.InstalledAnsible(Path("/nowhere/ansible"), "2.18.3")
    monkeypatch.setattr(plugins, "installed_ansible", lambda: old_ansible)
    assert "[ansible]" in str(_evaluation_error("1 | a.b.c").hint)


def test_the_hint_for_a_custom_lookup_installs_ansible_core(tmp_path: Path) -> None:
    (tmp_path / "lookup_plugins").mkdir()
    (tmp_path / "lookup_plugins" / "mine.py").touch()
    plugins = Plugins()
    plugins.add(tmp_path)
    with pytest.raises(TemplateError, match="'mine' needs ansible-core") as caught:
        plugins.lookup("mine")
    assert "[ansible]" in str(caught.value.hint)


def test_a_broken_plugin_file_does_not_affect_others(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "a.py").write_text("import ansible_that_is_missing\n")
    (tmp_path / "b.py").write_text(
        "class FilterModule:\n    def filters(self):\n        return {'same': lambda it: it}\n"
    )
    plugins = Plugins()
    plugins.configure({"filter": [tmp_path]})
    assert plugins.local("filter")["same"](5) == 5
    assert "a.py is not used" in caplog.text and "[ansible]" in caplog.text
