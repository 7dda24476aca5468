"""Find out whether the changes that `up` proposes can be made. This changes nothing.

These questions depend on the plan, such as which nodes leave, so the snapshot cannot answer them.
`up` fails for an unmet requirement. `provision plan` shows the plan first, and then fails too.
"""

from dataclasses import replace

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.smaller import hint_at_smaller_machines
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.nodes.creation import check_prepare
from provision.cluster.nodes.membership import observe_membership
from provision.cluster.nodes.planning import MembershipRequest, plan_membership
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.survey import versions
from provision.machines.driver import WarningDriver
from provision.transport.pool import SessionPool


def with_requirements(
    proposal: UpProposal, request: UpRequest, sessions: SessionPool
) -> UpProposal:
    """Add what the changes require: the nodes' versions, and the steps of departures.

    Raises:
        ProvisionError: the cluster lacks a quorum or a key, the driver refuses the machines, or
            Consul cannot get the requested version.
    """
    plan, present, cluster = proposal.plan, proposal.present, proposal.cluster
    if not cluster.store.imported.exists():
        require_creatable(proposal)
    if request.for_declaration(cluster.declaration).install:
        silent = [*plan.nodes("create"), *proposal.survey.silent]
        record = versions.prepare(cluster, sessions, skip=silent, check=True)
        proposal = replace(proposal, versions=record)
    if present is None or not plan.reduces:
        return proposal
    saved = Operation(inventory_plan.carry(present, cluster), sessions, lambda line: None)
    return _with_departures(proposal, saved, request.wait)


def with_driver_warnings(proposal: UpProposal) -> UpProposal:
    """Add to a dry run the settings that the driver ignores. In a real run, it names them."""
    driver, plan = proposal.cluster.driver, proposal.plan
    if not isinstance(driver, WarningDriver):
        return proposal
    warnings = [*plan.warnings, *driver.ignored_settings(proposal.specs)]
    return replace(proposal, plan=replace(plan, warnings=warnings))


def require_creatable(proposal: UpProposal) -> None:
    """Raise UsageError if the machines could not be created, or not get their certificates."""
    present, cluster = proposal.present, proposal.cluster
    if present:
        refuse_lost_keys(cluster)
    if proposal.choice.abandoned:  # Its machines and its network are removed first.
        return
    has_machines = bool(present and present.as_machines().endpoints)
    with hint_at_smaller_machines(cluster.declaration, has_machines=has_machines):
        check_prepare(cluster, proposal.specs)


def refuse_lost_keys(cluster: Cluster) -> None:
    """Raise UsageError if new machines could not get their certificates."""
    docker_tls.refuse_lost_key(docker_tls.TlsFiles.of(cluster.store))
    consul_tls.require_key(cluster)


def _with_departures(proposal: UpProposal, saved: Operation, wait: float) -> UpProposal:
    """Plan promotions, demotions and removals as `provision node` does."""
    plan = proposal.plan
    membership = MembershipRequest(
        promoted=plan.nodes("promote"),
        demoted=plan.nodes("demote"),
        removed=plan.nodes("remove"),
        force_cost=True,
        wait=wait,
    )
    with convert_no_answer():
        departures = plan_membership(observe_membership(saved, membership), membership)
    losses = [effect for step in departures for effect in step.effects()]
    effects = list(dict.fromkeys([*losses, *plan.effects]))
    return replace(proposal, plan=replace(plan, effects=effects), departures=departures)
