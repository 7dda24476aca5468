"""Facts that are kept from one run to the next (``fact_caching``).

https://docs.ansible.com/ansible/latest/plugins/cache.html
"""

import json
import logging
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol
from urllib.parse import quote

from provision import whole_file
lazy from provision.templating.plugin_values import without_marks
lazy from provision.templating.plugins import PLUGINS


class FactCache(Protocol):
    """Stores facts by host."""

    def read(self, host: str) -> dict[str, Any]:
        """Return the facts of a host, or an empty dictionary if they are expired or unreadable."""
        ...

    def write(self, host: str, facts: Mapping[str, Any]) -> None:
        """Replace the facts of a host. Log a warning if that fails."""
        ...

    def remove(self, host: str) -> None:
        """Forget the facts of a host."""
        ...


@dataclass(frozen=True, eq=False, repr=False)
class FactFiles:
    """Implements ``FactCache`` with one JSON file per host in a folder, as `jsonfile` does.

    Parameters:
        prefix: The prefix of all file names.
        timeout: The facts' maximum age in seconds, or None for no limit.
    """

    folder: Path
    prefix: str = ""
    timeout: float | None = 86400.0

    def read(self, host: str) -> dict[str, Any]:
        path = self._path(host)
        try:
            if self.timeout is not None and time.time() - path.stat().st_mtime > self.timeout:
                return {}
            facts = json.loads(path.read_text(encoding="utf-8"))
        except OSError, ValueError:
            return {}
        return facts if isinstance(facts, dict) else {}

    def write(self, host: str, facts: Mapping[str, Any]) -> None:
        try:
            self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
            whole_file.write(self._path(host), json.dumps(_plain_facts(facts)))
        except OSError as error:
            logging.getLogger(__name__).warning(
                "[WARNING]: cannot save the facts of %s in %s: %s", host, self.folder, error
            )

    def remove(self, host: str) -> None:
        with suppress(OSError):
            self._path(host).unlink()

    def _path(self, host: str) -> Path:
        return self.folder / f"{self.prefix}{quote(host, safe=':@ ')}"


class PluginCache:
    """Implements ``FactCache`` with a cache plugin of a collection, such as `redis`.

    The plugin reads its other settings itself.
    """

    def __init__(self, plugin: Any) -> None:
        self._plugin = plugin
        self._lock = threading.Lock()

    def read(self, host: str) -> dict[str, Any]:
        with self._lock, suppress(Exception):  # foreign code may raise anything
            facts = without_marks(self._plugin.get(host))
            return facts if isinstance(facts, dict) else {}
        return {}

    def write(self, host: str, facts: Mapping[str, Any]) -> None:
        try:
            with self._lock:
                self._plugin.set(host, _plain_facts(facts))
        except Exception as error:  # noqa: BLE001 - foreign code may raise anything
            logging.getLogger(__name__).warning(
                "[WARNING]: cannot save the facts of %s: %s", host, error
            )

    def remove(self, host: str) -> None:
        with self._lock, suppress(KeyError):
            self._plugin.delete(host)


def _plain_facts(facts: Mapping[str, Any]) -> Any:
    """Return facts as JSON data, without the keys from which ansible-core restores its own types.

    With these keys, a node could make Ansible treat its text as a template if the cache is shared.
    """

    def without_type_keys(mapping: dict[str, Any]) -> dict[str, Any]:
        return {key: value for key, value in mapping.items() if not key.startswith("__ansible_")}

    return json.loads(json.dumps(facts, default=str), object_hook=without_type_keys)


def find_plugin_cache(name: str) -> PluginCache | None:
    """Return the cache of a plugin. Warn and return None if the plugin cannot be used."""
    loader, reason = PLUGINS.loader("cache"), "it was not found"
    try:
        plugin = loader and loader.get(name)
    except Exception as error:  # noqa: BLE001 - foreign code may raise anything
        plugin, reason = None, str(error)
    if plugin:
        return PluginCache(plugin)
    logging.getLogger(__name__).warning(
        "[WARNING]: provision does not use the fact cache '%s': %s", name, reason
    )
    return None
