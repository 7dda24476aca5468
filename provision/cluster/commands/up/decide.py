"""Decide from a snapshot what `up` changes, or refuse the request. This reaches no node."""

from dataclasses import replace

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan, refusals
from provision.cluster.commands.up.changes import UpPlan, compare
from provision.cluster.commands.up.differences import of_recreated_machines, with_differences
from provision.cluster.commands.up.notes import notes
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.snapshot import UpSnapshot
from provision.cluster.nodes import resize
from provision.cluster.survey import addresses, host_names, owner, swarm
from provision.machines.driver import MachineSpec


def decide(snapshot: UpSnapshot) -> UpProposal:
    """Return the changes that lead to the declared cluster. The snapshot stays as it is.

    Raises:
        UsageError: the request would do harm. Of several refusals, the first one here wins.
    """
    declared, survey = snapshot.declared, snapshot.survey
    present, install = declared.present, declared.request.install
    stored_endpoints = declared.cluster.endpoints

    # Existing servers keep their host names, their swarm and their addresses.
    preview = snapshot.preview()
    host_names.adapt(preview, survey, present)
    swarm.adapt(preview, survey, declared.options)
    owner.refuse(preview, survey)  # The addresses of another cluster's node do not matter.
    chosen_addresses = addresses.assign(preview, survey, stored_endpoints, install=install)

    refusals.refuse(preview, survey, install=install)
    inventory_plan.refuse(present, preview, survey)
    refusals.refuse_small_machines(snapshot)
    refusals.refuse_abandoned_consul(snapshot)

    # A new server gets its endpoint only when a step adopts it.
    cluster = replace(declared.cluster, declaration=preview.declaration)
    plan = replace(_changes_of_machines(snapshot, cluster), addresses=chosen_addresses)
    resizes = resize.differences(cluster, snapshot.machines, declared.options) if present else []
    plan = with_differences(
        plan,
        cluster,
        preview,
        present,
        survey,
        request=declared.options,
        resizes=resizes,
        install=install,
    )
    plan = replace(
        plan,
        warnings=[*plan.warnings, *declared.warnings],
        notes=notes(
            cluster,
            present,
            declared.request.project,
            declared.rehearsal,
            names_absent=declared.request.names_absent,
        ),
        rehearsal=declared.rehearsal,
        new_servers=snapshot.new_servers,
    )
    specs = [_completed(spec, snapshot, preview) for spec in cluster.declaration.specs()]
    return UpProposal(plan, survey, cluster, present, declared.choice, specs, snapshot.failures)


def _changes_of_machines(snapshot: UpSnapshot, cluster: Cluster) -> UpPlan:
    """Return the changes of machines and roles, and what lost machines have held."""
    present = snapshot.declared.present
    if present is None:
        return compare(None, cluster.declaration, {})
    states = {machine.name: machine.state for machine in snapshot.machines}
    plan = compare(snapshot.old_declaration, cluster.declaration, states)
    created = plan.nodes("create")
    losses = of_recreated_machines(present, snapshot.surviving_disks, snapshot.survey, created)
    return replace(plan, effects=list(losses))


def _completed(spec: MachineSpec, snapshot: UpSnapshot, preview: Cluster) -> MachineSpec:
    """Return a server's description with the host key and addresses that its driver stores."""
    options = dict(snapshot.new_servers.pinned(spec).options)
    endpoint = preview.endpoints.get(spec.name)
    if endpoint is not None and preview.declaration.node(spec.name).is_server:
        options["cluster-address"] = endpoint.cluster_address
        options["listen-address"] = endpoint.listen_address
    return replace(spec, options=options)
