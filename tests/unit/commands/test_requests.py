"""Requests have the options of their commands, and mean the same for both runners."""

import os
import shlex
from dataclasses import fields
from pathlib import Path

import click
import pytest

from provision import api
from provision.cli import play, up
from provision.cli.trial_options import read_play_options
from provision.commands.play_request import PlayRequest
from provision.commands.up_options import UpOptions
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.testing.runners import AnsibleRunner


def request_of(line):
    return read_play_options(click.Context(click.Command("test")), shlex.split(line))


def test_the_defaults_of_requests_are_those_of_the_options():
    assert request_of("") == PlayRequest()
    values = up.command.make_context("up", []).params
    assert (
        UpOptions(**{name: values[name] for name in values.keys() - {"html", "check"}})
        == UpOptions()
    )
    names = {option.name for option in play.command.params if option.expose_value}
    assert names < {field.name for field in fields(PlayRequest)}


def test_later_options_add_to_lists_and_replace_values():
    first, later = "-t a -e x=1 -l web --diff -u ann", "-t b -e x=2 -l db"
    assert request_of(first).followed_by(request_of(later)) == request_of(f"{first} {later}")


def test_ansible_playbook_gets_the_options_of_the_request(tmp_path, monkeypatch):
    program = tmp_path / "ansible-playbook"
    program.write_text('#!/bin/sh\nprintf "%s\\n" "$@" >"$SEEN"')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    line = "-vv -i a, -i b -l 'web:!db' -t x -CDb -T 7 -f 3 -e 'a=1 b=2' --syntax-check -- -odd.yml"
    environment = Environment(tmp_path, {"SEEN": "words"})
    request = request_of(line).followed_by(PlayRequest(environment=environment))
    assert AnsibleRunner(Invocation(), Path()).check(request) == 0
    words = (tmp_path / "words").read_text().splitlines()
    assert "--timeout=7" in words  # It takes only whole seconds.
    assert request_of(shlex.join(words)) == request_of(line)
    assert "SEEN" not in os.environ


def test_a_program_plays_on_an_inventory_without_a_cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    Path("hosts").write_text("a ansible_connection=local\nb ansible_connection=local")
    task = "copy: {content: '{{ text }}', dest: './{{ inventory_hostname }}'}"
    Path("site.yml").write_text(f"- {{hosts: all, gather_facts: false, tasks: [{task}]}}")
    result = api.play("site.yml", inventory="hosts", variables={"text": "hello"}, limit="a")
    assert (result.changed, Path("a").read_text(), Path("b").exists()) == ({"a": 1}, "hello", False)
    with pytest.raises(api.CommandFailed, match="'text' is undefined") as failure:
        api.play("site.yml", inventory="hosts")
    assert failure.value.exit_code == 2


def test_a_program_gets_the_error_of_a_rehearsal(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(
        api.CommandFailed, match=r"there is no playbook or role site\.yml"
    ) as failure:
        api.rehearse("site.yml", inventory="hosts", since="main")
    assert failure.value.exit_code == 2
