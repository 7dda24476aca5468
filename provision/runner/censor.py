"""Remove secrets from events: results with ``no_log``, and values of secret parameters."""

from collections.abc import Mapping, Sequence
from typing import Any

from provision.runner.events import ALWAYS_SHOWN
from provision.runner.masking import STATUS_KEYS, hide_values
from provision.runner.outcome import PARSED
from provision.runner.run_secrets import RunSecrets
from provision.templating.reads import Reads

CENSORED = "the output has been hidden because 'no_log: true' was specified for this result"


class Censor:
    """Removes secrets from the results of one task on one host.

    Attributes:
        no_log: Hide everything except the task's status.
        secrets: Strings to hide wherever they occur.
        arguments: The arguments of the last module call, shown with ``-vvv``.
        always_shown: The console shows the results even without ``-v``.
        shows_diff: The task runs in diff mode. Some modules return a diff without it.
        path: The file that the task manages, or "".
        reads: What the task's arguments, loop and templates have read.
    """

    __slots__ = (
        "_of_run",
        "_verbosity",
        "always_shown",
        "arguments",
        "no_log",
        "path",
        "reads",
        "secrets",
        "shows_diff",
    )

    def __init__(self, verbosity: int, of_run: RunSecrets) -> None:
        self.no_log = False
        self.secrets: list[str] = []
        self.arguments: Mapping[str, Any] = {}
        self.always_shown = False
        self.shows_diff = True
        self.path = ""
        self.reads = Reads()
        self._verbosity = verbosity
        self._of_run = of_run

    def has_read_secret(self) -> bool:
        """Return whether the task has read a value from a vault, a prompt or a password lookup."""
        return self._of_run.sources.are_in(self.reads)

    def add_secrets(self, secrets: Sequence[str]) -> None:
        self.secrets += [secret for secret in secrets if secret not in self.secrets]

    def result(self, result: Mapping[str, Any]) -> dict[str, Any]:
        """Return a result without its secrets."""
        if self.path:
            self._of_run.sources.note_file(self.path, self.reads)
        if self.no_log:
            shown = {key: result[key] for key in STATUS_KEYS if key in result}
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
        result = _without((PARSED,) if self.shows_diff else (PARSED, "diff"), result)
        shown = dict(self._hide(result))
        if self.always_shown and not result.get("skipped"):  # That was for an earlier item.
            shown[ALWAYS_SHOWN] = True
        return shown

    def label(self, label: Any) -> str:
        """Return the label of a loop's item without secrets."""
        if self.no_log:
            return "(censored due to no_log)"
        return str(self._hide(label))

    def text(self, text: str) -> str:
        """Return a module's output without secrets. With ``no_log``, output is not published."""
        return str(self._hide(text))

    def _hide(self, value: Any) -> Any:
        return self._of_run.hide_for_task(hide_values(value, self.secrets), self.reads)


def _without(keys: Sequence[str], result: Mapping[str, Any]) -> dict[str, Any]:
    shown = {key: value for key, value in result.items() if key not in keys}
    if isinstance(items := shown.get("results"), list):
        shown["results"] = [_without(keys, i) if isinstance(i, Mapping) else i for i in items]
    return shown
