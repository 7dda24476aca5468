"""Hide secrets in all events of a run, from the moment at which they are known.

Since ansible-core 2.22, a module returns the values of its ``no_log`` parameters unchanged. They
stay usable in registered results and facts, so any later task on any host may show them.
"""

import sys
import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from provision.located import LocatedStr
from provision.runner import private_values
from provision.runner.events import Event, TaskStarted
from provision.runner.masking import HIDDEN, all_text, hide_text, hide_with, hide_words
from provision.runner.private_values import PrivateValues, spellings
from provision.runner.secret_reads import SecretSources
from provision.templating.reads import Reads

WITHHELD_DIFF = "the diff is hidden, because the task uses a value from a vault or another secret"

_FIELDS = (
    "label",
    "message",
    "name",
    "path",
    "pattern",
    "play",
    "result",
    "source",
    "stats",
    "text",
)
"""The fields of events that can contain values of variables."""
_ATTRIBUTES = frozenset(("atime", "group", "mode", "mtime", "owner", "path", "src", "state"))


class RunSecrets:
    """The values of vaults and prompts, and the secrets that modules and plugins have reported.

    Parameters:
        hides_private_values: False shows the values of vaults and prompts.
    """

    def __init__(self, *, hides_private_values: bool = True) -> None:
        self.sources = SecretSources()
        self._hides_private_values = hides_private_values
        self._reported: tuple[str, ...] = ()
        self._lock = threading.Lock()

    def add(self, secrets: Iterable[str]) -> None:
        """Hide these values from now on."""
        texts = {text for secret in secrets for text in spellings(secret)}
        with self._lock:
            self._reported = tuple(texts.union(self._reported))

    def add_parameters(self, secrets: Iterable[str]) -> None:
        """Hide a module's secret parameters in later tasks too, unless they are ordinary words."""
        if self._hides_private_values:
            texts = {text for secret in secrets for text in spellings(secret)}
            with self._lock:
                distinctive = set(filter(private_values.is_distinctive, texts))
                self._reported = tuple(distinctive.union(self._reported))

    def hide(self, value: Any) -> Any:
        """Return a value without secrets, at any depth."""
        found = self._found_in(value, self._private_values())
        return value if found is None else found.hide(value)

    def mask(self, text: str, placeholder: str) -> str:
        """Return text with a placeholder for each secret, whether or not the output hides it."""
        found = self._found_in(text, private_values.known())
        if found is None:
            return text
        # Asterisks that the text already has are no secrets.
        parts = (found.hide(part).replace(HIDDEN, placeholder) for part in text.split(HIDDEN))
        return HIDDEN.join(parts)

    def hide_in(self, event: Event) -> Event:
        """Return an event without secrets."""
        known = self._private_values()
        if not self._may_have_secrets(known):
            return event
        fields = {name: getattr(event, name) for name in _FIELDS if hasattr(event, name)}
        task = event.task if isinstance(event, TaskStarted) else None
        of_task = [task.args, task.loop and task.loop.items] if task else []
        written_names = [name for name in fields if _is_as_written(event, name)]
        if "name" in fields.keys() - written_names or (task and "path" not in written_names):
            # No task's reads include those of a title.
            known = known._replace(passwords=(*known.passwords, *known.words))
        found = self._found_in([*fields.values(), *of_task], known)
        if found is None:
            return event
        changes: dict[str, Any] = {
            name: found.hide_texts(value) if name in written_names else found.hide(value)
            for name, value in fields.items()
        }
        if task is not None:
            loop = task.loop and task.loop._replace(items=found.hide(task.loop.items))
            changes["task"] = replace(task, args=found.hide(task.args), loop=loop)
        return replace(event, **changes)

    def hide_for_task(self, value: Any, reads: Reads) -> Any:
        """Return a task's result or text without what is secret because the task has read it."""
        known = self._private_values()
        if known is private_values.NONE:
            return value
        value = self._without_secret_diffs(value, reads, known)
        text = all_text(value) if known.words else ""
        words = [word for word in known.words if word in text]
        if not words or not self.sources.are_in(reads):
            return value
        # A longer secret can contain such a word, and would not be recognized afterwards.
        found = self._found_in(value, known._replace(passwords=(*known.passwords, *words)))
        return value if found is None else found.hide(value)

    def _without_secret_diffs(self, value: Any, reads: Reads, known: PrivateValues) -> Any:
        """Return a value with a notice for each diff that may have a secret, at any depth.

        Hiding only the secret would not be enough, because the other side has the previous one.
        """
        if isinstance(value, list):
            return [self._without_secret_diffs(part, reads, known) for part in value]
        if not isinstance(value, dict):
            return value
        shown = {key: self._without_secret_diffs(part, reads, known) for key, part in value.items()}
        if _has_content(value.get("diff")):
            text = all_text(value["diff"])
            has_value = any(secret in text for secret in known.texts)
            has_password = hide_words(text, known.passwords) != text
            if has_value or has_password or self.sources.are_in(reads):
                shown["diff"] = {"prepared": WITHHELD_DIFF}
        return shown

    def _private_values(self) -> PrivateValues:
        return private_values.known() if self._hides_private_values else private_values.NONE

    def _may_have_secrets(self, known: PrivateValues) -> bool:
        return bool(self._reported or known.texts or known.passwords or known.words) or (
            _ansible_registry() is not None
        )

    def _found_in(self, value: Any, known: PrivateValues) -> _Found | None:
        """Return the secrets in a value, or None. One search is faster than one per string."""
        if not self._may_have_secrets(known):
            return None
        text = all_text(value)
        texts = [secret for secret in (*self._reported, *known.texts) if secret in text]
        words = [word for word in known.passwords if word in text]
        has_secret = texts or words or hide_plugin_secrets(text) != text
        return _Found(texts, words) if has_secret else None


class _Found:
    """The secrets that occur in a value.

    Parameters:
        words: are hidden only as whole words, and not in keys.
    """

    def __init__(self, texts: Sequence[str], words: Sequence[str]) -> None:
        self._texts = sorted(texts, key=len, reverse=True)
        self._words = words

    def hide(self, value: Any) -> Any:
        return hide_with(
            value, lambda text: hide_words(self.hide_texts(text), self._words), self.hide_texts
        )

    def hide_texts(self, text: str) -> str:
        return hide_plugin_secrets(hide_text(text, self._texts))


def _is_as_written(event: Event, field: str) -> bool:
    """Return whether a field is a file's path, or a title that no template has produced."""
    if isinstance(event, TaskStarted) and event.task is not None:
        return event.path.endswith(event.task.name or "")
    return field in ("path", "source") or isinstance(getattr(event, field), LocatedStr)


def _has_content(diff: Any) -> bool:
    """Return whether a value is a diff with more than the state, owner and mode of a file."""
    if isinstance(diff, list):
        return any(map(_has_content, diff))
    if not isinstance(diff, Mapping):
        return False
    sides = [side for key in ("before", "after", "prepared") if (side := diff.get(key))]
    return not all(isinstance(side, Mapping) and side.keys() <= _ATTRIBUTES for side in sides)


def hide_plugin_secrets(text: str) -> str:
    """Hide the secrets that plugins, and modules of action plugins, have given to ansible-core."""
    registry = _ansible_registry()
    return text if registry is None else str(registry(text, mask_placeholder=HIDDEN))


def _ansible_registry() -> Any:
    """Return ansible-core's function that masks text, or None if no plugin has imported it."""
    return getattr(sys.modules.get("ansible.module_utils.secrets"), "mask_secrets", None)
