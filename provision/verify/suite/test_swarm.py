"""The nodes form one Docker Swarm that runs its services and connects their containers."""

from collections.abc import Sequence

from provision.access.view import ClusterView
from provision.verify.checks import (
    registered,
)
from provision.verify.checks.base import Check
from provision.verify.checks.formation import not_formed
from provision.verify.parallel import ParallelChecks
from provision.verify.suite.support import expect_pass, fail_with


def test_formed(cluster: ClusterView) -> None:
    """Run instead of all other checks in this file if this part was never formed."""
    fail_with(not_formed(part, cluster.unformed) for part in cluster.unformed if part == "swarm")


def cluster_checks(view: ClusterView) -> Sequence[Check]:
    return registered.for_verify(view, "swarm")


def test_cluster(check: Check, checks: ParallelChecks) -> None:
    expect_pass(check, checks)
