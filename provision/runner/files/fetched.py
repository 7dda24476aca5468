"""Tell the files that rehearsals have fetched from those that may come from real hosts."""

from dataclasses import dataclass
from pathlib import Path

from provision.agent.guard.fetch_records import record_name
from provision.errors import TaskFailed


@dataclass(frozen=True, slots=True)
class FetchedFiles:
    """The files that rehearsals have fetched, as one empty file per path and content.

    Parameters:
        folder: The folder for these records. It does not have to exist.
    """

    folder: Path

    def claim(self, file: Path, content: bytes) -> None:
        """Record a file before it is written, so that a killed run can be repeated.

        Raises:
            TaskFailed: The file has a content that no rehearsal has fetched.
            OSError: The file cannot be read, or the record cannot be written.
        """
        previous = file.read_bytes() if file.is_file() else b""
        if previous and not self._record(file, previous).exists():
            raise TaskFailed(
                f"a rehearsal does not replace {file}, because that file may come from a real host",
                hint="move the file away, or begin dest with "
                "`{{ 'rehearsal/' if cluster_is_created | default(false) else '' }}`; set "
                "PROVISION_OVERWRITE=1 if no real host has these machines' names",
            )
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._record(file, content).touch(mode=0o600)

    def _record(self, file: Path, content: bytes) -> Path:
        return self.folder / record_name(str(file), content)
