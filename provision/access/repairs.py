"""Describe what repairs a finding, as a command that people and programs can run."""

import shlex
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Repair:
    """An action on the controller.

    Parameters:
        command: a program and its arguments; empty if only a person can act.
        purpose: what it does, beginning with a verb.
    """

    command: tuple[str, ...]
    purpose: str

    @property
    def line(self) -> str:
        return shlex.join(self.command)

    def __str__(self) -> str:
        return f"run `{self.line}` to {self.purpose}" if self.command else self.purpose

    def document(self, cluster: str) -> dict[str, Any]:
        """Return the action for --json. Its command names the cluster."""
        words = list(self.command)
        words[1:1] = ["--cluster", cluster] * (words[:1] == ["provision"])
        return {"command": words or None, "purpose": self.purpose}


def provision(words: str, *arguments: str, to: str) -> Repair:
    """Return a command of provision. Only ``words`` is split at spaces."""
    return Repair(("provision", *words.split(), *arguments), to)


def on_node(node: str, *command: str, to: str) -> Repair:
    """Return a command that runs a program on a node as root."""
    line = shlex.join(command)
    if "{" in line:  # `provision run` would take text from a node for a template.
        return by_hand(f"run `{line}` on {node} to {to}")
    return provision("run", node, "-b", "-a", line, to=to)


def script_on_nodes(nodes: str, script: str, *, to: str) -> Repair:
    """Return a command that runs a shell script as root, on nodes that commas separate."""
    if any(start in script for start in ("{{", "{%", "{#")):  # That would be a template.
        return by_hand(f"run `{script}` on {nodes} to {to}")
    return provision("run", nodes, "-b", "-m", "shell", "-a", script, to=to)


def by_hand(action: str) -> Repair:
    return Repair((), action)


UP = provision("up", to="install and configure the nodes")
BOOTSTRAP = provision("bootstrap", to="start services, and let nodes join again")
BOOTSTRAP_CONSUL = provision("bootstrap consul", to="configure Consul, and let agents join again")
BOOTSTRAP_SWARM = provision("bootstrap swarm", to="configure the swarm, and let nodes join again")
UNLOCK = provision("swarm unlock", to="let locked managers back into the swarm")
CONNECT = provision("up", to="start the machine, or show why SSH fails")
ADD_NODE = by_hand("add it to the cluster with `provision up USER@HOST`")
READ_LOGS = by_hand("if this lasts, read `journalctl -u docker -u consul` on the node")
"""For an error whose cause is unknown, so that no command is known to repair it."""
