"""The web page that --html writes."""

import base64
import hashlib
from html.parser import HTMLParser
from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st

from provision.access.findings import Finding
from provision.report.html_page import page
from provision.report.record import CheckRecord, CommandRecord, DrillRecord, Measurement, NodeRecord
from provision.runner.events import HostFinished, PlayStarted, Status, TaskStarted
from tests.unit.report.test_reports import example_run

EVIL = "\"'><script>x</script><img src=x onerror=x>{{ 7 * 7 }}"


class Page(HTMLParser):
    """Checks that elements nest, and collects what is shown and loaded."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.open: list[str] = []
        self.tags: list[str] = []
        self.attributes: dict[str, set[str]] = {}
        self.scripts = ""
        self.text = ""
        self.feed(text)
        self.close()
        assert self.open == []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        for name, value in attrs:
            self.attributes.setdefault(name, set()).add(value or "")
        if tag not in ("meta", "br", "input"):
            self.open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag

    def handle_data(self, data: str) -> None:
        if self.open and self.open[-1] == "script":
            self.scripts += data
        elif not self.open or self.open[-1] != "style":
            self.text += data


def example_command(text: str) -> CommandRecord:
    """Return a record with ``text`` in every field that comes from a node or a playbook."""
    record = CommandRecord(f"provision {text}")
    for event in example_run(text):
        record(event)
    change = {"before": f"{text}\n", "after": "", "before_header": text}
    record(PlayStarted(name=text, hosts=[text]))
    record(TaskStarted(task_id=9, path=text, module=text))
    result = {"changed": True, "diff": change}
    record(HostFinished(task_id=9, host=text, status=Status.CHANGED, result=result))
    record.error = record.cluster = text
    record.phases.append(SimpleNamespace(title=text, result=text, began=1, ended=2, failed=False))
    record.nodes = [NodeRecord(text, text, {text: text}, text, {text: 2})]
    record.checks.append(CheckRecord(text, text, text, "failed", text))
    record.drills.append(DrillRecord(text, 1.0, [(1.0, text)], [Measurement(text, 1.0, 0.5, text)]))
    return record


@given(st.text())
def test_text_from_nodes_cannot_add_elements(text: str) -> None:
    document = Page(page(example_command(EVIL + text)))
    assert document.tags.count("script") == 1
    assert not {"link", "img", "iframe", "object", "base"} & set(document.tags)
    assert not {name for name in document.attributes if name == "src" or name.startswith("on")}
    assert all(link.startswith("#") for link in document.attributes["href"])
    assert document.text.count(EVIL) > 20


def test_only_the_script_of_the_page_may_run() -> None:
    document = Page(page(CommandRecord()))
    digest = base64.b64encode(hashlib.sha256(document.scripts.encode()).digest()).decode()
    policy = next(text for text in document.attributes["content"] if "script-src" in text)
    assert f"default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-{digest}'" in policy


def test_the_page_begins_with_the_result_and_the_failures() -> None:
    record = CommandRecord("provision play")
    for event in example_run():
        record(event)
    text = Page(page(record)).text
    positions = [
        text.index(part)
        for part in ("Failed", "exit code 2", "failed on n2", "gone", "Select a host")
    ]
    assert positions == sorted(positions)
    assert "x.yml:2:3" in text


def test_equal_changes_of_several_hosts_are_shown_once() -> None:
    record = CommandRecord("provision play")
    record(TaskStarted(task_id=1, path="copy a file", module="copy"))
    result = {"changed": True, "diff": {"before": "old\n", "after": "new\n"}}
    for host in ("n1", "n2"):
        record(HostFinished(task_id=1, host=host, status=Status.CHANGED, result=result))
    text = Page(page(record)).text
    assert text.count("-old") == text.count("+new") == 1
    assert "n1, n2" in text


def test_phases_that_run_at_the_same_time_do_not_hide_each_other() -> None:
    record = CommandRecord("provision bootstrap")
    for title in ("Consul", "Swarm"):
        record.phases.append(
            SimpleNamespace(
                title=title, result="done", began=record.began, ended=record.began + 5, failed=False
            )
        )
    styles = Page(page(record)).attributes["style"]
    assert "--s:0.000;--d:5.000" in styles
    assert "--s:0.000;--d:5.000;--r:1" in styles


def test_skipped_checks_do_not_count_as_passed() -> None:
    record = CommandRecord("provision verify")
    for outcome in ("passed", "skipped"):
        record.checks.append(CheckRecord("consul", "leader", "", outcome, ""))
    assert "1 check passed, 1 skipped" in Page(page(record)).text


def test_the_legend_explains_the_colors_that_the_timeline_uses() -> None:
    record = CommandRecord("provision play")
    record(TaskStarted(task_id=1, path="copy a file", module="copy"))
    for host, status in (("n1", Status.UNREACHABLE), ("n2", Status.OK)):
        record(HostFinished(task_id=1, host=host, status=status, result={}))
    legend = page(record).partition('aria-label="Legend">')[2].partition("</ul>")[0]
    assert Page(legend).text.strip().splitlines() == ["no change", "failed or unreachable"]


def failure_boxes(record: CommandRecord) -> list[str]:
    section = page(record).partition("<h2>Failures</h2>")[2].partition("</section>")[0]
    return [Page(f"<details{box}").text for box in section.split("<details")[1:]]


def test_a_stopped_node_is_one_box_before_other_failures() -> None:
    record = CommandRecord("provision verify")
    stopped = "n1 cannot be reached: its machine is stopped"
    lost = Finding("n1", "cannot be reached", "its machine is stopped", "start it", True)
    others = [Finding("n1", "is down", hint="run `repair`"), Finding("n10", "is drained")]
    record.checks += [
        CheckRecord("machine", "disk", "n2", "failed", "n2 has only 3 MiB"),
        CheckRecord("machine", "disk", "n3", "failed", "n3 has only 4 MiB"),
        CheckRecord("machine", "disk", "n1", "failed", str(lost), findings=[lost]),
        CheckRecord("consul", "kv", "", "failed", str(lost), findings=[lost]),
        CheckRecord("swarm", "nodes", "", "failed", "\n".join(map(str, others)), findings=others),
    ]
    node, disks, drained = failure_boxes(record)
    assert node.count(stopped) == 1 and "n1 is down" in node and "repair" not in node
    assert "Affects machine: disk; consul: kv; swarm: nodes" in node
    assert "failed on n2, n3" in disks and "n2 has only 3 MiB\nn3 has only 4 MiB" in disks
    assert "n10 is drained" in drained and "n1 is down" not in drained


def test_the_output_of_a_test_does_not_make_a_node_unreachable() -> None:
    record = CommandRecord("provision verify")
    record.checks.append(CheckRecord("web", "page", "n1", "failed", "n1 cannot be reached by curl"))
    (box,) = failure_boxes(record)
    assert "failed on n1" in box


def test_hosts_that_fail_alike_share_a_box() -> None:
    record = CommandRecord("provision play")
    record(TaskStarted(task_id=1, path="install", module="apt"))
    for host, text in (("n1", "n1 is full"), ("n2", "n2 is full"), ("n3", "no such package")):
        record(HostFinished(task_id=1, host=host, status=Status.FAILED, result={"msg": text}))
    full, missing = failure_boxes(record)
    assert "failed on n1, n2" in full and "n2 is full" in full
    assert "failed on n3" in missing


def test_a_task_that_fails_in_several_batches_is_one_short_box() -> None:
    record = CommandRecord("provision play")
    for task_id, numbers in enumerate([(3, 1, 2), (10, 9, 8, 7, 6, 5, 4)]):
        hosts = [f"n{number}" for number in numbers]
        record(PlayStarted(name="Install", hosts=hosts))
        record(TaskStarted(task_id=task_id, path="install", module="apt"))
        for host in hosts:
            result = {"msg": f"<b>{host}</b> is full"}
            record(HostFinished(task_id=task_id, host=host, status=Status.FAILED, result=result))
    [box] = failure_boxes(record)
    assert "failed on n1" in box and "<b>n1</b> is full" in box
    assert box.count("is full") == 1
