"""Run a separate Consul agent on a node for a test."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class ConsulModules:
    """Run Consul's modules on a node.

    Parameters:
        run_module: the function that runs a module.
    """

    run_module: Callable[..., Any]
    node: Any
    token: str = ""

    def __call__(self, *args: Any, **keywords: Any) -> Any:
        return self.run_module(*args, **keywords)


def start(call, node, unit: str, port: int, options: str) -> None:
    """Start an agent whose API listens on ``port``. Its other ports are close to that one.

    Parameters:
        options: more command line options; ``-dev`` starts an agent that stores nothing.
    """
    ports = (
        f"http = {port} server = {port - 200} serf_lan = {port - 199} "
        "serf_wan = -1 dns = -1 grpc = -1"
    )
    command = (
        f"systemd-run -q --collect --unit={unit} consul agent -node {unit} "
        f"-bind 127.0.0.1 -data-dir /tmp/{unit} -hcl 'ports {{ {ports} }}' "
        f"-hcl 'disable_update_check = true' {options}"
    )
    result = call(node, "shell", cmd=f"rm -rf /tmp/{unit}; {command}")
    assert result["rc"] == 0, result


def stop(call, node, unit: str) -> None:
    call(node, "shell", cmd=f"systemctl stop {unit}; rm -rf /tmp/{unit}")
