"""Warnings and notes reach the reports with their severity."""

import json
import re
import xml.etree.ElementTree as ET

import pytest

from provision.cli.app import run
from provision.invocation.invocation import Invocation
from provision.notices import Notice, announce
from provision.report.ci_reports import junit_document
from provision.report.command_output import CommandOutput
from provision.report.html_page import page
from provision.report.record import CommandRecord, Recorder
from provision.runner.events import ALWAYS_SHOWN, HostFinished, PlayStarted, Status, Warned


def section(html, name):
    text = re.search(f'<section id="{name}">(.*?)</section>', html, re.DOTALL)[1]
    return re.findall('<li class="item">(.*?)</li>', text)


def debug(text):
    result = {"msg": text, ALWAYS_SHOWN: True}
    return HostFinished(task_id=1, host="n1", status=Status.OK, result=result)


@pytest.mark.parametrize("verbosity", [0, 1])
def test_the_page_has_the_notices_of_a_command_and_its_playbooks(verbosity):
    record = CommandRecord("provision up")
    output = CommandOutput(verbosity, record=record)
    output.progress("", Notice.warning("outside <b>"))
    output.progress("n1", "note: of an earlier driver")
    with output.phase("Install") as phase:
        phase.progress("n1", "booting")
        phase.progress("n1", Notice.warning("slow disk"))
        phase(Warned(message="of the runner"))
        phase(debug("warning: of a role"))
        phase(debug("a remark"))

    html = page(record)
    warnings = ["outside &lt;b&gt;", "n1: slow disk", "of the runner", "of a role"]
    assert section(html, "warnings") == warnings
    assert section(html, "notes") == ["n1: of an earlier driver", "a remark"]
    assert output.notices == record.notices


def test_the_record_has_the_warnings_of_the_command_line():
    common, record = Invocation(), CommandRecord()
    common.warn("before")
    common.record_in(record)
    common.warn("after")
    assert record.notices == ["warning: before", "warning: after"]


def test_the_page_has_a_notice_that_was_printed_without_an_output(tmp_path, monkeypatch, capsys):
    def rehearsed_inventory(*arguments):
        announce(Notice.note("installing"))

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("provision.commands.play.rehearsed_inventory", rehearsed_inventory)
    (tmp_path / "site.yml").write_text("- {hosts: localhost, gather_facts: false}")
    assert run(["play", "site.yml", "-i", "localhost,", "--html", "run.html"]) == 0
    assert "note: installing\n" in capsys.readouterr().err
    assert section((tmp_path / "run.html").read_text(), "notes") == ["installing"]


def test_the_page_lacks_a_warning_that_quotes_the_project_file(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "provision.yaml").write_text("variables: {db_password: 0123456}")
    (tmp_path / "site.yml").write_text("- {hosts: localhost, gather_facts: false}")
    assert run(["play", "site.yml", "-i", "localhost,", "--html", "run.html"]) == 0
    assert "YAML reads variables.db_password" in capsys.readouterr().err
    assert "0123456" not in (tmp_path / "run.html").read_text()


def test_junit_has_each_warning_in_the_suite_of_its_play():
    recorder = Recorder()
    recorder(Warned(message="early"))
    for name in ("one", "two", "three"):
        recorder(PlayStarted(name=name, hosts=["n1"]))
        if name == "two":
            recorder(Warned(message="late\x00"))
    properties = [
        [(entry.get("name"), entry.get("value")) for entry in suite.iter("property")]
        for suite in junit_document(recorder)
    ]
    assert properties == [[("warning", "early")], [("warning", "late\ufffd")], []]


def test_a_warning_about_the_inventory_is_reported_and_printed_once(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hosts").write_text("[web]\nweb\n")
    (tmp_path / "site.yml").write_text("- hosts: all\n  gather_facts: false\n")
    assert run(["play", "-i", "hosts", "site.yml", "--json=j", "--junit=x", "--html=h"]) == 0

    events = map(json.loads, (tmp_path / "j").read_text().splitlines())
    [warning] = [event["message"] for event in events if event["event"] == "Warned"]
    assert capsys.readouterr().err.count(warning) == 1
    assert ET.parse(tmp_path / "x").find(".//property").get("value") == warning
    assert len(section((tmp_path / "h").read_text(encoding="utf-8"), "warnings")) == 1
