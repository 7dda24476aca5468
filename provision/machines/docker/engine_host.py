"""The machine on which the Docker Engine runs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.errors import MachineError
from provision.machines import capabilities, host_limits
from provision.machines.docker.engine import Engine, docker_errors

MODULES = Path("/lib/modules")

# In the Engine's PID namespace, process 1 has all capabilities that the Engine can grant. On the
# default network, Docker writes the host's own name servers into resolv.conf.
_SCRIPT = f"""
limit={host_limits.INOTIFY}
[ "$(cat $limit)" -ge {host_limits.INOTIFY_NEEDED} ] || echo {host_limits.INOTIFY_NEEDED} > $limit
grep CapBnd /proc/1/status
cat /etc/resolv.conf
"""


@dataclass(frozen=True, slots=True)
class EngineHost:
    """The properties of the Engine's host that affect nodes.

    Parameters:
        bounding_mask: Linux capabilities that the Engine can grant; None if unknown.
        nameservers: DNS servers for the nodes, instead of Docker's.
        modules: whether to mount the host's kernel modules.
    """

    bounding_mask: int | None
    nameservers: Sequence[str]
    modules: bool

    @classmethod
    def local(cls) -> EngineHost:
        """Describe this machine."""
        mask = capabilities.engine_bounding_mask()
        return cls(mask, host_limits.nameservers(), MODULES.is_dir())

    @classmethod
    def remote(cls, engine: Engine, image: str) -> EngineHost:
        """Use a temporary container to inspect a remote host and raise its inotify limit.

        Parameters:
            image: a node image that the Engine has.
        """
        try:
            output = _run_script(engine, image)
            mask = capabilities.bounding_mask(output)
            return cls(mask, host_limits.reachable(output), modules=True)
        except (MachineError, ValueError):
            return cls(None, (), modules=True)


def _run_script(engine: Engine, image: str) -> str:
    api = engine.client.api
    with docker_errors("examine the Engine's host"):
        config = api.create_host_config(pid_mode="host", userns_mode="host", auto_remove=True)
        config["ReadonlyPaths"] = []  # makes /proc/sys writable, for the inotify limit
        container = api.create_container(
            image, entrypoint=["sh", "-c", _SCRIPT], command=[], host_config=config
        )
        output = api.attach(container["Id"], stream=True, logs=False)
        api.start(container["Id"])
        return b"".join(output).decode(errors="replace")
