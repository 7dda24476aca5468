"""Inspect the file ``f`` in the runs of a module that edits text."""

import functools
from collections import Counter


def _file(state):
    """Return the name and the entry of the file that has the content. The entry can be None."""
    name = "f" if "f" in state else "new/folder/f"
    if name in state and state[name].kind == "link":
        name = state[name].content
    return name, state.get(name)


def content_of(state):
    entry = _file(state)[1]
    return entry.content if entry else b""


def lines_of(state):
    return content_of(state).removeprefix(b"\xef\xbb\xbf").splitlines()


def lost_lines(run):
    """Return the lines that the two runs removed."""
    return set(Counter(lines_of(run.before)) - Counter(lines_of(run.second.state)))


def converges(run):
    return not run.first.failed and not run.second.failed and not run.second.changed


def is_refused_by_validate(example, run):
    message = run.first.result.get("msg", "")
    return run.first.failed and "validate" in message and "validate" in example.args


def is_untouched(run):
    return run.before == run.first.state == run.second.state


def edits_only_its_file(explains):
    """Let a difference explain an example only if provision also did what every edit must do."""

    @functools.wraps(explains)
    def checked(example, ours, theirs):
        return explains(example, ours, theirs) and _is_orderly(example.args, ours)

    return checked


def _is_orderly(args, run):
    """Return whether the results are true, and only the file changed, with the right attributes."""
    old_name, old = _file(run.before)
    for before, step in ((run.before, run.first), (run.first.state, run.second)):
        names = {
            name for name in {*before, *step.state} if before.get(name) != step.state.get(name)
        }
        names -= {name for name in names if name.endswith(".BACKUP") and args.get("backup")}
        names -= {"new", "new/folder", "twin"}
        if bool(names) != step.changed or not names <= {"f", old_name, _file(step.state)[0]}:
            return False
    if run.first.failed:
        return True
    if run.check.failed or run.check.changed != run.first.changed:
        return False
    new = _file(run.second.state)[1]
    if not new or ("backup" in args and old and _has_lost_content(old, new, run)):
        return not new and not old
    mode, owner = (old.mode, old.owner) if old else (0o644, None)
    modes = {None: mode, "0600": 0o600, "u+x,o-r": mode & ~0o004 | 0o100, "g+w": mode | 0o020}
    if "owner" in args:
        owner = int(args["owner"]), int(args["group"])
    return (new.mode, new.owner) == (modes[args.get("mode")], owner)


def _has_lost_content(old, new, run):
    backups = [entry.content for name, entry in run.first.state.items() if "BACKUP" in name]
    return old.content != new.content and backups != [old.content]
