"""Simple templates have the same result with and without Jinja."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import TemplateError
from provision.located import trust
from provision.templating import Templar, compiler
from provision.templating.names import names_in, plain_parts

VARIABLES = {
    "text": "some",
    "empty": "",
    "number": 3,
    "nothing": None,
    "yes": True,
    "items": [1, "a"],
    "lines": "one\ntwo\n",
    "deep": {"inner": {"leaf": "x", "items": "an item", "none": None}},
    "other": "{{ text }}-{{ number }}",
    "gone": "{{ nowhere }}",
    "left": "{{ omit }}",
}
PIECES = (
    *("{{ text }}", "{{empty}}", "{{ number }}", "{{ nothing }}", "{{ yes }}", "{{ items }}"),
    *("{{ lines }}", "{{ deep.inner.leaf }}", "{{ deep.inner.items }}", "{{ deep.inner.none }}"),
    *(
        "{{ other }}",
        "{{ gone }}",
        "{{ missing }}",
        "{{ deep.missing }}",
        "{{ left }}",
        "{{ omit }}",
    ),
    *("{{ true }}", "{{ None }}", "{{ not }}", "{{- text }}", "{{ text -}}", "{{ }}"),
    *("a", "/", "\n", " ", "{", "}", "{ ", "\r\n", "%}", "{# c #}", "é", "\\n", "'", '"'),
)


def outcome(template: str) -> Any:
    templar = Templar()
    try:
        return templar.render(trust(template), templar.scope(trust(VARIABLES)))
    except TemplateError as error:
        return error.render()


@given(st.lists(st.sampled_from(PIECES), max_size=4).map("".join))
def test_plain_templates_have_the_same_value_as_in_jinja(template: str) -> None:
    outcome_without_jinja = outcome(template)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(compiler, "plain_parts", lambda template: None)
        assert outcome(template) == outcome_without_jinja


@pytest.mark.parametrize(
    ("template", "parts"),
    [
        ("{{ root }}/etc", (("root",), "/etc")),
        ("a {{x.y.z}}{{ b }}", ("a ", ("x", "y", "z"), ("b",))),
        ("{{ x }}\n", (("x",),)),
        ("{{ x | upper }}", None),
        ("{{ x[0] }}", None),
        ("{{{ x }}}", None),
        ("{{ none }}", None),
        ("{{ self }}", None),
        ("{% if x %}{{ x }}{% endif %}", None),
    ],
)
def test_plain_templates_are_split_into_parts(template: str, parts: Any) -> None:
    assert plain_parts(template) == parts


def test_templates_that_can_use_any_variable_have_unknown_names() -> None:
    assert names_in("{{ vars.x }}/a") is None
    assert names_in("{{ 9 | ansible.builtin.random }}") is None
    assert names_in("{{ [9] | map('random') }}") is None
    assert names_in("{{ vars.x | upper }}/a") is None
    assert names_in("{{ x.vars }}/{{ y }}") == frozenset({"x", "y"})
