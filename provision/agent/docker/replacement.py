"""Replace a container so that a failure leaves the old one.

The new container is created under a temporary name while the old one runs. The old one is then
stopped and renamed, and is removed only after the new one has taken its name and has started.
"""

from __future__ import annotations

from typing import Any, Callable, Dict, Mapping, Optional

from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.task import ModuleFailed

Inspection = Mapping[str, Any]


class Replacement:
    """The replacement of one container.

    Parameters:
        remove: removes the old container.
    """

    def __init__(self, engine: Engine, name: str, remove: Callable[[Inspection], None]) -> None:
        self._engine = engine
        self._remove = remove
        self._name = name.lstrip("/")
        self._new_name = self._name + ".provision-new"
        self._old_name = self._name + ".provision-old"

    def replace(
        self, old: Inspection, create: Callable[[str], None], stop: Callable[[], None], start: bool
    ) -> None:
        """Replace a container, or restore it and raise ModuleFailed.

        Parameters:
            create: creates the new container with the given name.
            stop: stops the old container. With auto_remove, it waits until that is removed.
            start: start the new container.
        """
        try:
            create(self._new_name)
            stop()
            if self._find(old["Id"]):
                self._rename(old["Id"], self._old_name)
            self._rename(self._new_name, self._name)
            if start:
                self._engine.post(f"/containers/{segment(self._name)}/start")
        except ModuleFailed as failure:
            outcome = self._restore(old)
            raise ModuleFailed(
                f"cannot recreate container {self._name}: {failure.message}; {outcome}"
            ) from None
        if self._find(old["Id"]):
            self._remove(old)

    def is_unfinished(self) -> bool:
        """Return whether an interrupted replacement has left a container."""
        return bool(self._find(self._new_name) or self._find(self._old_name))

    def clean_up(self) -> None:
        """Undo an unfinished replacement, or complete it if the new container has started."""
        self._discard(self._new_name)
        old = self._find(self._old_name)
        if old is None:
            return
        self._discard(self._name)
        if self._find(self._name):
            self._remove(old)
        else:
            self._rename(old["Id"], self._name)

    def _restore(self, old: Inspection) -> str:
        try:
            self.clean_up()
            current = self._find(old["Id"])
            if current is None:
                return "the old container is gone, because it had auto_remove"
            if old["State"]["Running"] and not current["State"]["Running"]:
                self._engine.post(f"/containers/{old['Id']}/start")
                if old["State"].get("Paused"):
                    self._engine.post(f"/containers/{old['Id']}/pause")
                return "the old container was started again"
        except ModuleFailed as failure:
            return f"the old container {old['Id'][:12]} was not restored: {failure.message}"
        return "the old container is unchanged"

    def _discard(self, name: str) -> None:
        """Remove a container if it has never run, so that it cannot contain data."""
        container = self._find(name)
        if container and container["State"]["Status"] == "created":
            try:
                self._engine.delete(f"/containers/{container['Id']}", {"v": True})
            except EngineError as error:
                # With auto_remove, the Engine itself removes a container that fails to start.
                if error.status != 404:
                    raise

    def _find(self, name: str) -> Optional[Dict[str, Any]]:
        container: Optional[Dict[str, Any]] = self._engine.find(f"/containers/{segment(name)}/json")
        # The Engine also matches the beginning of an ID.
        return container if container and name in (container["Name"][1:], container["Id"]) else None

    def _rename(self, container: str, name: str) -> None:
        self._engine.post(f"/containers/{segment(container)}/rename", query={"name": name})
