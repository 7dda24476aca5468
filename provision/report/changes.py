"""The measured effect of a change to a project, and its forms for terminals, JSON and Markdown."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from provision import grouping
from provision.terminal import clean, quantity

FORMAT = 1
CLUSTER = "the cluster"
"""Stands in the place of a host for what belongs to a swarm or to Consul."""

_BROKEN = "broken by the edit"
_MOST_LINES = 40
"""The terminal shows this much of each diff."""
_ENDING = "This report is shortened. `changes.json` has all of it.\n"
_LONGEST_LINE = 1000
_SHORTENINGS = ((400, None), (20, None), (3, None), *((0, 4**power) for power in range(6, -1, -1)))
"""The most lines per change, and the most changes per group of hosts, from long to short."""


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
        reason: the summary of a rehearsal that has passed, or else its error.
        is_measured: false if there are no machines to compare, because a run has failed.
        failure_of_revision: the output of the revision's run, if that has failed.
        broken, already_broken: what does not work, because of the edit or as before it.
        repeated: what each run of the revision changes too.
        left_behind: what new machines would lack, or have in another form.
        missing: what only new machines would have.
        has_leftovers: whether these two were measured.
        ignored: the number of differing files that do not count, by the reason.
        differences: how the rehearsal differs from a run on the servers.
        choice: a line about the hosts that have got machines, unless all were asked for.
        stands_for: the reached hosts without a machine, by the host of their kind that has one.
        unmeasured_hosts: the other hosts that may change, but were not measured.
    """

    revision: str
    commit: str
    has_passed: bool = True
    reason: str = ""
    is_measured: bool = False
    failure_of_revision: str = ""
    broken: Sequence[HostGroup] = ()
    effects: Sequence[HostGroup] = ()
    left_behind: Sequence[HostGroup] = ()
    missing: Sequence[HostGroup] = ()
    already_broken: Sequence[HostGroup] = ()
    repeated: Sequence[HostGroup] = ()
    has_leftovers: bool = False
    unmeasured_hosts: Sequence[str] = ()
    ignored: Mapping[str, int] | None = None
    notes: Sequence[str] = ()
    differences: Sequence[str] = ()
    choice: str = ""
    stands_for: Mapping[str, Sequence[str]] = field(default_factory=dict)
    unreached_hosts: Sequence[str] = ()

    @property
    def verdict(self) -> str:
        return "passed" if self.has_passed else "failed"

    @property
    def has_changes(self) -> bool:
        """Return whether the edit changes something. What is not measured may."""
        is_unknown = self.failure_of_revision or not self.is_measured
        return bool(self.effects or self.left_behind or self.missing or is_unknown)

    @property
    def sections(self) -> list[tuple[str, Sequence[HostGroup]]]:
        """Return the parts that have changes, each with its heading."""
        sections = [
            (_BROKEN, self.broken),
            ("changes" if self.broken else "", self.effects),
            ("left behind, which a new server would not have", self.left_behind),
            ("missing, which a new server would have", self.missing),
            (f"already broken in {self.revision}", self.already_broken),
            (f"changed by every run, also of {self.revision}", self.repeated),
        ]
        return [(heading, groups) for heading, groups in sections if groups]

    @property
    def summary(self) -> str:
        if not self.is_measured:
            return f"the changes since {self.revision} are not measured"
        effects, leftovers = _count(self.effects), _count([*self.left_behind, *self.missing])
        hosts = {host for group in self.effects for host in group.hosts}
        places = [quantity(len(hosts - {CLUSTER}), "host")] * bool(hosts - {CLUSTER})
        places += [CLUSTER] * (CLUSTER in hosts)
        parts = [f"{quantity(effects, 'change')} on {' and '.join(places)}"] * bool(effects)
        parts += [quantity(leftovers, "leftover")] * bool(leftovers)
        clauses = [f"{' and '.join(parts) or 'no changes'} since {self.revision}"]
        if alike := sum(map(len, self.stands_for.values())):
            clauses.append(f"{quantity(alike, 'more host')} of the same kinds")
        if self.unmeasured_hosts:
            clauses.append(f"{quantity(len(self.unmeasured_hosts), 'host')} not measured")
        if self.already_broken:
            clauses.append(f"{quantity(_count(self.already_broken), 'service')} already broken")
        return "; ".join(clauses)

    def title_of(self, group: HostGroup) -> str:
        """Return the hosts of a group, and how many they stand for."""
        alike = sum(len(self.stands_for.get(host, ())) for host in group.hosts)
        if not alike:
            return group.title
        kind = "its kind" if len(group.hosts) == 1 else "their kinds"
        return f"{group.title}, for {len(group.hosts) + alike} hosts of {kind}"

    def followed_by(self, later: ChangeReport) -> ChangeReport:
        """Return the report of this turn and the next one."""
        sections = ("broken", "effects", "left_behind", "missing", "already_broken", "repeated")
        lists = ("unmeasured_hosts", "notes", "differences")
        both: dict[str, Any] = {
            name: _regrouped([*getattr(self, name), *getattr(later, name)]) for name in sections
        }
        both |= {
            name: [*dict.fromkeys([*getattr(self, name), *getattr(later, name)])] for name in lists
        }
        return replace(
            later,
            is_measured=self.is_measured or later.is_measured,
            has_leftovers=self.has_leftovers or later.has_leftovers,
            failure_of_revision=self.failure_of_revision or later.failure_of_revision,
            ignored=dict(Counter(self.ignored) + Counter(later.ignored)),
            **both,
        )

    @property
    def difference_remarks(self) -> list[str]:
        return [f"unlike on the servers: {line}" for line in self.differences]

    @property
    def remarks(self) -> list[str]:
        """Return the starting point, and what the report leaves out."""
        remarks = [*self.notes, *self.difference_remarks]
        if self.failure_of_revision:
            subject = "some hosts have" if self.is_measured else "there is"
            remarks.insert(0, f"{subject} nothing to compare with, because {self.revision} fails")
        if not self.is_measured:
            return remarks
        if not self.has_leftovers:
            remarks.append("leftovers were not measured")
        if self.ignored:
            counts = ", ".join(f"{count} {reason}" for reason, count in self.ignored.items())
            remarks.append(f"ignored files: {counts}")
        start = f"the starting point is the commit {self.commit[:12]}, and not the live servers"
        return [start, *remarks]


def _count(groups: Sequence[HostGroup]) -> int:
    return sum(len(group.changes) for group in groups)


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


def _regrouped(groups: Sequence[HostGroup]) -> list[HostGroup]:
    by_host: dict[str, dict[Change, None]] = {}
    for group in groups:
        for host in group.hosts:
            by_host.setdefault(host, {}).update(dict.fromkeys(group.changes))
    return grouped({host: list(own) for host, own in by_host.items()})


def terminal_lines(report: ChangeReport) -> Iterator[tuple[str, str]]:
    """Yield each line with its sign, which is "" for a heading."""
    yield "", _one_line(f"{report.verdict}: {report.reason.partition('\n')[0]}")
    if report.choice:
        yield "", _one_line(report.choice)
    for heading, groups in report.sections:
        indent = "  " if heading else ""
        if heading:
            yield "", f"{heading}:"
        for group in groups:
            yield "", indent + _one_line(report.title_of(group))
            for change in group.changes:
                task = f"      {change.task}" if change.task else ""
                yield change.sign, _one_line(f"{indent}  {change.sign} {change.text}{task}")
                # The error that follows has the logs.
                for line in _shortened(change.lines, _MOST_LINES) * (heading != _BROKEN):
                    yield line[:1], _one_line(f"{indent}      {line}")


def as_json(report: ChangeReport) -> dict[str, Any]:
    fields = asdict(report) | {"ignored": report.ignored or {}}
    del fields["has_passed"]
    summary = {"changed": report.has_changes, "summary": report.summary}
    return {"verdict": report.verdict, "format": FORMAT, **summary, **fields}


def markdown(report: ChangeReport, limit: int) -> str:
    """Return the report in at most ``limit`` bytes. Diffs go first, then changes, then hosts."""
    for most_lines, most_changes in _SHORTENINGS:
        blocks = list(_markdown_blocks(report, most_lines, most_changes))
        ending = [_ENDING] if most_lines < _SHORTENINGS[0][0] else []
        if len((text := "\n".join([*blocks, *ending])).encode()) <= limit:
            return text
    room, kept = limit - len(_ENDING), []
    for block in blocks:
        if (size := len(block.encode()) + 1) <= room:
            room -= size
            kept.append(block)
    return "\n".join([*kept, _ENDING])


def _markdown_blocks(
    report: ChangeReport, most_lines: int, most_changes: int | None
) -> Iterator[str]:
    yield f"## {_capitalized(report.verdict)}: {_escaped(report.summary)}\n"
    headline, *details = report.reason.splitlines() or [""]
    yield f"{_escaped(headline)}\n"
    if details:
        yield _fenced("text", _shortened(details, _MOST_LINES))
    if report.choice:
        yield f"{_escaped(_capitalized(report.choice))}.\n"
    yield "".join(f"- {_escaped(_capitalized(remark))}.\n" for remark in report.remarks)
    if report.failure_of_revision:
        yield _fenced("text", report.failure_of_revision.splitlines())
    for heading, groups in report.sections:
        if heading:
            yield f"### {_escaped(_capitalized(heading))}\n"
        for group in groups:
            lines = []
            # Packages, users and units say more than one of many files.
            is_cut = len(group.changes) > (most_changes or len(group.changes))
            ordered = sorted(group.changes, key=lambda change: is_cut and change.kind == "file")
            for change in ordered[:most_changes]:
                task = f"    # {change.task}" if change.task else ""
                lines.append(f"{change.sign} {change.text}{task}")
                shown = _shortened(change.lines, _MOST_LINES if heading == _BROKEN else most_lines)
                lines += [f"{line[:1]}     {line[1:].removeprefix(' ')}" for line in shown]
            if is_cut:
                lines.append(f"  ... and {quantity(len(ordered[most_changes:]), 'more change')}")
            yield f"**{_escaped(report.title_of(group))}**\n\n{_fenced('diff', lines)}"


def _fenced(language: str, lines: Sequence[str]) -> str:
    text = "\n".join(_cut(_one_line(line)) for line in lines)
    fence = "`" * max(3, *(len(run) + 1 for run in re.findall("`*", text)))
    return f"{fence}{language}\n{text}\n{fence}\n"


def _cut(text: str) -> str:
    return text if len(text) <= _LONGEST_LINE else f"{text[:_LONGEST_LINE]}..."


def _shortened(lines: Sequence[str], most: int) -> list[str]:
    if len(lines) <= most:
        return list(lines)
    return [*lines[:most], f"  ... and {quantity(len(lines) - most, 'more line')}"]


def _one_line(text: str) -> str:
    return clean(text).replace("\n", "\\n")


def _capitalized(text: str) -> str:
    return text[:1].upper() + text[1:]


def _escaped(text: str) -> str:
    return re.sub(r"[\\`*_\[\]<>&#|~@$]", r"\\\g<0>", _cut(_one_line(text)))
