"""Remove secrets from events: results with ``no_log``, and values of secret parameters."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from provision.runner.events import ALWAYS_SHOWN

HIDDEN = "********"
CENSORED = "the output has been hidden because 'no_log: true' was specified for this result"

_SHOWN_WITH_NO_LOG = ("changed", "failed", "skipped", "unreachable", "attempts", "retries")
_RESULT_KEYS = frozenset(
    {*_SHOWN_WITH_NO_LOG, ALWAYS_SHOWN, "censored", "exception", "hint", "location", "msg", "rc"}
    | {"after", "after_header", "before", "before_header", "diff", "prepared"}
    | {"ansible_facts", "deprecations", "item", "results", "warnings"}
    | {"stderr", "stderr_lines", "stdout", "stdout_lines"}
)
"""The keys that subscribers read. They stay intact even if a short secret is a part of one."""


class Censor:
    """Removes secrets from the results of one task on one host.

    Attributes:
        no_log: Hide everything except the task's status.
        secrets: Strings to hide wherever they occur.
        arguments: The arguments of the last module call, shown with ``-vvv``.
        always_shown: The console shows the results even without ``-v``.
        shows_diff: The task runs in diff mode. Some modules return a diff without it.
    """

    __slots__ = ("_verbosity", "always_shown", "arguments", "no_log", "secrets", "shows_diff")

    def __init__(self, verbosity: int) -> None:
        self.no_log = False
        self.secrets: list[str] = []
        self.arguments: Mapping[str, Any] = {}
        self.always_shown = False
        self.shows_diff = True
        self._verbosity = verbosity

    def add_secrets(self, secrets: Sequence[str]) -> None:
        self.secrets += [secret for secret in secrets if secret not in self.secrets]

    def result(self, result: Mapping[str, Any]) -> dict[str, Any]:
        """Return a result without its secrets."""
        if self.no_log:
            shown = {key: result[key] for key in _SHOWN_WITH_NO_LOG if key in result}
            if result.get("unreachable"):  # the reason comes from the connection, not the task
                shown["msg"] = result.get("msg", "")
            return {"censored": CENSORED, **shown}
        # `debug` and `assert`, which are always shown, call no module.
        called_module = not (
            self.always_shown or result.get("skipped") or result.get("unreachable")
        )
        if self._verbosity > 2 and self.arguments and called_module:
            # Leave out a file's content, which may hold secrets. Users can see it with --diff.
            args = {name: arg for name, arg in self.arguments.items() if name != "content"}
            result = {**result, "invocation": {"module_args": args}}
        if not self.shows_diff:
            result = _without_diff(result)
        shown = dict(hide_values(result, self.secrets))
        if self.always_shown and not result.get("skipped"):  # That was for an earlier item.
            shown[ALWAYS_SHOWN] = True
        return shown

    def label(self, label: Any) -> str:
        """Return the label of a loop's item without secrets."""
        if self.no_log:
            return "(censored due to no_log)"
        return str(hide_values(label, self.secrets))

    def text(self, text: str) -> str:
        """Return a module's output without secrets. With ``no_log``, output is not published."""
        return str(hide_values(text, self.secrets))


def _without_diff(result: Mapping[str, Any]) -> dict[str, Any]:
    shown = {key: value for key, value in result.items() if key != "diff"}
    if isinstance(items := shown.get("results"), list):
        shown["results"] = [_without_diff(i) if isinstance(i, Mapping) else i for i in items]
    return shown


def hide_values(value: Any, secrets: Sequence[str]) -> Any:
    """Return a value with every occurrence of the secrets replaced, at any depth."""
    if not secrets:
        return value
    # Replace the longest first, because a secret can contain another one.
    longest_first = sorted(set(secrets), key=len, reverse=True)
    return hide_with(value, lambda text: hide_text(text, longest_first))


def hide_text(text: str, secrets: Sequence[str]) -> str:
    """Return text with the secrets replaced, in their order."""
    for secret in secrets:
        if secret in text:
            text = text.replace(secret, HIDDEN)
    return text


def has_secret(value: Any, hide: Callable[[str], str]) -> bool:
    """Return whether ``hide_with`` may change a value. One search is faster than many."""
    texts, pending = [], [value]
    while pending:
        part = pending.pop()
        if isinstance(part, str):
            texts.append(part)
        elif isinstance(part, (list, tuple)):
            pending += part
        elif isinstance(part, (int, float)):
            texts.append(str(part))
        elif part is not None and isinstance(part, Mapping):
            pending += part.keys()
            pending += part.values()
    text = "\0".join(texts)
    return hide(text) != text


def hide_with(value: Any, hide: Callable[[str], str]) -> Any:
    """Return a value whose texts, keys and numbers have passed through ``hide``."""
    if isinstance(value, str):
        return hide(value)
    if isinstance(value, Mapping):
        return {
            key if key in _RESULT_KEYS else hide_with(key, hide): hide_with(inner, hide)
            for key, inner in value.items()
        }
    if isinstance(value, list | tuple):
        return [hide_with(inner, hide) for inner in value]
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return HIDDEN if is_number and hide(str(value)) == HIDDEN else value
