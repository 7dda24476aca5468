"""Collect the exit codes and reports of commands that need no cluster."""

import socket
from pathlib import Path

from tests.contract.cluster_outputs import Run
from tests.contract.facts import Facts
from tests.contract.reports import describe

PLAY = "- {{hosts: {hosts}, gather_facts: false, tasks: [{task}]}}\n"
FILES = {
    "hosts.ini": "[web]\nhere ansible_connection=local port=80\n",
    "ok.yml": PLAY.format(hosts="all", task="{ping: }"),
    "changed.yml": PLAY.format(hosts="all", task="{debug: {msg: x}, changed_when: true}"),
    "failed.yml": PLAY.format(hosts="all", task="{fail: }"),
    "undefined.yml": PLAY.format(hosts="all", task="{debug: {msg: '{{ missing }}'}}"),
    "misspelled.yml": PLAY.format(hosts="all", task="{file: {path: x, stat: absent}}"),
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
EXIT_CODES = (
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


def collect(run: Run, folder: Path) -> Facts:
    """Run the commands in a folder. Here, ``run`` accepts any exit code."""
    for name, text in FILES.items():
        (folder / name).write_text(text)
    with socket.socket() as closed:  # It does not listen, so it refuses connections.
        closed.bind(("127.0.0.1", 0))
        (folder / "unreachable.ini").write_text(f"127.0.0.1 ansible_port={closed.getsockname()[1]}")
        codes = {line: run(*line.split()).returncode for line in EXIT_CODES}
    outputs = {
        line: run(*line.split()).stdout
        for line in ("inventory -i hosts.ini --list", "inventory -i hosts.ini --host here")
    }
    reports = {"--json": "events.jsonl", "--junit": "junit.xml", "--profile": "profile.json"}
    options = [word for option in reports.items() for word in option]
    run("play", "report.yml", "-i", "hosts.ini", "--diff", *options)
    for option, name in reports.items():
        outputs[f"play {option}"] = (folder / name).read_text()
    facts: Facts = {("exit code", line): {"code": str(code)} for line, code in codes.items()}
    return facts | describe("output", outputs)
