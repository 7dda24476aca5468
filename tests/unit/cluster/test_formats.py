"""Stored formats: the files of every release open whole, and a new layout has a new number."""

import dataclasses
import io
import json
import shlex
import subprocess
import tarfile
from annotationlib import Format, get_annotations
from pathlib import Path
from typing import Any, get_args, get_type_hints

import pytest
import yaml

from provision.access.usage import RECORD, read_usage
from provision.cluster.cluster import ACL_SEED, GOSSIP_KEY, Cluster
from provision.cluster.commands.sharing import origin, sealed
from provision.cluster.commands.sharing.exporting import SECRETS, Bundle, export
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.credentials.grants import Grants
from provision.cluster.model.declaration import Declaration
from provision.cluster.project import project_file
from provision.cluster.swarm import backup
from provision.data.contents import FORMAT, Item, Part
from provision.errors import DataError, MachineError
from provision.machines import state
from provision.machines.store import ClusterStore
from provision.machines.vagrant.shape import ShapeFolder
from tests.stored import recordings
from tests.stored.recordings import (
    CLUSTER,
    DATA,
    FORMAT_1,
    FORMAT_1_EARLY,
    PASSPHRASE,
    RELEASES,
    state_id,
    unpack,
)

each_release = pytest.mark.parametrize("release", RELEASES, ids=state_id)
each_workspace = pytest.mark.parametrize("workspace", ["docker", "static", "vagrant", "imported"])


def contents(folder: Path) -> dict[str, str]:
    files = (file for file in folder.rglob("*") if file.is_file() and file.name != "lock")
    return {file.relative_to(folder).as_posix(): file.read_text() for file in files}


def assert_contains(new: Any, old: Any, path: str = "") -> None:
    """Assert that a document has every value of an older one."""
    if isinstance(old, dict):
        for key, value in old.items():
            assert key in new, f"{path}/{key} is lost"
            assert_contains(new[key], value, f"{path}/{key}")
    elif path.endswith(".yml"):
        assert_contains(yaml.safe_load(new), yaml.safe_load(old), f"{path}:")
    elif path.endswith("/ansible_ssh_common_args"):
        assert old in new, path
    elif path.endswith(("/declaration/nodes", "/declaration/plain_machines")):
        for new_node, old_node in zip(new, old, strict=True):
            assert_contains(new_node, old_node, f"{path}/{old_node['name']}")
    else:
        assert new == old, path


def assert_same_state(new: str, old: str) -> None:
    document = {**json.loads(new), "shape": json.loads(json.dumps(state.load(new).shape))}
    expected = {**json.loads(old), "version": state.VERSION}
    if expected.get("shape", {}).get("leaders") == [1]:  # An import has spelled out the default.
        expected["shape"]["leaders"] = []
    assert_contains(document, expected)


def save(root: Path) -> None:
    store = ClusterStore(root, CLUSTER)
    with store.lock(imported=True):
        stored = store.read()
        assert stored is not None
        Cluster.from_state(store, stored).save()


def layout(kind: Any) -> dict[str, str]:
    """Return the type of each field of a dataclass and of the dataclasses in it."""
    types: dict[str, str] = {}
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        hints, written = get_type_hints(kind), get_annotations(kind, format=Format.STRING)
        for field in dataclasses.fields(kind):
            types[f"{kind.__name__}.{field.name}"] = written[field.name]
            types |= layout(hints[field.name])
    for argument in get_args(kind):
        types |= layout(argument)
    return types


def layouts() -> dict[str, dict[str, str]]:
    """Return the layouts that this version writes, by the name and number of their format."""
    folder = layout(state.ClusterState) | layout(Declaration) | layout(origin.Origin)
    del folder["Declaration.has_consul"]  # It has a file of its own.
    bundle = {name: kind for name, kind in layout(Bundle).items() if name not in folder}
    return {
        f"state {state.VERSION}": folder,
        f"export {sealed.VERSION}": bundle | {"Bundle.state": f"state {state.VERSION}"},
        f"swarm backup {backup.FORMAT}": layout(backup.About),
        f"cluster backup {FORMAT}": layout(Part) | layout(Item),
    }


def test_a_changed_layout_has_a_new_number() -> None:
    known = json.loads((DATA.parent / "layouts.json").read_text())
    for name, fields in layouts().items():
        assert known.get(name) == fields, (
            f"this is not the layout of {name}. Give a changed format a new number and a "
            "migration, as docs/reference/formats.md says, and add to tests/stored/layouts.json:\n"
            + json.dumps(fields, indent=2)
        )


def test_the_recorded_releases_are_found() -> None:
    assert {FORMAT_1_EARLY, FORMAT_1} <= set(RELEASES)


@each_release
@each_workspace
def test_reading_a_state_changes_no_file(release: str, workspace: str, tmp_path: Path) -> None:
    folder = unpack(release, workspace, tmp_path)
    before = contents(folder)
    cluster = Cluster.open(tmp_path, CLUSTER)
    assert cluster.driver.name == workspace.replace("imported", "static")
    assert set(cluster.inventory().hosts) == set(cluster.targets())
    assert list(cluster.endpoints) == list(json.loads(before["state.json"])["machines"])
    assert len(cluster.nodes) == 1 or workspace == "vagrant"
    assert cluster.spec.public_key.startswith("ssh-ed25519 ")
    assert cluster.store.read_secrets().keys() == {ACL_SEED, GOSSIP_KEY}
    assert (origin.read(cluster.store) is not None) == (workspace == "imported")
    if cluster.driver.name == "static":
        for name, endpoint in cluster.endpoints.items():
            assert cluster.driver.endpoint(cluster.spec, name) == endpoint
    assert contents(folder) == before


@each_release
@each_workspace
def test_a_saved_state_keeps_every_value(release: str, workspace: str, tmp_path: Path) -> None:
    folder = unpack(release, workspace, tmp_path)
    before = contents(folder)
    save(tmp_path)
    after = contents(folder)
    assert_same_state(after["state.json"], before.pop("state.json"))
    assert set(before.pop("ssh_config").splitlines()[1:]) <= set(after["ssh_config"].splitlines())
    assert_contains(after, before)


@each_release
def test_labels_grants_and_settings_are_read(release: str, tmp_path: Path) -> None:
    unpack(release, "docker", tmp_path)
    cluster = Cluster.open(tmp_path, CLUSTER)
    assert cluster.declaration.node(f"{CLUSTER}-node-1").labels == {"disk": "ssd"}
    grants = Grants(cluster.store).all()
    assert [(grant.name, len(grant.ssh_keys), grant.revoked) for grant in grants] == [
        ("ann", 1, False),
        ("bob", 1, False),
    ]
    if release != FORMAT_1_EARLY:  # It has no provision.yaml.
        variables = project_file.stored_variables(cluster.store)
        assert variables["team"] == "blue"
        assert {"name": "backend", "attachable": True} in variables["swarm_networks"]
        inventory = cluster.inventory()
        assert_contains(inventory.variables(inventory.hosts[f"{CLUSTER}-node-1"]), variables)


@pytest.mark.parametrize("release", sorted({"0.7.0", *recordings.WITH_INVENTORY}), ids=state_id)
def test_the_machines_of_an_inventory_keep_every_value(release: str, tmp_path: Path) -> None:
    hosts = tmp_path / "hosts.ini"
    hosts.write_text(recordings.INVENTORY)
    moved = {str(recordings.ROOT / "hosts.ini"): str(hosts)}
    folder = unpack(release, "inventory", tmp_path, replacements=moved)
    before = contents(folder)
    cluster = Cluster.open(tmp_path, CLUSTER)
    (machine,) = cluster.declaration.inventory_machines
    assert (machine.host_name, machine.inventory_values["swarm_autolock"]) == ("web", "false")
    assert cluster.declaration.limit == "swarm_managers"
    assert cluster.declaration.machine_overrides["machine_memory"] == "1G"
    inventory = cluster.inventory()
    assert inventory.variables(inventory.hosts[machine.name])["swarm_task_history"] == 3
    save(tmp_path)
    assert_same_state(contents(folder)["state.json"], before["state.json"])


def test_the_machines_of_format_5_are_no_rehearsal(tmp_path: Path) -> None:
    folder = unpack("0.7.0", "inventory", tmp_path)
    before = (folder / "state.json").read_text()
    save(tmp_path)
    declaration = Cluster.open(tmp_path, CLUSTER).declaration
    assert (declaration.is_rehearsal, declaration.plain_machines) == (False, ())
    assert (folder / "backups" / "format-5" / "state.json").read_text() == before


@pytest.mark.parametrize(
    "release",
    [pytest.param("../format-6", id="format-6-early"), *recordings.WITH_REHEARSAL],
    ids=state_id,
)
def test_a_rehearsal_keeps_every_value(release: str, tmp_path: Path) -> None:
    folder = unpack(release, "rehearsal", tmp_path)
    before = contents(folder)
    cluster = Cluster.open(tmp_path, CLUSTER)
    assert (list(cluster.endpoints), list(cluster.plain_endpoints)) == (["web"], ["db"])
    assert cluster.declaration.rehearsed_inventory == str(recordings.ROOT / "servers.ini")
    assert (cluster.declaration.plain_memory, len(cluster.nodes)) == (1024, 1)
    save(tmp_path)
    assert_same_state(contents(folder)["state.json"], before["state.json"])


@pytest.mark.parametrize("release", sorted({"0.7.0", *recordings.WITH_USAGE}))
def test_a_usage_record_is_read_whole(release: str) -> None:
    (config,) = json.loads((DATA / release / recordings.USAGE).read_text())
    usage = read_usage([config])[recordings.STACK]
    assert usage.nodes == {"shop_metrics": [f"{CLUSTER}-node-1"]}
    assert usage.config_name == config["Spec"]["Name"]
    assert_contains(json.loads(usage.labels[RECORD]), json.loads(config["Spec"]["Labels"][RECORD]))


@each_release
def test_vagrants_settings_are_read(release: str, tmp_path: Path) -> None:
    unpack(release, "vagrant", tmp_path)
    cluster = Cluster.open(tmp_path, CLUSTER)
    assert cluster.driver.subnet(cluster.spec) == f"{recordings.NETWORK}0/24"
    folder = ShapeFolder(cluster.spec)
    folder.shape_file.write_text("{")
    with pytest.raises(DataError, match="damaged"):
        folder.read()


@each_release
def test_a_whole_export_restores_the_home(release: str, tmp_path: Path) -> None:
    text = (DATA / release / "whole.cluster").read_text()
    imported = import_cluster(tmp_path, text, PASSPHRASE, take_over=True)
    restored = contents(imported.cluster.store.directory)
    home = contents(unpack(release, "docker", tmp_path / "home"))
    assert imported.people == ["ann", "bob"]
    assert_same_state(restored["state.json"], home["state.json"].replace("/home/clu", "/clu"))
    keys = {
        path: text
        for path, text in home.items()
        if path.startswith(("id", "grants/", "tls/", "consul/", SECRETS))
    }
    assert_contains(imported.bundle.files, keys)
    # An import renews certificates that expire.
    lasting = ("id", "grants/", SECRETS)
    assert_contains(restored, {path: keys[path] for path in keys if path.startswith(lasting)})


@each_release
@pytest.mark.parametrize("person", ["ann", "bob"])
def test_a_persons_export_keeps_their_access(
    release: str, person: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    text = (DATA / release / f"{person}.cluster").read_text()
    imported = import_cluster(tmp_path, text, PASSPHRASE)
    files = contents(imported.cluster.store.directory)
    home = recordings.files(release, "docker")
    assert_contains(files, dict(imported.bundle.files))
    shared = (SECRETS, "known_hosts", "tls/ca.pem", "consul/key.pem")
    assert_contains(files, {path: home[path] for path in shared})
    personal = {text for path, text in home.items() if path.startswith(f"grants/{person}/")}
    assert {files["tls/cert.pem"], files["tls/key.pem"]} <= personal
    assert (files.get("id_ed25519") in personal) == (person == "ann")
    assert len(imported.bundle.ssh_keys) == (person == "bob")
    assert imported.bundle.origin.person == person


@pytest.mark.parametrize("release", RELEASES, ids=recordings.version_of)
def test_a_swarm_backup_is_complete(release: str) -> None:
    content = recordings.backup_content(release, "swarm.tar.gz")
    about = backup.describe(content)
    with tarfile.open(fileobj=io.BytesIO(content)) as archive:
        stored = json.load(archive.extractfile("backup.json") or io.BytesIO())
    assert stored.pop("format", 1) <= backup.FORMAT
    assert about == backup.About(**stored | {"nodes": (about.host,), "expires": about.expires})
    assert about.host == f"{CLUSTER}-node-1"


def test_a_backup_of_a_later_version_is_not_called_damaged() -> None:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        for name, data in (("backup.json", b'{"format": 99}'), ("new/file", b"")):
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            tar.addfile(entry, io.BytesIO(data))
    with pytest.raises(MachineError, match="later version: format 99"):
        backup.describe(archive.getvalue())


def test_an_export_does_not_migrate_a_state_of_format_1(tmp_path: Path) -> None:
    folder = unpack(FORMAT_1_EARLY, "docker", tmp_path)
    before = contents(folder)
    assert export(tmp_path, CLUSTER, PASSPHRASE).text.startswith(f"{sealed.MAGIC} {sealed.VERSION}")
    assert contents(folder) == before


def test_the_first_change_migrates_format_1_and_keeps_a_private_copy(tmp_path: Path) -> None:
    folder = unpack(FORMAT_1_EARLY, "static", tmp_path)
    before = contents(folder)
    store = ClusterStore(tmp_path, CLUSTER)
    with store.lock():
        store.write_file(folder / "any", "")
    assert_same_state(store.state_file.read_text(), before["state.json"])
    save(tmp_path)
    copy = folder / "backups" / "format-1"
    assert contents(copy) == {name: before[name] for name in ("state.json", "servers.json")}
    assert not [path for path in (copy, *copy.iterdir()) if path.stat().st_mode & 0o077]


@pytest.mark.parametrize("completed", range(3))
def test_an_interrupted_migration_is_repeated(
    completed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = unpack(FORMAT_1_EARLY, "static", tmp_path)
    before = contents(folder)
    replace, remaining = Path.replace, iter(range(completed))

    def interrupt(path: Path, target: Path) -> Path:
        if next(remaining, None) is None:
            raise KeyboardInterrupt
        return replace(path, target)

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(Path, "replace", interrupt)
        save(tmp_path)
    assert_contains(contents(folder), before)
    save(tmp_path)
    assert_same_state((folder / "state.json").read_text(), before["state.json"])
    assert (folder / "backups" / "format-1" / "state.json").read_text() == before["state.json"]


def test_migrations_run_in_order(monkeypatch: pytest.MonkeyPatch) -> None:
    def rename(document: dict[str, Any]) -> None:
        (record,) = document["machines"].values()
        document["cluster"] = f"ports {record['endpoint']['published']}"

    monkeypatch.setattr(state, "MIGRATIONS", {**state.MIGRATIONS, state.VERSION: rename})
    monkeypatch.setattr(state, "VERSION", state.VERSION + 1)
    assert (
        state.load(recordings.files(FORMAT_1_EARLY, "docker")["state.json"]).cluster == "ports {}"
    )


def test_nothing_is_written_beside_a_state_of_a_later_version(tmp_path: Path) -> None:
    folder = unpack(FORMAT_1_EARLY, "docker", tmp_path)
    (folder / "state.json").write_text(json.dumps({"version": state.VERSION + 1}))
    before = contents(folder)
    store = ClusterStore(tmp_path, CLUSTER)
    with pytest.raises(DataError, match="later version") as caught, store.lock():
        store.write_secrets({})
    assert "upgrade provision" in str(caught.value.hint)
    assert contents(folder) == before


@pytest.mark.parametrize(
    ("workspace", "name"),
    [("docker", "state.json"), ("imported", "state.json"), ("imported", "imported.json")],
)
def test_the_hint_for_a_damaged_file_repairs_the_cluster(
    workspace: str, name: str, tmp_path: Path
) -> None:
    folder = unpack(FORMAT_1, workspace, tmp_path / "with space")
    (folder / name).write_text("{")
    is_home = workspace == "docker"
    text = (DATA / FORMAT_1 / ("whole.cluster" if is_home else "ann.cluster")).read_text()
    with pytest.raises(DataError, match="damaged") as caught:
        import_cluster(folder.parents[1], text, PASSPHRASE, take_over=is_home)
    rename, command = str(caught.value.hint).split("`")[1:4:2]
    assert command == f"provision cluster import {'--take-over ' * is_home}FILE"
    subprocess.run(shlex.split(rename), check=True)
    assert (folder / "state.json.damaged").exists()
    import_cluster(folder.parents[1], text, PASSPHRASE, take_over=is_home)
    assert len(Cluster.open(folder.parents[1], CLUSTER).nodes) == 1
