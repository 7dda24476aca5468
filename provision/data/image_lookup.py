"""Add to a snapshot which images the nodes have, and which of them a registry has too."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from provision.agent.docker.registries import registry_of
from provision.agent.task import ModuleFailed
from provision.cluster.connections.engines import engine_of
from provision.cluster.operation import Operation
from provision.data.inventory.images import references
from provision.data.snapshot import Snapshot
from provision.errors import ProvisionError
from provision.stacks.image_lookup import DENIED, REGISTRY_TIMEOUT, read_images
from provision.stacks.snapshot import Image
from provision.stacks.specs import repository
from provision.threads import ThreadPool


def with_images(operation: Operation, snapshot: Snapshot) -> Snapshot:
    """Add the images of all services and releases."""
    wanted = references(snapshot)

    def read(node: str) -> dict[str, Image] | None:
        with suppress(ProvisionError, ModuleFailed):
            engine = engine_of(operation.cluster, node)
            with engine.keep_alive():
                return read_images(engine, wanted)
        return None

    nodes = list(snapshot.copies) if wanted else []
    with ThreadPool(16) as pool:
        answers = dict(zip(nodes, pool.map(read, nodes), strict=True))
    images = {i: {n: own[i] for n, own in answers.items() if own and i in own} for i in wanted}
    copies = {n: own for n, own in snapshot.copies.items() if answers.get(n, {}) is not None}
    return replace(snapshot, images=images, copies=copies)


def with_registries(operation: Operation, snapshot: Snapshot) -> Snapshot:
    """Ask the registries without a login, which may have expired when the backup is needed."""
    own = {
        "localhost",
        "127.0.0.1",
        *(t for n in operation.cluster.nodes for t in (n.address, n.name)),
    }

    def ask(name: str) -> tuple[str, str]:
        node, image = next(iter(snapshot.images[name].items()))
        try:
            engine = engine_of(operation.cluster, node).waiting(REGISTRY_TIMEOUT)
            engine.get(f"/distribution/{repository(name)}@{image.digest}/json")
            if "@" not in name:
                engine.get(f"/distribution/{name}/json")
        except (ProvisionError, ModuleFailed) as error:
            return name, "private" if DENIED.search(error.message) else ""
        # A registry inside the cluster is lost with it, and returns under another address.
        return name, "private" if registry_of(name).rsplit(":", 1)[0] in own else "public"

    pulled = [n for n, i in snapshot.images.items() if i and all(x.digest for x in i.values())]
    with ThreadPool(8) as pool:
        return replace(snapshot, registries=dict(pool.map(ask, pulled)))
