"""Unpack a git revision beside the user's checkout, whose files, index and refs stay untouched."""

import hashlib
import os
import re
import shutil
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from provision import processes
from provision.errors import UsageError
from provision.inventory import substitutes

_NOT_INPUT = re.compile(
    r"(.*/)?(\.provision|\.?venv|\.\w+_cache|__pycache__|node_modules|reports|.*\.(log|retry))/?"
)
"""Ignored files that a run writes, or that no playbook reads."""
_MOST_IGNORED_FILES, _MOST_NEIGHBORS = 20_000, 1000


@dataclass(frozen=True, slots=True)
class Revision:
    """A commit of the repository around the current folder.

    Parameters:
        name: as the user wrote it.
        root: the top of the working tree.
    """

    name: str
    commit: str
    root: Path

    @classmethod
    def find(cls, name: str) -> Revision:
        """Return a revision. Raises UsageError if there is no repository or no such commit."""
        root = _git(Path(), "rev-parse", "--show-toplevel", hint="run the command in a checkout")
        hint = "name a branch, tag or commit; in CI, fetch it first, as with `fetch-depth: 0`"
        try:
            arguments = ("rev-parse", "--verify", "--end-of-options", f"{name}^{{commit}}")
            commit = _git(Path(), *arguments)
        except UsageError:
            raise UsageError(f"the repository has no revision {name!r}", hint=hint) from None
        return cls(name, commit.strip(), Path(root.removesuffix("\n")))

    def unpack(self, target: Path) -> None:
        """Write the commit's files, and link the ignored ones, such as a vault's password.

        Parameters:
            target: has the name of the checkout. Its parent folder is replaced.
        """
        shutil.rmtree(target.parent, ignore_errors=True)
        _unpack(self.root, self.commit, target)
        with suppress(OSError):  # A setting such as roles_path may begin with `..`.
            for neighbor in islice(self.root.parent.iterdir(), _MOST_NEIGHBORS):
                if neighbor != self.root:
                    target.with_name(neighbor.name).symlink_to(neighbor)
        for name in self._shared():
            link = target / name
            if not os.path.lexists(link) and link.parent.resolve().is_relative_to(target.resolve()):
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(self.root / name)

    def fingerprint(self, more: Sequence[Path]) -> str:
        """Return a text that differs if the files of ``unpack`` or some other files differ."""
        digest = hashlib.sha256(_git(self.root, "rev-parse", f"{self.commit}^{{tree}}").encode())
        paths = _files([*(self.root / name for name in self._shared()), *more])
        for path in islice(paths, _MOST_IGNORED_FILES):
            status = path.stat()
            digest.update(os.fsencode(f"{path} {status.st_size} {status.st_mtime_ns}\0"))
        return digest.hexdigest()

    def _shared(self) -> list[str]:
        """Return the files of the checkout that the commit needs too."""
        return [*self._ignored(), *self._newer_substitutes()]

    def _newer_substitutes(self) -> list[str]:
        """Return those that the commit lacks. Without them, it would need the vault's password."""
        pattern = f":(glob)**/{substitutes.FILE}"
        options = ("-z", "--cached", "--others", "--exclude-standard")
        names = set(_git(self.root, "ls-files", *options, "--", pattern).split("\0")) - {""}
        return sorted(
            name
            for name in names
            if (self.root / name).is_file()
            and not _git(self.root, "ls-tree", self.commit, "--", name)
        )

    def _ignored(self) -> list[str]:
        options = ("-z", "--others", "--ignored", "--exclude-standard", "--directory")
        names = _git(self.root, "ls-files", *options).split("\0")
        return [name.rstrip("/") for name in names if name and not _NOT_INPUT.fullmatch(name)]


def _unpack(repository: Path, commit: str, target: Path) -> None:
    """Check a commit out with its own index. `git archive` would omit files with export-ignore."""
    target.mkdir(parents=True, exist_ok=True)
    index = target.with_name(f"{target.name}.index")
    _git(repository, "read-tree", "--no-sparse-checkout", commit, index=index)
    _git(repository, "checkout-index", "--all", f"--prefix={target}/", index=index)
    entries = _git(repository, "ls-files", "-z", "--stage", index=index).split("\0")
    index.unlink()
    for entry in (entry for entry in entries if entry.startswith("160000 ")):
        description, name = entry.split("\t", 1)
        if (repository / name / ".git").exists():  # Otherwise, the working tree lacks it too.
            _unpack(repository / name, description.split()[1], target / name)


def _files(paths: Sequence[Path]) -> Iterator[Path]:
    for path in paths:
        if path.is_file():
            yield path
        for folder, subfolders, names in os.walk(path):
            subfolders[:] = sorted(name for name in subfolders if not _NOT_INPUT.fullmatch(name))
            yield from filter(Path.is_file, (Path(folder, name) for name in sorted(names)))


def _git(folder: Path, *arguments: str, index: Path | None = None, hint: str = "") -> str:
    environment = {**os.environ, "GIT_OPTIONAL_LOCKS": "0"}
    if index:
        environment["GIT_INDEX_FILE"] = str(index)
    try:
        result = processes.run(
            ["git", *arguments], cwd=folder, env=environment, capture_output=True
        )
    except FileNotFoundError:
        raise UsageError(
            "--since needs git, which is not on the PATH", hint="install git"
        ) from None
    if result.returncode:
        reason = result.stderr.decode(errors="replace").strip()
        raise UsageError(f"`git {arguments[0]}` failed: {reason}", hint=hint or None)
    return os.fsdecode(result.stdout)
