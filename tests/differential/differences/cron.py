"""The deliberate differences of cron."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from tests.differential.account_rules import (
    Rule,
    changed_paths,
    converges,
    differences,
    lacks_last_line_end,
    lines_in,
    refuses,
    text_of,
)
from tests.differential.accounts import (
    CRON_FILE,
    CRONTAB,
    USER,
    State,
    file,
    with_jobs,
)
from tests.differential.comparison import Example, Run, Step

_VARIABLE = r"[A-Z-]+ ?="


def _table(example: Example) -> str:
    return CRON_FILE if "cron_file" in example.args else CRONTAB


def _refuses_newline(example: Example, ours: Run, theirs: Run) -> bool:
    return "\n" in example.args.get("job", "").strip() and refuses(ours, "newlines")


def _backs_up_exactly(example: Example, ours: Run, theirs: Run) -> bool:
    if not example.args.get("backup"):
        return False
    backups = ours.first.state["backups"]
    text = text_of(ours.before, _table(example))
    if _table(example) == CRONTAB:
        text = text.replace("\r", "\\r")
    was_written = ours.first.changed or "crontab refused" in ours.first.result.get("msg", "")
    return backups == ([text] if was_written else [])


def _blur_backups(example: Example, name: str, step: Step) -> Step:
    words = {tuple(text.split()) for text in step.state["backups"] if not step.failed}
    return replace(step, state=step.state | {"backups": words})


def _listed(example: Example, state: State) -> list[str]:
    """Return the table's lines. Debian's crontab shows a carriage return as backslash and r."""
    if _table(example) == CRONTAB and CRONTAB in state:
        state = {CRONTAB: file(state[CRONTAB][-1].replace("\r", "\\r"))}
    return lines_in(state, _table(example))


def _copes_with_table(example: Example, ours: Run, theirs: Run) -> bool:
    args = example.args
    before, after = (_listed(example, state) for state in (ours.before, ours.first.state))
    text = "".join(line + "\n" for line in before)
    is_odd = re.search(r"\x0c|^#Ansible: .*\n(#Ansible: |\n*\Z)|^\S+ = ", text, re.MULTILINE)
    is_odd = is_odd or re.search(rf"^#Ansible: .*\n{_VARIABLE}", text, re.MULTILINE)
    if not is_odd and not (
        theirs.first.failed and lacks_last_line_end(ours.before, _table(example))
    ):
        return False
    if ours.first.failed:
        return _has_reason_to_fail(example, ours) and _changes_only(ours, {"backups"})
    if not _changes_only(ours, {"backups", _table(example), "/srv/pd/jobs"}) or (
        not _backs_up_exactly(example, ours, theirs)
        if args.get("backup")
        else ours.first.state["backups"]
    ):
        return False
    if args.get("env"):
        own = re.compile(rf"^{re.escape(args['name'])} ?=.*\n", re.MULTILINE)
        wanted = f'{args["name"]}="{args["job"]}"\n'
    else:
        mark = f"#Ansible: {args['name']}\n"
        own = re.compile(
            rf"^{re.escape(mark)}(?!#Ansible: |{_VARIABLE})(.*\n)?|^{re.escape(mark)}", re.MULTILINE
        )
        wanted = f"{mark}{_job_line(args)}\n"
    new_text = "".join(line + "\n" for line in after)
    entries = [match.group() for match in own.finditer(new_text)]
    rest = own.sub("", text).rstrip()
    if args.get("state") == "absent":
        return converges(ours) and new_text.rstrip() == rest
    adopted = not args.get("env") and new_text.replace(mark, "").rstrip() == rest
    return (
        converges(ours)
        and bool(entries)
        and entries[0] == wanted
        and (adopted or own.sub("", new_text).rstrip() == rest)
    )


def _job_line(args: Mapping[str, Any]) -> str:
    when = f"{args.get('minute', '*')} * * * {args.get('weekday', '*')}"
    when = f"@{args['special_time']}" if "special_time" in args else when
    user = f"{USER} " if "cron_file" in args else ""
    return f"{'#' if args.get('disabled') else ''}{when} {user}{args['job'].strip()}"


def _changes_only(ours: Run, paths: set[str]) -> bool:
    return changed_paths(ours.before, ours.second.state) <= paths


def _has_reason_to_fail(example: Example, ours: Run) -> bool:
    args, message = example.args, ours.first.result["msg"]
    if "crontab refused" in message:
        return args.get("minute") == "61" or "\r" in text_of(ours.before, CRONTAB)
    if "no variable" in message:
        neighbor = args.get("insertafter") or args["insertbefore"]
        return not any(re.match(f"{neighbor} ?=", line) for line in _listed(example, ours.before))
    return False


def _ignores_the_place(example: Example, ours: Run, theirs: Run) -> bool:
    is_warned = "do not place jobs" in str(ours.first.result.get("warnings"))
    return is_warned and theirs.first.failed and converges(ours)


def _job_example(text: str, job: str = "true", **args: Any) -> Example:
    args |= {"name": "backup", "job": job, "user": USER, "cron_file": "pdjobs"}
    return Example("cron", args, with_jobs(text))


DIFFERENCES = differences(
    ("cron",),
    Rule(
        "`cron`",
        "A `job` with several lines is refused. Ansible writes it, and adds its other lines again "
        "in every run.",
        _job_example("", "true\nfalse"),
        _refuses_newline,
    ),
    Rule(
        "`cron`",
        "`insertafter` and `insertbefore` without `env` are ignored, with a warning. Ansible "
        "refuses them.",
        _job_example("", insertafter="MAILTO"),
        _ignores_the_place,
    ),
    Rule(
        "`cron`",
        "Tables that were edited by hand are read as cron reads them: `NAME = value` is a "
        "variable, a form feed ends no line, and a name whose job was deleted does not claim the "
        "next name or variable. Ansible adds duplicates, damages or deletes such lines, or fails.",
        _job_example("#Ansible: other\n"),
        _copes_with_table,
    ),
    Rule(
        "`cron`",
        "A backup is an exact copy. Ansible changes its line ends, and writes one for an "
        "invalid task.",
        _job_example("# note", backup=True),
        _backs_up_exactly,
        _blur_backups,
    ),
)
