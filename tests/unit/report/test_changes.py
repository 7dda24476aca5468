"""Each form of a report of changes has the same result, and treats a node's text as text."""

from provision.report import changes
from provision.report.changes import Change, ChangeReport
from provision.report.html_page import page
from provision.report.record import CommandRecord

HOSTILE = Change("+", "file", "/a", "/a\n\x1b[2J<script>x", "site.yml:1", ("+ ```", "+ <b>x"))
RESTART = Change("!", "unit", "nginx.service", "nginx.service restarts")


def report(effects, **fields):
    groups = changes.grouped(effects)
    return ChangeReport("main", "0" * 40, effects=groups, **{"is_measured": True, **fields})


def test_hosts_with_the_same_change_are_folded():
    groups = changes.grouped({"db": [HOSTILE], "web1": [RESTART], "web2": [RESTART]})
    assert [(group.title, group.changes) for group in groups] == [
        ("web1, web2", (RESTART,)),
        ("db", (HOSTILE,)),
    ]


def test_text_from_a_machine_stays_text():
    record = CommandRecord()
    record.changes = hostile = report({"<i>web": [HOSTILE]})
    assert not [text for text in ("<script>x", "<b>x", "<i>web") if text in page(record)]
    assert "\n````diff\n" in changes.markdown(hostile, 9999)
    assert "**\\<i\\>web**" in changes.markdown(hostile, 9999)
    assert not any("\n" in line or "\x1b" in line for _, line in changes.terminal_lines(hostile))


def test_markdown_drops_diffs_and_then_hosts_to_stay_within_its_limit():
    def change(name):
        return Change("~", "file", name, name, lines=("+ " + "ü" * 70,) * 100)

    large = report({f"host{number}": [change(f"/etc/{number}")] for number in range(50)})
    without_diffs, cut = changes.markdown(large, 9000), changes.markdown(large, 1000)
    assert len(without_diffs.encode()) <= 9000 and "/etc/49" in without_diffs
    assert len(cut.encode()) <= 1000 and cut.count("```") % 2 == 0 and "changes.json" in cut


def test_an_empty_report_says_so_and_names_its_starting_point():
    empty = report({"web": []})
    assert changes.as_json(empty)["changed"] is False
    assert "## Passed: no changes since main" in changes.markdown(empty, 9999)
    assert "not the live servers" in empty.remarks[0]


def test_a_report_with_very_many_changes_still_lists_some_of_each_host():
    files = [Change("+", "file", f"/a/{number}", f"/a/{number}") for number in range(10_000)]
    long_line = Change("~", "file", "/b", "/b", lines=("+ " + "x" * 100_000,))
    text = changes.markdown(report({"web": [*files, RESTART], "db": [long_line]}), 65_000)
    assert len(text.encode()) <= 65_000
    assert "! nginx.service restarts\n+ /a/0\n" in text and "+ /a/4000\n" in text
    assert "... and 5905 more changes" in text and "~ /b" in text and "changes.json" in text
    assert "changes.json" not in changes.markdown(report({"db": [long_line]}), 65_000)


def test_all_forms_begin_with_the_verdict_and_name_the_same():
    def groups(text, *lines):
        return changes.grouped({"web": [Change("!", "unit", text, text, lines=lines)]})

    record = CommandRecord()
    record.exit_code = 2
    record.changes = failed = report(
        {"web": [RESTART], changes.CLUSTER: [RESTART]},
        has_passed=False,
        reason="site.yml has left shop broken",
        broken=groups("shop has failed", "  its log"),
        already_broken=groups("mail has failed"),
        repeated=groups("cron restarts"),
        left_behind=groups("old runs"),
        unmeasured_hosts=["db"],
        differences=["no machine for db"],
    )
    terminal = [line for _, line in changes.terminal_lines(failed)]
    text, data = changes.markdown(failed, 9999), changes.as_json(failed)
    assert data["summary"] == (
        "1 change on 1 host and the cluster and 1 leftover since main; 1 host not measured; "
        "1 service already broken"
    )
    assert terminal[0] == "failed: site.yml has left shop broken"
    assert text.startswith(f"## Failed: {data['summary']}\n\nsite.yml has left shop broken\n")
    assert next(iter(data.items())) == ("verdict", "failed")
    facts = ["shop has failed", "mail has failed", "cron restarts", "old runs", "no machine for db"]
    for form in ("\n".join([*terminal, *failed.remarks]), text, str(data), page(record)):
        assert [fact for fact in facts if fact not in form] == []
    assert "its log" in text and "<h1>Failed</h1>" in page(record)


def test_what_is_not_measured_is_not_called_unchanged():
    unknown = report({}, is_measured=False, failure_of_revision="no such role")
    text = changes.markdown(unknown, 9999)
    assert changes.as_json(unknown)["changed"] is True
    assert "no changes" not in text and "no such role" in text and "Main fails" not in text


def test_what_was_there_before_the_edit_is_no_change():
    groups = changes.grouped({"web": [RESTART]})
    assert not report({}, repeated=groups, already_broken=groups).has_changes
    assert all(report({}, **{part: groups}).has_changes for part in ("left_behind", "missing"))
