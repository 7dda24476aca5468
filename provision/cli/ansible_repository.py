"""Find the inventory and the main playbook of an existing repository, without running anything."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from provision.cluster.inventories.names import ROLE_GROUPS
from provision.errors import DataError, UsageError
from provision.invocation.ansible_cfg import read_settings
from provision.located import load_yaml

_EXTENSIONS = ("", ".ini", ".yml", ".yaml")
_INVENTORIES = ("inventory", "inventories", "hosts", "environments", "envs")
_ENVIRONMENTS = ("production", "prod", "live", "staging", "stage")
_FOLDERS = (Path(), Path("ansible"))
_PLAYBOOKS = ("site", "main", "all", "playbook", "provision", "setup", "server", "deploy")
_PLAY_KEYS = {"hosts", "import_playbook", "ansible.builtin.import_playbook"}
_ROLE_GROUP = re.compile(rf"^\s*\[?({'|'.join(ROLE_GROUPS)})[]:]".encode(), re.MULTILINE)


def find_inventory() -> Path | None:
    """Return the inventory that the project's ansible.cfg names, or else one in a usual place."""
    return next(filter(_has_hosts, (*_configured(), *_usual_inventories())), None)


def is_configured(inventory: Path) -> bool:
    """Return whether commands find an inventory without -i."""
    return [*_configured()] == [inventory]


def has_role_groups(inventory: Path) -> bool:
    """Return whether an inventory's text has one of the four groups of a cluster."""
    return any(_ROLE_GROUP.search(file.read_bytes()) for file in _host_files(inventory))


def find_playbook() -> Path | None:
    """Return the playbook with the most usual name, or else with the most imports or plays."""
    folders = [folder / name for folder in _FOLDERS for name in ("", "playbooks")]
    files = [file for folder in folders for file in sorted(folder.glob("*.y*ml"))]
    plays = {file: count for file in files if (count := _count_plays(file))}
    usual = (file for name in _PLAYBOOKS for file in plays if file.stem == name)

    def size(file: Path) -> tuple[int, int]:
        return file.read_bytes().count(b"import_playbook:"), plays[file]

    return next(usual, None) or max(plays, key=size, default=None)


def _configured() -> Iterator[Path]:
    """Yield the inventories in the project's own ansible.cfg, which a CI job will have too."""
    if not Path("ansible.cfg").is_file():
        return
    try:
        sources = read_settings({}, warn=False).get("inventory", ())
    except UsageError:  # The commands that need the file report its mistakes.
        return
    for source in sources:
        path = Path(os.path.normpath(source))
        if path.is_relative_to(Path.cwd()):
            yield path.relative_to(Path.cwd())


def _usual_inventories() -> Iterator[Path]:
    for folder in _FOLDERS:
        for path in _named(folder, _INVENTORIES):
            yield from _named(path, _ENVIRONMENTS)
            yield path
            yield from sorted(path.glob("*/"))
        for path in _named(folder, _ENVIRONMENTS):
            # Other tools have such names too, as in production.yml for Compose.
            if path.is_dir():
                yield from [path] if any(_named(path, ("hosts", "inventory"))) else ()
            elif path.suffix in ("", ".ini"):
                yield path


def _named(folder: Path, stems: tuple[str, ...]) -> Iterator[Path]:
    paths = (folder / f"{stem}{extension}" for stem in stems for extension in _EXTENSIONS)
    return (path for path in paths if path.exists())


def _has_hosts(inventory: Path) -> bool:
    return any(not _count_plays(file) for file in _host_files(inventory))


def _host_files(inventory: Path) -> list[Path]:
    paths = sorted(inventory.glob("[!.]*")) if inventory.is_dir() else [inventory]
    return [
        path
        for path in paths
        if path.is_file() and (path == inventory or path.suffix in (*_EXTENSIONS, ".py", ".json"))
    ]


def _count_plays(file: Path) -> int:
    with suppress(DataError):
        if isinstance(plays := load_yaml(file), list):
            return sum(isinstance(play, dict) and bool(_PLAY_KEYS & play.keys()) for play in plays)
    return 0
