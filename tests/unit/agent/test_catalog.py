import subprocess
import sys

import pytest

from provision.agent import catalog


def test_every_module_is_named_like_its_file() -> None:
    for name, spec in catalog.all_specs().items():
        assert spec.name == name
        assert callable(catalog.load_module(name).run)


def test_names_are_listed_without_imports() -> None:
    line = (
        "import sys; from provision.agent import catalog; n = catalog.module_names();"
        " catalog.load_module('ping');"
        " print(len(n), sum(m.startswith('provision.agent.modules.') for m in sys.modules))"
    )
    process = subprocess.run(
        [sys.executable, "-c", line], capture_output=True, text=True, check=True
    )
    name_count, imported_count = process.stdout.split()
    assert int(name_count) == len(catalog.module_names())
    assert imported_count == "1"


@pytest.mark.parametrize(
    ("name", "short"),
    [
        ("ping", "ping"),
        ("ansible.builtin.ping", "ping"),
        ("ansible.legacy.ping", "ping"),
        ("community.general.ping", None),
        ("systemd_service", "systemd"),
        ("ansible.builtin.systemd_service", "systemd"),
        ("no_such_module", None),
        ("", None),
    ],
)
def test_names_and_aliases_are_resolved(name: str, short: str | None) -> None:
    assert catalog.resolve(name) == short


def test_the_list_of_aliases_is_complete() -> None:
    declared_aliases = {
        alias: name for name, spec in catalog.all_specs().items() for alias in spec.aliases
    }
    assert declared_aliases == catalog.ALIASES


@pytest.mark.parametrize("name", ["no_such_module", "_private", "os", "..main"])
def test_only_modules_can_be_loaded(name: str) -> None:
    with pytest.raises(catalog.UnknownModule):
        catalog.load_module(name)
