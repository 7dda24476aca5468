"""Describe exit codes, the keys of JSON output, and the names in JUnit reports."""

import json
import re
import socket
import subprocess
import xml.etree.ElementTree as ET
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from tests.contract.record import EMPTY, Key, Promises, assert_kept

type Run = Callable[..., subprocess.CompletedProcess[str]]

OF_CLUSTER = (
    "status --json",
    "plan --json",
    "node ls --json",
    "swarm tokens --json",
    "machine inspect {cluster}-node-1",
    "inventory --list",
)
MONITORING = "monitoring status --json"
DRILL = "drill swarm-leader --json -"
VERIFY_JSON = "verify --json"
VERIFY_JUNIT = "verify --junit"

_TYPES = {
    dict: "object",
    list: "list",
    str: "text",
    bool: "boolean",
    int: "number",
    float: "number",
}
_FREE_FORM = ("hostvars", "result")
"""The keys in these objects depend on the inventory and the module."""

_PLAY = "- {{hosts: {hosts}, gather_facts: false, tasks: [{task}]}}\n"
_FILES = {
    "hosts.ini": "[web]\nhere ansible_connection=local\n",
    "ok.yml": _PLAY.format(hosts="all", task="{ping: }"),
    "changed.yml": _PLAY.format(hosts="all", task="{debug: {msg: x}, changed_when: true}"),
    "failed.yml": _PLAY.format(hosts="all", task="{fail: }"),
    "undefined.yml": _PLAY.format(hosts="all", task="{debug: {msg: '{{ missing }}'}}"),
    "misspelled.yml": _PLAY.format(hosts="all", task="{file: {path: x, stat: absent}}"),
    "invalid.yml": "- hosts: [\n",
    "report.yml": """
- name: First
  hosts: all
  gather_facts: false
  tasks:
    - {name: Change, copy: {dest: '{{ playbook_dir }}/file', content: text}, notify: Handle}
    - {name: Loop, debug: {msg: '{{ item }}'}, loop: [1]}
    - {name: Skip, ping: , when: false}
    - {name: Retry, ping: , until: false, retries: 1, delay: 0, ignore_errors: true}
  handlers:
    - {name: Handle, ping: }
- name: Second
  hosts: all
  gather_facts: false
  tasks:
    - {name: Fail, fail: }
""",
}
_EXIT_CODES = (
    "--version",
    "no-such-command",
    "play --no-such-option",
    "play ok.yml -i hosts.ini",
    "play changed.yml -i hosts.ini --check --exit-on-change",
    "play failed.yml -i hosts.ini",
    "play undefined.yml -i hosts.ini",
    "play ok.yml -i unreachable.ini",
    "play ok.yml -i missing.ini",
    "play ok.yml -i hosts.ini --limit missing",
    "play ok.yml -i hosts.ini --tags missing",
    "play missing.yml -i hosts.ini",
    "play invalid.yml -i hosts.ini",
    "play misspelled.yml -i hosts.ini --syntax-check",
    "doc missing",
    "up --nodes 3 --managers 2",
    "status",
    "verify",
    "bootstrap",
    "down --yes",
)
"""No cluster exists when these commands run."""


def of_local_commands(run: Run, folder: Path) -> Promises:
    """Run the commands that need no cluster in a folder. ``run`` has to accept any exit code."""
    for name, text in _FILES.items():
        (folder / name).write_text(text)
    with socket.socket() as closed:  # It does not listen, so it refuses connections.
        closed.bind(("127.0.0.1", 0))
        (folder / "unreachable.ini").write_text(f"127.0.0.1 ansible_port={closed.getsockname()[1]}")
        codes = {("exit code", line): {str(run(*line.split()).returncode)} for line in _EXIT_CODES}
    outputs = printed(run, "", ("inventory -i hosts.ini --list",))
    reports = {"--json": "events.jsonl", "--junit": "junit.xml", "--profile": "profile.json"}
    options = [word for option in reports.items() for word in option]
    run("play", "report.yml", "-i", "hosts.ini", "--diff", *options)
    for option, name in reports.items():
        outputs[f"play {option}"] = (folder / name).read_text()
    return codes | describe("output", outputs)


def printed(run: Run, cluster: str, commands: tuple[str, ...]) -> dict[str, str]:
    """Return the standard output of each command."""
    return {line: run(*line.format(cluster=cluster).split()).stdout for line in commands}


def assert_outputs_kept(outputs: Mapping[str, str], cluster: str) -> None:
    """Compare what commands have printed for a real cluster with the record."""
    current = describe("cluster output", outputs, cluster)
    for line in outputs:
        assert_kept(current, "cluster output", line.format(cluster="CLUSTER"))


def describe(section: str, outputs: Mapping[str, str], cluster: str = "") -> Promises:
    """Describe each command's JSON, JSON lines or JUnit XML, without the cluster's name."""
    promises: Promises = defaultdict(set)
    for line, output in outputs.items():
        text = output
        if cluster:
            text = re.sub(rf"{cluster}-node-\d+", "NODE", text).replace(f'"{cluster}"', '"CLUSTER"')
        key = (section, line.format(cluster="CLUSTER"))
        if text.startswith("<"):
            promises |= {path: set() for path in _junit(ET.fromstring(text), key)}
            continue
        if line == "play --json":  # Each kind of event has its own keys.
            documents = [((*key, row["event"]), row) for row in map(json.loads, text.splitlines())]
        else:
            documents = [(key, json.loads(text))]
        for root, document in documents:
            for path, word in _json(document, root):
                promises[path].add(word)
    return dict(promises)


def _json(value: Any, key: Key) -> Iterator[tuple[Key, str]]:
    yield key, _TYPES.get(type(value), EMPTY)
    if value == []:
        yield key, EMPTY
    elif isinstance(value, list):
        for item in value:
            yield from _json(item, (*key, "[]"))
    elif isinstance(value, dict) and key[-1] not in _FREE_FORM:
        for name, item in value.items():
            yield from _json(item, (*key, name))


def _junit(element: ET.Element, key: Key) -> Iterator[Key]:
    if element.tag == "testcase":
        yield (*key, "names", f"{element.get('classname')}::{element.get('name')}")
    elif element.tag == "testsuite":
        yield (*key, "names", f"suite {element.get('name')}")
    for attribute in element.attrib:
        yield (*key, f"<{element.tag}>", attribute)
    for child in element:
        yield from _junit(child, key)
