"""The measured effect of a change to a project, and its forms for terminals, JSON and Markdown."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from provision import grouping
from provision.terminal import clean, quantity

FORMAT = 1

_MOST_LINES = 40
"""The terminal shows this much of each diff."""


@dataclass(frozen=True, slots=True)
class Change:
    """One difference between two states of a machine.

    Parameters:
        sign: ``+`` is new, ``-`` is gone, ``~`` differs, and ``!`` happens, such as a restart.
        kind: ``file``, ``package``, ``user``, ``unit`` and so on.
        name: the path or the name.
        text: the whole statement, without the sign.
        task: the place of the task that has caused it, if that is known.
        lines: the changed lines, or the parts of a folded change. Each begins with its sign.
    """

    sign: str
    kind: str
    name: str
    text: str
    task: str = ""
    lines: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class HostGroup:
    """The changes that the same hosts have in common."""

    hosts: tuple[str, ...]
    changes: tuple[Change, ...]

    @property
    def title(self) -> str:
        return grouping.names(self.hosts, complete=True)


@dataclass(frozen=True, slots=True)
class ChangeReport:
    """What the working tree does to machines that have a revision.

    Parameters:
        revision, commit: as the user wrote it, and its hash.
        left_behind: what new machines would lack, or have in another form.
        missing: what only new machines would have.
        has_leftovers: whether these two were measured.
        ignored: the number of differing files that do not count, by the reason.
    """

    revision: str
    commit: str
    effects: Sequence[HostGroup]
    left_behind: Sequence[HostGroup] = ()
    missing: Sequence[HostGroup] = ()
    has_leftovers: bool = False
    ignored: Mapping[str, int] | None = None
    notes: Sequence[str] = ()

    @property
    def sections(self) -> list[tuple[str, Sequence[HostGroup]]]:
        """Return the parts that have changes, each with its heading."""
        sections = [
            ("", self.effects),
            ("left behind, which a new server would not have", self.left_behind),
            ("missing, which a new server would have", self.missing),
        ]
        return [(heading, groups) for heading, groups in sections if groups]

    @property
    def summary(self) -> str:
        effects = sum(len(group.changes) for group in self.effects)
        leftovers = sum(len(group.changes) for group in (*self.left_behind, *self.missing))
        hosts = {host for group in self.effects for host in group.hosts}
        parts = [f"{quantity(effects, 'change')} on {quantity(len(hosts), 'host')}"] * bool(effects)
        parts += [quantity(leftovers, "leftover")] * bool(leftovers)
        return f"{' and '.join(parts) or 'no changes'} since {self.revision}"

    @property
    def remarks(self) -> list[str]:
        """Return the starting point, and what the report leaves out."""
        remarks = [
            f"the starting point is the commit {self.commit[:12]}, and not the live servers",
            *self.notes,
        ]
        if not self.has_leftovers:
            remarks.append("leftovers were not measured")
        if self.ignored:
            counts = ", ".join(f"{count} {reason}" for reason, count in self.ignored.items())
            remarks.append(f"ignored files: {counts}")
        return remarks


def grouped(changes: Mapping[str, Sequence[Change]]) -> list[HostGroup]:
    """Fold the changes that are equal on several hosts."""
    hosts_by_change: dict[Change, list[str]] = {}
    for host, own in changes.items():
        for change in own:
            hosts_by_change.setdefault(change, []).append(host)
    groups: dict[tuple[str, ...], list[Change]] = {}
    for change, hosts in hosts_by_change.items():
        groups.setdefault(tuple(hosts), []).append(change)
    ordered = sorted(groups.items(), key=lambda item: -len(item[0]))
    return [HostGroup(hosts, tuple(own)) for hosts, own in ordered]


def terminal_lines(report: ChangeReport) -> Iterator[tuple[str, str]]:
    """Yield each line with its sign, which is "" for a heading."""
    for heading, groups in report.sections:
        indent = "  " if heading else ""
        if heading:
            yield "", f"{heading}:"
        for group in groups:
            yield "", indent + _one_line(group.title)
            for change in group.changes:
                task = f"      {change.task}" if change.task else ""
                yield change.sign, _one_line(f"{indent}  {change.sign} {change.text}{task}")
                for line in _shortened(change.lines, _MOST_LINES):
                    yield line[:1], _one_line(f"{indent}      {line}")


def as_json(report: ChangeReport) -> dict[str, Any]:
    fields = asdict(report) | {"ignored": report.ignored or {}}
    return {"format": FORMAT, "changed": bool(report.sections), "summary": report.summary, **fields}


def markdown(report: ChangeReport, limit: int) -> str:
    """Return the report in at most ``limit`` bytes. Diffs go first, and then whole hosts."""
    for most_lines in (400, 20, 0):
        blocks = list(_markdown_blocks(report, most_lines))
        if len("\n".join(blocks).encode()) <= limit:
            return "\n".join(blocks)
    ending = "The rest is only in `changes.json`.\n"
    room, kept = limit - len(ending), []
    for block in blocks:
        room -= len(block.encode()) + 1
        if room < 0:
            break
        kept.append(block)
    return "\n".join([*kept, ending])


def _markdown_blocks(report: ChangeReport, most_lines: int) -> Iterator[str]:
    yield f"## {_escaped(_capitalized(report.summary))}\n"
    yield " ".join(f"{_escaped(_capitalized(remark))}." for remark in report.remarks) + "\n"
    for heading, groups in report.sections:
        if heading:
            yield f"### {_capitalized(heading)}\n"
        for group in groups:
            lines = []
            for change in group.changes:
                task = f"    # {change.task}" if change.task else ""
                lines.append(f"{change.sign} {change.text}{task}")
                shown = _shortened(change.lines, most_lines)
                lines += [f"{line[:1]}     {line[1:].removeprefix(' ')}" for line in shown]
            text = "\n".join(map(_one_line, lines))
            fence = "`" * max(3, *(len(run) + 1 for run in re.findall("`*", text)))
            yield f"**{_escaped(group.title)}**\n\n{fence}diff\n{text}\n{fence}\n"


def _shortened(lines: Sequence[str], most: int) -> list[str]:
    if len(lines) <= most:
        return list(lines)
    return [*lines[:most], f"  ... and {quantity(len(lines) - most, 'more line')}"]


def _one_line(text: str) -> str:
    return clean(text).replace("\n", "\\n")


def _capitalized(text: str) -> str:
    return text[:1].upper() + text[1:]


def _escaped(text: str) -> str:
    return re.sub(r"[\\`*_\[\]<>&#|~@$]", r"\\\g<0>", _one_line(text))
