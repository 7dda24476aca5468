"""Test which containers, volumes and networks a cluster owns on a real Docker Engine."""

import dataclasses
from pathlib import Path
from typing import Any

import docker
import pytest

from provision.cluster.commands.down import down
from provision.cluster.up import up
from provision.errors import UsageError
from provision.machines.docker.node import volume_names
from provision.machines.driver import MachineSpec, MachineState
from provision.machines.store import ClusterStore

pytestmark = pytest.mark.node


def ignore_progress(_machine: str, _line: str) -> None:
    pass


def test_cleanup_removes_volumes_without_a_container(
    fresh_lab: Any, engine: docker.DockerClient
) -> None:
    first, second = fresh_lab.grow(2)
    label: dict[str, Any] = {"label": f"provision.cluster={fresh_lab.store.name}"}
    engine.containers.get(first.name).remove(force=True)
    fresh_lab.driver.cleanup(fresh_lab.cluster)
    remaining = {volume.name for volume in engine.volumes.list(filters=label)}
    assert remaining == set(volume_names(second.name)), (
        "only the volumes of the remaining machine are kept"
    )
    engine.containers.get(second.name).remove(force=True)
    fresh_lab.driver.cleanup(fresh_lab.cluster)
    assert engine.volumes.list(filters=label) == []
    assert engine.networks.list(filters=label) == []


def test_commands_refuse_a_cluster_of_the_same_name_in_another_workspace(
    fresh_lab: Any, engine: docker.DockerClient, tmp_path: Path
) -> None:
    store = fresh_lab.store
    cluster = dataclasses.replace(fresh_lab.cluster, identity=store.ensure_identity())
    spec = fresh_lab.spec(1, memory=512)
    driver = fresh_lab.driver
    driver.prepare(cluster, [spec], ignore_progress)
    driver.create(cluster, spec, ignore_progress)
    other_workspace = tmp_path / "other" / ".provision"
    other_store = ClusterStore(other_workspace, store.name)
    other_cluster = dataclasses.replace(
        cluster, directory=other_store.directory, identity="another"
    )
    for command in (
        lambda: driver.machines(other_cluster),
        lambda: driver.prepare(other_cluster, [spec], ignore_progress),
        lambda: driver.prepare(
            other_cluster, [MachineSpec("elsewhere-1", 9, memory=512)], ignore_progress
        ),
        lambda: driver.destroy(other_cluster, spec.name),
        lambda: driver.cleanup(other_cluster),
        lambda: driver.subnet(other_cluster),
        lambda: down(other_workspace, store.name),
        lambda: up(other_workspace, store.name, {"nodes": 1}, driver="docker", install=False),
    ):
        with pytest.raises(UsageError, match=f"another workspace: {cluster.workspace}"):
            command()
    assert not other_workspace.exists(), "a refused command left files"
    (machine,) = driver.machines(cluster)
    assert machine.state is MachineState.RUNNING


@pytest.mark.parametrize("lost", ["state", "directory"])
def test_down_finds_a_cluster_by_its_labels_when_the_state_is_lost(
    fresh_lab: Any, engine: docker.DockerClient, lost: str
) -> None:
    store = fresh_lab.store
    cluster = dataclasses.replace(fresh_lab.cluster, identity=store.ensure_identity())
    spec = fresh_lab.spec(1, memory=512)
    fresh_lab.driver.prepare(cluster, [spec], ignore_progress)
    fresh_lab.driver.create(cluster, spec, ignore_progress)
    if lost == "directory":
        store.remove()
    assert down(cluster.workspace, store.name) == [spec.name]
    label: dict[str, Any] = {"label": f"provision.cluster={store.name}"}
    assert engine.containers.list(all=True, filters=label) == []
    assert engine.volumes.list(filters=label) == []
    assert engine.networks.list(filters=label) == []
    assert not store.directory.exists()
    with pytest.raises(UsageError, match="there is no cluster"):
        down(cluster.workspace, store.name)
    assert not store.directory.exists()


@pytest.mark.long
def test_a_machine_of_an_inventory_leaves_a_container_of_its_name_alone(
    fresh_lab: Any, engine: docker.DockerClient, request: pytest.FixtureRequest
) -> None:
    driver, store = fresh_lab.driver, fresh_lab.store
    name = f"{store.name}_Web.example.com"
    spec = MachineSpec(name, 101, 1, 512, host_name="web")
    cluster = dataclasses.replace(fresh_lab.cluster, shared_names=frozenset({name}))
    driver.prepare(cluster, [spec], ignore_progress)
    reported = set()
    endpoint = driver.create(cluster, spec, lambda machine, _line: reported.add(machine))
    assert reported - {""} == {name}
    container = engine.containers.get(f"{store.name}.{name}")
    assert container.exec_run("hostname").output == b"web\n"
    assert set(volume_names(container.name)) <= {m.get("Name") for m in container.attrs["Mounts"]}
    foreign = engine.containers.create(container.image, name=name)
    request.addfinalizer(lambda: foreign.remove(v=True))

    for known in (cluster, fresh_lab.cluster):  # The second has forgotten the prefix.
        driver.check_prepare(known, [spec])
        assert driver.create(known, spec, ignore_progress) == endpoint
        assert driver.endpoint(known, name) == endpoint
        assert driver.has_disk(known, name)
        assert driver.logs(known, name)
    (discovered,) = driver.discover(store.name)[1]
    assert dataclasses.replace(discovered, image=None) == spec
    assert driver.shared_names(store.name) == {name}

    driver.destroy(fresh_lab.cluster, name)
    assert driver.machines(cluster) == []
    assert not driver.has_disk(cluster, name)
    foreign.reload()
