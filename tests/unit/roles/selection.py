"""Run some tasks of a shipped role with its variables, and with given answers of the nodes."""

import shutil
from pathlib import Path
from typing import Any

import yaml

from provision.resources import resource
from tests.unit.roles.test_known_parts import tasks_in
from tests.unit.runner.harness import Project, Recorded


def named_tasks(role: str, file: str, *names: str) -> list[dict[str, Any]]:
    tasks = yaml.safe_load(resource("playbooks", "roles", role, "tasks", file).read_text())
    by_name = {task["name"]: task for task in tasks_in(tasks)}
    return [by_name[name] for name in names] if names else tasks


def run_in_role(folder: Path, role: str, tasks: list[dict[str, Any]], **options: Any) -> Recorded:
    """Run tasks on the host ``a``, in place of the role's main.yml."""
    copy = folder / "roles" / role
    source = resource("playbooks", "roles", role)
    shutil.copytree(source, copy, ignore=shutil.ignore_patterns("meta"), dirs_exist_ok=True)
    (copy / "tasks" / "main.yml").write_text(yaml.safe_dump(tasks))
    return Project(folder).play(f"- {{hosts: a, gather_facts: false, roles: [{role}]}}", **options)
