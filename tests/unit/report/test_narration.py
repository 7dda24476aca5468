"""The lines that are printed for the events of a run."""

import re
from pathlib import Path

import pytest

from provision.errors import Location
from provision.located import LocatedStr
from provision.report.narration import WIDTH, Display
from provision.runner.events import (
    ALWAYS_SHOWN,
    Included,
    NoHosts,
    Output,
    Polled,
    Retrying,
    Status,
    Tally,
    Warned,
)
from tests.unit.report.support import Run


def test_headings_are_those_of_ansible() -> None:
    run = Run()
    run.task()
    run.task("web : restart", handler=True)
    headings = [line for line in run.lines if line.endswith("***")]
    assert [line.split(" *")[0] for line in headings] == [
        "PLAY [the play]",
        "TASK [web : Install]",
        "RUNNING HANDLER [web : restart]",
    ]
    assert {len(line) for line in headings} == {WIDTH}


@pytest.mark.parametrize(
    ("status", "line"),
    [
        (Status.OK, "ok: [n1]"),
        (Status.CHANGED, "changed: [n1]"),
        (Status.SKIPPED, "skipping: [n1]"),
        (Status.FAILED, 'fatal: [n1]: FAILED! => {"msg": "it broke"}'),
        (Status.UNREACHABLE, 'fatal: [n1]: UNREACHABLE! => {"msg": "it broke"}'),
    ],
)
def test_there_is_one_line_per_host(status: Status, line: str) -> None:
    run = Run()
    run.task()
    failed = status in (Status.FAILED, Status.UNREACHABLE)
    run.host("n1", status, **({"msg": "it broke"} if failed else {}))
    assert line in run.lines


def test_delegation_is_shown() -> None:
    run = Run()
    run.task()
    run.ended(Status.OK, delegate="n9")
    assert "ok: [n1 -> n9]" in run.lines


def test_a_failure_has_its_reason_location_and_result() -> None:
    run = Run()
    run.task()
    run.host(
        "n1",
        Status.FAILED,
        changed=True,
        failed=True,
        msg="failed",
        stderr="E: one\nE: two\n",
        invocation={"module_args": {}},
        hint="look there",
    )
    assert run.lines[-7:] == [
        "[ERROR]: Task failed: failed",
        "Origin: /p/tasks/main.yml:3:5",
        "hint: look there",
        "    stderr:",
        "        E: one",
        "        E: two",
        r'fatal: [n1]: FAILED! => {"changed": true, "msg": "failed", "stderr": "E: one\nE: two\n"}',
    ]


def test_long_output_is_cut_at_its_beginning_unless_verbose() -> None:
    long_output = "\n".join(f"line {number}" for number in range(200))
    for verbosity, first_shown in ((0, False), (1, True)):
        run = Run(verbosity=verbosity)
        run.task()
        run.host("n1", Status.FAILED, msg="x", stdout=long_output)
        assert ("        line 0" in run.lines) is first_shown
        assert "        line 199" in run.lines


@pytest.mark.parametrize(
    ("result", "reason"),
    [
        ({"rc": 3}, "exit status 3"),
        ({}, "failed without a message"),
        ({"results": [{"failed": True}, {"failed": False}]}, "1 of 2 items failed"),
        ({"msg": {"a": 1}}, '{"a": 1}'),
        ({"msg": "one\ntwo"}, "one"),
    ],
)
def test_a_failure_always_has_a_reason(result: dict[str, object], reason: str) -> None:
    run = Run()
    run.task()
    run.host("n1", Status.FAILED, **result)
    assert f"[ERROR]: Task failed: {reason}" in run.lines


def test_ignored_and_rescued_failures_are_marked() -> None:
    run = Run()
    run.task()
    run.ended(Status.FAILED, ignored=True)
    run.ended(Status.FAILED, host="n2", rescued=True)
    assert "...ignoring" in run.lines
    assert "...rescuing" in run.lines


def test_a_loop_has_one_line_per_item_and_none_for_the_host() -> None:
    run = Run()
    run.task()
    run.item("a", Status.CHANGED)
    run.item("b", Status.SKIPPED)
    run.item("c", Status.FAILED, msg="no")
    run.ended(Status.FAILED, result={"results": []})
    assert "changed: [n1] => (item=a)" in run.lines
    assert "skipping: [n1] => (item=b) " in run.lines
    assert 'failed: [n1] (item=c) => {"msg": "no"}' in run.lines
    assert not any(line.startswith("fatal") for line in run.lines)


def test_a_loop_that_fails_without_a_failed_item_is_shown() -> None:
    run = Run()
    run.task()
    run.item("a", Status.OK)
    run.ended(Status.FAILED, result={"msg": "undefined"})
    assert 'fatal: [n1]: FAILED! => {"msg": "undefined"}' in run.lines


def test_debug_shows_only_the_message_or_variable() -> None:
    for result, expected in (
        ({"msg": "a\nb", "changed": False}, r'{"msg": "a\nb"}'),
        ({"x": 5, "changed": False, "ansible_loop_var": "item"}, '{"x": 5}'),
    ):
        run = Run(verbosity=1)
        run.task(module="debug")
        run.host("n1", Status.OK, **result)
        assert run.lines[-1] == f"ok: [n1] => {expected}"


def test_results_that_are_always_shown_are_indented() -> None:
    run = Run()
    run.task(module="assert")
    run.host("n1", Status.OK, msg="fine", **{ALWAYS_SHOWN: True})
    assert run.lines[-3:] == ["ok: [n1] => {", '    "msg": "fine"', "}"]


def test_results_can_be_yaml() -> None:
    run = Run(verbosity=1, display=Display(result_format="yaml"))
    run.task()
    run.host("n1", Status.OK, changed=False, stdout="a\nb", stdout_lines=["a", "b"])
    assert run.lines[-6:] == [
        "ok: [n1] => ",
        "    changed: false",
        "    stdout: |-",
        "        a",
        "        b",
        "    stdout_lines: <omitted>",
    ]


def test_hosts_without_a_change_can_be_left_out() -> None:
    run = Run(display=Display(ok_hosts=False, skipped_hosts=False))
    run.task("quiet")
    run.host("n1", Status.OK)
    run.host("n2", Status.SKIPPED)
    run.task("loud")
    run.host("n1", Status.CHANGED)
    assert "quiet" not in run.text
    assert run.lines[-1] == "changed: [n1]"
    assert "TASK [loud]" in run.text


def test_locations_of_tasks_are_shown_at_verbosity_2() -> None:
    run = Run(verbosity=2)
    run.task()
    assert "task path: /p/tasks/main.yml:3" in run.lines


def test_diffs_come_before_the_result() -> None:
    run = Run()
    run.task()
    run.host(
        "n1",
        Status.CHANGED,
        changed=True,
        diff=[{"before": "a\nb\n", "after": "a\nc\n", "before_header": "/etc/x"}],
    )
    lines = run.lines
    start = lines.index("--- before: /etc/x")
    assert lines[start:] == [
        "--- before: /etc/x",
        "+++ after",
        "@@ -1,2 +1,2 @@",
        " a",
        "-b",
        "+c",
        "",
        "changed: [n1]",
    ]


def test_retries_are_shown_with_their_reason() -> None:
    run = Run()
    run.task()
    run.tell(
        Retrying(
            task_id=run.task_id,
            host="n1",
            attempts=1,
            retries=3,
            result={"failed": True, "msg": "not yet"},
        )
    )
    assert "FAILED - RETRYING: [n1]: web : Install (2 retries left). not yet" in run.lines


def test_a_running_background_job_is_shown() -> None:
    run = Run()
    run.task()
    run.tell(Polled(task_id=run.task_id, host="n1", job="j1.2"))
    assert "ASYNC POLL on n1: jid=j1.2 started=True finished=False" in run.lines


def test_headings_are_repeated_when_tasks_interleave() -> None:
    run = Run()
    run.task("one")
    first = run.task_id
    run.task("two")
    run.ended(Status.OK)
    run.task_id = first
    run.ended(Status.OK, host="n2")
    headings = re.findall(r"TASK \[(\w+)\]", run.text)
    assert headings == ["one", "two", "one"]


def test_plays_without_hosts_and_warnings_are_shown() -> None:
    run = Run()
    run.tell(NoHosts(play="other", pattern="db"))
    run.tell(Warned(message="careful\nreally", location=Location("/x.yml", 2)))
    assert "skipping: no hosts matched" in run.lines
    assert run.lines[-3:] == ["[WARNING]: careful", "really", "Origin: /x.yml:2"]


def test_the_recap_is_aligned_and_has_the_duration() -> None:
    run = Run()
    run.finish(n1=Tally(ok=12, changed=3), longer=Tally(failed=1))
    assert [row.split()[0] for row in run.lines if " : ok=" in row] == ["longer", "n1"]
    rows = [line for line in run.lines if " : ok=" in line]
    assert len(rows) == 2
    assert len({line.index("failed=") for line in rows}) == 1
    assert re.match(
        r"n1 {25}: ok=12 +changed=3 +unreachable=0 +failed=0 +skipped=0 +rescued=0 +ignored=0 +$",
        rows[1],
    )
    assert run.lines[-1] == "Finished in 1 min 13 s"


def test_text_from_nodes_cannot_control_the_terminal() -> None:
    run = Run()
    run.task(module="debug")
    invisible = "\u202e\u2066\u200b\u2028\ufeff\u00ad\U000e0041"
    evil = f"\x1b[2J\x1b]0;title\x07red\x1b[31m\x9b5m\r\x00\ud800{invisible}"
    run.host("n1", Status.OK, msg=evil)
    run.host("n1", Status.OK, msg=[evil])
    run.host(evil, Status.FAILED, msg=evil, rc=evil, odd={evil: [evil]})
    run.item(evil, Status.OK)
    run.tell(Output(task_id=run.task_id, host="n1", text=evil))
    assert not re.search(rf"[\x00-\x08\x0b-\x1f\x7f-\x9f{invisible}]", run.text)
    assert "red" in run.text


def test_zero_width_joiners_are_kept_only_between_non_ascii_characters() -> None:
    run = Run(verbosity=1)
    run.task(module="debug")
    text = "\N{WOMAN}\u200d\N{PERSONAL COMPUTER} \u0645\u06cc\u200c\u062e\u0648 a\u200db"
    run.host("n1", Status.OK, msg=text)
    assert text.replace("a\u200db", "a\ufffdb") in run.text


def test_included_files_are_shown_once_for_all_hosts() -> None:
    run = Run()
    run.task(module="include_tasks")
    run.host("n1", Status.OK, include="more.yml")
    run.tell(Included(task_id=run.task_id, source="/p/more.yml", hosts=("n1", "n2"), label="x"))
    assert run.lines[-1] == "included: /p/more.yml for n1, n2 => (item=x)"
    assert "ok: [n1]" not in run.lines


def test_no_log_hides_the_reason_for_a_failure() -> None:
    run = Run()
    run.task()
    run.host("n1", Status.FAILED, censored="hidden because no_log was given")
    assert run.lines[-3:] == [
        "[ERROR]: Task failed",
        "Origin: /p/tasks/main.yml:3:5",
        'fatal: [n1]: FAILED! => {"censored": "hidden because no_log was given"}',
    ]


def test_the_source_line_of_a_failure_is_shown_once_per_task(tmp_path: Path) -> None:
    file = tmp_path / "site.yml"
    file.write_text("- one:\n    x: {{ y }}\n- two:\n- three:\n")
    location = Location(str(file), 2, 8)
    run = Run()
    run.task(location=Location(str(file), 1, 3))
    for host in ("n1", "n2"):
        run.host(host, Status.FAILED, msg="'y' is undefined", location=LocatedStr("", location))
    assert run.lines.count("    2 |     x: {{ y }}") == 1
    assert not any("- one" in line or "- two" in line for line in run.lines)
    assert " " * 15 + "^" in run.lines
    run.task(location=Location(str(file), 4, 3))
    run.host("n1", Status.UNREACHABLE, msg="gone")
    assert not any("three" in line for line in run.lines)
