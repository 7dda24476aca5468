"""Record a whole run with ARA, and compare its database with that of ansible-playbook."""

import json
import socket
import sqlite3
import zlib
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from tests.compat.plugin_runs import TOOLS, Runner

FIRST_PLAYBOOK = """
- name: Use modules
  hosts: web
  gather_subset: ["!all", "!min"]
  serial: 1
  tasks:
    - {command: "echo {{ item }}", loop: [a, b], tags: [commands]}
    - {include_tasks: included.yml, loop: [1, 2]}
    - {command: "false", register: r, until: r is success, retries: 1, delay: 0, ignore_errors: 1}
    - {name: "Visit {{ inventory_hostname }}", debug: {msg: here}, delegate_to: localhost}
    - block:
        - ara_record: {key: "{{ inventory_hostname }}", value: recorded}
    - {ara_playbook: {}, register: current}
    - assert: {that: current.playbook.status == 'running', quiet: true}
- name: Miss a host
  hosts: one
  gather_facts: false
  tasks:
    - ping:
      vars: {ansible_connection: ssh, ansible_host: 127.0.0.1, ansible_port: "{{ closed_port }}"}
      ignore_unreachable: true
"""

QUERIES = {
    "playbooks": "select name, status, path, ended is null from playbooks",
    "labels": """select playbook_id, name from playbooks_labels
        join labels on labels.id = label_id order by 1, 2""",
    "plays": "select playbook_id, name, status from plays",
    "tasks": """select play_id, name, action, path, lineno, handler, status, tags from tasks
        join files on files.id = file_id order by tasks.id""",
    "results": """select task_id, name, status, results.changed, ignore_errors, content from results
        join hosts on hosts.id = host_id order by task_id, results.id""",
    "delegates": """select task_id, name from results_delegated_to as delegates
        join results on results.id = result_id join hosts on hosts.id = delegates.host_id
        order by 1, 2""",
    "hosts": """select playbook_id, name, ok, changed, failed, skipped, unreachable, facts
        from hosts order by 1, 2""",
    "files": "select playbook_id, path from files order by 1, 2",
    "records": "select playbook_id, key, value from records",
}


def decoded(value: Any) -> Any:
    """Return a column, and of compressed JSON the part in which the tools have to agree."""
    if not isinstance(value, bytes):
        return value
    data = json.loads(zlib.decompress(value))
    if isinstance(data, list):
        return sorted(data)
    if not isinstance(data, dict):
        return data
    keys = ("attempts", "gather_subset", "item", "rc", "skip_reason", "stdout")
    summary = {key: data[key] for key in keys if key in data}
    summary["items"] = [(item["item"], item.get("stdout")) for item in data.get("results", ())]
    has_wording = "unreachable" in data or "rc" in data
    return summary | {"censored": "censored" in data, "msg": has_wording or data.get("msg")}


@pytest.fixture
def closed_port() -> Iterator[int]:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


@pytest.mark.long
def test_ara_records_the_same_run(runner: Runner, closed_port: int) -> None:
    libraries = runner.libraries()
    variables = {
        "ANSIBLE_ACTION_PLUGINS": f"{libraries}/ara/plugins/action",
        "ANSIBLE_CALLBACK_PLUGINS": f"{libraries}/ara/plugins/callback",
        "ARA_API_CLIENT": "offline",
        "ARA_BASE_DIR": str(runner.project / "ara"),
        "PYTHONPATH": str(libraries),
    }
    arguments = ("first.yml", "site.yml", "-e", f"closed_port={closed_port}")
    tables = {}
    for tool in TOOLS:
        result = runner.run(
            tool, *arguments, files={"first.yml": FIRST_PLAYBOOK}, variables=variables
        )
        assert result.returncode == 2, result.stdout + result.stderr
        with closing(sqlite3.connect(runner.project / "ara/ansible.sqlite")) as database:
            tables[tool] = {
                name: [tuple(map(decoded, row)) for row in database.execute(query)]
                for name, query in QUERIES.items()
            }
    assert "callback plugin" not in result.stderr
    assert all(tables["ansible"].values())
    assert tables["provision"] == tables["ansible"]
