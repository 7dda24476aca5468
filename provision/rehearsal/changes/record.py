"""Read the machines of a rehearsal, and store the result for another process."""

import hashlib
import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_network
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.access.swarm import answering_manager
from provision.access.swarm_reader import SwarmReader
from provision.access.view import ClusterView, NoAnswer, Node
from provision.agent.record import files, system
from provision.agent.record.files import File
from provision.agent.record.system import Section
from provision.cluster.cluster import Cluster
from provision.errors import MachineError
from provision.rehearsal.changes.evidence import Secrets
from provision.transport.pool import SessionPool
from provision.verify.checks import consul_api

CLUSTER = "the cluster"
"""The name under which a record has the swarm and Consul's keys."""


@dataclass(frozen=True, slots=True)
class MachineRecord:
    files: Mapping[str, File] = field(default_factory=dict)
    sections: Mapping[str, Section] = field(default_factory=dict)

    def with_history(self, earlier: MachineRecord) -> MachineRecord:
        """Take over which unchanged files are from dpkg. A snapshot does not keep their times."""
        known = {
            path: file._replace(by_dpkg=True)
            for path, file in self.files.items()
            if (old := earlier.files.get(path)) and old.by_dpkg and old[:3] == file[:3]
        }
        return MachineRecord({**self.files, **known}, self.sections)


@dataclass(frozen=True, slots=True)
class Record:
    """The machines by name, and the secrets of the run that has led to their state."""

    machines: Mapping[str, MachineRecord]
    secrets: Secrets = field(default_factory=Secrets)

    def write(self, path: Path) -> None:
        machines = {name: [m.files, m.sections] for name, m in self.machines.items()}
        texts = [file.text or "" for m in self.machines.values() for file in m.files.values()]
        text = json.dumps(machines, ensure_ascii=False)
        secrets = self.secrets.within("\n".join([text, *texts]))
        content = [
            machines,
            sorted(secrets.values),
            sorted(secrets.in_files),
            sorted(secrets.files),
        ]
        whole_file.write(path, json.dumps(content))

    @classmethod
    def read(cls, path: Path) -> Record:
        machines, values, in_files, secret_files = json.loads(path.read_bytes())
        return cls(
            {name: _machine(*parts) for name, parts in machines.items()},
            Secrets(set(values), set(in_files), set(secret_files)),
        )


def take(
    cluster: Cluster,
    replacements: Sequence[tuple[str, str]] = (),
    *,
    names: Collection[str] | None = None,
) -> dict[str, MachineRecord]:
    """Return the records of machines, and that of the cluster if ``names`` is None.

    Parameters:
        replacements: more pairs of a text in files and its substitute.

    Raises:
        MachineError: a machine cannot be read. Its record is not empty, but unknown.
    """
    machines = cluster.as_machines()
    pairs = [*replacements, *_own_values(machines)]

    def read(node: Node) -> MachineRecord:
        sections = view.call(node, system.read, pairs, action="record its state")
        listing = view.call(node, files.read, pairs, "", action="list its files")
        return _machine(listing, _replaced(sections, pairs))

    with SessionPool() as sessions:
        view = machines.view(sessions)
        nodes = [node for node in view.nodes if names is None or node.name in names]
        answers, failures = view.ask_each(nodes, read)
        records = {node.name: answer for node, answer in answers.items()}
        if cluster.nodes and names is None and not failures:
            try:
                records[CLUSTER] = _of_cluster(cluster.view(sessions))
            except NoAnswer as error:
                failures.append(error.finding)
    if failures:
        raise MachineError(
            "cannot measure the changes:" + "".join(f"\n  {failure}" for failure in failures),
            hint="run the command without --since to see whether the playbook locks its login out",
        )
    return records


def _own_values(machines: Cluster) -> list[tuple[str, str]]:
    """Return the values that another cluster of the same inventory would not have."""
    addresses = [(node.address, f"<address of {node.name}>") for node in machines.nodes]
    addresses += network_values(machines.subnet) if machines.subnet else []
    key = machines.store.ensure_keypair().split()[1]
    return [*addresses, (key, "<key of the cluster>"), (machines.name, "<cluster>")]


def network_values(subnet: str) -> list[tuple[str, str]]:
    """Return the substitutes for a cluster's subnet. Programs and templates derive both from it."""
    network = ip_network(subnet, strict=False)
    return [
        (str(network), "<subnet of the cluster>"),
        (str(network.broadcast_address), "<broadcast address>"),
    ]


def _replaced(sections: Mapping[str, Section], pairs: Sequence[tuple[str, str]]) -> Any:
    text = json.dumps(sections)
    for old, new in sorted(pairs, key=lambda pair: -len(pair[0])):
        text = text.replace(json.dumps(old)[1:-1], json.dumps(new)[1:-1])
    return json.loads(text)


def _machine(listing: Mapping[str, Any], sections: Mapping[str, Section]) -> MachineRecord:
    return MachineRecord({path: File(*fields) for path, fields in listing.items()}, sections)


def _of_cluster(view: ClusterView) -> MachineRecord:
    """Return the swarm's services and labels, and Consul's keys without their values."""
    swarm = SwarmReader(view.engine(answering_manager(view), "list the swarm's services"))
    sections = {
        "service": {service.name: _service(service.spec) for service in swarm.services()},
        "label": {
            f"{key} of {node.host_name}": {"value": value}
            for node in swarm.nodes()
            for key, value in node.labels.items()
        },
    }
    if view.servers:
        action, path = "list Consul's keys", "/v1/kv/?recurse"
        body = consul_api.text(view, view.servers[0], path, action=action, any_status=True)
        if body and not body.startswith("["):
            raise NoAnswer.for_action(action, view.servers[0], body[:200])
        sections["Consul key"] = {
            entry["Key"]: {"hash": _digest(entry["Value"])}
            for entry in json.loads(body or "[]")
            if not entry["Key"].startswith("provision/")
        }
    return MachineRecord(sections=sections)


def _service(spec: Mapping[str, Any]) -> dict[str, str]:
    template = spec.get("TaskTemplate", {})
    container = dict(template.get("ContainerSpec", {}))
    ports = spec.get("EndpointSpec", {}).get("Ports", ())
    labels = spec.get("Labels", {})
    return {
        "image": container.pop("Image", "").partition("@")[0],
        "replicas": str(spec.get("Mode", {}).get("Replicated", {}).get("Replicas", "global")),
        "ports": ", ".join(f"{p.get('PublishedPort', '')}:{p.get('TargetPort')}" for p in ports),
        "labels": ", ".join(
            f"{key}={value}"
            for key, value in sorted(labels.items())
            if not key.startswith(("com.docker.", "provision"))
        ),
        "hash": _digest({**template, "ContainerSpec": container}),
    }


def _digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:24]
