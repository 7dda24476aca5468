"""Save a container node as an image of its files and a volume with copies of its volumes."""

import contextlib
from collections.abc import Iterator, Mapping, Sequence

lazy from docker.errors import NotFound
lazy from docker.models.containers import Container

from provision.errors import MachineError
from provision.machines.docker import boot, volumes
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.labels import CLUSTER, COPYING, machine_name
from provision.machines.docker.node import VOLUMES, volume_names
from provision.machines.driver import ClusterSpec, SavedDisks
from provision.threads import ThreadPool

REPOSITORY = "provision-snapshot"
FIRST_IMAGE = "provision.snapshot.first-image"
"""The label with the image from which a restored machine was once created."""

_SNAPSHOT = "provision.snapshot"
_OWNER = "provision.snapshot.owner"

# Docker empties these three files in each new container, and shows its own ones from outside.
_ETC = "/var/lib/provision/saved-etc"
_SAVE_ETC = f"mkdir -p {_ETC} && cd /etc && cp -af hosts hostname resolv.conf {_ETC}/; true"
_DISCARD_ETC = f"rm -rf {_ETC}"
_RESTORE_ETC = f"[ ! -d {_ETC} ] || cp -a --remove-destination {_ETC}/* /etc/; {_DISCARD_ETC}"


def image_of(saved: SavedDisks, machine: str) -> str:
    return f"{REPOSITORY}:{saved.identity}-{machine}"


def _volume_of(saved: SavedDisks, machine: str) -> str:
    return f"{REPOSITORY}-{saved.identity}-{machine}"


def save(
    engine: Engine, cluster: ClusterSpec, containers: Sequence[Container], saved: SavedDisks
) -> None:
    """Copy nodes while all of them are paused. Raises MachineError."""
    labels = {_SNAPSHOT: saved.identity, _OWNER: cluster.identity}

    def save_one(container: Container) -> None:
        name = machine_name(container)
        first_image = container.labels.get(FIRST_IMAGE, container.attrs["Config"]["Image"])
        with docker_errors(f"save {name}", name), engine.for_images() as client:
            client.api.commit(
                str(container.id),
                REPOSITORY,
                image_of(saved, name).partition(":")[2],
                pause=False,
                conf={"Labels": {**labels, FIRST_IMAGE: first_image}},
            )
            client.volumes.create(_volume_of(saved, name), labels=labels)
        _copy(engine, str(container.name), name, saved, "cp -a /node/. /saved/")

    with _paused(engine, containers), ThreadPool(min(len(containers), 8)) as pool:
        list(pool.map(save_one, containers))


def check(engine: Engine, names: Sequence[str], saved: SavedDisks) -> None:
    """Raise MachineError if an image or a volume of the snapshot has been removed."""
    for name in names:
        with docker_errors(f"look for the saved disk of {name}", name):
            try:
                engine.client.images.get(image_of(saved, name))
                engine.client.volumes.get(_volume_of(saved, name))
            except NotFound:
                raise MachineError(
                    f"the Docker Engine has lost the saved disk of {name}",
                    host=name,
                    hint="remove this snapshot; `docker system prune` deletes the images and "
                    "volumes of snapshots",
                ) from None


def fill_volumes(engine: Engine, cluster: ClusterSpec, machine: str, saved: SavedDisks) -> None:
    """Copy the saved files into the empty volumes of a machine that does not exist yet."""
    _copy(engine, cluster.instance_name(machine), machine, saved, "cp -a /saved/. /node/")


def finish_restore(engine: Engine, cluster: ClusterSpec, machine: str) -> None:
    """Put back the files that Docker has emptied. Newer node images do that before they boot."""
    boot.execute(engine, cluster.instance_name(machine), ["sh", "-c", _RESTORE_ETC])


def remove(engine: Engine, saved: SavedDisks) -> None:
    """Remove a snapshot. The files that a restored machine still uses go with that machine."""
    of_snapshot = {"label": f"{_SNAPSHOT}={saved.identity}"}
    with docker_errors("remove the snapshot's disks"):
        for volume in engine.client.volumes.list(filters=of_snapshot):
            volumes.remove_volume(engine, volume)
        for image in engine.client.images.list(f"{REPOSITORY}:{saved.identity}-*"):
            for tag in image.tags:
                engine.client.images.remove(tag, force=True)


def remove_unused_images(engine: Engine, cluster: ClusterSpec) -> None:
    """Remove the images of removed snapshots that no machine uses any more."""
    if cluster.identity:
        with docker_errors(f"remove the unused snapshots of {cluster.name}"):
            of_cluster = {"label": f"{_OWNER}={cluster.identity}", "dangling": True}
            if engine.client.api.images(filters=of_cluster, quiet=True):
                engine.client.images.prune(of_cluster)


@contextlib.contextmanager
def _paused(engine: Engine, containers: Sequence[Container]) -> Iterator[None]:
    """Pause the running containers. Those that a killed command has paused go on afterward too."""

    def resume(container: Container) -> None:
        with docker_errors(f"resume {machine_name(container)}"):
            container.reload()
            if container.status == "paused":
                container.unpause()
                boot.execute(engine, str(container.name), ["sh", "-c", _DISCARD_ETC])

    with contextlib.ExitStack() as stack:
        running = [node for node in containers if node.status in ("running", "paused")]
        for container in running:
            resume(container)
            boot.execute(engine, str(container.name), ["sh", "-c", _SAVE_ETC])
        for container in running:
            stack.callback(resume, container)
            with docker_errors(f"pause {machine_name(container)}"):
                container.pause()
        yield


def _copy(engine: Engine, instance: str, machine: str, saved: SavedDisks, script: str) -> None:
    """Run a script in a container that has a node's volumes and their copies."""
    mounts: Mapping[str, str] = dict(zip(volume_names(instance), VOLUMES, strict=True))
    with docker_errors(f"copy the volumes of {machine}", machine), engine.for_images() as client:
        container = client.containers.create(
            image_of(saved, machine),
            entrypoint=["sh", "-ec", script],
            volumes=[
                f"{_volume_of(saved, machine)}:/saved",
                *(f"{volume}:/node/{folder}" for volume, folder in mounts.items()),
            ],
            labels={CLUSTER: "", COPYING: saved.identity},  # The image has the node's labels.
            network_mode="none",
            userns_mode="host",
            cap_add=["SYS_ADMIN"],  # Docker's layers have attributes in the namespace "trusted".
        )
        try:
            container.start()
            if container.wait()["StatusCode"]:
                reason = container.logs(tail=3).decode(errors="replace").strip()
                raise MachineError(f"cannot copy the volumes of {machine}: {reason}", host=machine)
        finally:
            container.remove(force=True, v=True)
