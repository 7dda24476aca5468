"""Change the limits of a node's container while it exists."""

import math
from collections.abc import Mapping
from typing import Any

lazy from docker.errors import APIError
lazy from docker.models.containers import Container

from provision.errors import UsageError
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.node import MIB
from provision.machines.driver import MachineSpec, require_memory

_READ_CGROUP = (
    "cd /sys/fs/cgroup && if [ -e memory.current ]; then cat memory.current memory.stat; "
    "else cat memory/memory.usage_in_bytes memory/memory.stat; fi"
)


def used_memory(statistics: Mapping[str, Any]) -> int:
    """Return the MiB that a container uses, without the page cache, which the kernel can reclaim.

    Parameters:
        statistics: ``memory_stats`` of the Engine's ``GET /containers/ID/stats``.
    """
    counters = statistics.get("stats") or {}
    cache = sum(  # With cgroup v1, only the totals include the cgroups of systemd's units.
        counters.get(f"total_{name}", counters.get(name, 0))
        for name in ("active_file", "inactive_file")
    )
    return math.ceil(max(int(statistics.get("usage", 0) - cache), 0) / MIB)


def require_room(container: Container, spec: MachineSpec) -> None:
    """Raise UsageError if a lower memory limit would kill processes of a node."""
    limit = container.attrs["HostConfig"]["Memory"]
    if container.status not in ("running", "paused") or 0 < limit <= spec.memory * MIB:
        return
    with docker_errors(f"read the memory usage of {spec.name}", spec.name):
        statistics: Any = container.stats(stream=False, one_shot=True)
        memory = statistics.get("memory_stats") or _read_cgroup(container)
    if not memory.get("usage"):
        raise UsageError(
            f"a lower memory limit could kill processes of {spec.name}, because neither Docker nor "
            "the node reports how much memory it uses",
            hint=f"run `provision machine stop {spec.name}` first",
        )
    require_memory(spec, used_memory(memory))


def _read_cgroup(container: Container) -> dict[str, Any]:
    """Return ``memory_stats`` as the node sees them. On some kernels, the Engine has none."""
    if container.status != "running":
        return {}
    result: Any = container.exec_run(["sh", "-c", _READ_CGROUP])
    try:
        usage, *lines = result.output.decode().splitlines()
        return {"usage": int(usage), "stats": {k: int(v) for k, v in map(str.split, lines)}}
    except ValueError:
        return {}


def update(engine: Engine, container: Container, spec: MachineSpec) -> None:
    """Set the limits of a container, which need not run."""
    api = engine.client.api
    limits = {
        "Memory": spec.memory * MIB,
        "MemorySwap": spec.memory * MIB,
        "NanoCpus": round(spec.cpus * 1_000_000_000),
    }
    # The SDK's ``update_container`` cannot set NanoCpus.
    url = f"{api.base_url}/v{api.api_version}/containers/{container.id}/update"
    with docker_errors(f"resize {spec.name}", spec.name):
        response = api.post(url, json=limits, timeout=api.timeout)
        if not response.ok:
            raise APIError(response.reason, response, explanation=response.text.strip())
