"""Inventory sources: INI, YAML, folders, scripts, and lists of hosts."""

import json
import textwrap
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import DataError, InventoryError
from provision.inventory import Inventory, load_inventory
from provision.inventory.export import as_graph, as_list
from provision.inventory.ini_format import read_ini
from provision.inventory.model import InventoryData
from provision.inventory.yaml_format import read_yaml
from provision.located import is_trusted, parse_yaml
from tests.examples import examples


def write(path: Path, text: str, mode: int = 0o644) -> str:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(textwrap.dedent(text))
    path.chmod(mode)
    return str(path)


def ini(tmp_path: Path, text: str) -> Inventory:
    return load_inventory([write(tmp_path / "hosts.ini", text)])


def variables(inventory: Inventory, host: str) -> dict[str, object]:
    return inventory.variables(inventory.hosts[host])


@pytest.mark.parametrize(
    ("written", "value"),
    [
        ("5", 5),
        ("1.5", 1.5),
        ("True", True),
        ("true", "true"),
        ("None", None),
        ("010", "010"),
        ("'5'", 5),
        ("abc", "abc"),
        ("'[1, 2]'", [1, 2]),
        ("\"{'a': 1}\"", {"a": 1}),
        ("'x y'", "x y"),
        ("0x10", 16),
        ("", ""),
    ],
)
def test_host_line_values_are_python_literals(tmp_path: Path, written: str, value: object) -> None:
    assert variables(ini(tmp_path, f"web1 v={written} # comment\n"), "web1")["v"] == value


def test_values_in_vars_sections_are_python_literals(tmp_path: Path) -> None:
    inventory = ini(tmp_path, "[g]\nh\n[g:vars]\na=23\nb = 23 # x\nc='5'\nd=p=q\n")
    assert variables(inventory, "h") == {"a": 23, "b": 23, "c": "5", "d": "p=q"}


@pytest.mark.parametrize(
    ("pattern", "names", "port"),
    [
        ("web[01:03].ex.org", ["web01.ex.org", "web02.ex.org", "web03.ex.org"], None),
        ("db-[a:c]", ["db-a", "db-b", "db-c"], None),
        ("n[1:9:4]", ["n1", "n5", "n9"], None),
        ("r[1:2]c[a:b]:2222", ["r1ca", "r1cb", "r2ca", "r2cb"], 2222),
        ("[2001:db8::1]:2200", ["2001:db8::1"], 2200),
        ("2001:db8::1", ["2001:db8::1"], None),
    ],
)
def test_ranges_and_ports_are_expanded(
    tmp_path: Path, pattern: str, names: list[str], port: int | None
) -> None:
    inventory = ini(tmp_path, f"{pattern}\n")
    assert list(inventory.hosts) == names
    assert {variables(inventory, name).get("ansible_port") for name in names} == {port}


@pytest.mark.parametrize(
    ("setting", "name", "warning"),
    [
        ("ignore", "1-a", None),
        ("never", "1-a", "Invalid characters were found in group names but not replaced: 1-a"),
        ("silently", "__a", None),
        (
            "always",
            "__a",
            "Invalid characters were found in group names and automatically replaced: 1-a",
        ),
    ],
)
def test_invalid_group_names_are_kept_or_replaced(
    tmp_path: Path, setting: str, name: str, warning: str | None
) -> None:
    source = write(tmp_path / "hosts.ini", "[b:children]\n1-a\n[1-a]\nh\n[1-a:vars]\nv=1\n")
    inventory = load_inventory([source], group_names=setting)
    assert inventory.groups_map() == {"all": ["h"], "ungrouped": [], "b": ["h"], name: ["h"]}
    assert variables(inventory, "h") == {"v": 1}
    assert inventory.warnings == ([warning] if warning else [])


@pytest.mark.parametrize(
    ("text", "line", "says"),
    [
        ("web1\nweb2 oops\n", 2, "variable=value"),
        ("[web:vras]\n", 1, "unknown kind"),
        ("[web:vars]\na=1\n", 1, "no section defines"),
        ("[all2:children]\nnope\n", 2, "no section defines"),
        ("web[1:]\n", 1, "no end"),
        ("web[9:1]\n", 1, "ends before"),
        ("web1 a='x\n", 1, "cannot read this host line"),
        ("[a:children]\nb\n[b:children]\na\n", 4, "contains it"),
        ("web:\n", 1, "colon"),
        ("---\nall:\n", 1, "YAML"),
    ],
)
def test_errors_in_ini_inventories_have_a_location(
    tmp_path: Path, text: str, line: int, says: str
) -> None:
    with pytest.raises(InventoryError) as caught:
        ini(tmp_path, text)
    assert says in caught.value.message
    assert caught.value.at is not None
    assert caught.value.at.line == line


@pytest.mark.parametrize(
    ("text", "place", "says"),
    [
        ("all:\n  host:\n    a:\n", (2, 3), "unknown key 'host'"),
        ("all:\n  hosts:\n    - a\n", (3, 5), "mapping, not a list"),
        ("all:\n  hosts:\n    1:\n", (3, 5), "not a string"),
        ("- a\n", (1, 1), "mapping of groups"),
        ("all:\n  vars: 5\n", (2, 3), "mapping, not a number"),
    ],
)
def test_errors_in_yaml_inventories_have_a_location(
    tmp_path: Path, text: str, place: tuple[int, int], says: str
) -> None:
    with pytest.raises(InventoryError) as caught:
        load_inventory([write(tmp_path / "hosts.yml", text)])
    assert says in caught.value.message
    assert caught.value.at is not None
    assert (caught.value.at.line, caught.value.at.column) == place


def test_the_hint_for_an_inventory_plugin_installs_ansible_core(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("provision.inventory.plugins.installed_ansible", lambda: None)
    source = write(tmp_path / "aws.yml", "regions: []\nplugin: aws_ec2\n")
    with pytest.raises(InventoryError, match="need ansible-core") as caught:
        load_inventory([source])
    assert caught.value.at is not None and caught.value.at.line == 2
    assert "[ansible]" in str(caught.value.hint)


def test_sources_in_a_folder_are_merged(tmp_path: Path) -> None:
    write(tmp_path / "inv/01.ini", "[web]\na x=1\n")
    write(tmp_path / "inv/02.yml", "web:\n  hosts:\n    a: {x: 2}\n    b:\n")
    for name in ("notes.md", "old.ini.bak", ".hidden", "x.retry"):
        write(tmp_path / "inv" / name, "][")
    write(tmp_path / "inv/group_vars/web.yml", "y: 3\n")
    write(tmp_path / "inv/host_vars/a/one", "z: 4\n")
    inventory = load_inventory([str(tmp_path / "inv")])
    assert list(inventory.hosts) == ["a", "b"]
    assert variables(inventory, "a") == {"x": 2, "y": 3, "z": 4}


def test_a_script_can_print_meta_or_one_host_at_a_time(tmp_path: Path) -> None:
    data = {"web": {"hosts": ["a"], "vars": {"g": 1}}, "_meta": {"hostvars": {"a": {"h": 2}}}}
    meta = write(tmp_path / "meta", f"#!/bin/sh\necho '{json.dumps(data)}'\n", 0o755)
    assert variables(load_inventory([meta]), "a") == {"g": 1, "h": 2}
    script = '#!/bin/sh\n[ $1 = --list ] && echo \'{"web": ["a"]}\' || echo "{\\"n\\": \\"$2\\"}"\n'
    assert variables(load_inventory([write(tmp_path / "each", script, 0o755)]), "a") == {"n": "a"}


def test_the_error_of_a_failed_script_contains_its_last_line(tmp_path: Path) -> None:
    path = write(tmp_path / "bad", "#!/bin/sh\necho no cloud today >&2; exit 3\n", 0o755)
    with pytest.raises(InventoryError, match="exit code 3: no cloud today"):
        load_inventory([path])


def test_a_source_can_be_a_list_of_hosts() -> None:
    inventory = load_inventory(["a,b[1:2],c:2022,"])
    assert list(inventory.hosts) == ["a", "b1", "b2", "c"]
    assert variables(inventory, "c") == {"ansible_port": 2022}


def test_a_list_of_hosts_can_contain_ipv6_addresses_with_ports() -> None:
    inventory = load_inventory(["[2001:db8::1]:2222,2001:db8::2"])
    assert list(inventory.hosts) == ["2001:db8::1", "2001:db8::2"]
    assert variables(inventory, "2001:db8::1") == {"ansible_port": 2222}


def test_a_missing_source_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match="does not exist"):
        load_inventory([str(tmp_path / "nope")])


def test_list_and_graph_match_ansibles_format(tmp_path: Path) -> None:
    inventory = ini(tmp_path, "lone\n[web]\nw1 x=1\n[prod:children]\nweb\n")
    assert as_list(inventory) == {
        "_meta": {"hostvars": {"w1": {"x": 1}}, "profile": "inventory_legacy"},
        "all": {"children": ["ungrouped", "prod"]},
        "ungrouped": {"hosts": ["lone"]},
        "prod": {"children": ["web"]},
        "web": {"hosts": ["w1"]},
    }
    assert as_graph(inventory) == (
        "@all:\n  |--@ungrouped:\n  |  |--lone\n  |--@prod:\n  |  |--@web:\n  |  |  |--w1\n"
    )


_LINES = st.lists(
    st.one_of(
        st.text(alphabet="[]:=#;'\"\\ \tabc019-,.&!{}*", max_size=24),
        st.sampled_from(["[web]", "[web:vars]", "[web:children]", "a=[1", "web", "h x='1"]),
        st.text(max_size=12),
    ),
    max_size=8,
)


@examples(300)
@given(_LINES)
def test_any_ini_text_is_read_or_reported(lines: list[str]) -> None:
    data = InventoryData()
    try:
        read_ini("\n".join(lines), "fuzz.ini", data)
        data.complete()
    except InventoryError as error:
        assert error.at is not None


_TREES = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.text(max_size=6)),
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(
            st.one_of(
                st.sampled_from(
                    ["all", "hosts", "vars", "children", "web", "h[1:3]", "x:y", "h:0"]
                ),
                st.text(max_size=4),
                st.integers(),
            ),
            inner,
            max_size=4,
        ),
    ),
    max_leaves=12,
)


@examples(300)
@given(_TREES)
def test_any_yaml_tree_is_read_or_reported(tree: object) -> None:
    data = InventoryData()
    try:
        read_yaml(parse_yaml(json.dumps(tree), "fuzz.yml"), "fuzz.yml", data)
        data.complete()
    except DataError as error:
        assert error.message


def test_the_last_value_of_a_host_in_a_yaml_file_wins(tmp_path: Path) -> None:
    text = "all: {hosts: {a: {port: 1}}, children: {web: {hosts: {a: {port: 2}}}}}"
    assert variables(load_inventory([write(tmp_path / "hosts.yml", text)]), "a") == {"port": 2}


def test_a_list_of_hosts_has_no_variable_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write(tmp_path / "group_vars" / "all.yml", "port: 1")
    assert variables(load_inventory(["a,"]), "a") == {}


def test_folders_of_variables_with_an_extension_are_skipped(tmp_path: Path) -> None:
    write(tmp_path / "group_vars" / "all" / "new" / "main.yml", "port: 1")
    write(tmp_path / "group_vars" / "all" / "old.bak" / "main.yml", "port: 2")
    assert variables(ini(tmp_path, "a"), "a") == {"port": 1}


def test_variables_beside_the_sources_of_a_folder_are_skipped_as_in_ansible(tmp_path: Path) -> None:
    (tmp_path / "db.yml").write_text("port: 5432\ndb: {hosts: {db1: }}")
    inventory = load_inventory([str(tmp_path)])
    assert list(inventory.hosts) == ["db1"]
    assert "ignoring port in " in inventory.warnings[0]
    with pytest.raises(InventoryError, match="the group 'port' must be a mapping"):
        load_inventory([str(tmp_path / "db.yml")])


def test_a_toml_inventory_has_groups_children_and_variables(tmp_path: Path) -> None:
    text = """
        title = "shop"
        [all.vars]
        greeting = "hello {{ inventory_hostname }}"
        [shop]
        children = ["web"]
        [web.hosts]
        "web[1:2]" = {}
        web3 = { port = 8080 }
        """
    inventory = load_inventory([write(tmp_path / "hosts.toml", text)])
    assert [host.name for host in inventory.match("shop")] == ["web1", "web2", "web3"]
    assert variables(inventory, "web3")["port"] == 8080
    assert is_trusted(variables(inventory, "web1")["greeting"])


@pytest.mark.parametrize("text", ["[web]\nweb1 port=80", "web1\n[web]", "[db]\n[web]\nweb1"])
def test_a_file_in_ini_format_may_end_with_toml(tmp_path: Path, text: str) -> None:
    assert list(load_inventory([write(tmp_path / "hosts.toml", text)]).hosts) == ["web1"]


def test_a_mistake_in_a_toml_inventory_is_reported_as_such(tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match=r"not valid TOML.*line 2"):
        load_inventory([write(tmp_path / "hosts.toml", "[web.hosts]\nweb1 = {]\n")])
