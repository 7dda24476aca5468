"""Decide the steps of `bootstrap`. This reaches no node."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from provision.access.snapshot import NodeState
from provision.cluster import journal
from provision.cluster.commands.bootstrap import steps
from provision.cluster.model.declaration import Declaration
from provision.cluster.survey.effects import of_removal
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import of_restart


@dataclass(frozen=True, slots=True)
class Observed:
    """The state of a cluster whose nodes all answer.

    Parameters:
        is_new: whether Consul is declared, and has never been formed.
        entries: the journal's unfinished work.
        restarting: the nodes whose Docker runs, but needs a restart.
        draining: the nodes that are declared as drained, and are not yet.
        survey: what runs on these nodes.
    """

    states: Mapping[str, NodeState]
    is_new: bool = False
    entries: Collection[journal.Entry] = ()
    has_quorum: bool = True
    has_unfinished_restart: bool = False
    restarting: Sequence[str] = ()
    draining: Sequence[str] = ()
    survey: Survey = field(default_factory=Survey)


def plan_bootstrap(
    observed: Observed, declaration: Declaration, parts: Sequence[str], *, in_turn: bool
) -> list[steps.BootstrapStep]:
    """Return the steps that form and repair some parts.

    Parameters:
        in_turn: do not form the parts at the same time, although both wait for elections.
    """
    states, survey, has_swarm = observed.states, observed.survey, "swarm" in parts
    swarm = {name: state.docker.swarm.get("LocalNodeState") for name, state in states.items()}
    # After an interruption, the nodes look like those of a cluster that needs a repair. The journal
    # therefore records the first attempt until Consul works.
    is_first = observed.is_new and all(swarm[n.name] == "inactive" for n in declaration.managers)
    needs_consul = "consul" in parts or is_first or journal.FIRST_BOOTSTRAP in observed.entries
    parts = ["consul"] * (declaration.has_consul and needs_consul) + ["swarm"] * has_swarm
    is_docker_well = {*swarm.values()} <= {"active", "inactive"} and not any(
        state.docker.swarm.get("Error") for state in states.values()
    )
    is_consul_well = observed.is_new or all(state.consul.info for state in states.values())
    failed = [part for part in parts if not (is_docker_well if part == "swarm" else is_consul_well)]
    resumes = "swarm" in failed or observed.has_unfinished_restart
    # Without a quorum, nobody deploys, and waiting for the lock would only delay the repair.
    locks = observed.has_quorum and has_swarm and (resumes or bool(observed.entries))
    broken = [name for name in observed.restarting if swarm.get(name) == "error"]
    cut_off = [name for name in observed.restarting if name not in broken]
    evictions = of_removal(survey, observed.draining, kept=observed.draining)

    plan: list[steps.BootstrapStep] = [steps.Declare(declaration, is_first)]
    if failed:
        plan += [steps.RepairPrograms(failed, expected=of_restart(survey, broken))]
    plan += [steps.CheckNetwork(parts), steps.PrepareNodes(parts, resumes, locks=locks)]
    # With new values or autolock, the saved state changes after each playbook.
    in_turn = in_turn or declaration.autolock is not None
    for group in [[part] for part in parts] if in_turn else [parts]:
        plan += [steps.Form(group, expected=evictions if "swarm" in group else ())]
    if has_swarm:
        plan += [steps.CopyImages()]
        plan += [steps.JoinConsul()] if declaration.has_consul and "consul" not in parts else []
        plan += [steps.ResumeServices(expected=of_restart(survey, cut_off))]
    return [*plan, steps.SaveSettings()]
