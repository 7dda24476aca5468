"""Deliberate differences of the modules that edit text. Each example edits the path ``f``."""

from __future__ import annotations

import re
from collections import Counter

from tests.differential.comparison import Difference, Example
from tests.differential.folder import file, folder, link

_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
_SYSCTL = {"name": "x.a", "sysctl_file": "f", "reload": False, "sysctl_set": False}


def _content(state):
    entry = state.get("f") or state.get("new/folder/f")
    if entry and entry.kind == "link":
        entry = state.get(entry.content)
    return entry.content if entry else b""


def _lines(state):
    return _content(state).removeprefix(b"\xef\xbb\xbf").splitlines()


def _lost(run):
    """Return the lines that the two runs removed."""
    return set(Counter(_lines(run.before)) - Counter(_lines(run.second.state)))


def _converges(run):
    return not run.first.failed and not run.second.failed and not run.second.changed


def _is_refused_by_validate(example, run):
    message = run.first.result.get("msg", "")
    return run.first.failed and "validate" in message and "validate" in example.args


def _is_untouched(run):
    return run.before == run.first.state == run.second.state


def _missing_in_check_mode(example, ours, theirs):
    return (
        "does not exist" in theirs.check.result.get("msg", "")
        and not ours.check.failed
        and ours[2:] == theirs[2:]
    )


def _attributes_through_link(example, ours, theirs):
    entry = ours.before.get("f")
    if not (entry and entry.kind == "link" and {"mode", "owner"} & set(example.args)):
        return False
    target = ours.second.state.get(entry.content)
    return (
        _content(ours.second.state) == _content(theirs.second.state)
        and ours.first.failed == theirs.first.failed
        and (ours.first.failed or not target or _has_attributes(ours.second.state, example.args))
    )


def _has_attributes(state, args):
    entry = state[state["f"].content] if state["f"].kind == "link" else state["f"]
    if "owner" in args:
        return entry.owner == (int(args["owner"]), int(args["group"]))
    modes = {"0600": (0o600,), "u+x,o-r": (0o740, 0o700), "g+w": (0o660,)}
    return entry.mode in modes[args["mode"]]


def _needless_folder(example, ours, theirs):
    created = [entry for name, entry in theirs.second.state.items() if name not in theirs.before]
    kinds = {entry.kind for entry in created}
    if example.module == "assemble" or not _is_untouched(ours) or ours.first.changed:
        return False
    if "FileNotFoundError" in theirs.first.result.get("msg", "") and "mode" in example.args:
        return kinds <= {"folder"} and not ours.first.failed
    return kinds == {"folder"} and ours.first.failed == theirs.first.failed


def _whole_lines(example, ours, theirs):
    args = example.args
    if example.module != "lineinfile" or args.get("backrefs"):
        return False
    line = args["line"].rstrip("\r\n").encode()
    before = _content(ours.before)
    is_unfinished = "insertafter" in args and before[-1:] not in b"\r\n"
    is_joined = is_unfinished and (
        _content(theirs.first.state).startswith(before + line)
        or _is_refused_by_validate(example, theirs)
    )
    if not is_joined and not args["line"].endswith(("\n", "\r")):
        return False
    if _is_refused_by_validate(example, ours):
        return _content(ours.second.state) == before
    if args.get("state") == "absent":
        return _converges(ours) and line in _lost(ours) <= {line, b""}
    after = _content(ours.first.state)
    added = set(Counter(after.splitlines()) - Counter(before.splitlines()))
    return not ours.first.failed and line in after and added <= set(line.split(b"\n"))


def _more_patterns(example, ours, theirs):
    args = example.args
    anchor = args.get("insertafter") or args.get("insertbefore") or ""
    if example.module == "blockinfile" and args.get("insertafter") == "BOF":
        if _is_refused_by_validate(example, ours):
            return True
        our, their = (list(filter(None, _lines(run.second.state))) for run in (ours, theirs))
        is_first = _content(ours.first.state).endswith(_content(ours.before))
        if not ours.first.failed and (is_first or our == their):
            return True
    if example.module == "replace":
        bounds = args.get("after", "") + args.get("before", "")
        is_special = "|" in bounds or args.get("before", "").startswith("(?")
    else:
        is_for_text = re.search(r"\(\?u\)|\\u", anchor + args.get("regexp", ""))
        is_for_new_file = "(?m)" in anchor and not ours.before
        is_special = theirs.check.failed and bool(anchor == "(" or is_for_text or is_for_new_file)
    return is_special and "regular expression" not in ours.first.result.get("msg", "")


def _markers(args):
    marker = args.get("marker", "# {mark} ANSIBLE MANAGED BLOCK")
    words = args.get("marker_begin", "BEGIN"), args.get("marker_end", "END")
    return [marker.replace("{mark}", word).encode() for word in words]


def _damaged_markers(example, ours, theirs):
    if example.module != "blockinfile":
        return False
    begin, end = _markers(example.args)
    lines = _content(ours.before).splitlines(keepends=True)
    found = [line for line in lines if line.rstrip(b"\r\n") in (begin, end)]
    if found == [begin + b"\n", end + b"\n"] * (len(found) // 2):
        return False
    if _is_refused_by_validate(example, ours):
        return _content(ours.second.state) == _content(ours.before)
    inside, candidates = {begin, end}, None
    for line in _lines(ours.before):
        if line == begin:
            candidates = set()
        elif candidates is not None:
            candidates.add(line)
            if line == end:
                inside, candidates = inside | candidates, None
    block = example.args["block"].encode().removesuffix(b"\n")
    is_wanted = example.args["block"] and example.args.get("state") != "absent"
    has_block = b"\n".join([begin, block, end, b""]) in _content(ours.first.state)
    return not ours.first.failed and _lost(ours) <= inside and (has_block or not is_wanted)


def _unencodable(example, ours, theirs):
    return (
        example.module == "replace"
        and "cannot write the file as" in ours.first.result.get("msg", "")
        and not example.args.get("replace", "").isascii()
        and _is_untouched(ours)
    )


def _option_lines(example, state, prefix):
    option = re.escape(example.args["option"].encode())
    pattern = rb"[ \t]*" + prefix + rb"[ \t]*" + option + rb"[ \t]*(=.*)?"
    return [line for line in _lines(state) if re.fullmatch(pattern, line)]


def _sets_only_its_option(example, ours, theirs):
    """Return whether provision set the values, and the tools agree about all other lines."""
    args = example.args
    if example.module != "ini_file" or args.get("state") == "absent" or not args.get("option"):
        return False
    others = [
        [line for line in _lines(state) if line not in _option_lines(example, state, b"[#;]?")]
        for state in (ours.first.state, theirs.first.state)
    ]
    active = _option_lines(example, ours.first.state, b"")
    values = {value.strip() for value in args.get("values", [args.get("value", "")])}
    return (
        not ours.first.failed
        and (_converges(ours) or "section_has_values" in args)
        and others[0] == others[1]
        and values <= {line.partition(b"=")[2].strip().decode(errors="replace") for line in active}
    )


def _comments_stay(example, ours, theirs):
    if not _sets_only_its_option(example, ours, theirs):
        return False
    before, our, their = (
        len(_option_lines(example, state, b"[#;]"))
        for state in (ours.before, ours.second.state, theirs.second.state)
    )
    return before > their and our >= their and example.args.get("modify_inactive_option", True)


def _no_value(example, ours, theirs):
    return bool(example.args.get("allow_no_value")) and _sets_only_its_option(example, ours, theirs)


def _other_encoding(example, ours, theirs):
    foreign = {line for line in _lines(ours.before) if b"\xe9" in line}
    message = theirs.first.result.get("msg", "")
    if example.module != "ini_file" or "UnicodeDecodeError" not in message:
        return False
    if "option" not in example.args:
        return True
    return foreign & _lost(ours) <= set(_option_lines(example, ours.before, b"[#;]?"))


def _no_section_or_option(example, ours, theirs):
    args = example.args
    if example.module != "ini_file":
        return False
    if args.get("state") != "absent":
        if any("match section_has_values" in step.result.get("msg", "") for step in ours[2:]):
            return not args.get("section") and ours.first.state == ours.second.state
        is_stuck = args.get("option") == "" or ("option" not in args and theirs.second.failed)
        return is_stuck and not ours.first.failed and not _lost(ours)
    if args.get("option") == "":
        return _converges(ours) and not _lost(ours)
    kept = [line for line in _lines(ours.before) if line.startswith(b"[")]
    is_preamble = not args.get("section") and "option" not in args
    return is_preamble and not ours.first.failed and not _lost(ours) & set(kept)


def _condition_without_value(example, ours, theirs):
    conditions = example.args.get("section_has_values", [])
    names = {item["option"].encode() for item in conditions if len(item) == 1}
    added = set(Counter(_lines(ours.first.state)) - Counter(_lines(theirs.first.state)))
    return bool(added) and added <= names and not _lost(ours)


def _attributes_in_check_mode(example, ours, theirs):
    return (
        example.module == "ini_file"
        and ours.check.changed
        and ours.first.changed
        and not theirs.check.changed
        and ours[2:] == theirs[2:]
    )


def _validation_as_in_copy(example, ours, theirs):
    if example.module != "assemble" or not {"validate", "backup"} & set(example.args):
        return False
    if _is_refused_by_validate(example, theirs):
        return not ours.check.failed and ours.second.state.get("f") == ours.before.get("f")
    return not ours.check.failed and ours[2:] == theirs[2:]


def _parameters(state):
    pairs = (line.partition(b"=") for line in _lines(state) if b"=" in line)
    return {name.strip(): value.split() for name, _, value in pairs}


def _other_parameters_stay(example, ours, theirs):
    name = example.args.get("name", "").encode()
    return (
        example.module == "sysctl"
        and _converges(ours)
        and not theirs.first.failed
        and _parameters(ours.first.state).get(name) == _parameters(theirs.first.state).get(name)
        and {line.partition(b"=")[0].strip() for line in _lost(ours)} <= {name}
    )


def _empty_parameter(example, ours, theirs):
    return (
        example.module == "sysctl"
        and example.args["value"] == ""
        and theirs.first.failed
        and _converges(ours)
        and not _lost(ours)
    )


def _folder_as_file(example, ours, theirs):
    return (
        example.module in ("sysctl", "known_hosts")
        and "Is a directory" in ours.check.result.get("msg", "")
        and _is_untouched(ours)
    )


def _host_key(line):
    """Return the marker, the hosts, the type and the key."""
    words = line.split()
    marker, hosts, kind, key = [*([] if line.startswith("@") else [""]), *words, *[""] * 3][:4]
    return marker, set(hosts.split(",")), kind, key


def _only_its_host_keys(example, ours, theirs):
    if example.module != "known_hosts" or "key" not in example.args or not _converges(ours):
        return False
    name = example.args["name"].lower()
    marker, hosts, kind, key = _host_key(example.args["key"])
    before, lost, after = (
        [_host_key(line.decode()) for line in lines]
        for lines in (_lines(ours.before), _lost(ours), _lines(ours.first.state))
    )
    rivals = [other for other in before if name in other[1] and other[2] == kind]
    is_plain = len(rivals) < 2 and all(
        other[:2] == (marker, hosts) == ("", {name}) for other in rivals
    )
    if is_plain and _content(ours.before)[-1:] in b"\n":
        return False
    has_key = any(hosts <= other[1] and (other[0], other[3]) == (marker, key) for other in after)
    return has_key == (example.args.get("state") != "absent") and all(
        other in rivals and other[0] == marker for other in lost
    )


def _no_old_copy(example, ours, theirs):
    return (
        example.module == "known_hosts"
        and "key" not in example.args
        and ("f.old" in theirs.first.state or theirs.second.changed)
        and _converges(ours)
        and _lines(ours.second.state) == _lines(theirs.second.state)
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
        "is nothing to write, and fails to apply a symbolic `mode` to the missing file.",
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
        r"Some patterns with an evident meaning work only in provision: `(?u)` and `\u00e9`, "
        r"`insertafter: BOF` for a block, `(?m)` for a block in a new file, and `a\|b` or flags in "
        "`after` and `before`. An invalid `insertafter` or `insertbefore` fails only if it is "
        "needed.",
        Example("lineinfile", {"path": "f", "line": "a", "regexp": r"(?u)\w"}, {"f": file()}),
        _more_patterns,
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
        "`replace`",
        "Text that `encoding` cannot represent is refused; Ansible writes question marks.",
        Example(
            "replace",
            {"path": "f", "regexp": "a", "replace": "€", "encoding": "latin-1"},
            {"f": file(b"a")},
        ),
        _unencodable,
    ),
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
        "`exclusive` also applies with `allow_no_value`. Ansible then keeps the old value beside "
        "the new one, or adds the option again without a value.",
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
    Difference(
        "`assemble`",
        "As in `copy`, the backup and then `validate` come only before the file is replaced. "
        "Ansible validates first and in every run, even in check mode.",
        Example(
            "assemble",
            {"src": "parts", "dest": "f", "validate": "false %s"},
            {"parts/a": file(b"a")},
        ),
        _validation_as_in_copy,
    ),
    Difference(
        "`known_hosts`",
        "A key replaces or removes the host's keys with the same type and marker, and a line that "
        "already has it stays. Ansible takes one line of that type per run, even a revocation or "
        "one that other hosts share, and joins the key to a last line that has no newline.",
        Example(
            "known_hosts",
            {"path": "f", "name": "web", "key": f"web {_KEY}"},
            {"f": file(f"web,db {_KEY}\n".encode())},
        ),
        _only_its_host_keys,
    ),
    Difference(
        "`known_hosts`",
        "Removing a host leaves no copy of its keys. Ansible overwrites `known_hosts.old`, and "
        "reports a change in every run if a line with a marker names the host.",
        Example(
            "known_hosts",
            {"path": "f", "name": "web", "state": "absent"},
            {"f": file(f"web {_KEY}\n".encode())},
        ),
        _no_old_copy,
    ),
    Difference(
        "`sysctl`",
        "Only the lines of the parameter change, and one of them remains. Ansible reformats the "
        "whole file, drops repeated lines of other parameters, and keeps conflicting lines of "
        "this one if the last is right.",
        Example("sysctl", {**_SYSCTL, "value": "1"}, {"f": file(b"x.b = 1\n")}),
        _other_parameters_stay,
    ),
    Difference(
        "`sysctl`",
        "A new parameter can have an empty value, which is valid for some; Ansible fails.",
        Example("sysctl", {**_SYSCTL, "value": ""}),
        _empty_parameter,
    ),
    Difference(
        "`sysctl`, `known_hosts`",
        "A folder in place of the file is always an error; Ansible fails only when it writes.",
        Example("sysctl", {**_SYSCTL, "value": "1"}, {"f": folder()}),
        _folder_as_file,
    ),
)
