"""Link ``ssh_config`` and ``inventory.yml`` in ``.provision/clusters/NAME`` to a cluster's state.

Scripts use these paths in the current folder. Nothing else is linked, because programs that follow
links, such as `scp -r` and the module `copy`, would take the cluster's keys along with the project.
The links are a convenience, so no command fails if it cannot create or remove one.
"""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from provision.cluster.project.project_folders import linked_folders, record
from provision.cluster.project.workspace import links_folder
from provision.machines.places import INVENTORY, LINKS_MARKER, WORKSPACE, cluster_folder
from provision.machines.store import ClusterStore

_FILES = {
    ".gitignore": "# This folder may get private keys and tokens: never commit it.\n*\n",
    LINKS_MARKER: "This folder has links to clusters whose state is elsewhere.\n"
    "Remove this file to keep the state of new clusters here.\n",
}

_LINKS = ("ssh_config", INVENTORY)

_GUARD = Path("group_vars", "all.yml")
_GUARD_TEXT = """\
# Written by provision. Ansible does not find a cluster's variables beside a link to its inventory.
# These values stop provision's roles, which would otherwise turn off TLS and encryption.
docker_tls: &stop "{{ undef(hint='the variables are beside the target of the link inventory.yml;
  use -i $(realpath .provision/clusters/NAME/inventory.yml)') }}"
consul_secure: *stop
consul_gossip_key: *stop
"""


@contextmanager
def linked(store: ClusterStore) -> Iterator[None]:
    """Link to a locked cluster at the end of the block, if the block has written to it.

    The link is also useful after an error, to look at the nodes. A refused command creates none.
    A cluster without a project gets the current folder as its project, a new one at once.
    """
    if not store.state_file.exists():
        with suppress(OSError):
            record(store)
    try:
        yield
    finally:
        with suppress(OSError):
            if store.has_written and store.state_file.exists():
                record(store)
                if folder := links_folder(store.root):
                    _link(store, folder)


@contextmanager
def unlinked(store: ClusterStore) -> Iterator[None]:
    """Remove the links to a cluster at the end of the block if it no longer exists."""
    folders = linked_folders(store)
    try:
        yield
    finally:
        with suppress(OSError):  # The current folder may be gone.
            folders.append(Path.cwd() / WORKSPACE)
        for folder in () if store.directory.exists() else folders:
            with suppress(OSError):
                _unlink(store, folder)


def _link(store: ClusterStore, folder: Path) -> None:
    if not os.path.lexists(folder):
        _create(folder)
    clusters = folder / "clusters"
    is_own = folder.lstat().st_uid == os.geteuid() and (folder / LINKS_MARKER).exists()
    if not is_own or folder.is_symlink() or clusters.is_symlink():
        return
    clusters.mkdir(exist_ok=True, mode=0o755)
    directory = cluster_folder(folder, store.name)
    if os.path.lexists(directory) and not _has_only_links(directory):
        return
    (directory / _GUARD).parent.mkdir(parents=True, exist_ok=True, mode=0o755)
    (directory / _GUARD).write_text(_GUARD_TEXT, encoding="utf-8")
    for name in _LINKS:
        link, target = directory / name, store.directory / name
        if not (link.is_symlink() and link.readlink() == target):
            link.unlink(missing_ok=True)
            if target.exists():
                link.symlink_to(target)
    if folder not in linked_folders(store):
        store.links.touch(mode=0o600)
        with store.links.open("ab") as file:
            file.write(os.fsencode(folder) + b"\n")


def _has_only_links(directory: Path) -> bool:
    """Return whether everything in a cluster's folder was written by this module."""
    if directory.is_symlink() or not directory.is_dir():
        return False
    for path in directory.rglob("*"):
        if path.is_symlink():
            is_own = path.name in _LINKS and path.readlink().parts[-3:] == path.parts[-3:]
        else:
            is_own = path.relative_to(directory) in (_GUARD, _GUARD.parent)
        if not is_own:
            return False
    guard = directory / _GUARD
    # The file is incomplete if a command was killed.
    return not guard.exists() or _GUARD_TEXT.encode().startswith(guard.read_bytes())


def _create(folder: Path) -> None:
    """Create the folder in one step, because without its marker it would be a project."""
    temporary = Path(tempfile.mkdtemp(dir=folder.parent, prefix=f"{WORKSPACE}-"))
    try:
        for name, text in _FILES.items():
            (temporary / name).write_text(text, encoding="utf-8")
        temporary.chmod(0o755)  # Other users of the folder may archive it, as `docker build` does.
        temporary.rename(folder)
    finally:
        shutil.rmtree(temporary, ignore_errors=True)


def _unlink(store: ClusterStore, folder: Path) -> None:
    directory = cluster_folder(folder, store.name)
    if not _has_only_links(directory):
        return
    links = (directory / name for name in _LINKS)
    if any(link.is_symlink() and link.readlink().parent != store.directory for link in links):
        return  # They lead to another cluster of this name.
    shutil.rmtree(directory)
    (folder / "clusters").rmdir()  # This fails if there are other clusters.
    if {path.name for path in folder.iterdir()} == _FILES.keys():
        shutil.rmtree(folder.rename(tempfile.mkdtemp(dir=folder.parent, prefix=f"{WORKSPACE}-")))
