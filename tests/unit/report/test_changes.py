"""Each form of a report of changes has the same result, and treats a node's text as text."""

from provision.report import changes
from provision.report.changes import Change, ChangeReport
from provision.report.html_page import page
from provision.report.record import CommandRecord

HOSTILE = Change("+", "file", "/a", "/a\n\x1b[2J<script>x", "site.yml:1", ("+ ```", "+ <b>x"))
RESTART = Change("!", "unit", "nginx.service", "nginx.service restarts")


def report(effects):
    return ChangeReport("main", "0" * 40, changes.grouped(effects))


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
    assert "No changes since main" in changes.markdown(empty, 9999)
    assert "not the live servers" in empty.remarks[0]
