"""All modules and actions that playbooks can use."""

import functools

from provision.agent.catalog import all_specs, resolve
from provision.agent.catalog import spec as module_spec
from provision.agent.spec import Spec
from provision.playbook.catalog import Catalog
from provision.runner.actions.registry import ACTIONS, load_action


class LazyCatalog(Catalog):
    """Imports a module when a playbook first names it.

    Importing all of them would take a sixth of the time of a small playbook.
    """

    def __init__(self) -> None:
        super().__init__(())
        self._complete = False
        self._requested_names: set[str] = set()

    def own(self, name: str) -> Spec | None:
        if name not in self._requested_names:
            self._import(name)  # harmless if two threads do it at the same time
            self._requested_names.add(name)
        return super().own(name)

    def names(self) -> list[str]:
        self._import_all()
        return super().names()

    def suggest(self, name: str) -> str | None:
        self._import_all()
        return super().suggest(name)

    def _import(self, name: str) -> None:
        short_name = name.rpartition(".")[2]
        if self._complete:
            return
        if short_name in ACTIONS:
            self.add(load_action(short_name).spec)
        elif (module := resolve(name)) is not None:
            self.add(module_spec(module))

    def _import_all(self) -> None:
        if not self._complete:
            for spec in all_specs().values():
                self.add(spec)
            for name in sorted(ACTIONS):
                self.add(load_action(name).spec)
            self._complete = True


@functools.cache
def catalog() -> Catalog:
    """Return the catalog. An action takes precedence over the module of the same name."""
    return LazyCatalog()
