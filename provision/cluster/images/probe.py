"""The small image with which `provision verify` checks the overlay network."""

from contextlib import suppress

from provision.access.view import ClusterView, Finding
from provision.cluster.cluster import Cluster
from provision.errors import ProvisionError
from provision.transport.session import Sessions
from provision.verify.checks.overlay import without_image
lazy from provision.cluster.steps.playbooks import run_playbooks


def build_probe_image(cluster: Cluster, view: ClusterView, sessions: Sessions) -> list[Finding]:
    """Build the image of the overlay check on nodes that lack it. Return a finding per failure."""
    missing = without_image(view)
    if missing and not all(finding.unreachable for finding in missing):
        with suppress(ProvisionError):
            run_playbooks(cluster, ["verify"], sessions=sessions)
        missing = without_image(view)
    return missing
