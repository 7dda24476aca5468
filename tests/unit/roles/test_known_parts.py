"""The fault test on real nodes knows every unit, file and option of the roles."""

import re
from fnmatch import fnmatch

import pytest
import yaml

from provision.resources import resource
from tests.integration.faults import role_parts

ROLES = sorted(resource("playbooks", "roles").iterdir())
WRITERS = ("copy", "template", "get_url", "unarchive", "blockinfile", "lineinfile")
NAMED = ("systemd_service", "systemd", "service", "sysctl", "modprobe", "cron")


def words(table):
    return {word for text in table.values() for word in text.split()}


def load(path):
    return yaml.safe_load(path.read_text()) if path.exists() else {}


def tasks_in(rows):
    for row in rows:
        yield row
        for section in ("block", "rescue", "always"):
            yield from tasks_in(row.get(section, ()))


def rendered(text, variables):
    """Put in the values that are plain text, and * for all others."""

    def value(match):
        known = variables.get(match[1])
        if not isinstance(known, str):
            return "*"
        choices = re.findall(r"'(/[^']*)'", known)
        return choices[0] if choices else rendered(known, variables)

    return re.sub(r"{{ (.*?) }}", value, text, flags=re.DOTALL)


def parts_of(role):
    """Yield the units, kernel settings and files that a role's tasks and programs set up."""
    variables = load(role / "vars" / "main.yml")
    for value in variables.values():
        yield from (key for key in value if key.startswith("/")) if isinstance(value, dict) else ()
    files = [*role.glob("tasks/*.yml"), *role.glob("handlers/*.yml")]
    for task in (task for file in files for task in tasks_in(load(file))):
        for key, arguments in task.items():
            module = key.rpartition(".")[2]
            if module in WRITERS:
                text = arguments.get("dest") or arguments["path"]
                text += arguments["src"] if text.endswith("/") else ""
            elif module in NAMED and "name" in arguments:
                text = arguments["name"]
            else:
                continue
            for item in task["loop"] if isinstance(task.get("loop"), list) else [None]:
                fields = item.items() if isinstance(item, dict) else ()
                scope = {"item": item} | {f"item.{name}": value for name, value in fields}
                part = rendered(text, {"monitoring_unit": "prometheus", **variables, **scope})
                yield part if re.search("[./]", part) else f"{part}.service"


@pytest.mark.parametrize("role", ROLES, ids=lambda role: role.name)
def test_every_unit_and_file_has_a_fault_or_a_reason(role):
    patterns = {*role_parts.FAULTS, *words(role_parts.NOT_BROKEN)}
    unknown = {part for part in parts_of(role) if not any(fnmatch(part, p) for p in patterns)}
    assert unknown == set()


def test_the_parts_of_a_new_role_are_found(tmp_path):
    (tmp_path / "tasks").mkdir()
    tasks = [
        {"block": [{"ansible.builtin.service": {"name": "{{ item }}"}, "loop": ["a", "b.timer"]}]},
        {"ansible.builtin.copy": {"src": "c", "dest": "/etc/"}},
    ]
    (tmp_path / "tasks" / "main.yml").write_text(yaml.safe_dump(tasks))
    assert list(parts_of(tmp_path)) == ["a.service", "b.timer", "/etc/c"]


def test_every_option_has_a_fault_or_a_reason():
    options = {name for role in ROLES for name in load(role / "defaults" / "main.yml")}
    for role in ROLES:
        for entry in load(role / "meta" / "argument_specs.yml")["argument_specs"].values():
            options.update(entry.get("options", ()))
    assert options == words(role_parts.SETTINGS) | words(role_parts.OTHER_SETTINGS)
    assert role_parts.SETTINGS.keys() <= role_parts.FAULTS.keys()
