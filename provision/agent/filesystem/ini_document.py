"""Edit the sections of an INI file line by line. All other lines stay as they are."""

from __future__ import annotations

import re
from typing import Dict, List, NamedTuple, Optional, Sequence, Tuple

Options = Sequence[Tuple[str, List[Optional[str]]]]
"""Options with their values."""

_NO_CONTENT = re.compile(r"[ \t]*(?:[#;]|$)")


class Style(NamedTuple):
    """How lines are written and compared.

    Parameters:
        tight: write no spaces around ``=``.
        lenient: ignore spaces around ``=`` in comparisons.
    """

    tight: bool
    lenient: bool

    def line(self, option: str, value: Optional[str]) -> str:
        if value is None:
            return option + "\n"
        return f"{option}={value}\n" if self.tight else f"{option} = {value}\n"


class _Setting(NamedTuple):
    """A line of an option. The value is "" if the line has none."""

    is_comment: bool
    value: str


class Section:
    """A section's header and lines. The part before the first header has no header."""

    def __init__(self, header: Optional[str]) -> None:
        self.header = header
        self.lines: List[str] = []

    def has_name(self, name: Optional[str]) -> bool:
        if name is None or self.header is None:
            return name is None and self.header is None
        return bool(re.match(rf"\[\s*{re.escape(name)}\s*\]", self.header))

    def settings(self, option: str) -> Dict[int, _Setting]:
        """Return the option's lines by their index, including those that are commented out."""
        settings = {i: _parse(option, line) for i, line in enumerate(self.lines)}
        return {i: setting for i, setting in settings.items() if setting}

    def has(self, option: str, values: Sequence[Optional[str]]) -> bool:
        """Return whether the option has one of the values, or any value if there are none."""
        return any(not values or line.value in values for line in self.settings(option).values())


class Document:
    """A file's sections in order. The first one contains the lines before all headers."""

    def __init__(self, lines: Sequence[str], style: Style) -> None:
        self.style = style
        self.sections = [Section(None)]
        for line in (text if text.endswith("\n") else text + "\n" for text in lines):
            # Even a malformed header ends a section, so that its lines are not removed with it.
            if line.startswith("["):
                self.sections.append(Section(line))
            else:
                self.sections[-1].lines.append(line)

    def text(self) -> str:
        """Return the whole file. Every line ends with a newline."""
        return "".join((section.header or "") + "".join(section.lines) for section in self.sections)

    def find(self, name: Optional[str], required: Options = ()) -> Optional[Section]:
        """Return the first section with this name and the required options."""
        for section in self.sections:
            if section.has_name(name) and all(section.has(*option) for option in required):
                return section
        return None

    def add(self, name: Optional[str], options: Options = ()) -> Section:
        """Add a section with these options to the end."""
        section = Section(f"[{name}]\n")
        for option, values in options:
            section.lines += [self.style.line(option, value) for value in values or [None]]
        self.sections.append(section)
        return section

    def remove(self, section: Section) -> bool:
        """Remove a section. The part before the first header is only emptied."""
        if section.header is None:
            existed = bool(section.lines)
            section.lines = []
            return existed
        self.sections.remove(section)
        return True

    def set(
        self,
        section: Section,
        option: str,
        values: Sequence[Optional[str]],
        exclusive: bool,
        inactive: bool,
        bare: bool = False,
    ) -> str:
        """Set an option's values. Return a description of the change, or "" for none.

        Parameters:
            exclusive: remove the option's other active lines.
            inactive: replace a commented line if no active line can take a value.
            bare: an option needs no value. A comment with another value then stays.
        """
        settings = section.settings(option)
        active = [i for i, line in settings.items() if not line.is_comment]
        comments = [i for i, line in settings.items() if line.is_comment and inactive]
        pending_values = list(values)
        placed: Dict[int, Optional[str]] = {}
        for index in active + comments:
            for value in pending_values:
                if settings[index].value == (value or ""):
                    placed[index] = value
                    pending_values.remove(value)
                    break
        spare = active if exclusive else []
        takes_comments = list(values) == [None] or (exclusive and not bare)
        for index in spare + (comments if takes_comments else []):
            if pending_values and index not in placed:
                placed[index] = pending_values.pop(0)
        lines = []
        for index, line in enumerate(section.lines):
            if index in placed:
                new_line = self.style.line(option, placed[index])
                is_equal = self.style.lenient and _parse(option, new_line) == settings[index]
                lines.append(line if is_equal else new_line)
            elif index not in spare:
                lines.append(line)
        end = max((i + 1 for i, line in enumerate(lines) if not _NO_CONTENT.match(line)), default=0)
        lines[end:end] = [self.style.line(option, value) for value in pending_values]
        if lines == section.lines:
            return ""
        section.lines = lines
        return "option added" if pending_values else "option changed"

    def unset(
        self, section: Section, option: str, values: Optional[Sequence[Optional[str]]]
    ) -> bool:
        """Remove an option's lines, or only those with these values. Return whether any existed."""
        removed = {
            index
            for index, line in section.settings(option).items()
            if not line.is_comment and (values is None or line.value in values)
        }
        section.lines = [line for index, line in enumerate(section.lines) if index not in removed]
        return bool(removed)


def value_of(line: str) -> Optional[str]:
    """Return the text after ``=``, or None without a ``=``. Spaces at its end count."""
    _, equals, value = line.partition("=")
    return value.lstrip(" \t").rstrip("\n") if equals else None


def _parse(option: str, line: str) -> Optional[_Setting]:
    match = re.match(rf"[ \t]*([#;]??)[ \t]*{re.escape(option)}[ \t]*(?==|$)", line)
    return _Setting(bool(match.group(1)), value_of(line[match.end() :]) or "") if match else None
