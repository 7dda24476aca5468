"""Only what depends on nothing but variables is computed once."""

import itertools
import time
from pathlib import Path

import pytest

from provision.located import trust
from provision.templating import Templar
from provision.templating.filters import FILTERS
from provision.templating.names import CONTROLLER, names_in
from provision.templating.plugins import PLUGINS
from provision.templating.purity import Purity, purity_of
from provision.templating.tests import TESTS

PLUGIN = """
import itertools

numbers = itertools.count()

class FilterModule:
    def filters(self):
        return {"next_number": lambda value: next(numbers), "title": lambda value: next(numbers)}

class TestModule:
    def tests(self):
        return {"in_turn": lambda value: next(numbers) % 2}
"""
VARYING = [
    "1000000000000 | random",
    "[1000000000000] | map('random') | first",
    "[[1000000000000]] | map('map', 'ansible.builtin.random') | first",
    "'abcdefghijklmnopqrstuvwxyz' | shuffle | join",
    "'%Y' | strftime",
    "'word' | password_hash('sha256', rounds=1000)",
    "'word' | vault('key')",
    "lipsum(1)",
    "0 | next_number",
    "0 | title",
    "0 is in_turn",
    "[0] | select('in_turn') | length",
    "[{'a': 0}] | rejectattr('a', 'in_' ~ 'turn') | length",
    "lookup('pipe', 'echo $$')",
]


@pytest.fixture(autouse=True)
def plugins_and_a_fast_clock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for kind in ("filter", "test"):
        (tmp_path / f"{kind}_plugins").mkdir()
        (tmp_path / f"{kind}_plugins" / "counting.py").write_text(PLUGIN)
    monkeypatch.setattr(PLUGINS, "_projects", [tmp_path])
    monkeypatch.setattr(PLUGINS, "_local", {})
    years = itertools.count(0, 400 * 86400)
    monkeypatch.setattr(time, "localtime", lambda second=None: time.gmtime(next(years)))


@pytest.mark.parametrize("expression", VARYING)
def test_what_varies_is_evaluated_at_each_use(expression: str) -> None:
    templar, text = Templar(), trust("{{ " + expression + " }}")
    scope = templar.scope({"direct": text, "nested": {"key": trust("{{ direct }}")}})
    uses = {
        "file": lambda: templar.render_text(text, scope, name="file.j2"),
        "file as a value": lambda: templar.render_file_value(text, scope, name="file.j2"),
        "expression": lambda: templar.expression(trust(expression), scope),
        "variable": lambda: scope["direct"],
        "loop item": lambda: scope.child({"item": 1})["nested"],
    }
    for name, use in uses.items():
        assert use() != use(), name


@pytest.mark.parametrize("text", ["{{ n }} {{ n }}", "{% for _ in 'ab' %}{{ n }} {% endfor %}"])
def test_a_variable_has_one_value_within_a_template(text: str) -> None:
    templar = Templar()
    scope = templar.scope({"n": trust("{{ 0 | next_number }}")})
    first, second = templar.render(trust(text), scope).split()
    assert first == second


def test_a_variable_sees_a_new_file(tmp_path: Path) -> None:
    scope = Templar().scope({"path": f"{tmp_path}/new", "found": trust("{{ path is exists }}")})
    assert scope["found"] is False
    (tmp_path / "new").touch()
    assert scope["found"] is True


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("{{ a | map(attribute='b') | select | selectattr('c', 'eq', 1) }}", {"a"}),
        ("{{ a | ansible.utils.ipaddr | community.general.json_query('b') }}", {"a"}),
        ("{{ a | realpath }}", {"a", CONTROLLER}),
        ("{{ a | select('ansible.builtin.exists') }}", {"a", CONTROLLER}),
        ("{{ lookup('file', a) }}", {"a", "lookup", CONTROLLER}),
        ("{{ lookup('file', '{{ a }}') }}", None),
        ("{{ lookup(a) }}", None),
        ("{% set find = lookup %}{{ find('pipe', a) }}", None),
        ("{{ a | map(*b) }}", None),
        ("{{ a | some.collection.upper }}", None),
        ("{% extends a %}", None),
        (r"{{ a | replace('\x', b) }}", None),
    ],
)
def test_names_tell_what_else_a_template_depends_on(text: str, names: set[str] | None) -> None:
    assert names_in(text) == names


def test_each_own_function_has_been_classified() -> None:
    """A function that is missing from the lists works, but makes tasks wait needlessly."""
    functions = [("filter", name) for name in FILTERS] + [("test", name) for name in TESTS]
    unknown = {name for kind, name in functions if purity_of(kind, name) is Purity.UNKNOWN}
    varying = {"password_hash", "random", "shuffle", "strftime", "vault"}
    varying |= {"mask_secrets", "register_secret"}
    assert {name for name in unknown if "." not in name} == varying | {"title"}
