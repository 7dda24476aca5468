"""Deliberate differences of assemble, known_hosts and sysctl. Each example edits ``f``."""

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
from tests.differential.folder import file, folder

_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
_SYSCTL = {"name": "x.a", "sysctl_file": "f", "reload": False, "sysctl_set": False}


@edits_only_its_file
def _validation_as_in_copy(example, ours, theirs):
    if example.module != "assemble" or not {"validate", "backup"} & set(example.args):
        return False
    if is_refused_by_validate(example, theirs):
        return not ours.check.failed and ours.first.failed and is_untouched(ours)
    return not ours.check.failed and ours[2:] == theirs[2:]


def _host_key(line):
    """Return the marker, the hosts, the type and the key."""
    words = line.split()
    marker, hosts, kind, key = [*([] if line.startswith("@") else [""]), *words, *[""] * 3][:4]
    return marker, set(hosts.split(",")), kind, key


@edits_only_its_file
def _only_its_host_keys(example, ours, theirs):
    if example.module != "known_hosts" or "key" not in example.args or not converges(ours):
        return False
    name = example.args["name"].lower()
    marker, hosts, kind, key = _host_key(example.args["key"])
    before, lost, after = (
        [_host_key(line.decode()) for line in lines]
        for lines in (lines_of(ours.before), lost_lines(ours), lines_of(ours.first.state))
    )
    rivals = [other for other in before if name in other[1] and other[2] == kind]
    is_plain = len(rivals) < 2 and all(
        other[:2] == (marker, hosts) == ("", {name}) for other in rivals
    )
    if is_plain and content_of(ours.before)[-1:] in b"\n":
        return False
    has_key = any(hosts <= other[1] and (other[0], other[3]) == (marker, key) for other in after)
    return has_key == (example.args.get("state") != "absent") and all(
        other in rivals and other[0] == marker for other in lost
    )


@edits_only_its_file
def _no_old_copy(example, ours, theirs):
    return (
        example.module == "known_hosts"
        and "key" not in example.args
        and ("f.old" in theirs.first.state or theirs.second.changed)
        and converges(ours)
        and lines_of(ours.second.state) == lines_of(theirs.second.state)
    )


def _parameters(state):
    pairs = (line.partition(b"=") for line in lines_of(state) if b"=" in line)
    return {name.strip(): value.split() for name, _, value in pairs}


@edits_only_its_file
def _other_parameters_stay(example, ours, theirs):
    if example.module != "sysctl" or theirs.first.failed or not converges(ours):
        return False
    name = example.args["name"].encode()
    before, after = (
        [line for line in lines_of(state) if line.partition(b"=")[0].strip() != name]
        for state in (ours.before, ours.first.state)
    )
    return (
        before == after
        and len(lines_of(ours.first.state)) - len(after) == (example.args.get("state") != "absent")
        and _parameters(ours.first.state).get(name) == _parameters(theirs.first.state).get(name)
    )


@edits_only_its_file
def _empty_parameter(example, ours, theirs):
    return (
        example.module == "sysctl"
        and example.args["value"] == ""
        and theirs.first.failed
        and converges(ours)
        and not lost_lines(ours)
        and _parameters(ours.first.state).get(example.args["name"].encode()) == []
    )


@edits_only_its_file
def _folder_as_file(example, ours, theirs):
    return (
        example.module in ("sysctl", "known_hosts")
        and "Is a directory" in ours.check.result.get("msg", "")
        and is_untouched(ours)
    )


DIFFERENCES = (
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
