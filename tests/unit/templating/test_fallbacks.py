"""Filters and tests of collections work without the collections.

tests/compat/test_cases.py compares their results with those of the real collections.
"""

import sys
from typing import Any

import pytest

from provision.errors import TemplateError
from provision.located import trust
from provision.templating import Templar
from provision.templating.plugins import PLUGINS


@pytest.fixture(autouse=True)
def without_ansible(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PLUGINS, "loader", lambda kind: None)


def evaluate(expression: str, **variables: Any) -> Any:
    templar = Templar()
    return templar.render(trust(f"{{{{ {expression} }}}}"), templar.scope(trust(variables)))


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("'10.1.0.5/24' | ipaddr('netmask')", "255.255.255.0"),
        ("['10.0.0.1', 'x', '::1'] | ipv4", ["10.0.0.1"]),
        ("['10.0.0.1', 'x', '::1'] | ipv6", ["::1"]),
        ("['::1', 'name'] | map('ipwrap')", ["[::1]", "name"]),
        ("'10.0.0.0/8' | ipsubnet(16, 2)", "10.2.0.0/16"),
        ("'10.0.0.1' | ipmath(2)", "10.0.0.3"),
        ("'10.0.0.0/24' | nthhost(-2)", "10.0.0.254"),
        ("'1a:2b:3c:4d:5e:6f' | hwaddr('cisco')", "1a2b.3c4d.5e6f"),
        ("'x' | macaddr", False),
    ],
)
def test_a_short_name_works_without_a_warning(
    expression: str, expected: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    assert evaluate(expression) == expected
    assert capsys.readouterr().err == ""


def test_json_query_sees_rendered_values(capsys: pytest.CaptureFixture[str]) -> None:
    assert evaluate("rows | json_query('[].n')", rows=[{"n": "{{ 1 + 1 }}"}]) == [2]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(("name", "package"), [("json_query", "jmespath"), ("ipaddr", "netaddr")])
def test_the_hint_for_a_missing_package_installs_the_extra(
    name: str, package: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, package, None)
    with pytest.raises(TemplateError, match=package) as caught:
        evaluate(f"'10.0.0.1' | {name}('a')")
    assert "[filters]" in str(caught.value.hint)


def test_get_path_never_evaluates_its_path() -> None:
    assert evaluate("{'a': [1]} | ansible.utils.get_path('a[-1]')") == 1
    assert evaluate("{'a': [1]} | ansible.utils.get_path('b.c', default=2)") == 2
    with pytest.raises(TemplateError, match="is not a path"):
        evaluate("{'a': 1} | ansible.utils.get_path('a + 1')")


def test_same_file_compares_the_files_of_two_paths() -> None:
    assert evaluate("['/' is same_file('/.'), '/' is same_file('/dev')]") == [True, False]


@pytest.mark.parametrize(
    "test",
    [
        "'10.1.1.1' is ansible.utils.in_network '10.0.0.0/8'",
        "'11.1.1.1' is ansible.utils.in_any_network ['10.0.0.0/8', '11.0.0.0/8']",
        "'10.1.0.0/16' is ansible.utils.subnet_of '10.0.0.0/8'",
        "'10.0.0.0/8' is ansible.utils.supernet_of '10.1.0.0/16'",
    ],
)
def test_networks_contain_addresses(test) -> None:
    """No case can record these, because ansible.utils 6.0 gets them wrong on Python 3.15."""
    assert evaluate(test) is True
