"""Stop and start Docker and Consul on a node, without regard to tasks or quorums.

All functions raise NoAnswer.
"""

from provision.access.view import ClusterView, Node

UNITS = {"docker": ("docker.socket", "docker.service"), "consul": ("consul",)}
"""The systemd units of each program. A request to Docker's socket would start the Engine again."""


def stop(view: ClusterView, node: Node, program: str) -> None:
    view.output(node, "systemctl", "stop", *UNITS[program], action=f"stop {program.title()}")


def start(view: ClusterView, node: Node, program: str) -> None:
    """Begin to start a program. It may not be ready until the other members have started."""
    units = UNITS[program]
    # Docker's unit allows only three starts per minute, and reset-failed clears that count.
    view.run(node, "systemctl", "reset-failed", *units)
    view.output(node, "systemctl", "start", "--no-block", *units, action=f"start {program.title()}")


def restart(view: ClusterView, node: Node, program: str) -> None:
    """Restart a program, and wait until it is ready."""
    view.output(node, "systemctl", "restart", program, action=f"restart {program.title()}")
