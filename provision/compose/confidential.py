"""Keep the values of variables, env files and secrets out of messages and readable configs.

Every location in a document is a ``GuardedLocation``, and an error passes its text through its
location. So a check can quote what it likes, as long as it says where the mistake is.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from provision.errors import Location

HIDDEN = "********"

# Shorter text, such as 1 or true, is in too many messages by chance.
_MIN_PART, _MIN_VALUE = 4, 6
_WORD = re.compile(r"[^\W_]+")
_FIELD = re.compile(r"[^\s:,=/]+")
_FREE_TEXT = re.compile(r"\.(Args|Command|Test)$|Options|Labels\.(?!com\.docker\.stack\.)")


class Confidential:
    """The values and files of a project that others must not see.

    Attributes:
        folder: the project's folder.
        files: the paths of its env files and secrets, whether or not they are deployed.
    """

    def __init__(self, folder: str = "") -> None:
        self.folder = folder
        self.files: set[str] = set()
        self._values: dict[str, str] = {}
        self._parts: dict[str, str] = {}
        self._public: set[str] = set()

    def add_public(self, text: str) -> None:
        """Note text of a Compose file. To hide its words would reveal that a value equals them."""
        text = text.lower()
        self._public.update((text, *_WORD.findall(text), *_FIELD.findall(text)))

    def add_value(self, value: str, name: str | None = None) -> None:
        """Note the value of a variable, or without a name, the content of a secret."""
        for text in (value, *value.splitlines()):
            if len(text := text.strip().strip("'\"")) >= _MIN_VALUE:
                self._values.setdefault(text, f"${{{name}}}" if name else HIDDEN)

    def add_setting(self, filled: str, variables: Mapping[str, str]) -> None:
        """Note a setting with the variables in it. The reader may split it and quote a part."""
        paths = (value.lstrip("./~") for value in variables.values())  # as in an absolute path
        for part in (*variables.values(), *paths, *_FIELD.findall(filled), *_WORD.findall(filled)):
            names = [name for name, value in variables.items() if part in value or value in part]
            if len(part) >= _MIN_PART:
                self._parts.setdefault(part, f"${{{names[0]}}}" if len(names) == 1 else HIDDEN)

    def values(self) -> list[str]:
        """Return the values that ``hide`` replaces."""
        return [value for value in self._values if value.lower() not in self._public]

    def hide(self, text: str, *, parts: bool = False) -> str:
        """Return text with ``${NAME}`` in place of values, and optionally of their parts."""
        lowered, known = text.lower(), (self._parts if parts else {}) | self._values
        present = [v for v in known if v.lower() in lowered and v.lower() not in self._public]
        if not present:
            return text
        present.sort(key=len, reverse=True)
        pattern = "|".join(
            f"({re.escape(value)})"
            if value in self._values
            else rf"(?<![^\W_])({re.escape(value)})(?![^\W_])"
            for value in present
        )
        # A value such as postgres is in /var/lib/postgresql by chance. A gap would give it away.
        written = [
            match.span()
            for public in (*self._public, self.folder.lower())
            if public in lowered and len(public.split()) == 1
            for match in re.finditer(re.escape(public), text, re.IGNORECASE)
        ]

        def mask(match: re.Match[str]) -> str:
            is_written = any(
                start <= match.start() and match.end() <= end for start, end in written
            )
            return (
                match[0]
                if is_written or not match.lastindex
                else known[present[match.lastindex - 1]]
            )

        return re.sub(rf"(?i){pattern}|\$\{{\w+\}}", mask, text)

    def hide_result(self, result: Mapping[str, Any]) -> dict[str, Any]:
        """Return the result of a deployment without values in its messages and differences."""
        shown = dict(result)
        for key in shown.keys() & {"msg", "actions", "warnings"}:
            shown[key] = self._hide_data(shown[key], parts=False)
        if "stack_spec_diff" in shown:
            shown["stack_spec_diff"] = {
                service: {path: self._hide_change(path, *pair) for path, pair in changes.items()}
                for service, changes in shown["stack_spec_diff"].items()
            }
        if "diff" in shown:
            shown["diff"] = {
                side: {
                    service: {path: pair[index] for path, pair in changes.items()}
                    for service, changes in shown.get("stack_spec_diff", {}).items()
                }
                for index, side in enumerate(("before", "after"))
            }
        return shown

    def _hide_change(self, path: str, before: Any, after: Any) -> list[Any]:
        """Hide old values by their place, because nothing records where they came from."""
        if path.endswith("ContainerSpec.Env"):
            return [before and _names(before, before), after and _names(after, before or ())]
        shown = self._hide_data(after)
        if shown == after and not _FREE_TEXT.search(path) and "DriverConfig" not in str(before):
            return [self._hide_data(before), shown]
        return [self._hide_data(before, only=set(_texts(after))), shown]

    def _hide_data(self, data: Any, *, parts: bool = True, only: set[str] | None = None) -> Any:
        if isinstance(data, Mapping):
            return {key: self._hide_data(v, parts=parts, only=only) for key, v in data.items()}
        if isinstance(data, list):
            return [self._hide_data(item, parts=parts, only=only) for item in data]
        if not isinstance(data, str):
            return data
        return self.hide(data, parts=parts) if only is None or data in only else HIDDEN


def _texts(data: Any) -> list[str]:
    if isinstance(data, Mapping):
        data = list(data.values())
    return [t for item in data for t in _texts(item)] if isinstance(data, list) else [str(data)]


def _names(environment: Iterable[str], earlier: Iterable[str]) -> list[str]:
    return [
        f"{entry.partition('=')[0]}={HIDDEN}{'' if entry in earlier else ' (new)'}"
        for entry in environment
    ]


class GuardedLocation(Location):
    """A place whose errors show no confidential values.

    Parameters:
        is_quotable: errors may show lines of the file.
        written, filled: the text at this place, before and after its variables were replaced.
        quoting: the variables that have brought quotes or backslashes into that text.
    """

    # A copy has only the fields of Location, and then these defaults.
    _confidential = Confidential()
    _is_quotable = False
    _written = _filled = ""
    quoting: Sequence[str] = ()

    def __init__(
        self,
        at: Location,
        confidential: Confidential | None = None,
        *,
        is_quotable: bool = False,
        written: str = "",
        filled: str = "",
        quoting: Sequence[str] = (),
    ) -> None:
        super().__init__(at.file, at.line, at.column)
        # These are no fields of the frozen dataclass, so that repr and asdict leave them out.
        vars(self).update(
            _confidential=confidential or Confidential(),
            _is_quotable=is_quotable,
            _written=written,
            _filled=filled,
            quoting=quoting,
        )

    def excerpt(self, context: int = 1) -> str:
        return super().excerpt(context) if self._is_quotable else ""

    def hide(self, text: str) -> str:
        if self._filled:
            text = text.replace(f"'{self._filled}'", f"'{self._written}'")
            text = re.sub(r"(?<!\w)'(.+?)'(?!\w)", self._hide_quote, text)
        return self._confidential.hide(text, parts=True)

    def _hide_quote(self, quote: re.Match[str]) -> str:
        is_part = quote[1] in self._filled and quote[1] not in self._written
        return f"a part of '{self._written}'" if is_part and _WORD.search(quote[1]) else quote[0]
