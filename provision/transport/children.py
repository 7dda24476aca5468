"""Start ssh processes in the background.

They cannot prompt on the terminal, and Ctrl-C does not break a connection that the cleanup needs.
"""

from collections.abc import Sequence
from typing import Any

from provision import processes
from provision.processes import Child, private_path, stop

__all__ = ["Child", "private_path", "start", "stop"]


def start(argv: Sequence[str], **streams: Any) -> Child:
    """Start a program. The caller must pass it to ``stop``. Raises OSError."""
    streams.setdefault("stdin", processes.INHERIT)
    return processes.start(argv, mode="background", **streams)
