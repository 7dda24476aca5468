"""Edit INI files line by line. All other lines stay as they are."""

from __future__ import annotations

import re
from typing import Any, Dict, List, NamedTuple, Optional, Sequence, Tuple

from provision.agent import editing, file_info, files, permissions
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="ini_file",
    collection="community.general",
    summary="Manage options and sections of an INI file.",
    params=(
        Param("path", "The file.", type="path", required=True, aliases=("dest",)),
        Param("section", "The section. Default: the lines before the first section."),
        Param("option", "The option. Default: the section itself."),
        Param("value", "Its value."),
        Param("values", "Its values, one line per value.", type="list", elements="str"),
        Param(
            "section_has_values",
            "Choose the section with these options, if several have the same name.",
            type="list",
            elements="dict",
            options=(
                Param("option", "An option.", required=True),
                Param("value", "Its value."),
                Param("values", "Its values.", type="list", elements="str"),
            ),
        ),
        Param(
            "state", "Whether it should exist.", default="present", choices=("absent", "present")
        ),
        Param(
            "exclusive",
            "Remove other lines of the option. If false, only add or remove this value.",
            type="bool",
            default=True,
        ),
        Param("allow_no_value", "Allow an option without = and value.", type="bool", default=False),
        Param("no_extra_spaces", "Write no spaces around =.", type="bool", default=False),
        Param(
            "ignore_spaces", "Ignore spaces around = in comparisons.", type="bool", default=False
        ),
        Param(
            "modify_inactive_option",
            "Replace a commented line of the option.",
            type="bool",
            default=True,
        ),
        Param("create", "Create the file if it is missing.", type="bool", default=True),
        Param(
            "follow",
            "Edit the target of a link at path, instead of replacing the link.",
            type="bool",
            default=False,
        ),
        files.BACKUP,
        *permissions.PARAMS,
        files.UNSAFE_WRITES,
    ),
    mutually_exclusive=(("value", "values"),),
    diff=True,
    returns=(("msg", "a description of the change"), *editing.RETURNS[1:], ("path", "the file")),
    source="https://docs.ansible.com/ansible/latest/collections/community/general/ini_file_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    values = _values(args)
    if args["state"] == "present" and not values and not args["allow_no_value"]:
        raise task.fail("state=present needs value or values, unless allow_no_value=true")
    before = editing.load(task, args["create"])
    text = (before or "").lstrip("\ufeff")
    style = Style(args["no_extra_spaces"], args["ignore_spaces"])
    # As in Ansible, an empty file begins with an empty line.
    document = Document(editing.lines_of(text or "\n"), style)
    conditions = [
        (required["option"], _values(required)) for required in args["section_has_values"] or []
    ]
    section = document.find((args["section"] or "").strip() or None, conditions)
    if args["state"] == "present":
        msg = _present(task, document, section, conditions, values)
    else:
        msg = _absent(task, document, section, values)
    after = document.text() if text or msg else before
    result = editing.finish(task, before, after, msg, follow=args["follow"])
    return {**file_info.describe(args["path"]), **result, "msg": msg or "OK", "path": args["path"]}


def _values(args: Dict[str, Any]) -> List[Optional[str]]:
    """Return the requested values: [] if there are none, and [""] for an empty value."""
    if args["values"] is not None:
        return list(dict.fromkeys(args["values"]))
    return [] if args["value"] is None else [args["value"]]


def _present(
    task: ModuleTask,
    document: Document,
    section: Optional[Section],
    required: Options,
    values: List[Optional[str]],
) -> str:
    args = task.args
    is_new_section = section is None
    if section is None:
        section = document.add(args["section"], required)
    if args["option"] is None:
        return "section added" if is_new_section else ""
    message = document.set(
        section,
        args["option"],
        values or [None],
        exclusive=args["exclusive"],
        inactive=args["modify_inactive_option"],
    )
    return "section and option added" if is_new_section else message


def _absent(
    task: ModuleTask,
    document: Document,
    section: Optional[Section],
    values: List[Optional[str]],
) -> str:
    args = task.args
    if section is None:
        return ""
    if args["option"] is None:
        return "section removed" if document.remove(section) else ""
    removed_values = None if args["exclusive"] else values
    return "option changed" if document.unset(section, args["option"], removed_values) else ""


Options = Sequence[Tuple[str, List[Optional[str]]]]
"""Options with their required values."""

_HEADER = re.compile(r"^\[(.+?)\]\s*(?:[#;].*)?$")
_CONTENT = re.compile(r"^[ \t]*[^#;\s]")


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

    def matches(self, line: str, other: str) -> bool:
        if line == other:
            return True
        return self.lenient and _strip_spaces(line) == _strip_spaces(other)


class Section:
    """A section's header and lines. The part before the first header has no name or header."""

    def __init__(self, name: Optional[str], header: Optional[str]) -> None:
        self.name = name
        self.header = header
        self.lines: List[str] = []


class Document:
    """A file's sections in order. The first one contains the lines before all headers."""

    def __init__(self, lines: Sequence[str], style: Style) -> None:
        self.style = style
        self.sections = [Section(None, None)]
        for line in lines:
            header = _HEADER.match(line)
            if header:
                self.sections.append(Section(header.group(1).strip(), line))
            else:
                self.sections[-1].lines.append(line)

    def text(self) -> str:
        """Return the whole file. Every line ends with a newline."""
        lines = []
        for section in self.sections:
            lines += [section.header] if section.header is not None else []
            lines += section.lines
        return "".join(_with_newline(line) for line in lines)

    def find(self, name: Optional[str], required: Options = ()) -> Optional[Section]:
        """Return the first section with this name and the required options."""
        for section in self.sections:
            if section.name == name and all(
                _has_option(section, option, values) for option, values in required
            ):
                return section
        return None

    def add(self, name: Optional[str], required: Options = ()) -> Section:
        """Add a section with these options to the end."""
        section = Section(name, f"[{name}]\n")
        for option, values in required:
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
    ) -> str:
        """Set an option's values. Return a description of the change, or "" for none.

        Parameters:
            exclusive: remove the option's other lines.
            inactive: replace a commented line if there is one.
        """
        pending_values = list(values)
        before = list(section.lines)
        active = _option_pattern(option)
        edited_lines: List[Optional[str]] = list(section.lines)
        spare_indexes: List[int] = []
        for index, line in enumerate(section.lines):
            if not active.match(line):
                continue
            current_value = value_of(line)
            if current_value in pending_values:
                pending_values.remove(current_value)
                new_line = self.style.line(option, current_value)
                edited_lines[index] = (
                    line if self.style.matches(_with_newline(line), new_line) else new_line
                )
            elif exclusive:
                spare_indexes.append(index)
        added = False
        for index in spare_indexes:
            edited_lines[index] = (
                self.style.line(option, pending_values.pop(0)) if pending_values else None
            )
        commented = re.compile(r"^[ \t]*[#;][ \t]*" + _name_regex(option)) if inactive else None
        for index, line in enumerate(section.lines):
            if pending_values and commented and commented.match(line):
                edited_lines[index] = self.style.line(option, pending_values.pop(0))
        lines = [line for line in edited_lines if line is not None]
        if pending_values:
            added = True
            place = _end_of_content(lines)
            lines[place:place] = [self.style.line(option, value) for value in pending_values]
        section.lines = lines
        if lines == before:
            return ""
        return "option added" if added else "option changed"

    def unset(
        self, section: Section, option: str, values: Optional[Sequence[Optional[str]]]
    ) -> bool:
        """Remove an option's lines, or only those with these values. Return whether any existed."""
        active = _option_pattern(option)
        remaining = [
            line
            for line in section.lines
            if not active.match(line) or (values is not None and value_of(line) not in values)
        ]
        changed = remaining != section.lines
        section.lines = remaining
        return changed


def value_of(line: str) -> Optional[str]:
    """Return the text after ``=``, or None without a ``=``."""
    _, equals, value = line.partition("=")
    return value.strip() if equals else None


def _name_regex(option: str) -> str:
    return re.escape(option) + r"[ \t]*(=|$)"


def _option_pattern(option: str) -> "re.Pattern[str]":
    return re.compile(r"^[ \t]*" + _name_regex(option))


def _has_option(section: Section, option: str, values: Sequence[Optional[str]]) -> bool:
    pattern = _option_pattern(option)
    current_values = [value_of(line) for line in section.lines if pattern.match(line)]
    return all(value in current_values for value in values) if values else bool(current_values)


def _end_of_content(lines: Sequence[str]) -> int:
    """Return the index after the last line that is not blank or a comment."""
    for index in range(len(lines), 0, -1):
        if _CONTENT.match(lines[index - 1]):
            return index
    return 0


def _with_newline(line: str) -> str:
    return line if line.endswith("\n") else line + "\n"


def _strip_spaces(line: str) -> str:
    name, equals, value = line.partition("=")
    return f"{name.strip()}{equals}{value.strip()}"
