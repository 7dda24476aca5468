"""Refuse a request of `up` that would harm the surveyed nodes. This reaches no node."""

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import without_consul
from provision.cluster.commands.up.snapshot import UpSnapshot
from provision.cluster.nodes import resize
from provision.cluster.survey import host_names, owner
from provision.cluster.survey.look import SECTIONS
from provision.cluster.survey.model import Survey


def refuse(cluster: Cluster, survey: Survey, *, install: bool = True) -> None:
    """Raise an error if the surveyed nodes must not become, or stay, part of the cluster."""
    owner.refuse(cluster, survey)
    if not install:
        return
    host_names.refuse(cluster, survey)
    for section in SECTIONS.values():
        if section is not owner:
            section.refuse(cluster, survey)


def refuse_small_machines(snapshot: UpSnapshot) -> None:
    """Raise UsageError if what runs on a VM could not start again with the declared size."""
    declared, survey = snapshot.declared, snapshot.survey
    if declared.present is None:
        return
    for machine in resize.restarting(declared.cluster, snapshot.machines, declared.options):
        if machine.name not in survey.nodes:
            continue
        spec = declared.cluster.declaration.node(machine.name).spec()
        resize.refuse_too_few_cpus(spec, survey)
        used = snapshot.used_memory.get(machine.name)
        if isinstance(used, Exception):
            raise used
        if used is not None:
            resize.refuse_too_little_memory(spec, survey, used)


def refuse_abandoned_consul(snapshot: UpSnapshot) -> None:
    """Raise UsageError if the cluster would cease to manage Consul agents that may still run."""
    agents = snapshot.consul_agents
    if isinstance(agents, Exception):
        raise agents
    if agents is not None:
        without_consul.require_stopped(snapshot.declared.cluster.name, agents)
