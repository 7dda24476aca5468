"""Decide which services get a home. docs/reference/data-rules.md has the rules for users."""

from collections.abc import Collection

from provision.access.homes import DISPOSABLE, SETTING, SHARED, data_of, has_home, setting
from provision.agent.cluster.data import STACK_FOLDERS
from provision.docker_types import ServiceSpec, placement_of, replicas, service_labels
from provision.errors import UsageError
from provision.stacks.planning.known_data import KnownData
from provision.stacks.planning.volumes import kept_volumes
from provision.stacks.specs import STOPPED, is_within, overlapping, ports


def needs_home(spec: ServiceSpec) -> bool:
    """Return whether a new service gets a home. Raises UsageError for a misspelled setting."""
    value = setting(spec, SETTING)
    if value not in ("", DISPOSABLE, SHARED):
        raise UsageError(
            f"service {spec['Name']} has the label {SETTING} with the unknown value '{value}'",
            hint=f"write '{DISPOSABLE}' or '{SHARED}', or remove the label",
        )
    count = replicas(spec)
    if count is None:  # It is a global service or a job.
        return False
    data = data_of(spec)
    if count < 2:
        return bool(data)
    # Several replicas get a volume per node, but a folder of the project is created on only one.
    return _has_stack_folder(data)


def may_have_home(known: KnownData, spec: ServiceSpec) -> bool:
    """Return whether a service needs a home, or has more replicas for data in one place."""
    count = replicas(spec)
    data = data_of(spec)
    if count is None or not data:
        return False
    must_spread = count > 1 and bool(why_one_per_node(spec))
    if must_spread and _is_empty_everywhere(known, data):
        return False

    old = known.old_spec(spec)
    if old and _has_data_per_node(old, spec):
        # Several replicas that each have their node's data get no home by being scaled to 0.
        becomes_single = count == 1
        was_global_or_job = replicas(old) is None
        return needs_home(spec) and (
            becomes_single or was_global_or_job or _is_stopped_by_deployment(old)
        )
    if needs_home(spec):
        return True
    if kept_volumes(spec):  # A single replica has once got these in place of anonymous ones.
        return True
    return _has_data_in_one_place(known, spec)


def why_one_per_node(spec: ServiceSpec) -> str:
    """Return the setting that keeps a service's replicas from sharing one node, or ""."""
    count = replicas(spec) or 0
    limit = placement_of(spec).get("MaxReplicas")
    if limit and limit < count:
        return "max_replicas_per_node"
    if any(port["PublishMode"] == "host" for port in ports(spec)):
        return "a port in mode host"
    return ""


def _has_stack_folder(data: Collection[str]) -> bool:
    return any(is_within(source, STACK_FOLDERS) for source in data)


def _is_stopped_by_deployment(spec: ServiceSpec) -> bool:
    return STOPPED in service_labels(spec)


def _is_empty_everywhere(known: KnownData, data: Collection[str]) -> bool:
    """Return whether all nodes say that some volumes and absolute paths are empty."""
    if _has_stack_folder(data):
        return False
    for node, _ in known.snapshot.layout.entries:
        if node not in known.copies:  # A node that does not answer may hold anything.
            return False
    for node_copies in known.copies.values():
        for source in data:
            if source in node_copies and not node_copies[source].is_empty:
                return False
    return True


def _has_data_per_node(old: ServiceSpec, new: ServiceSpec) -> bool:
    """Return whether a service already mounts all its data, with no home and no single replica."""
    if has_home(old) or replicas(old) == 1:
        return False
    return data_of(new).keys() <= data_of(old).keys()


def _has_data_in_one_place(known: KnownData, spec: ServiceSpec) -> bool:
    """Return whether the data of a service with several replicas already belongs on one node."""
    if _shares_data_with_a_home(known, spec):
        return True
    old = known.old_spec(spec)
    if old:
        return _continues_with_its_data(known, old, spec)
    if why_one_per_node(spec):
        return False
    # The data may have belonged to another service of the stack, which is now removed.
    prefix = f"{known.snapshot.stack}_"
    homes = known.homes_of(list(data_of(spec)))
    return any(home.service.startswith(prefix) for home in homes)


def _shares_data_with_a_home(known: KnownData, spec: ServiceSpec) -> bool:
    """Return whether the home of this or another service of the stack has some of its data."""
    services = {spec["Name"], *known.snapshot.running, *known.planned_homes}
    homes = [*known.planned_homes.values(), *known.snapshot.layout.records.values()]
    homes_of_stack = [home for home in homes if home.service in services]
    return any(overlapping(data_of(spec), home.data) for home in homes_of_stack)


def _continues_with_its_data(known: KnownData, old: ServiceSpec, new: ServiceSpec) -> bool:
    """Return whether a running service has a home, or already has some of its new data at hand."""
    data = data_of(new)
    if has_home(old):
        return True
    if overlapping(data, data_of(old)):
        return True
    if replicas(old) != 1:
        return False
    last_node = known.snapshot.last_node(old["Name"])
    copies_on_last_node = known.copies.get(last_node, {})
    return any(source in copies_on_last_node for source in data)
