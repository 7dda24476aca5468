"""Tell the images that nodes have pulled from the builds that were pushed or loaded there.

The section "Images" of docs/reference/compose.md has the rules for users. A method that needs the
registry adds a question to the plan, so callers use it only where its result matters.
"""

from collections.abc import Mapping

from provision.cluster.images.availability import Fault, Resolved
from provision.cluster.placement.rules import allowed
from provision.docker_types import ServiceSpec
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import AskRegistry, Image
from provision.stacks.specs import repository


class StoredImages:
    """The images on the nodes, and what their registries say about them."""

    def __init__(self, plan: StackPlan) -> None:
        self._plan = plan
        self._snapshot = plan.snapshot

    def by_node(self, name: str) -> Mapping[str, Image]:
        """Return the image that each node has under a name or an ID."""
        return self._snapshot.images.get(name, {})

    def contents(self, name: str) -> set[str]:
        """Return the different contents that the nodes have under a name or an ID."""
        return {image.content for image in self.by_node(name).values()}

    def is_everywhere(self, spec: ServiceSpec, name: str) -> bool:
        """Return whether all nodes that answer and may run a service have an image."""
        permitted = allowed(self._snapshot.layout, spec)
        answering = [node for node in permitted if node in self._snapshot.engines]
        return all(node in self.by_node(name) for node in answering)

    def is_trusted(self, spec: ServiceSpec, name: str) -> bool:
        """Return whether the nodes' image counts. A worker must not choose what others run."""
        is_on_manager = any(node in self.by_node(name) for node in self._snapshot.managers)
        return is_on_manager or self.is_everywhere(spec, name)

    def pulled_digest(self, spec: ServiceSpec, name: str) -> str:
        """Return the registry's digest of the nodes' image if they agree and it counts, or ""."""
        digests = {image.digest for image in self.by_node(name).values()}
        if len(digests) == 1 and self.is_trusted(spec, name):
            return digests.pop()
        return ""

    def ask_registry(self, name: str) -> Resolved:
        """Return the registry's answer about a name, or an empty one while the question is open."""
        return self._plan.ask(AskRegistry(name)) or Resolved()

    def why_not_pulled(self, name: str, node: str, image: Image) -> Fault | None:
        """Return why a node's image does not count as pulled, or None if it does."""
        if not image.digest:
            return Fault.MISSING
        if node not in self._snapshot.containerd:
            return None
        # The containerd store gives a digest to every image, so only the registry can confirm it.
        fault = self.ask_registry(f"{repository(name)}@{image.digest}").fault
        if fault is Fault.RATE_LIMIT:  # A limit ends by itself, while a build's tag would stay.
            return None
        return fault

    def is_local(self, name: str) -> bool:
        """Return whether some node has an image under a name that does not count as pulled."""
        return bool(self._faults(name))

    def why_origin_is_unknown(self, name: str) -> Fault | None:
        """Return the registry's fault if nothing else makes an image count as local."""
        faults = self._faults(name)
        if not faults or Fault.MISSING in faults:
            return None
        return faults[0]

    def _faults(self, name: str) -> list[Fault]:
        """Return ``why_not_pulled`` for each node whose image does not count as pulled."""
        faults = []
        for node, image in self.by_node(name).items():
            fault = self.why_not_pulled(name, node, image)
            if fault:
                faults.append(fault)
        return faults
