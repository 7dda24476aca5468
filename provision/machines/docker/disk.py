"""Read the files of a container node without starting it."""

import io
import tarfile
from pathlib import PurePosixPath

lazy from docker.errors import NotFound
lazy from docker.models.containers import Container

from provision.errors import MachineError
from provision.machines.docker.engine import docker_errors

MAX_BYTES = 64 * 1024 * 1024
"""The size of the largest folder that can be listed. The Engine sends it with all its files."""


class ContainerDisk:
    """Implement ``agent.cluster.survey.stored.Disk`` with the archives of the host's Engine."""

    def __init__(self, container: Container) -> None:
        self._container = container

    def read(self, path: str) -> bytes:
        with self._archive(path) as archive:
            member = archive.next()
            file = archive.extractfile(member) if member and member.isfile() else None
            return file.read() if file else b""

    def names(self, path: str) -> list[str]:
        with self._archive(path) as archive:
            paths = [PurePosixPath(name).parts for name in archive.getnames()]
        return [parts[1] for parts in paths if len(parts) == 2]

    def _archive(self, path: str) -> tarfile.TarFile:
        """Return an archive of a file or folder. It is empty if the path does not exist."""
        content = io.BytesIO()
        try:
            with docker_errors(f"read {path}"):
                try:
                    chunks, _ = self._container.get_archive(path)
                except NotFound:
                    chunks = iter([bytes(tarfile.RECORDSIZE)])
                for chunk in chunks:
                    if content.write(chunk) and content.tell() > MAX_BYTES:
                        raise OSError(f"{path} is too large to be listed")
            content.seek(0)
            return tarfile.open(fileobj=content, mode="r:")
        except (MachineError, tarfile.TarError) as error:
            raise OSError(str(error)) from error
