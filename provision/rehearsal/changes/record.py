"""Read the machines of a rehearsal, and store the result for another process."""

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, astuple, dataclass, field, fields
from ipaddress import ip_network
from typing import Any

from provision.access.view import Node
from provision.agent.record import files, system, workloads
from provision.agent.record.files import File
from provision.agent.record.reading import Section
from provision.agent.record.system import UNREAD
from provision.cluster.cluster import Cluster
from provision.errors import MachineError
from provision.rehearsal.health import Problem
from provision.rehearsal.secrecy import Secrets, words_of
from provision.report.changes import CLUSTER
from provision.transport.pool import SessionPool

_GENERATED_NAME = re.compile(r"[a-z]+-[0-9a-f]{10,}")

type Machines = Mapping[str, MachineRecord]
"""The machines by name. ``CLUSTER`` has what the members of a swarm or of Consul share."""


@dataclass(frozen=True, slots=True)
class MachineRecord:
    """The state of a machine.

    Parameters:
        unread: the reason for each kind of thing that is unknown, because a program has failed.
    """

    files: Mapping[str, File] = field(default_factory=dict)
    sections: Mapping[str, Section] = field(default_factory=dict)
    unread: Mapping[str, str] = field(default_factory=dict)

    def with_history(self, earlier: MachineRecord) -> MachineRecord:
        """Take over which unchanged files are from dpkg. A snapshot does not keep their times."""
        known = {
            path: file._replace(by_dpkg=True)
            for path, file in self.files.items()
            if (old := earlier.files.get(path)) and old.by_dpkg and old[:3] == file[:3]
        }
        return MachineRecord({**self.files, **known}, self.sections, self.unread)


@dataclass(frozen=True, slots=True)
class State:
    """The machines after a run, and what is broken on them."""

    machines: Machines
    problems: Sequence[Problem] = ()


@dataclass(frozen=True, slots=True)
class Record:
    """What a worker has seen.

    Parameters:
        states: one for each run.
        repeating_tasks: the ``identities`` of each task that has changed a host in the second run.
        paths, variables: the files outside of the project, and the environment variables, that the
            runs may have read.
        unrecorded: why the next run could do something else with the same of these.
        played: the files that the playbook itself has read.
    """

    states: Sequence[State]
    secrets: Secrets = field(default_factory=Secrets)
    repeating_tasks: Sequence[Sequence[str]] = ()
    paths: Sequence[str] = ()
    variables: Sequence[str] = ()
    unrecorded: Sequence[str] = ()
    played: Sequence[str] = ()

    @property
    def machines(self) -> Machines:
        return self.states[-1].machines

    def dump(self) -> str:
        states = [
            (
                {name: (m.files, m.sections, m.unread) for name, m in state.machines.items()},
                list(map(astuple, state.problems)),
            )
            for state in self.states
        ]
        rest = [getattr(self, own.name) for own in fields(self)[2:]]
        return json.dumps([states, asdict(self.secrets), *rest], default=sorted)

    @classmethod
    def load(cls, text: str | bytes) -> Record:
        states, secrets, *rest = json.loads(text)
        return cls(
            [_state(machines, problems) for machines, problems in states],
            Secrets(**{name: set(values) for name, values in secrets.items()}),
            *rest,
        )


def _state(machines: Mapping[str, Any], problems: Sequence[Any]) -> State:
    records = {name: MachineRecord(_files(own), *rest) for name, (own, *rest) in machines.items()}
    return State(records, [Problem(*values) for values in problems])


def _files(listing: Mapping[str, Any]) -> dict[str, File]:
    return {path: File(*values) for path, values in listing.items()}


def words_of_packages(machines: Iterable[MachineRecord]) -> set[str]:
    """Return the words of the names and texts that packages have shipped, which are public."""
    texts: set[str] = set()
    for machine in machines:
        texts.update(machine.sections.get("package", ()))
        texts.update(path for path, file in machine.files.items() if file.package)
        texts.update(file.text for file in machine.files.values() if file.is_original and file.text)
    return words_of(texts)


def take(
    cluster: Cluster,
    replacements: Sequence[tuple[str, str]] = (),
    *,
    names: Collection[str] | None = None,
    kept: str | None = None,
) -> dict[str, MachineRecord]:
    """Return the records of machines, and that of the cluster if ``names`` is None.

    Parameters:
        replacements: more pairs of a text in files and its substitute.
        kept: the name of the cluster with which these machines are compared, if the user chose it.

    Raises:
        MachineError: a machine cannot be read. Its record is not empty, but unknown.
    """
    machines = cluster.as_machines()
    pairs = [*replacements, *_own_values(machines, kept)]

    def read(node: Node) -> tuple[MachineRecord, Any]:
        token = tokens.management if tokens and node.name in cluster.declaration.names else ""
        sections = view.call(node, system.read, pairs, action="record its state")
        running = view.call(node, workloads.read, token, action="list its containers")
        listing = view.call(node, files.read, pairs, "", action="list its files")
        sections, (own, shared) = _replaced([sections, running], pairs)
        return _machine(_files(listing), [sections, own]), shared

    with SessionPool() as sessions:
        view = machines.view(sessions)
        tokens = cluster.view(sessions).consul if cluster.nodes else None
        nodes = [node for node in view.nodes if names is None or node.name in names]
        answers, failures = view.ask_each(nodes, read)
    if failures:
        raise MachineError(
            "cannot measure the changes:" + "".join(f"\n  {failure}" for failure in failures),
            hint="run the command without --since to see whether the playbook locks its login out",
        )
    records = {node.name: machine for node, (machine, _) in answers.items()}
    if names is None:
        records[CLUSTER] = of_clusters({node.name: shared for node, (_, shared) in answers.items()})
    return records


def of_clusters(answers: Mapping[str, Mapping[str, Any]]) -> MachineRecord:
    """Merge ``Workloads.shared`` of all machines. With several swarms, a name says which has it."""
    parts = []
    for program in ("swarm", "Consul"):
        members = {name: shared[program] for name, shared in answers.items() if program in shared}
        first_members = {identity: name for name, (identity, _) in reversed(members.items())}
        has_several = len(first_members.keys() - {""}) > 1
        for identity, sections in members.values():
            suffix = f" at {first_members[identity]}" if has_several and identity else ""
            parts += [
                {kind: {name + suffix: own for name, own in section.items()}}
                for kind, section in sections.items()
            ]
    return _machine({}, parts)


def _machine(listing: Mapping[str, File], parts: Iterable[Mapping[str, Section]]) -> MachineRecord:
    sections: dict[str, Section] = {}
    for part in parts:
        for kind, section in part.items():
            sections.setdefault(kind, {}).update(section)
    unread = {kind: entry["reason"] for kind, entry in sections.pop(UNREAD, {}).items()}
    return MachineRecord(listing, sections, unread)


def _own_values(machines: Cluster, kept: str | None) -> list[tuple[str, str]]:
    """Return the values that another cluster of the same inventory would not have."""
    addresses = [(node.address, f"<address of {node.name}>") for node in machines.nodes]
    addresses += network_values(machines.subnet) if machines.subnet else []
    key = machines.store.ensure_keypair().split()[1]
    return [*addresses, (key, "<key of the cluster>"), *name_values(machines.name, kept)]


def name_values(name: str, kept: str | None) -> list[tuple[str, str]]:
    """Return the substitute for a cluster's name. A chosen one, such as `try`, is in many files."""
    if not _GENERATED_NAME.fullmatch(name):
        return []
    return [(name, kept if kept and not _GENERATED_NAME.fullmatch(kept) else "<cluster>")]


def network_values(subnet: str) -> list[tuple[str, str]]:
    """Return the substitutes for a cluster's subnet. Programs and templates derive both from it."""
    network = ip_network(subnet, strict=False)
    return [
        (str(network), "<subnet of the cluster>"),
        (str(network.broadcast_address), "<broadcast address>"),
    ]


def _replaced(sections: Any, pairs: Sequence[tuple[str, str]]) -> Any:
    text = json.dumps(sections)
    for old, new in sorted(pairs, key=lambda pair: -len(pair[0])):
        text = text.replace(json.dumps(old)[1:-1], json.dumps(new)[1:-1])
    return json.loads(text)
