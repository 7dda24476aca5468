"""Order findings by cause, and fold the consequences of each cause under it. This reaches no node.

A *symptom* is a finding that knows no more than a general remedy. Only symptoms are folded, so a
second fault that has a repair of its own stays visible.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field

from provision.access.view import CLUSTER, Finding
from provision.verify import remedies

_WITHOUT_SERVER = re.compile(
    "due to leadership change|No known Consul servers|rpc error getting client|is not a manager now"
)
"""What a sound node reports when a manager or a server has failed."""


class SharedId(Finding):
    """Two nodes have one ID. They take turns as that member, which disturbs all others too."""


@dataclass(frozen=True, slots=True)
class Observation:
    """A finding, and the name of the check that made it."""

    check: str
    finding: Finding

    @property
    def area(self) -> str:
        return self.check.partition(".")[0]


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """One fault: its cause if that is known, or else its first symptom, and what follows."""

    head: Observation
    consequences: list[Observation] = field(default_factory=list)


def diagnose(observations: Sequence[Observation], nodes: Collection[str]) -> list[Diagnosis]:
    """Return a diagnosis per fault. Causes come first, then the nodes, then everything else."""
    symptoms = [entry for entry in observations if _is_symptom(entry.finding)]
    diagnoses = _distinct(entry for entry in observations if not _is_symptom(entry.finding))
    causes = [diagnosis for diagnosis in diagnoses if diagnosis.head.finding.explains]
    outsiders = _outsiders(symptoms)
    first_symptoms: dict[tuple[str, str], Diagnosis] = {}

    def cause_on(subject: str, area: str) -> Diagnosis | None:
        for cause in causes:
            finding = cause.head.finding
            if area in finding.explains and finding.node in (subject, CLUSTER):
                return cause
        return None

    def culprit(symptom: Observation) -> str:
        """Return the subject at fault. A node that is cut off sees all others as failed."""
        finding, area = symptom.finding, symptom.area
        for clone in (cause.head.finding for cause in causes):
            if isinstance(clone, SharedId) and area in clone.explains and finding.node in nodes:
                return clone.node
        at_fault = [n for n in finding.reporters if (n, area) in outsiders or cause_on(n, area)]
        is_hearsay = bool(at_fault) and len(at_fault) == len(finding.reporters)
        if is_hearsay and finding.node != CLUSTER:
            return at_fault[0]
        suspects = [c.head.finding.node for c in causes if area in c.head.finding.explains]
        follows_any_fault = finding.node == CLUSTER or _WITHOUT_SERVER.search(finding.reason)
        if follows_any_fault and suspects and not cause_on(finding.node, area):
            return suspects[0]
        return finding.node

    # What is known about a node itself heads what that node says about others.
    for symptom in sorted(symptoms, key=lambda entry: culprit(entry) != entry.finding.node):
        subject = culprit(symptom)
        key = subject, symptom.area
        if diagnosis := cause_on(*key) or first_symptoms.get(key):
            diagnosis.consequences.append(symptom)
        else:
            diagnoses.append(Diagnosis(symptom))
            if subject in nodes:
                first_symptoms[key] = diagnoses[-1]

    def rank(diagnosis: Diagnosis) -> tuple[bool, bool, int]:
        finding = diagnosis.head.finding
        is_cause = finding.is_cause or bool(finding.explains)
        return not is_cause, finding.node not in nodes, observations.index(diagnosis.head)

    return sorted(diagnoses, key=rank)


def _distinct(observations: Iterable[Observation]) -> list[Diagnosis]:
    """Return a diagnosis per fault, although several checks and nodes may have reported it."""
    diagnoses: dict[tuple[str, str, str], Diagnosis] = {}
    for entry in observations:
        finding = entry.finding
        problem = finding.problem.partition(" according to ")[0]
        diagnoses.setdefault((finding.node, problem, finding.reason), Diagnosis(entry))
    return list(diagnoses.values())


def _is_symptom(finding: Finding) -> bool:
    is_specific = finding.is_cause or finding.is_final or bool(finding.explains)
    return not is_specific and remedies.is_general(finding)


def _outsiders(symptoms: Sequence[Observation]) -> set[tuple[str, str]]:
    """Return the nodes, each with an area, that have more accusers than those they accuse."""
    accusers: dict[tuple[str, str], set[str]] = defaultdict(set)
    for symptom in symptoms:
        finding = symptom.finding
        accusers[finding.node, symptom.area].update(finding.reporters)
    outsiders = set()
    for (subject, area), names in accusers.items():
        for name in names - {subject}:
            if len(accusers.get((name, area), ())) > len(names):
                outsiders.add((name, area))
    return outsiders
