"""List the commands that change a cluster, and compare their dry runs with their real runs.

tests/unit/safeguards/test_dry_runs.py does that on simulated nodes, and
tests/integration/cluster/every_command/ on real ones.
"""

import re
from typing import NamedTuple

import click

from provision.cli.app import cli

READING = """plan, status, verify, ls, env, inventory, explain, node ls, swarm tokens, consul env,
consul ui, consul backup, cluster export, cluster grants, cluster backups, monitoring status,
monitoring ui, machine ls, machine env, machine config, machine active, machine ip, machine url,
machine status, machine inspect, machine version, deploy releases, snapshot ls"""
WITHOUT_CLUSTER = """init, use, doc, doctor, completion, consul certificates, image node,
image bake, image box, image prepare, image ls, image rm, image prune, image pack"""
RUNNING_THE_USERS_OWN = """ssh, scp, docker, play, run, test, rehearse, machine ssh,
machine scp, machine mount, deploy exec"""
EXEMPT = {
    name.strip() for name in f"{READING},{WITHOUT_CLUSTER},{RUNNING_THE_USERS_OWN}".split(",")
}


def walk(group, path=()):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from walk(command, (*path, name))
        else:
            yield " ".join((*path, name)), command


COMMANDS = dict(walk(cli))
CHANGING = COMMANDS.keys() - EXEMPT

ON_REAL_NODES = {
    *("cluster grant", "cluster revoke", "cluster reclaim", "drill", "monitoring install"),
    *("consul restore", "consul rotate", "consul upgrade", "recover consul"),
    *("deploy example", "image push", "image registry", "swarm rotate-ca"),
}
"""The commands whose work cannot be simulated, so that only real nodes show their effects."""


def command_of(line):
    return next(name for name in COMMANDS if f"{line} ".startswith(f"{name} "))


class Thing(NamedTuple):
    """Something that exists or runs. A task has the name of its service.

    Attributes:
        start: tells its runs apart. It is "" for the mere existence.
    """

    kind: str
    name: str
    node: str = ""
    start: str = ""


def unannounced(lost, output):
    """Return those of the stopped or deleted things that no effect in a dry run's output covers."""
    effects = re.findall(r"^ *will ([a-z ]+): (.+?)(?: on ([^(\n]+?))?(?: \(.*)?$", output, re.M)
    for verb, subject in re.findall(r"^dry run: (Updated|Removed) (service \S+)", output, re.M):
        effects.append(("update" if verb == "Updated" else "be deleted", subject, ""))
    return sorted(thing for thing in lost if not any(_covers(thing, *e) for e in effects))


def _covers(thing, verb, subject, nodes):
    if nodes and thing.node and thing.node not in nodes.split(", "):
        return False
    names = {f"{thing.kind} {thing.name}", f"all {thing.kind}s"}
    if thing.kind in ("task", "service"):
        names |= {f"service {thing.name}", f"stack {thing.name.partition('_')[0]}"}
    if thing.kind in ("task", "service", "container"):  # Not every plan can list them.
        names.add("all services and containers")
    if thing.kind == "machine":
        names.add(f"node {thing.name}")
    if verb in ("stop", "restart"):  # It is obvious that nothing runs without its machine.
        names.add(f"machine {thing.node}")
    verbs = {"be deleted", "be replaced", *(["move"] if thing.kind == "volume" else [])}
    if thing.start:
        verbs |= {"stop", "restart", "move", "update", "change"}
    return subject in names and verb in verbs
