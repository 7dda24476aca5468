"""Any host list, range, script output, or -e option returns a value or raises a clear error."""

import json
import tempfile
import tracemalloc
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.commands.variables import parse_extra_vars
from provision.errors import ProvisionError
from provision.inventory import Vault, load_inventory, model
from provision.inventory import script as scripts
from provision.inventory.export import as_list
from provision.inventory.hostnames import expand_entry
from tests.examples import examples

NAMES = st.text(alphabet="ab[]:-0159.,!@ {}%\x00é", max_size=20)
JSON = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.floats(), NAMES),
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(
            st.one_of(
                NAMES, st.sampled_from(["_meta", "hostvars", "hosts", "vars", "children", "all"])
            ),
            inner,
            max_size=4,
        ),
    ),
    max_leaves=15,
)


def survives(work: Callable[[], Any]) -> None:
    try:
        work()
    except ProvisionError as error:
        assert error.render()


@given(st.lists(NAMES, max_size=4))
def test_any_host_list_is_read_or_reported(names: list[str]) -> None:
    survives(lambda: as_list(load_inventory([",".join(names) + ","])))


@pytest.mark.parametrize("source", ["a" * 300, "a" * 300 + ",", "a\x00b", "a\x00,b", "", ","])
def test_sources_that_cannot_be_file_names_are_reported(source: str) -> None:
    survives(lambda: load_inventory([source]))


@given(NAMES)
def test_any_range_is_expanded_or_reported(pattern: str) -> None:
    survives(lambda: expand_entry(pattern))


@pytest.mark.parametrize("pattern", ["a[0:99999999999]", "a[000:1]", "a[z:a]", "a[1:9:0]", "a[:]"])
def test_invalid_ranges_are_reported(pattern: str) -> None:
    with pytest.raises(ProvisionError):
        expand_entry(pattern)


def test_the_size_of_an_inventory_is_limited(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(model, "MAX_HOSTS", 250)
    path = tmp_path / "hosts.ini"
    path.write_text("a[1:100]\nb[1:100]\nc[1:100]\n")
    with pytest.raises(ProvisionError, match="has more than 250 hosts") as error:
        load_inventory([str(path)])
    assert error.value.at is not None
    assert error.value.at.line == 3


def test_a_host_in_several_groups_counts_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(model, "MAX_HOSTS", 250)
    path = tmp_path / "hosts.ini"
    path.write_text("[a]\nweb[1:250]\n[b]\nweb[1:250]\n")
    assert len(load_inventory([str(path)]).hosts) == 250


def test_ranges_are_counted_before_any_name_is_built() -> None:
    tracemalloc.start()
    try:
        with pytest.raises(ProvisionError, match="has more than 100000 hosts"):
            expand_entry("a[1:100000]b[1:2]")
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < 1 << 20


def test_a_group_can_have_as_many_hosts_as_a_range(tmp_path: Path) -> None:
    path = tmp_path / "hosts.ini"
    path.write_text("[web]\na[1:100000]\n")
    assert len(load_inventory([str(path)]).hosts) == 100_000


INI = """
web[1:3].example.org:22 ansible_user=me x="[1, 2]"
[db]
one y={'a': 1}
[all:vars]
z = 1
[site:children]
db
"""
YAML = """
all:
  hosts: {web: {ansible_port: 22}, "db[1:3]": }
  vars: &vars {a: 1, b: [1, 2]}
  children:
    site: {vars: *vars, children: {db: {hosts: {one: {<<: *vars}}}}}
"""
VARIABLES = "a: !vault |\n  $ANSIBLE_VAULT;1.1;AES256\n  6162\nb: !unsafe '{{ x }}'\n<<: {c: 1}\n"


@examples(300)
@given(st.data())
def test_damaged_inventories_are_read_or_reported(data: st.DataObject) -> None:
    """Files with changed bytes or inserted lines produce either hosts or an error."""
    with tempfile.TemporaryDirectory() as folder:
        files = {
            "hosts.ini": INI,
            "hosts.yml": YAML,
            "hosts": data.draw(st.sampled_from([INI, YAML])),
        }
        name = data.draw(st.sampled_from(list(files)))
        (Path(folder) / "group_vars").mkdir()
        for path, text in ((name, files[name]), ("group_vars/all.yml", VARIABLES)):
            lines = text.splitlines(keepends=True)
            for _ in range(data.draw(st.integers(0, 2))):
                line = data.draw(
                    st.sampled_from([*lines, "[a:b]\n", "- a\n", "---\n", "&a [*a]\n"])
                )
                lines.insert(data.draw(st.integers(0, len(lines))), line)
            content = "".join(lines).encode()
            offset = data.draw(st.integers(0, len(content)))
            damage = data.draw(
                st.binary(max_size=2) | st.sampled_from([b"", b"[", b"'", b": ", b"*"])
            )
            end = offset + data.draw(st.integers(0, 3))
            (Path(folder) / path).write_bytes(content[:offset] + damage + content[end:])
        vault = Vault({"default": "x"})

        def use() -> None:
            inventory = load_inventory([str(Path(folder) / name)], vault=vault)
            as_list(inventory)
            inventory.match("all:!db")

        survives(use)


@given(st.dictionaries(NAMES, JSON, max_size=4), JSON)
def test_any_output_of_a_script_is_read_or_reported(answer: dict[str, Any], meta: Any) -> None:
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        path = Path(folder) / "source.sh"
        path.write_text("#!/bin/sh\n")
        path.chmod(0o755)
        output = json.loads(json.dumps({**answer, "_meta": meta}))
        patch.setattr(scripts, "run_for_json", lambda command, at, title: dict(output))
        survives(lambda: as_list(load_inventory([str(path)])))


@given(st.one_of(NAMES, st.text(alphabet="ab='\"\\{}[]:@ \n,&*!", max_size=30)))
def test_any_extra_vars_are_parsed_or_reported(text: str) -> None:
    survives(lambda: parse_extra_vars((text,)))


def test_a_home_folder_of_an_unknown_user_is_reported() -> None:
    with pytest.raises(ProvisionError, match="cannot read"):
        parse_extra_vars(("@~nobody-of-this-name/x.yml",))
