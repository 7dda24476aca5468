"""Loading any file returns a Playbook or raises PlaybookError."""

import re
import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import PlaybookError, ProvisionError
from provision.playbook import load_playbook
from provision.playbook.keywords import KEYWORDS
from provision.runner.catalog import catalog
from tests.compat.case import CASES
from tests.examples import examples
from tests.unit.playbook.support import CATALOG

SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-9, 9),
    st.floats(),
    st.dates(),
    st.sampled_from(["{{ x }}", "{{ x", "a b=c", "x='", "web", "site.yml", "1", "50%", "", "é"]),
    st.text(max_size=8),
)
WORDS = st.sampled_from(
    [
        *(keyword.name for keyword in KEYWORDS),
        *CATALOG.names(),
        "with_items",
        "with_",
        "file",
        "apply",
        "loop_var",
        "dest",
        "module",
    ]
)
KEYS = st.one_of(WORDS, WORDS, WORDS, st.integers(0, 3), st.booleans(), st.text(max_size=3))
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.one_of(st.lists(inner, max_size=3), st.dictionaries(KEYS, inner, max_size=4)),
    max_leaves=12,
)
TASKS = st.lists(st.dictionaries(WORDS, VALUES, max_size=4), max_size=3)
PLAYS = st.lists(
    st.fixed_dictionaries({"hosts": st.just("all"), "tasks": TASKS, "handlers": TASKS}),
    min_size=1,
    max_size=2,
)


def load(text: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "site.yml"
        path.write_text(text, encoding="utf-8", errors="surrogateescape")
        try:
            load_playbook(path, CATALOG)
        except PlaybookError as error:
            assert error.render()


@examples(150)
@given(st.one_of(VALUES, PLAYS))
def test_any_data_is_loaded_or_reported(data: Any) -> None:
    load(yaml.safe_dump(data, allow_unicode=True))


@examples(100)
@given(st.text(alphabet=st.sampled_from("-:{}[]'\"&*!|>?%@#, \n\tabhosts<"), max_size=40))
def test_any_text_is_loaded_or_reported(text: str) -> None:
    load(text)


@pytest.mark.parametrize(
    "text",
    [
        "- hosts: all\n  tasks: &a\n    - block: *a\n",
        "- &a\n  hosts: all\n  vars: {x: *a}\n",
        "&a [*a]",
        "- hosts: all\n  tasks:\n" + "".join(f"{'  ' * n}- block:\n" for n in range(2, 900)),
        "- hosts: all\n  tasks: [{debug: {msg: " + "[" * 2000 + "]" * 2000 + "}}]",
        "? [a]\n: b",
        "- hosts: all\n  vars: {<<: 3}",
        "- !!python/object:os.system x",
        "--- a\n--- b",
        "\ufeff- hosts: all",
        "- hosts: 2024-13-45",
    ],
)
def test_hostile_documents_are_loaded_or_reported(text: str) -> None:
    load(text)


def test_binary_data_is_an_error(tmp_path: Path) -> None:
    path = tmp_path / "site.yml"
    path.write_bytes(b"- hosts: \xff\xfe\x00")
    with pytest.raises(PlaybookError):
        load_playbook(path, CATALOG)


PLAYBOOKS = sorted(path for path in CASES.glob("*/*.yml") if path.parent.name != "foreign")
NEW_VALUES = [
    *("", "~", "[]", "{}", "[a, b]", "{a: 1}", "0", "-1", "1e999", "true", "é", "'%'", '"\\x00"'),
    *("'{{ x }}'", "'{{'", "'{{ item.a.b }}'", "!unsafe '{{ x }}'", "!!binary aGk=", "2020-01-01"),
]
Change = Callable[[list[str], int, st.DataObject], None]


def drop(lines: list[str], at: int, data: st.DataObject) -> None:
    del lines[at]


def double(lines: list[str], at: int, data: st.DataObject) -> None:
    lines.insert(at, lines[at])


def move(lines: list[str], at: int, data: st.DataObject) -> None:
    lines.insert(data.draw(st.integers(0, len(lines) - 1)), lines.pop(at))


def indent(lines: list[str], at: int, data: st.DataObject) -> None:
    lines[at] = " " * data.draw(st.integers(0, 8)) + lines[at].lstrip()


def replace_value(lines: list[str], at: int, data: st.DataObject) -> None:
    key, colon, _ = lines[at].partition(":")
    lines[at] = f"{key}{colon} {data.draw(st.sampled_from(NEW_VALUES))}"


def rename(lines: list[str], at: int, data: st.DataObject) -> None:
    keys = [match[1] for line in lines if (match := re.match(r"[\s-]*([\w.]+):", line))]
    if keys:
        other_key = data.draw(st.sampled_from(keys))
        lines[at] = re.sub(r"[\w.]+:", f"{other_key}:", lines[at], count=1)


def insert_character(lines: list[str], at: int, data: st.DataObject) -> None:
    place = data.draw(st.integers(0, len(lines[at])))
    character = data.draw(st.sampled_from("{}[]'\":#|%&*!,-\t\\\x00"))
    lines[at] = lines[at][:place] + character + lines[at][place:]


CHANGES: list[Change] = [drop, double, move, indent, replace_value, rename, insert_character]


@examples(120)
@given(st.sampled_from(PLAYBOOKS), st.data())
def test_a_damaged_playbook_is_loaded_or_reported(playbook: Path, data: st.DataObject) -> None:
    lines = playbook.read_text(encoding="utf-8").split("\n")
    for _ in range(data.draw(st.integers(1, 4))):
        if len(lines) > 1:
            change = data.draw(st.sampled_from(CHANGES))
            change(lines, data.draw(st.integers(0, len(lines) - 1)), data)
    with tempfile.TemporaryDirectory() as folder:
        support_folder = playbook.with_suffix("")
        if support_folder.is_dir():
            shutil.copytree(support_folder, folder, dirs_exist_ok=True)
        damaged_playbook = Path(folder) / "site.yml"
        damaged_playbook.write_text("\n".join(lines), encoding="utf-8")
        try:
            load_playbook(damaged_playbook, catalog())
        except ProvisionError as error:
            assert error.render()
