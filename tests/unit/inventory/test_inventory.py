"""The precedence of inventory variables, and changes during a run."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import InventoryError
from provision.inventory import Vault, load_inventory
from tests.examples import examples

LEVELS = [
    ("inv/hosts.ini", "[all:vars]\nv=all\n"),
    ("inv/hosts.ini", "[parent:vars]\nv=parent\n"),
    ("inv/hosts.ini", "[web:vars]\nv=web\n"),
    ("inv/group_vars/all.yml", "v: all file\n"),
    ("play/group_vars/all.yml", "v: all play file\n"),
    ("inv/group_vars/parent", "v: parent file\n"),
    ("inv/group_vars/web.yaml", "v: web file\n"),
    ("play/group_vars/web/x.yml", "v: web play file\n"),
    ("inv/hosts.ini", "[web]\nh v=host\n"),
    ("inv/host_vars/h.json", '{"v": "host file"}\n'),
    ("play/host_vars/h.yml", "v: host play file\n"),
]


@examples(60)
@given(st.sets(st.integers(0, len(LEVELS) - 1), min_size=1))
def test_the_level_with_the_highest_precedence_wins(chosen: set[int]) -> None:
    import tempfile

    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        (root / "inv").mkdir()
        (root / "play").mkdir()
        hosts = root / "inv/hosts.ini"
        hosts.write_text("[web]\nh\n[parent:children]\nweb\n")
        for number in sorted(chosen):
            path = root / LEVELS[number][0]
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("a") as file:
                file.write(LEVELS[number][1])
        inventory = load_inventory([str(hosts)])
        inventory.load_adjacent(root / "play")
        host = inventory.hosts["h"]
        labels = [label for label, layer in inventory.layers(host) if "v" in layer]
        assert len(labels) == len(chosen)
        winning_text = LEVELS[max(chosen)][1].rstrip()
        assert inventory.variables(host)["v"] in (
            winning_text.rpartition("=")[2],
            winning_text.removeprefix("v: "),
            "host file",
        )
        assert (inventory.variables(host)["v"] == "host file") == (max(chosen) == 9)


def test_groups_merge_by_depth_then_priority_then_name(tmp_path: Path) -> None:
    path = tmp_path / "hosts.yml"
    path.write_text(
        "b: {hosts: {h: }, vars: {v: b, w: b}}\n"
        "a: {hosts: {h: }, vars: {v: a, w: a, ansible_group_priority: 5}}\n"
        "z: {vars: {v: z, u: z}, children: {b: }}\n"
    )
    inventory = load_inventory([str(path)])
    variables = inventory.variables(inventory.hosts["h"])
    # Group b is a child of z and so is deeper than group a. It wins despite a's priority.
    assert (variables["v"], variables["w"], variables["u"]) == ("b", "b", "z")
    assert "ansible_group_priority" not in variables


def test_a_mapping_replaces_another(tmp_path: Path) -> None:
    path = tmp_path / "hosts.yml"
    path.write_text("all: {vars: {m: {a: 1}}, hosts: {h: {m: {b: 2}}}}\n")
    inventory = load_inventory([str(path)])
    assert inventory.variables(inventory.hosts["h"]) == {"m": {"b": 2}}


def test_a_file_with_the_name_of_a_folder_is_ignored_with_a_warning(tmp_path: Path) -> None:
    (tmp_path / "group_vars/all").mkdir(parents=True)
    (tmp_path / "group_vars/all/x.yml").write_text("v: 1\n")
    (tmp_path / "group_vars/all.yml").write_text("v: 2\n")
    (tmp_path / "hosts").write_text("h\n")
    inventory = load_inventory([str(tmp_path / "hosts")])
    assert inventory.variables(inventory.hosts["h"]) == {"v": 1}
    assert any("all.yml is ignored" in text for text in inventory.warnings)


def test_encrypted_variable_files_need_the_password(tmp_path: Path) -> None:
    vault = Vault({"default": "pw"})
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars/all.yml").write_text(vault.encrypt("secret: 1\n"))
    (tmp_path / "hosts").write_text("h\n")
    inventory = load_inventory([str(tmp_path / "hosts")], vault=vault)
    assert inventory.variables(inventory.hosts["h"]) == {"secret": 1}
    locked_inventory = load_inventory([str(tmp_path / "hosts")])
    with pytest.raises(InventoryError, match="no vault password was given") as caught:
        locked_inventory.variables(locked_inventory.hosts["h"])
    assert str(tmp_path / "group_vars/all.yml") in str(caught.value.at)


def test_hosts_and_groups_can_be_added_during_a_run(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("h\n")
    inventory = load_inventory([str(tmp_path / "hosts")])
    assert inventory.groups_map()["all"] == ["h"]
    assert inventory.add_host("n", ["new"], {"v": 1})
    assert not inventory.add_host("n", ["new"], {"v": 1})
    assert inventory.add_group("os_debian", ["h", "n"], ["os"])
    assert not inventory.add_group("os_debian", ["h", "n"], ["os"])
    assert inventory.groups_map()["os"] == ["h", "n"]
    assert inventory.group_names(inventory.hosts["n"]) == ["new", "os", "os_debian"]
    assert "h" not in inventory.groups_map()["ungrouped"]
