"""Name the options with which `up` accepts machines that exceed their host."""

from collections.abc import Iterator
from contextlib import contextmanager

from provision.cluster.inventories.machines import SMALLER_HINT
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.request import default_managers
from provision.machines.capacity import Capacity, Size, either
from provision.machines.driver import DoesNotFit


@contextmanager
def hint_at_smaller_machines(declaration: Declaration, *, has_machines: bool) -> Iterator[None]:
    """Replace the hint of a driver, which does not know the options that set the sizes.

    Parameters:
        has_machines: whether the cluster has machines already. Fewer nodes would remove some.
    """
    try:
        yield
    except DoesNotFit as error:
        if error.capacity:
            hint = _hint(declaration, error.capacity, has_machines=has_machines)
            error.hint = hint or error.hint
        elif declaration.inventory_machines:
            error.hint = SMALLER_HINT
        raise


def _hint(declaration: Declaration, capacity: Capacity, *, has_machines: bool) -> str:
    """Return options that fit and the way to a larger host, or "" to keep the driver's hint."""
    nodes = [node for node in declaration.machines if not node.is_server]
    cpus = max(node.cpus for node in nodes)
    memory = max(node.memory for node in nodes)
    size = capacity.fitting(Size(len(nodes), cpus, memory))
    if size is None:
        return ""
    is_fewer = size.count < len(nodes)
    if is_fewer and has_machines:
        return ""
    if all(node.is_inventory_machine for node in nodes):
        # --cpus and --memory do not override an inventory.
        smaller = f"add `-e machine_memory={size.memory} -e machine_cpus={size.cpus:g}`"
        if is_fewer:
            smaller += f", and give `up` a `--limit PATTERN` that selects at most {size.count}"
    elif all(node.is_numbered for node in nodes):
        options = size.options
        if is_fewer and not declaration.servers:
            options += f" --managers {default_managers(size.count)}"
        smaller = f"run `up` again with `{options}`"
    else:
        return ""
    return either(smaller, capacity.how_to_enlarge(cpus, sum(node.memory for node in nodes)))
