"""Add to a snapshot which images the nodes have, and which of them a registry has too."""

from contextlib import suppress
from dataclasses import replace

from provision.agent.docker.registries import full_name, registry_of
from provision.agent.task import ModuleFailed
from provision.cluster.connections.engines import engine_of
from provision.cluster.images.availability import Fault, Resolved, ask_registry
from provision.cluster.steps.operation import Operation
from provision.data.inventory.images import references
from provision.data.snapshot import DataSnapshot
from provision.errors import ProvisionError
from provision.stacks.image_lookup import read_images
from provision.stacks.snapshot import Image
from provision.stacks.specs import repository, short_name
from provision.threads import ThreadPool


def with_images(operation: Operation, snapshot: DataSnapshot) -> DataSnapshot:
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


def with_registries(operation: Operation, snapshot: DataSnapshot) -> DataSnapshot:
    """Ask the registries without a login, which may have expired when the backup is needed."""
    pulled = {
        name: holders
        for name, holders in snapshot.images.items()
        if holders and all(image.digest for image in holders.values())
    }
    answers: dict[str, Resolved] = {}

    def ask(question: str, node: str) -> Resolved:
        try:
            return ask_registry(engine_of(operation.cluster, node), question)
        except ProvisionError as error:
            return Resolved("", error.message, fault=Fault.NO_ANSWER)

    # Each request counts toward a rate limit. The answer for a tag also confirms its digest.
    for names in ([n for n in pulled if "@" not in n], [n for n in pulled if "@" in n]):
        nodes = {_question(n): next(iter(pulled[n])) for n in names if _question(n) not in answers}
        with ThreadPool(8) as pool:
            answers |= zip(nodes, pool.map(ask, nodes, nodes.values()), strict=True)
        answers |= {f"{repository(q)}@{a.digest}": a for q, a in answers.items() if a.digest}
    own_hosts = {"localhost", "127.0.0.1"}
    own_hosts |= {host for node in operation.cluster.nodes for host in (node.address, node.name)}
    registries = {}
    for name, holders in pulled.items():
        answer = answers[_question(name)]
        has_same = all(image.digest == answer.digest for image in holders.values())
        # A registry inside the cluster is lost with it, and returns under another address.
        is_inside = registry_of(name).rsplit(":", 1)[0] in own_hosts
        if answer.fault in (Fault.MISSING, Fault.NO_ANSWER):
            registries[name] = ""
        elif has_same and not is_inside:
            registries[name] = "public"
        else:
            registries[name] = "private"
    return replace(snapshot, registries=registries)


def _question(name: str) -> str:
    """Return the reference under which a node pulls an image. A digest outranks a tag."""
    digest = name.partition("@")[2]
    return f"{repository(name)}@{digest}" if digest else short_name(full_name(name))
