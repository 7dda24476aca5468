"""Judge how a node's Consul is configured, and by whom.

The role's ``files/node/adoption.py`` describes a node's answer, and finds the obstacles of a single
node. This file compares the nodes with each other and with the cluster's settings.
"""

import hashlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from provision.cluster.cluster import GOSSIP_KEY, Cluster
from provision.cluster.model.changes import Change
from provision.cluster.node_variables import declared_variables
from provision.cluster.survey.model import Survey
from provision.errors import UsageError
from provision.resources import resource
from provision.terminal import clean

Found = Mapping[str, Any]

DEFAULT_DATA_DIR = "/var/lib/consul"

SETTINGS = {
    "consul_datacenter": ("datacenter", re.compile(r"[a-z0-9_-]+")),
    "consul_data_dir": ("data_dir", re.compile(r"/[\w./+@-]+", re.ASCII)),
}
"""The variables that an adopted Consul decides: the key in a node's answer, and the allowed values.
They enter the inventory and Consul's configuration, where they have to stay text."""


def request(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return the settings that a node needs to read this part of the survey."""
    nodes = {declared.name: declared for declared in cluster.nodes}
    declared = nodes.get(node)  # The survey also asks the nodes that the plan removes.
    address = declared.address if declared else ""
    if declared and (machine := cluster.declaration.node(node)).is_server:
        # Unless the user has set one, the server gets the address that its Consul has.
        address = machine.options.get("cluster-address", "")
    return call(
        "adoption.inspect",
        name=node,
        address=address,
        is_server=declared is not None and declared.swarm == "manager",
        nodes=list(nodes),
        data_dir=str(declared_variables(cluster, node).get("consul_data_dir", DEFAULT_DATA_DIR)),
    )


def call(function: str, **arguments: object) -> dict[str, Any]:
    """Return the ``program`` and the ``input`` that call a function of the role's files/node/."""
    folder = resource("playbooks", "roles", "consul", "files", "node")
    modules = {path.stem: path.read_text("utf-8") for path in folder.glob("*.py")}
    program = modules.pop("run")
    message = {"modules": modules, "call": function, "arguments": arguments}
    return {"program": program, "input": json.dumps(message)}


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if a node has a Consul that provision did not set up and cannot adopt."""
    answers = _answers(cluster, survey)
    for name, found in answers.items():
        if found.get("problem"):
            raise UsageError(
                clean(f"cannot tell whether {name} has a Consul: {found['problem']}"),
                hint="repair this, or run `provision up --no-consul`; nothing was changed",
            )
        if survey.nodes[name].is_new and _has_other_secrets(cluster, name, found):
            raise UsageError(
                f"{name} runs the Consul of an earlier cluster; nothing was changed",
                hint="run `provision cluster reclaim` with its servers, which keeps Consul's data",
            )
    foreign = _foreign(answers)
    obstacles = {
        name: [*map(str, found.get("obstacles", ()))]
        or [*_conflicts(cluster, survey, name, answers)]
        for name, found in foreign.items()
    }
    if lines := [f"{name}: {'; '.join(texts)}" for name, texts in obstacles.items() if texts]:
        hint = str(next(iter(foreign.values())).get("hint", ""))
        raise UsageError(
            "provision cannot adopt the Consul that it found; nothing was changed"
            + "".join(f"\n  {clean(line)}" for line in lines),
            hint=clean(f"correct this, or choose another way. {hint}"),
        )


def _has_other_secrets(cluster: Cluster, name: str, found: Mapping[str, Any]) -> bool:
    """Return whether the role's own agent runs with a gossip key that the cluster lacks."""
    digests = found.get("key_digests") or ()
    if found.get("origin") != "own" or not found.get("running") or not digests:
        return False
    key = str(declared_variables(cluster, name).get(GOSSIP_KEY, ""))
    return hashlib.sha256(key.encode()).hexdigest() not in digests


def changes(cluster: Cluster, survey: Survey) -> Iterable[Change]:
    """Return the lines that this part adds to the plan."""
    for name, found in _foreign(_answers(cluster, survey)).items():
        subject = f"its Consul, with datacenter {found['datacenter']} and its data in "
        yield Change("adopt", name, f"{subject}{found['data_dir']}")
        details = f"{'restart' if found.get('running') else 'start'} Consul"
        if not cluster.declaration.insecure_consul:
            details += " with TLS and ACLs: programs then need a token (see --insecure-consul)"
        yield Change("update", name, details, program="consul")


def _answers(cluster: Cluster, survey: Survey) -> dict[str, Found]:
    """Return the answers of the nodes that are declared with Consul."""
    names = [node.name for node in cluster.nodes if node.consul and node.name in survey.nodes]
    return {name: survey.nodes[name].consul for name in names}


def _foreign(answers: Mapping[str, Found]) -> dict[str, Found]:
    return {name: found for name, found in answers.items() if found.get("origin") == "foreign"}


def _conflicts(
    cluster: Cluster, survey: Survey, name: str, answers: Mapping[str, Found]
) -> Iterator[str]:
    """Yield why a foreign agent does not fit the other nodes or the declared settings."""
    found, foreign = answers[name], _foreign(answers)
    declared = declared_variables(cluster, name)
    for variable, (key, allowed) in SETTINGS.items():
        value = str(found.get(key))
        if not allowed.fullmatch(value):
            yield f"its {key} {value!r} has characters that provision does not support"
        elif variable in declared:
            if str(declared[variable]).rstrip("/") != value:
                yield f"its {key} is {value}, but {variable} is {declared[variable]}"
        elif others := [n for n, other in foreign.items() if other.get(key) != value]:
            yield f"its {key} is {value}, unlike that of {', '.join(others)}"
    keys = set(found.get("key_digests", ()))
    is_formed = any(other.get("origin") == "own" for other in answers.values())
    if is_formed or any(node.name in survey.silent for node in cluster.nodes if node.consul):
        # The cluster's own Consul exists, or may exist, so its gossip key must not be replaced.
        key = declared.get(GOSSIP_KEY, "")
        if hashlib.sha256(str(key).encode()).hexdigest() not in keys:
            yield "its gossip key is not this cluster's" + (
                "" if is_formed else f", and {', '.join(survey.silent)} cannot be asked"
            )
    elif not any(other.get("server") for other in foreign.values()):
        yield "it is a client, and none of its servers is listed"
    for other_name, other in foreign.items():
        is_known = other_name in found.get("members", ()) or name in other.get("members", ())
        are_servers = found.get("server") and other.get("server") and other_name != name
        if not keys & set(other.get("key_digests", ())) or (are_servers and not is_known):
            yield f"{other_name} belongs to another Consul cluster"
