"""Generated inventories have Ansible's order of hosts and groups, and its variables and types."""

import json
import random
import subprocess

import pytest
import yaml

from provision.inventory import load_inventory
from tests.compat import ansible_venv

COUNT = 25
VALUES = [5, 1.5, True, None, "text", "true", "007", [2, 1], {"z": 1, "a": 2}]
READ_WITH_ANSIBLE = """
import json, sys
from ansible.inventory.helpers import get_group_vars
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.plugins.loader import init_plugin_loader

init_plugin_loader()
for source in sys.argv[1:]:
    inventory = InventoryManager(DataLoader(), [source])
    variables = {
        name: {**get_group_vars(host.get_groups()), **host.vars}
        for name, host in inventory.hosts.items()
    }
    children = {name: [c.name for c in g.child_groups] for name, g in inventory.groups.items()}
    print(json.dumps([inventory.get_groups_dict(), children, variables]))
"""


def groups_of(generator):
    """Return groups in any order. A child has a higher number than its parent."""

    def variables():
        names = generator.sample(["v1", "v2", "v3"], generator.randint(0, 2))
        return {name: generator.choice(VALUES) for name in names}

    def some(names):
        return generator.sample(names, generator.randint(0, min(3, len(names))))

    names = [f"g{number}" for number in range(5)]
    hosts = [f"h{number}" for number in range(6)]
    return {
        name: {
            "hosts": {host: variables() for host in some(hosts)},
            "children": some(names[names.index(name) + 1 :]),
            "vars": variables(),
        }
        for name in generator.sample(names, len(names))
    }


def as_ini(groups, generator):
    sections = []
    for name, group in groups.items():
        hosts = [
            " ".join([host, *(f'{key}="{value}"' for key, value in variables.items())])
            for host, variables in group["hosts"].items()
        ]
        sections += [
            [f"[{name}]", *hosts],
            [f"[{name}:children]", *group["children"]],
            [f"[{name}:vars]", *(f"{key}={value}" for key, value in group["vars"].items())],
        ]
    generator.shuffle(sections)
    return "".join(f"{line}\n" for section in sections for line in section)


def as_yaml(groups, generator):
    data = {}
    for name, group in groups.items():
        parts = {**group, "children": dict.fromkeys(group["children"])}
        data[name] = {key: parts[key] for key in generator.sample(list(parts), len(parts))}
    return yaml.safe_dump(data, sort_keys=False)


def as_script(groups, generator):
    data = {name: {**group, "hosts": list(group["hosts"])} for name, group in groups.items()}
    hostvars = {host: v for group in groups.values() for host, v in group["hosts"].items()}
    return f"#!/bin/sh\necho '{json.dumps({**data, '_meta': {'hostvars': hostvars}})}'\n"


FORMATS = {"hosts": as_ini, "hosts.yml": as_yaml, "script": as_script}


def write(folder, generator, names):
    folder.mkdir()
    for name in names:
        (folder / name).write_text(FORMATS[name](groups_of(generator), generator))
        (folder / name).chmod(0o755 if name == "script" else 0o644)
    return str(folder)


def own_variables(variables):
    return {name: json.dumps(value) for name, value in variables.items() if name[0] == "v"}


@pytest.mark.parametrize("newest", [False, pytest.param(True, marks=pytest.mark.long)])
def test_every_format_gives_ansibles_order_and_variables(newest, tmp_path):
    generator = random.Random(1)
    choices = [[name] for name in FORMATS] + [list(FORMATS)]
    sources = [
        write(tmp_path / str(number), generator, names)
        for number, names in enumerate(choices * COUNT)
    ]
    command = [ansible_venv.program("python", newest=newest), "-c", READ_WITH_ANSIBLE, *sources]
    result = subprocess.run(command, capture_output=True, text=True, input="", cwd=tmp_path)
    assert result.returncode == 0, result.stderr
    for source, line in zip(sources, result.stdout.splitlines(), strict=True):
        members, children, variables = json.loads(line)
        inventory = load_inventory([source])
        assert list(inventory.hosts) == list(variables), source
        assert list(inventory.groups) == list(members), source
        for name, group in inventory.groups.items():
            assert [child.name for child in group.children] == children[name], source
            hosts = inventory.groups_map()[name]
            # Ansible keeps the children in a set when it looks for their children.
            has_one_order = sum(bool(child.children) for child in descendants(group)) < 2
            assert hosts == members[name] or not has_one_order, f"{source}: {name}"
            assert sorted(hosts) == sorted(members[name]), source
        for name, host in inventory.hosts.items():
            expected = own_variables(variables[name])
            assert own_variables(inventory.variables(host)) == expected, f"{source}: {name}"


def descendants(group):
    return {other for child in group.children for other in (child, *descendants(child))}
