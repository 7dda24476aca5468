"""Give every finding its repair or its choices, and select the command to run first."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from provision.access.repairs import BOOTSTRAP, Repair, by_hand
from provision.access.view import Finding

_BEYOND_BOOTSTRAP = {
    *("docker.renewal", "docker.versions", "docker.storage driver is overlay", "consul.versions"),
    *("swarm.services", "swarm.restarts", "swarm.data", "swarm.published"),
    *("swarm.overlay", "swarm.mtu", "swarm.address"),
}


def is_repairable(check: str) -> bool:
    """Return whether `bootstrap` repairs the findings of a check that name nothing else."""
    return check.startswith(("docker.", "consul.", "swarm.")) and check not in _BEYOND_BOOTSTRAP


def completed(check: str, finding: Finding) -> Finding:
    """Return a finding that has either a repair or choices."""
    if finding.repair or finding.choices:
        return finding
    if is_repairable(check):
        return replace(finding, repair=BOOTSTRAP)
    action = finding.hint or "repair the other findings, or the reason that this one gives"
    return replace(finding, choices=(by_hand(action),))


def first(findings: Iterable[Finding]) -> Repair | None:
    """Return the repair to run first, or None if a person has to act.

    After the causes comes `bootstrap`, because most other commands need a working cluster.
    """
    findings = list(findings)
    causes = [finding for finding in findings if finding.is_cause]
    if not all(cause.repair for cause in causes):
        return None
    repairs = [finding.repair for finding in causes or findings if finding.repair]
    return BOOTSTRAP if BOOTSTRAP in repairs else next(iter(repairs), None)


def document(cluster: str, check: str, finding: Finding) -> dict[str, Any]:
    """Return a finding for --json."""
    finding = completed(check, finding)
    return {
        "check": check,
        "subject": finding.node,
        "problem": finding.problem,
        "reason": finding.reason,
        "repair": finding.repair and finding.repair.document(cluster),
        "choices": [choice.document(cluster) for choice in finding.choices],
    }
