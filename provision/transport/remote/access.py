"""Give a worker the SSH keys, pinned host keys and ssh_config settings to reach a host."""

from __future__ import annotations

import dataclasses
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from provision.errors import ProvisionError
from provision.transport.remote.messages import HostAccess
from provision.transport.route import Hop, route
from provision.transport.target import Target


def read_access(target: Target) -> HostAccess:
    """Read the SSH settings and files that are needed to connect to a host.

    Raises:
        UsageError: an ssh_config or jump host is invalid.
    """
    files: dict[str, bytes] = {}
    hops = route(target)
    for path in (path for hop in hops for path in (*hop.key_files, *hop.known_hosts)):
        try:
            files[str(path.absolute())] = path.read_bytes()
        except OSError:
            continue  # The worker reports missing files.
    return HostAccess(target, hops, files)


@contextmanager
def with_access_files(access: HostAccess) -> Iterator[list[Hop]]:
    """Write the hops' files to a private temporary folder, and yield hops that use these copies.

    Error messages show the original paths on the controller.
    """
    with tempfile.TemporaryDirectory(prefix="provision-") as root:
        for name, content in access.files.items():
            path = Path(root + name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(mode=0o600)
            path.write_bytes(content)
        try:
            yield [_with_copied_files(hop, root) for hop in access.hops]
        except ProvisionError as error:
            error.message = error.message.replace(root, "")
            error.hint = error.hint.replace(root, "") if error.hint else None
            raise


def _with_copied_files(hop: Hop, root: str) -> Hop:
    """Return a hop that only uses copied files, not the worker's own files or ssh-agent."""

    def copies(paths: tuple[Path, ...]) -> tuple[Path, ...]:
        return tuple(Path(f"{root}{path.absolute()}") for path in paths)

    return dataclasses.replace(
        hop, key_files=copies(hop.key_files), known_hosts=copies(hop.known_hosts), use_agent=False
    )
