"""Values, conditions and files are rendered as in ansible-core 2.19."""

import contextlib
import difflib
import json
import os
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import TemplateError
from provision.inventory import Vault
from provision.located import LocatedStr, VaultText, is_trusted, parse_yaml, trust
from provision.templating import OMIT, Templar, UndefinedVariable, is_template, unsafe
from provision.templating.environment import TextEnvironment
from provision.templating.filters.serial import SERIAL
from tests.examples import examples

RAW: dict[str, Any] = {
    "one": 1,
    "two": {"k": "{{ one }}", "j": 1},
    "three": [1, "{{ one + 1 }}", 3],
    "nothing": "{{ None }}",
    "bad": {"b": "{{ undefd }}", "c": 1},
    "own": {"x": 1, "y": "{{ own.x + 1 }}"},
    "truth": "{{ one == 1 }}",
    "text": "one == 2",
}


def render(value: Any, raw: dict[str, Any] = RAW) -> Any:
    templar = Templar()
    return templar.render(trust(value), templar.scope(trust(raw)))


# Each pair was compared with ansible-core 2.19.
@pytest.mark.parametrize(
    ("template", "value"),
    [
        ("{{ 3 }}", 3),
        ("{{ 3 }}\n", 3),
        (" {{ 3 }}", " 3"),
        ("{{ None }}", None),
        ("x{{ None }}y", "xy"),
        ("{{ true }}{{ nothing }}", True),
        ("{{ 1.0 }}{{ '' }}", "1.0"),
        ("{# c #}", None),
        ("{% if true %}{{ 3 }}{% endif %}", 3),
        ("{% for i in [1, 2] %}{{ i }}{% endfor %}", "12"),
        ("{% set q %}{{ 3 }}{% endset %}{{ q }}", 3),
        ("{{ (1, 2) }}", [1, 2]),
        ("{{ [1, 2] | map('string') }}", ["1", "2"]),
        ("{{ '{{ x }}' }}", "{{ x }}"),
        ("{{ [1, 2] }}x", "[1, 2]x"),
        ("{{ two }}", {"k": 1, "j": 1}),
        ("{{ two | string }}", "{'k': 1, 'j': 1}"),
        ("{{ three | join('-') }}", "1-2-3"),
        ("{{ own.y }}", 2),
        ("{{ bad.c }}", 1),
        ("{{ bad.b | default('d') }}", "d"),
        ("{{ nope.a.b[0] | default('d') }}", "d"),
        ("{{ nope | upper | default('d') }}", "d"),
        ("{{ [1, nope | default(omit), 2] }}", [1, 2]),
        (["{{ nope | default(omit) }}", 2], [2]),
        ({"a": "{{ omit }}", "b": {"c": "{{ omit }}"}}, {"b": {}}),
        ("{{ omit }}x", "x"),
        ("a{{ one }}\n\n", "a1\n\n"),
        ("{{ vars['two'].k }}", 1),
        ("{{ {'keys': 1}['keys'] }}", 1),
        ("{{ 'a1' | regex_replace('(\\\\d)', '<\\1>') }}", "a1"),
        ("{{ 'a1' | regex_replace('(\\d)', '<\\1>') }}", "a<1>"),
        ("{{ True or nope }}", True),
    ],
)
def test_values_are_rendered_with_their_types(template: Any, value: Any) -> None:
    rendered = render(template)
    assert rendered == value
    assert type(rendered) is type(value) or isinstance(rendered, str)


def test_omit_removes_a_parameter() -> None:
    assert render("{{ nope | default(omit) }}") is OMIT


@pytest.mark.parametrize(
    ("template", "says", "hint"),
    [
        ("{{ tow }}", "'tow' is undefined", "'two'"),
        ("{{ two.kk }}", "object of type 'dict' has no attribute 'kk'", "'k'"),
        ("{{ two['zz'] }}", "object of type 'dict' has no attribute 'zz'", "'two' has: j, k"),
        ("{{ one.x }}", "object of type 'int' has no attribute 'x'", "'one' is not a mapping"),
        ("{{ bad }}", "'undefd' is undefined", None),
        ("{{ [nope] }}", "'nope' is undefined", None),
        ("{{ nope ~ 'x' }}", "'nope' is undefined", None),
        ("{{ [nope] }} within text", "'nope' is undefined", None),
        ("{{ '%s' % {'key': nope} }}", "'nope' is undefined", None),
        ("{{ nope is match('x') }}", "'nope' is undefined", None),
        ("{{ 'x' | nosuch }}", "No filter named 'nosuch'", None),
        ("{{ 'x' | to_jsn }}", "No filter named 'to_jsn'", "'to_json'"),
        ("{{ 'x' is defind }}", "No test named 'defind'", "'defined'"),
        ("{{ 1 / 0 | default(3) }}", "division by zero", None),
        ("{{ 1 + two }}", "for +: 'int' and 'dict'", None),
        ("{{ 1 + }}", "Syntax error in template '{{ 1 + }}'", None),
        ("{{ [][0] }}", "list object has no element 0", None),
        ("{{ 'a' if false }}", "without 'else'", None),
        ("{{ {}.keys }}", "returns a function", None),
        ("{{ lookup('fil', 'x') }}", "The lookup plugin 'fil' was not found", "'file'"),
        ("{{ ''.__class__ }}", "__class__", None),
    ],
)
def test_errors_have_a_reason_and_a_hint(template: str, says: str, hint: str | None) -> None:
    with pytest.raises(TemplateError) as caught:
        render(template)
    assert says in caught.value.message
    assert hint is None or hint in (caught.value.hint or "")


def test_errors_have_the_location_of_the_template() -> None:
    raw = parse_yaml("a: '{{ b }}'\nb:\n  c: '{{ nope }}'\n", "vars.yml", trusted=True)
    with pytest.raises(UndefinedVariable) as caught:
        render(LocatedStr("{{ a.c }}"), raw)
    assert str(caught.value.at) == "vars.yml:3:6"


def test_cycles_are_reported_even_with_a_default() -> None:
    message = "Recursive loop detected in template: 'a' -> 'b' -> 'a'"
    with pytest.raises(TemplateError, match=message):
        render("{{ a | default(1) }}", {"a": "{{ b }}", "b": "{{ a }}"})


def test_unsafe_text_is_not_a_template() -> None:
    unsafe_result = unsafe(trust({"stdout": "{{ one }}", "n": [1, "x"]}))
    assert not is_template(unsafe_result)
    assert render("{{ r.stdout }}", {"r": unsafe_result, "one": 1}) == "{{ one }}"
    assert not is_template(render("{{ r.stdout }}!", {"r": unsafe_result}))
    assert unsafe(plain_data := {"a": ["b"]}) is plain_data


@pytest.mark.parametrize(
    ("value", "expected"),
    [("x", False), ("{{ x", True), ({"a": ["{% x"]}, True), (3, False), (("{#",), True)],
)
def test_only_trusted_text_can_be_a_template(value: Any, expected: bool) -> None:
    assert is_template(trust(value)) is expected
    assert not is_template(value)


def test_encrypted_values_are_decrypted_on_use() -> None:
    vault = Vault({"default": "pw"})
    templar = Templar(vault=vault)
    scope = templar.scope({"secret": VaultText(vault.encrypt("s3cret {{ 1 + 1 }}"))})
    assert templar.render(trust("<{{ secret }}>"), scope) == "<s3cret 2>"
    with pytest.raises(TemplateError, match="undecryptable variable: this is vault-encrypted"):
        render("{{ secret }}", {"secret": VaultText(vault.encrypt("x"))})


# Each result, including "error", was compared with ansible-core 2.19.
@pytest.mark.parametrize(
    ("condition", "result"),
    [
        (True, True),
        ("one == 1", True),
        ("one", "error"),
        ("three", "error"),
        ("none", "error"),
        ("'x'", "error"),
        ("text", "error"),
        ("truth", True),
        ("{{ truth }}", True),
        ("{{ text }}", False),
        ("'{{ one }}' == '1'", False),
        ("text == '{{ text }}'", True),
        ("nope", "error"),
        ("nope is defined", False),
        ("not one", False),
        (["true", "one == 1"], True),
        ([True, "one == 2"], False),
        ([], True),
        (None, True),
        ("", "error"),
        ("one ==", "error"),
        ("'a1' is search('\\d')", True),
        (3, "error"),
    ],
)
def test_conditions_must_be_boolean(condition: Any, result: Any) -> None:
    templar = Templar()
    scope, condition = templar.scope(trust(RAW)), trust(condition)
    if result == "error":
        with pytest.raises(TemplateError):
            templar.condition(condition, scope)
    else:
        assert templar.condition(condition, scope) is result


def test_a_setting_allows_conditions_of_any_type() -> None:
    templar = Templar(lenient=True)
    for condition, result in (("'x' | upper", True), ("[]", False)):
        assert templar.condition(trust(condition), templar.scope({})) is result


@pytest.mark.parametrize("condition", ["{{ out }}", "{{ 1 }} == 1", "{{ text ~ '' }}"])
def test_a_condition_computed_by_a_template_is_refused(condition: str) -> None:
    templar = Templar()
    scope = templar.scope({**trust(RAW), "out": "one == 1"})
    with pytest.raises(TemplateError, match="refused to evaluate"):
        templar.condition(trust(condition), scope)


def test_template_files_are_rendered(tmp_path: Path) -> None:
    (tmp_path / "part.j2").write_text("part {{ one }}\n")
    text = (
        "#jinja2: lstrip_blocks: True\nnone=[{{ none }}]\n  {% if true %}\n x\n  {% endif %}\n"
        "{% include 'part.j2' %}\n{% for i in three %}\n{{ i }}\n{% endfor %}\n{{ '\\t' }}|\n"
    )
    templar = Templar()
    rendered = templar.render_text(
        trust(text), templar.scope(trust(RAW)), name=str(tmp_path / "a.j2")
    )
    assert rendered == "none=[]\n x\npart 11\n2\n3\n\t|\n"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("a\n{{ nope }}\n", 2),
        ("a\n\n{% if %}\n", 3),
        ("#jinja2: trim_blocks: False\n{% set x = 1 %}\n{{ 1 / 0 }}\n", 3),
        ("{{ 1 }}\n{% for i in three %}\n{{ i.x }}\n{% endfor %}", 3),
    ],
)
def test_errors_in_template_files_have_a_line(tmp_path: Path, text: str, line: int) -> None:
    templar = Templar()
    name = str(tmp_path / "a.j2")
    for render_file in (templar.render_text, templar.render_file_value):
        with pytest.raises(TemplateError) as caught:
            render_file(trust(text), templar.scope(trust(RAW)), name=name)
        assert caught.value.at is not None
        assert (caught.value.at.file, caught.value.at.line) == (name, line)


def test_an_imported_file_is_text_also_within_a_value(tmp_path: Path) -> None:
    (tmp_path / "part.j2").write_text("{{ 1 }}{{ none }}")
    templar = Templar()
    text = trust("{% import 'part.j2' as part %}{{ part }}")
    name = str(tmp_path / "a.j2")
    assert templar.render_file_value(text, templar.scope({}), name=name) == "1"


def test_errors_in_included_files_have_their_own_location(tmp_path: Path) -> None:
    part = tmp_path / "part.j2"
    part.write_text("x\n{{ nope }}\n")
    templar = Templar()
    with pytest.raises(UndefinedVariable) as caught:
        templar.render_text(trust("{% include 'part.j2' %}"), templar.scope({}), name=str(part))
    assert str(caught.value.at) == f"{part}:2"


@pytest.mark.parametrize("mistake", ["{{ for a in b }}", "{{ 1 | nope }}"])
def test_a_syntax_error_names_the_included_file_that_has_it(tmp_path: Path, mistake: str) -> None:
    (tmp_path / "middle.j2").write_text("{% include 'part.j2' %}")
    part = tmp_path / "part.j2"
    part.write_text(f"x\n{mistake}\n")
    templar = Templar()
    text = trust("#jinja2: trim_blocks: True\n{% include 'middle.j2' %}")
    with pytest.raises(TemplateError) as caught:
        templar.render_text(text, templar.scope({}), name=str(tmp_path / "top.j2"))
    assert str(caught.value.at) == f"{part}:2"
    assert "middle.j2" not in caught.value.message


@examples(300)
@given(st.text(alphabet="{}%# |.()[]'\"abcx1+-=~:,\n", max_size=24))
def test_any_text_is_rendered_or_reported(text: str) -> None:
    templar = Templar()
    raw = {"a": "{{ b }}", "b": [1], "c": "{{ a }}", "x": {"a": "{{ x.b }}"}}
    scope = templar.scope(trust(raw))
    for work in (
        lambda: templar.render(trust("{{" + text + "}}"), scope),
        lambda: templar.condition(trust(text), scope),
        lambda: templar.render_text(trust(text), scope, name="fuzz.j2"),
    ):
        try:
            work()
        except TemplateError as error:
            assert error.message


def test_only_the_owner_can_read_a_stored_password(tmp_path: Path) -> None:
    """In a shared folder, another user can create a file that provision would write to."""
    planted_file = tmp_path / f".word.{os.getpid()}"
    planted_file.touch()
    planted_file.chmod(0o666)
    word = render(f"{{{{ lookup('password', '{tmp_path}/word') }}}}")
    assert (tmp_path / "word").read_text() == f"{word}\n"
    assert (tmp_path / "word").stat().st_mode & 0o777 == 0o600


def trusted_texts(value: Any) -> list[str]:
    if isinstance(value, dict):
        return [text for pair in value.items() for part in pair for text in trusted_texts(part)]
    if isinstance(value, list | tuple):
        return [text for part in value for text in trusted_texts(part)]
    return [value] if isinstance(value, str) and is_trusted(value) else []


@pytest.mark.parametrize("name", sorted(SERIAL))
def test_parsed_data_from_a_node_is_not_a_template(name: str) -> None:
    text = '{"{{ 1 }}": ["{{ 2 }}", {"x": "{{ 3 }}"}]}'
    raw = {"text": text, "data": json.loads(text), "items": ["{{ 1 }}", "{{ 2 }}"]}
    for value in raw:
        with contextlib.suppress(TemplateError):  # most filters accept only one of these types
            templar = Templar()
            template = trust(f"{{{{ {value} | {name} }}}}")
            assert trusted_texts(templar.render(template, templar.scope(raw))) == []


@pytest.mark.filterwarnings("error::DeprecationWarning")
def test_an_unknown_escape_does_not_depend_on_the_warning_filters() -> None:
    assert TextEnvironment().parse(r"{{ '\d\\d\t\.' }}").body[0].nodes[0].value == "\\d\\d\t\\."


@pytest.mark.parametrize("mistake", ["{{ colour }}", "{{ theme.colour }}"])
def test_similar_names_are_searched_only_for_a_hint_that_is_read(mistake, monkeypatch) -> None:
    search = Mock(wraps=difflib.get_close_matches)
    monkeypatch.setattr(difflib, "get_close_matches", search)
    variables = {"color": "red", "theme": {"color": "red"}, "paint": mistake}
    assert render("{{ paint | default('blue') }}", variables) == "blue"
    with pytest.raises(UndefinedVariable) as error:
        render("{{ paint }}", variables)
    assert not search.called
    assert error.value.hint == "did you mean 'color'?"
