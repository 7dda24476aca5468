"""Make the datacenter, data directory and gossip key of an adopted Consul the cluster's own."""

import json
import re

from provision.cluster.cluster import GOSSIP_KEY, Cluster
from provision.cluster.credentials import consul_tls
from provision.cluster.survey import consul
from provision.cluster.survey.model import Survey
from provision.errors import MachineError
from provision.located import dump_data
from provision.transport.session import Sessions

_FILE = "adopted_consul.yml"
"""This name comes before those of the other variable files, so that they have priority."""


def take_from_nodes(cluster: Cluster, sessions: Sessions, survey: Survey) -> None:
    """Store the settings of a Consul that provision did not set up. This changes no node.

    Parameters:
        survey: a survey that ``consul.refuse`` has accepted.

    Raises:
        MachineError: a node does not tell its settings.
    """
    answers = {
        node: survey.nodes[node.name].consul
        for node in cluster.nodes
        if node.consul and node.name in survey.nodes
    }
    foreign = [node for node, found in answers.items() if found.get("origin") == "foreign"]
    adopted = [node for node, found in answers.items() if found.get("adopted")]
    if not foreign and not adopted:
        return
    node, store = (adopted or foreign)[0], cluster.store
    found = answers[node]
    variables = {name: str(found.get(key)) for name, (key, _) in consul.SETTINGS.items()}
    is_valid = all(consul.SETTINGS[name][1].fullmatch(value) for name, value in variables.items())
    secrets = store.read_secrets()
    if not any(other.get("origin") == "own" for other in answers.values()):
        call = consul.call("adoption.gossip_key", data_dir=found["data_dir"])
        command = ("python3", "-I", "-S", "-c", call["program"])
        answer = cluster.view(sessions).run(node, *command, stdin=call["input"])
        key = str(json.loads(answer.stdout).get("key")) if answer.rc == 0 else ""
        is_valid = is_valid and bool(re.fullmatch(r"[A-Za-z0-9+/]{22,43}={0,2}", key))
        secrets = {**secrets, GOSSIP_KEY: key}
    if not is_valid:
        raise MachineError(
            "cannot read the datacenter, the data directory and the gossip key of Consul",
            host=node.name,
            hint="run the same command again, or `provision up --no-consul` to leave Consul alone",
        )
    store.write_secrets(secrets)
    store.write_file(store.secrets.with_name(_FILE), dump_data(variables))
    consul_tls.ensure(cluster)  # The certificates name the datacenter.
