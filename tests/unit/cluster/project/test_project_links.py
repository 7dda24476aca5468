"""The links in ``.provision/clusters/NAME`` to a cluster whose state is in the user's folder."""

import errno
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.down import down
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.project.project_links import linked
from provision.cluster.project.workspace import (
    pending_handlers_file,
    user_folder,
    workspace,
    workspaces,
)
from provision.errors import MachineError, UsageError
from provision.inventory import load_inventory
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore
from tests.stored.recordings import CLUSTER, DATA, PASSPHRASE
from tests.unit.cluster.static_cluster import static_cluster

LINK = Path(".provision/clusters/lab")
GUARD = LINK / "group_vars/all.yml"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to an empty folder, as a user without clusters."""
    (tmp_path / "fresh").mkdir()
    monkeypatch.chdir(tmp_path / "fresh")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.delenv("PROVISION_DIR", raising=False)
    # Without a state, `down` would look for this machine's own containers.
    monkeypatch.setattr("provision.machines.docker.driver.DockerDriver.check", lambda _: [])
    monkeypatch.setattr("provision.machines.docker.driver.DockerDriver.machines", lambda *_: [])
    monkeypatch.setattr("provision.machines.docker.driver.DockerDriver.cleanup", lambda *_: None)
    return tmp_path / "fresh"


def save(root: Path, name: str) -> ClusterStore:
    return static_cluster(root, {f"{name}-node-1": Endpoint("192.0.2.1", "root")}, name=name).store


def create(name: str = "lab") -> ClusterStore:
    store = save(workspace(name), name)
    with store.lock(), linked(store):
        store.write_file(store.directory / "any", "")
    return store


def remove(name: str = "lab") -> None:
    """Run `down`, which contacts no machine of an imported cluster."""
    ClusterStore(workspace(name), name).imported.write_text("{}")
    down(workspace(name), name)


def test_the_clusters_files_are_available_in_the_folder() -> None:
    store = create()
    assert store.root == user_folder()
    for name in ("ssh_config", "inventory.yml"):
        assert (LINK / name).samefile(store.directory / name)
    inventory = load_inventory([str(LINK / "inventory.yml")])
    variables = inventory.variables(inventory.match("all")[0])
    assert variables["consul_gossip_key"] == store.read_secrets()["consul_gossip_key"]
    assert pending_handlers_file([str(LINK / "inventory.yml")]) == store.pending_handlers


def test_an_import_creates_the_link() -> None:
    import_cluster(workspace(), (DATA / "ba4b41a" / "ann.cluster").read_text(), PASSPHRASE)
    assert (LINK.with_name(CLUSTER) / "ssh_config").is_file()


def test_a_failed_command_links_only_to_a_cluster_that_it_has_changed(folder: Path) -> None:
    store = save(workspace(), "lab")
    with pytest.raises(UsageError), store.lock(), linked(store):
        raise UsageError("bad input")
    assert not list(folder.iterdir())
    with pytest.raises(MachineError), store.lock(), linked(store):
        store.ensure_keypair()
        raise MachineError("a playbook failed")
    assert (LINK / "ssh_config").is_file()


def test_the_folder_does_not_become_a_project(folder: Path) -> None:
    create()
    # An earlier release remembers every `.provision` in which it runs.
    (user_folder() / "projects").write_text(f"{folder}/.provision\n")
    assert workspace() == workspace("lab") == workspace("new") == user_folder()
    assert workspaces() == [user_folder()]
    assert create("new").root == user_folder()
    assert sorted(path.name for path in LINK.parent.iterdir()) == ["lab", "new"]


def test_a_cluster_that_an_earlier_release_adds_is_found_beside_the_linked_ones(
    folder: Path,
) -> None:
    store = create()
    save(folder / ".provision", "older")
    assert workspace("older") == folder / ".provision"
    assert [ClusterStore.names(root) for root in workspaces()] == [["lab"], ["older"]]
    assert Cluster.open(workspace("lab"), "lab").store.directory == store.directory
    remove()
    assert [path.name for path in LINK.parent.iterdir()] == ["older"]


def test_a_project_and_its_subfolders_get_no_links(folder: Path) -> None:
    save(user_folder(), "lab")
    (folder.parent / ".provision").mkdir(mode=0o700)
    assert create().root == user_folder()
    assert create("own").root == folder.parent / ".provision"
    assert not list(folder.iterdir())
    assert not os.path.lexists(folder.parent / LINK)


def test_there_is_no_link_with_a_configured_state_folder(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PROVISION_DIR", str(user_folder()))
    create()
    assert not list(folder.iterdir())


def test_a_read_only_folder_is_no_error(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(**arguments: object) -> str:  # Permissions do not stop root.
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(tempfile, "mkdtemp", refuse)
    assert create().inventory.exists()
    assert not list(folder.iterdir())


@pytest.mark.parametrize("path", [".provision", LINK, LINK / "inventory.yml", GUARD], ids=str)
def test_files_of_the_user_are_neither_replaced_nor_removed(path: Path) -> None:
    if path != ".provision":
        create("other")
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text("mine")
    create()
    remove()
    assert Path(path).read_text() == "mine"


def test_a_link_of_the_user_is_neither_replaced_nor_removed(tmp_path: Path) -> None:
    create("other")
    LINK.symlink_to(tmp_path / "mine")
    create()
    remove()
    assert LINK.readlink() == tmp_path / "mine"


def test_down_removes_the_clusters_links_in_all_folders(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create()
    create("other")
    (folder / "below").mkdir()
    monkeypatch.chdir(folder / "below")
    create()
    assert LINK.is_dir()
    monkeypatch.chdir(folder.parent)
    remove()
    assert not list((folder / "below").iterdir())
    assert [path.name for path in (folder / LINK.parent).iterdir()] == ["other"]


def test_a_declined_down_keeps_the_link() -> None:
    def decline(question: str) -> None:
        raise UsageError("declined")

    create().imported.write_text("{}")
    with pytest.raises(UsageError, match="declined"):
        down(workspace(), "lab", accept=decline)
    assert LINK.is_dir()


def test_a_dangling_link_is_ignored_and_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create()
    shutil.rmtree(user_folder())
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "moved"))
    assert workspaces() == [user_folder()]
    assert create().ssh_config == (LINK / "ssh_config").resolve()


def test_git_ignores_the_links() -> None:
    create()
    subprocess.run("git init -q && git add -A", shell=True, check=True)
    assert not subprocess.check_output(["git", "status", "--porcelain"])


def test_a_copy_that_follows_links_has_no_secret_and_no_cluster(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = create()
    copy = shutil.copytree(folder, folder.with_name("copy"), symlinks=False)
    text = "".join(path.read_text() for path in copy.rglob("*") if path.is_file())
    assert "lab-node-1" in text
    for secret in ("PRIVATE KEY", *store.read_secrets().values()):
        assert secret not in text
    monkeypatch.chdir(copy)
    assert workspace("lab") == user_folder()


def test_the_cluster_is_out_of_reach_of_the_folder(monkeypatch: pytest.MonkeyPatch) -> None:
    store = create()
    monkeypatch.setenv("PROVISION_DIR", ".provision")
    down(workspace("lab"), "lab")
    subprocess.run(["rm", "-rf", f"{LINK}/"], check=True)
    assert store.state_file.exists()
    assert store.ssh_config.exists()


def test_without_its_marker_the_folder_keeps_new_clusters(folder: Path) -> None:
    create()
    (folder / ".provision/links-only").unlink()
    assert workspace("new") == folder / ".provision"
    assert workspace("lab") == user_folder()
