"""Warnings and notes carry their severity as a field, and are still the lines they were."""

import copy
import json
import pickle
import re
from pathlib import Path

import pytest
import yaml

import provision
import provision.cluster.up
from provision.cluster.commands.drills.drill import Moment, Report
from provision.grouping import with_others
from provision.notices import Notice, Severity, as_notice, rewrite_line
from provision.terminal import clean


def fields(notice):
    return notice.severity, notice.message


@pytest.mark.parametrize("dump", [yaml.safe_dump, yaml.dump])
def test_a_program_can_write_a_notice_as_yaml(dump):
    assert dump([Notice.note("waiting")]) == dump(["note: waiting"])


def test_a_notice_is_the_line_that_earlier_programs_received():
    notices = [Notice.warning("the disk is full"), Notice.note("waiting")]
    lines = ["warning: the disk is full", "note: waiting"]
    assert notices == lines
    assert [f"{notice}" for notice in notices] == lines
    assert repr(notices) == repr(lines)
    assert json.dumps(notices) == json.dumps(lines)


@pytest.mark.parametrize("duplicate", [copy.deepcopy, lambda n: pickle.loads(pickle.dumps(n))])
def test_a_copy_keeps_the_fields(duplicate):
    assert fields(duplicate(Notice.warning("full"))) == (Severity.WARNING, "full")


def test_cleaning_and_rewriting_keep_the_severity():
    assert fields(clean(Notice.note("a\x1b[31mb"))) == (Severity.NOTE, "ab")
    assert fields(rewrite_line(Notice.note("a"), str.upper)) == (Severity.NOTE, "A")
    assert fields(Notice.note("a") + "; b") == (Severity.NOTE, "a; b")
    assert with_others(Notice.note("a"), ["n2"]).message == "a (same for 1 more: n2)"
    assert rewrite_line("a", str.upper) == "A"
    assert Notice.warning("full").about("node1") == "warning: node1: full"
    assert Notice.warning("full").about("") == "warning: full"


def test_the_text_of_an_earlier_driver_is_read_as_a_notice():
    assert fields(as_notice("warning: note: a")) == (Severity.WARNING, "note: a")
    assert fields(as_notice("note: a")) == (Severity.NOTE, "a")
    assert as_notice("starting; note: a") is None


def test_no_source_line_writes_or_parses_a_severity_as_text():
    """The agent is exempt, because it cannot import ``Notice``."""
    package = Path(provision.__file__).parent
    prefix = re.compile(r"""["'] *(warning|note): """)
    found = [
        f"{file.relative_to(package)}:{number}"
        for file in sorted(package.rglob("*.py"))
        if not file.is_relative_to(package / "agent")
        for number, line in enumerate(file.read_text(encoding="utf-8").splitlines(), 1)
        if prefix.search(line)
    ]
    assert not found, "use Notice.warning, Notice.note or as_notice from provision.notices"


def test_the_json_of_a_drill_has_the_notices_among_its_moments():
    texts = ["killed", Notice.warning("may move"), f"  {Notice.note('use --ignore')}"]
    report = Report("node", "lab", 1, [Moment(0, text) for text in texts], [], [])
    assert report.document()["notices"] == [
        {"severity": "warning", "message": "may move"},
        {"severity": "note", "message": "use --ignore"},
    ]
