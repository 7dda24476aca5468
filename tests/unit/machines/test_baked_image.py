"""List node images, and remove unused ones."""

from types import SimpleNamespace
from typing import Any

from docker.errors import ImageNotFound

from provision.machines.baked_image import BASE, KEPT_IMAGES, node_images, remove_unused


class FakeEngine:
    """An Engine with the given images and containers. None marks a just-removed image."""

    def __init__(self, images: dict[str, Any], containers: list[dict[str, Any]]) -> None:
        self._images = images
        self.removed: list[str] = []
        api = SimpleNamespace(
            images=lambda filters: [{"Id": identity} for identity in images],
            containers=lambda all: containers,
        )
        store = SimpleNamespace(get=self._get, remove=self.removed.append)
        self.client = SimpleNamespace(api=api, images=store)

    def _get(self, identity: str) -> Any:
        if self._images[identity] is None:
            raise ImageNotFound("no such image")
        return self._images[identity]


def image(identity: str, *names: str, tagged: str = "", base: str = "provision-node:x") -> Any:
    labels = {BASE: base} if base else {}
    return SimpleNamespace(
        id=identity,
        short_id=f"sha256:{identity}",
        tags=list(names),
        labels=labels,
        attrs={"Size": 1, "Created": "2026", "Metadata": {"LastTagTime": tagged}},
    )


def test_images_and_containers_that_are_being_removed_are_ignored() -> None:
    containers: list[dict[str, Any]] = [
        {"ImageID": "kept", "Names": ["/n1"]},
        {"ImageID": "kept", "Names": None},
        {"ImageID": "kept", "Names": []},
    ]
    engine: Any = FakeEngine({"removed": None, "kept": image("kept", "a:1")}, containers)
    (node_image,) = node_images(engine)
    assert (node_image.id, node_image.machines) == ("kept", ["n1"])


def test_only_the_most_recently_used_baked_images_are_kept() -> None:
    images = {
        str(number): image(str(number), f"provision-baked:{number}", tagged=f"2026-01-{number:02}")
        for number in range(1, KEPT_IMAGES + 4)
    }
    images["replaced"] = image("replaced", tagged="2026-02-01")
    images["named by its user"] = image("named by its user", "mine:1", tagged="2025-01-01")
    images["plain"] = image("plain", "provision-node:x", tagged="2025-01-01", base="")
    engine: Any = FakeEngine(images, [{"ImageID": "1", "Names": ["/n1"]}])
    remove_unused(engine)
    assert sorted(engine.removed) == ["provision-baked:2", "provision-baked:3", "sha256:replaced"]
