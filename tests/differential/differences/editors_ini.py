"""Deliberate differences of ini_file. Each example edits the path ``f``."""

import re
from collections import Counter

from tests.differential.comparison import Difference, Example
from tests.differential.edited_files import converges, edits_only_its_file, lines_of, lost_lines
from tests.differential.folder import file


def _option_lines(example, lines, prefix):
    option = re.escape(example.args["option"].encode())
    pattern = rb"[ \t]*" + prefix + rb"[ \t]*" + option + rb"[ \t]*(=.*)?"
    return [line for line in lines if re.fullmatch(pattern, line)]


def _sections(state):
    sections = [[]]
    for line in lines_of(state):
        sections += [[]] * line.startswith(b"[")
        sections[-1].append(line)
    return sections


def _sets_only_its_option(example, ours, theirs):
    """Return whether provision set the values, and the tools agree about all other lines."""
    args = example.args
    if example.module != "ini_file" or args.get("state") == "absent" or not args.get("option"):
        return False
    if ours.first.failed or not (converges(ours) or "section_has_values" in args):
        return False
    values = {value.encode() for value in args.get("values", [args.get("value", "")])}
    our, their = _sections(ours.first.state), _sections(theirs.first.state)
    if len(our) != len(their):
        return False
    edited = [pair for pair in zip(our, their, strict=True) if pair[0] != pair[1]]
    if not edited:
        return values <= set(_active_values(example, lines_of(ours.first.state)))
    others = [
        [line for line in lines if line not in _option_lines(example, lines, b"[#;]?")]
        for lines in edited[0]
    ]
    if len(edited) > 1 or others[0] != others[1]:
        return False
    active = _active_values(example, edited[0][0])
    if args.get("exclusive", True):
        return sorted(active) == sorted(values)
    old, new = (
        _active_values(example, lines_of(state)) for state in (ours.before, ours.first.state)
    )
    return values <= set(active) and not Counter(old) - Counter(new)


def _active_values(example, lines):
    return [line.partition(b"=")[2].lstrip(b" \t") for line in _option_lines(example, lines, b"")]


@edits_only_its_file
def _comments_stay(example, ours, theirs):
    if not _sets_only_its_option(example, ours, theirs):
        return False
    before, our, their = (
        len(_option_lines(example, lines_of(state), b"[#;]"))
        for state in (ours.before, ours.second.state, theirs.second.state)
    )
    return before > their and our >= their and example.args.get("modify_inactive_option", True)


@edits_only_its_file
def _no_value(example, ours, theirs):
    return bool(example.args.get("allow_no_value")) and _sets_only_its_option(example, ours, theirs)


@edits_only_its_file
def _other_encoding(example, ours, theirs):
    """Explain only the literal call. Generated examples are compared with the rephrased one."""
    return (
        "UnicodeDecodeError" in theirs.first.result.get("msg", "")
        and converges(ours)
        and not lost_lines(ours)
    )


@edits_only_its_file
def _no_section_or_option(example, ours, theirs):
    args = example.args
    if example.module != "ini_file":
        return False
    if args.get("state") != "absent":
        if any("match section_has_values" in step.result.get("msg", "") for step in ours[2:]):
            is_added = any("section" in step.result.get("msg", "") for step in theirs[1:])
            return not args.get("section") and ours.second.failed and is_added
        is_stuck = args.get("option") == "" or ("option" not in args and theirs.second.failed)
        return is_stuck and _adds_at_most_its_section(example, ours)
    if args.get("option") == "":
        return converges(ours) and lines_of(ours.second.state) == lines_of(ours.before)
    before, after = _sections(ours.before), _sections(ours.second.state)
    is_preamble = not args.get("section") and "option" not in args
    is_emptied = not after[0] or ("section_has_values" in args and after[0] == before[0])
    return is_preamble and converges(ours) and is_emptied and after[1:] == before[1:]


def _adds_at_most_its_section(example, ours):
    before, after = _sections(ours.before), _sections(ours.second.state)
    headers = [lines[0].decode() for lines in after[len(before) :]]
    return (
        converges(ours)
        and not lost_lines(ours)
        and after[1 : len(before)] == before[1:]
        and headers in ([], [f"[{example.args.get('section')}]"])
    )


@edits_only_its_file
def _condition_without_value(example, ours, theirs):
    conditions = example.args.get("section_has_values", [])
    names = {item["option"].encode() for item in conditions if len(item) == 1}
    added = set(Counter(lines_of(ours.first.state)) - Counter(lines_of(theirs.first.state)))
    return bool(added) and added <= names and not lost_lines(ours)


@edits_only_its_file
def _attributes_in_check_mode(example, ours, theirs):
    return (
        example.module == "ini_file"
        and ours.check.changed
        and ours.first.changed
        and not theirs.check.changed
        and ours[2:] == theirs[2:]
    )


DIFFERENCES = (
    Difference(
        "`ini_file`",
        "A commented line of the option is replaced only if no active line can take the value, and "
        "is never deleted. Ansible deletes such comments, which often document the option.",
        Example(
            "ini_file", {"path": "f", "option": "x", "value": "1"}, {"f": file(b"#x = 0\nx = 1\n")}
        ),
        _comments_stay,
    ),
    Difference(
        "`ini_file`",
        "`exclusive` alone decides whether other values stay, also with `allow_no_value`. Ansible "
        "then keeps the old value beside a new one, overwrites it with an option that has no "
        "value, or adds the option again.",
        Example(
            "ini_file",
            {"path": "f", "option": "x", "value": "2", "allow_no_value": True},
            {"f": file(b"x = 1\n")},
        ),
        _no_value,
    ),
    Difference(
        "`ini_file`",
        "Bytes that are not UTF-8, such as a Latin-1 comment, stay as they are; Ansible fails.",
        Example("ini_file", {"path": "f", "option": "x", "value": "1"}, {"f": file(b"#\xe9\n")}),
        _other_encoding,
    ),
    Difference(
        "`ini_file`",
        "An empty `option` sets and removes nothing; Ansible removes the whole section. Without "
        "`option`, a section that exists is fine; Ansible fails. Without `section`, no header is "
        "removed or added; Ansible removes the first one, or adds a random one.",
        Example(
            "ini_file",
            {"path": "f", "section": "a", "option": "", "state": "absent"},
            {"f": file(b"[a]\nx = 1\n")},
        ),
        _no_section_or_option,
    ),
    Difference(
        "`ini_file`",
        "A new section gets the options of `section_has_values` that have no value, too. Ansible "
        "omits them, and adds the section again in every run.",
        Example(
            "ini_file",
            {"path": "f", "section": "a", "value": "", "section_has_values": [{"option": "y"}]},
        ),
        _condition_without_value,
    ),
    Difference(
        "`ini_file`",
        "Check mode reports a change of `mode` or owner; Ansible reports it only in the real run.",
        Example(
            "ini_file",
            {"path": "f", "option": "x", "value": "1", "mode": "0600"},
            {"f": file(b"x = 1\n")},
        ),
        _attributes_in_check_mode,
    ),
)
