"""The YAML parser records the location of each value."""

import re
import tracemalloc
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import DataError
from provision.located import (
    LocatedStr,
    VaultText,
    dump_data,
    location_of,
    parse_yaml,
    plain_documents,
    plain_yaml,
)
from provision.templating import is_template
from provision.templating.filters.serial import from_yaml
from tests.examples import examples


def test_values_and_keys_have_locations() -> None:
    data = parse_yaml("a:\n  - x\n  - b: !unsafe '{{ y }}'\n", "f.yml")
    assert str(location_of(data["a"])) == "f.yml:2:3"
    assert str(location_of(data["a"][0])) == "f.yml:2:5"
    assert str(data["a"][1].key_at["b"]) == "f.yml:3:5"
    assert isinstance(data["a"][1]["b"], LocatedStr)
    assert data["a"][1]["b"].unsafe


def test_encrypted_values_keep_their_type() -> None:
    assert isinstance(parse_yaml("!vault |\n  $ANSIBLE_VAULT;1.1;AES256\n", "f.yml"), VaultText)


@pytest.mark.parametrize("parse", [parse_yaml, plain_yaml, plain_documents, from_yaml])
@pytest.mark.parametrize(
    "level", ["[{0}]", "{{<<: [{0}]}}", "{{a: [{0}], b: [{0}]}}"], ids=["lists", "merges", "maps"]
)
def test_aliases_that_repeat_billions_of_values_are_refused(
    parse: Callable[..., Any], level: str
) -> None:
    lines = ["a0: &a0 {x: 1}"]
    for number in range(1, 12):
        aliases = ", ".join([f"*a{number - 1}"] * 9)
        lines.append(f"a{number}: &a{number} {level.format(aliases)}")
    with pytest.raises(DataError, match="repeat more than 250000 values"):
        parse("\n".join(lines), *(["f"] if parse is not from_yaml else []))


def test_a_long_document_with_few_aliases_is_read() -> None:
    text = "a: &a {x: 1}\nb: [*a, *a]\nc: [" + "1," * 300_000 + "]"
    assert len(plain_yaml(text, "f")["c"]) == 300_000


def test_own_keys_override_merged_keys() -> None:
    assert parse_yaml("x: &x {a: 1, b: 1}\ny: {<<: *x, b: 2}\n", "f")["y"] == {"a": 1, "b": 2}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: 1\na: 2\n", "duplicate mapping key"),
        ("a: [", "YAML parsing failed"),
        ("a: 1\n---\nb: 2\n", "YAML parsing failed"),
        ("? [a]\n: 1\n", "key cannot be"),
        ("a: 2020-13-45\n", "a value does not match its tag"),
        ("!!bool zz", "a value does not match its tag"),
        ("!!timestamp abc", "a value does not match its tag"),
        ("!!map [a]", "needs a mapping"),
        ("!!seq a", "needs a list"),
        ("!vault {a: 1}", "needs a string"),
        ("!python/object:os.system x", "YAML parsing failed"),
        ("[" * 3000, ""),
    ],
)
def test_errors_say_what_is_wrong_and_where(text: str, message: str) -> None:
    with pytest.raises(DataError) as caught:
        parse_yaml(text, "f.yml")
    assert message in caught.value.message
    assert caught.value.at is not None
    assert caught.value.at.file == "f.yml"


@examples(500)
@given(
    st.one_of(
        st.text(max_size=30),
        st.text(alphabet="ab:-[]{}&*!|>'\"%@`#,? \n\t<0.e~=", max_size=24),
        st.lists(
            st.sampled_from(["!!map", "!!bool", "!vault", "&a", "*a", "<<", ":", " ", "[", "]"])
        ).map("".join),
    )
)
def test_invalid_text_only_raises_data_errors(text: str) -> None:
    try:
        parse_yaml(text, "f.yml")
    except DataError as error:
        assert error.message


def test_dumped_data_is_never_a_template() -> None:
    data = {
        "tag": "{{.Name}}",
        "plain": "text",
        "keys": ["ssh-ed25519 AAAA {{ lookup('pipe', 'id') }}"],
    }
    text = dump_data(data)
    assert plain_yaml(text, "x.yml") == data
    parsed_data = parse_yaml(text, "x.yml", trusted=True)
    assert parsed_data == data
    assert not is_template(parsed_data)


@pytest.mark.parametrize("item", ["{id: 1234, n: u1234, g: [a, b]}, ", "{a: b}, ", "a,"])
def test_yaml_needs_no_more_memory_than_the_documentation_says(item):
    page = (Path(__file__).parents[2] / "docs/support.md").read_text()
    text = f"[{item * 2000}]"
    tracemalloc.start()
    try:
        parse_yaml(text, "dense.yml")
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < int(re.search(r"YAML needs .* up to (\d+) times", page)[1]) * len(text)
