import pytest

from provision.playbook.foreign import ForeignSpec
from provision.playbook.values import is_variable_name
from tests.unit.playbook.support import CATALOG


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("copy", "copy"),
        ("ansible.builtin.copy", "copy"),
        ("ansible.legacy.copy", "copy"),
        ("systemd_service", "systemd"),
        ("ansible.builtin.systemd_service", "systemd"),
        ("docker_swarm", "docker_swarm"),
        ("community.docker.docker_swarm", "docker_swarm"),
        ("import_tasks", "import_tasks"),
    ],
)
def test_find_accepts_all_names_of_a_module(name: str, expected: str) -> None:
    spec = CATALOG.find(name)
    assert spec is not None
    assert spec.name == expected


@pytest.mark.parametrize(
    "name", ["ansible.builtin.docker_swarm", "community.docker.dockr_swarm", "cpy"]
)
def test_find_returns_none_for_unknown_names(name: str) -> None:
    assert CATALOG.find(name) is None


def test_a_suggestion_is_fully_qualified_only_if_the_name_is() -> None:
    assert CATALOG.suggest("coppy") == "copy"
    assert CATALOG.suggest("community.docker.docker_swrm") == "community.docker.docker_swarm"
    assert CATALOG.suggest("xyzzy") is None


@pytest.mark.parametrize(
    ("name", "correct"),
    [
        ("community.dokcer.docker_swarm", "community.docker.docker_swarm"),
        ("ansible.buildin.copy", "ansible.builtin.copy"),
        ("comunity.general.ufw", "community.general.ufw"),
    ],
)
def test_a_misspelled_collection_is_corrected(name: str, correct: str) -> None:
    assert CATALOG.find(name) is None
    assert CATALOG.suggest(name) == correct


def test_an_unknown_module_may_exist_in_an_unknown_collection() -> None:
    spec = CATALOG.find("community.dokcer.something_else")
    assert isinstance(spec, ForeignSpec)
    assert spec.refusal


def test_names_are_short_and_sorted() -> None:
    names = CATALOG.names()
    assert names == sorted(names)
    assert "docker_swarm" in names
    assert not any("." in name for name in names)


@pytest.mark.parametrize(
    ("name", "good"),
    [
        ("a_1", True),
        ("1a", False),
        ("a-b", False),
        ("class", True),
        ("not", False),
        ("é", False),
        (7, False),
    ],
)
def test_is_variable_name_accepts_what_templates_can_use(name: object, good: bool) -> None:
    assert is_variable_name(name) is good
