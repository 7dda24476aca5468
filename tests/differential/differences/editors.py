"""Deliberate differences of the modules that edit text. Each example edits the path ``f``."""

from collections import Counter

from tests.differential.comparison import Difference, Example
from tests.differential.edited_files import (
    content_of,
    converges,
    edits_only_its_file,
    is_refused_by_validate,
    is_untouched,
    lines_of,
    lost_lines,
)
from tests.differential.folder import file, link
from tests.differential.rephrasing import plain_patterns


@edits_only_its_file
def _missing_in_check_mode(example, ours, theirs):
    return (
        "does not exist" in theirs.check.result.get("msg", "")
        and not ours.check.failed
        and ours[2:] == theirs[2:]
    )


@edits_only_its_file
def _attributes_through_link(example, ours, theirs):
    entry = ours.before.get("f")
    return (
        bool(entry and entry.kind == "link" and {"mode", "owner"} & set(example.args))
        and content_of(ours.second.state) == content_of(theirs.second.state)
        and ours.first.failed == theirs.first.failed
    )


@edits_only_its_file
def _needless_folder(example, ours, theirs):
    created = [entry for name, entry in theirs.second.state.items() if name not in theirs.before]
    kinds = {entry.kind for entry in created}
    if example.module == "assemble" or not is_untouched(ours) or ours.first.changed:
        return False
    has_attributes = {"mode", "owner"} & set(example.args)
    if "FileNotFoundError" in theirs.first.result.get("msg", "") and has_attributes:
        return kinds <= {"folder"} and not ours.first.failed
    return kinds == {"folder"} and ours.first.failed == theirs.first.failed


@edits_only_its_file
def _whole_lines(example, ours, theirs):
    args = example.args
    if example.module != "lineinfile" or args.get("backrefs") or "line" not in args:
        return False
    line = args["line"].rstrip("\r\n").encode()
    before = content_of(ours.before)
    is_unfinished = "insertafter" in args and before[-1:] not in b"\r\n"
    is_joined = is_unfinished and (
        content_of(theirs.first.state).startswith(before + line)
        or is_refused_by_validate(example, theirs)
    )
    if not is_joined and not args["line"].endswith(("\n", "\r")):
        return False
    if is_refused_by_validate(example, ours):
        return content_of(ours.second.state) == before
    if args.get("state") == "absent":
        return converges(ours) and line in lost_lines(ours) <= {line, b""}
    after = content_of(ours.first.state)
    added = set(Counter(after.splitlines()) - Counter(before.splitlines()))
    replaced = list((Counter(before.split(b"\n")) - Counter(after.split(b"\n"))).elements())
    if after.startswith(before):
        replaced = []
    has_pattern = {"regexp", "search_string"} & set(args)
    return (
        not ours.first.failed
        and line in after
        and added <= set(line.split(b"\n"))
        and len(replaced) <= 1
        and all(has_pattern or old.rstrip(b"\r") == line for old in replaced)
    )


@edits_only_its_file
def _more_patterns(example, ours, theirs):
    """Explain only the literal call. Generated examples are compared with the rephrased one."""
    is_rephrased = plain_patterns(example.module, example.args) != example.args
    return is_rephrased and theirs.first.failed and converges(ours)


@edits_only_its_file
def _invalid_pattern(example, ours, theirs):
    """The reference gets an invalid anchor as one that matches nothing, so it does not fail."""
    args = example.args
    first, second = (
        step.failed and "is not a regular expression" in step.result["msg"] for step in ours[2:]
    )
    if args.get("regexp") == "(":
        return first and second and not content_of(ours.before)
    if "(" not in (args.get("insertafter"), args.get("insertbefore")):
        return False
    if first:
        is_in_place = theirs.first.result.get("msg", "").startswith("line replaced")
        return second and (not is_in_place or "firstmatch" in args)
    return (
        second
        and not ours.first.failed
        and (
            content_of(ours.first.state) == content_of(theirs.first.state)
            or _keeps_text_outside_blocks(example, ours)
        )
    )


def _markers(args):
    marker = args.get("marker", "# {mark} ANSIBLE MANAGED BLOCK")
    words = args.get("marker_begin", "BEGIN"), args.get("marker_end", "END")
    return [marker.replace("{mark}", word).encode() for word in words]


@edits_only_its_file
def _damaged_markers(example, ours, theirs):
    if example.module != "blockinfile":
        return False
    begin, end = _markers(example.args)
    lines = content_of(ours.before).splitlines(keepends=True)
    found = [line for line in lines if line.rstrip(b"\r\n") in (begin, end)]
    if found == [begin + b"\n", end + b"\n"] * (len(found) // 2):
        return False
    if is_refused_by_validate(example, ours):
        return content_of(ours.second.state) == content_of(ours.before)
    return _keeps_text_outside_blocks(example, ours)


def _keeps_text_outside_blocks(example, ours):
    if example.module != "blockinfile":
        return False
    begin, end = _markers(example.args)
    # Removing a block can make a pair of stray markers, so each run counts by itself.
    for before, after in ((ours.before, ours.first.state), (ours.first.state, ours.second.state)):
        lost = Counter(lines_of(before)) - Counter(lines_of(after))
        if not set(lost) <= _lines_in_blocks(lines_of(before), begin, end):
            return False
    block = example.args["block"].encode().removesuffix(b"\n")
    is_wanted = example.args["block"] and example.args.get("state") != "absent"
    has_block = b"\n".join([begin, block, end, b""]) in content_of(ours.first.state)
    return not ours.first.failed and (has_block or not is_wanted)


def _lines_in_blocks(lines, begin, end):
    inside, candidates = {begin, end}, None
    for line in lines:
        if line == begin:
            candidates = set()
        elif candidates is not None:
            candidates.add(line)
            if line == end:
                inside, candidates = inside | candidates, None
    return inside


@edits_only_its_file
def _undecodable(example, ours, theirs):
    if example.module not in ("lineinfile", "blockinfile", "replace"):
        return False
    is_ours_valid = "decode" not in ours.first.result.get("msg", "")
    return is_ours_valid and "codec can't decode" in theirs.first.result.get("msg", "")


@edits_only_its_file
def _unencodable(example, ours, theirs):
    return (
        example.module == "replace"
        and "cannot write the file as" in ours.first.result.get("msg", "")
        and (example.args["encoding"] == "none" or not example.args["replace"].isascii())
        and is_untouched(ours)
    )


DIFFERENCES = (
    Difference(
        "`lineinfile`, `blockinfile`, `replace`, `ini_file`",
        "In check mode, the file may be missing, because an earlier task could have created it; "
        "Ansible fails.",
        Example("lineinfile", {"path": "f", "line": "a"}),
        _missing_in_check_mode,
    ),
    Difference(
        "`lineinfile`, `blockinfile`, `replace`, `ini_file`, `assemble`",
        "If `path` is a link, `mode` and `owner` apply to the file that has the content; Ansible "
        "leaves that file as it is, so a secret can stay readable.",
        Example(
            "lineinfile",
            {"path": "f", "line": "a", "mode": "0600"},
            {"real": file(), "f": link("real")},
        ),
        _attributes_through_link,
    ),
    Difference(
        "`lineinfile`, `blockinfile`, `ini_file`",
        "A missing folder is created only together with the file; Ansible also creates it if there "
        "is nothing to write, and can then fail to apply `mode` or `owner` to the file.",
        Example("ini_file", {"path": "new/f", "section": "a", "state": "absent"}),
        _needless_folder,
    ),
    Difference(
        "`lineinfile`",
        "`line` is always a line of its own, and a line end in it does not count in comparisons. "
        "Ansible adds such a line in every run, and with `insertafter` joins it to a last line "
        "that has no newline.",
        Example("lineinfile", {"path": "f", "line": "b", "insertafter": "a"}, {"f": file(b"a")}),
        _whole_lines,
    ),
    Difference(
        "`lineinfile`, `blockinfile`, `replace`",
        "Some patterns with an evident meaning work only in provision: "
        r"`insertafter: BOF` for a block, `(?m)` for a block in a new file, and `a\|b` or flags in "
        "`after` and `before`.",
        Example("replace", {"path": "f", "regexp": "a", "before": "(?m)^b"}, {"f": file(b"a\nb")}),
        _more_patterns,
    ),
    Difference(
        "`lineinfile`, `blockinfile`",
        "An invalid `regexp` always fails, and an invalid `insertafter` or `insertbefore` only if "
        "it is needed. Ansible ignores them with `state: absent` if there is nothing to search, "
        "and otherwise always fails.",
        Example("lineinfile", {"path": "f", "regexp": "(", "state": "absent"}),
        _invalid_pattern,
    ),
    Difference(
        "`blockinfile`",
        "A block reaches from a begin marker to the next end marker, whatever their line ends are. "
        "Ansible deletes the text up to a stray marker, and adds a second block if a marker ends "
        "in CRLF or has no newline.",
        Example(
            "blockinfile",
            {"path": "f", "block": "x", "marker": "{mark}"},
            {"f": file(b"END\nprecious\nBEGIN\n")},
        ),
        _damaged_markers,
    ),
    Difference(
        "`lineinfile`, `blockinfile`, `replace`",
        "Bytes that do not fit `encoding`, such as a Latin-1 comment, stay as they are; Ansible "
        "fails.",
        Example("lineinfile", {"path": "f", "line": "a"}, {"f": file(b"caf\xe9\n")}),
        _undecodable,
    ),
    Difference(
        "`replace`",
        "Text that `encoding` cannot represent is refused, even in check mode; Ansible fails "
        "only when it writes.",
        Example(
            "replace",
            {"path": "f", "regexp": "a", "replace": "€", "encoding": "latin-1"},
            {"f": file(b"a")},
        ),
        _unencodable,
    ),
)
