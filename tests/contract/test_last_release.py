"""Today's provision keeps the promises in last_release.txt.

The tests on clusters in tests/integration compare the remaining section, the output of clusters.
"""

import json
from functools import partial

import click
import pytest

from tests.contract import outputs, surface
from tests.contract.record import FILE, HOW_TO_FIX, assert_kept, breaks, dump, recorded
from tests.integration.command_line import provision

PYTHON_NAMES = [key[1:] for key in recorded("python") if len(key) == 3]


def test_commands_and_options_are_kept():
    assert_kept(surface.commands(), "command")


def test_exit_codes_and_reports_are_kept(tmp_path):
    environment = {"DOCKER_HOST": f"unix://{tmp_path}/no-engine", "PROVISION_CLUSTER": "recorded"}
    run = partial(provision, folder=tmp_path, expect=None, env=environment)
    current = outputs.of_local_commands(run, tmp_path)
    assert_kept(current, "exit code")
    assert_kept(current, "output")


def test_python_names_are_kept():
    lines = []
    for module, entry in PYTHON_NAMES:
        try:
            surface.check_name(module, entry)
        except (AssertionError, AttributeError, ImportError, TypeError) as error:
            lines.append(f"{module} > {entry}: {error}")
    assert not lines, "\n".join(["", *lines, HOW_TO_FIX])


def test_the_reference_promises_exactly_the_recorded_python_names():
    assert {key[1:] for key in surface.python_names()} == set(PYTHON_NAMES)


def test_the_record_is_in_the_format_of_the_recorder():
    text = FILE.read_text()
    assert dump(text.split()[2], recorded()) == text


@pytest.mark.parametrize(
    ("names", "settings", "problem"),
    [
        (["-s", "--size", "--length"], {"type": click.Choice("abc")}, None),
        (["--length"], {}, "is gone"),
        (["--size"], {"type": click.Choice("a")}, "has lost: -s =b"),
        (["-s", "--size"], {"is_flag": True}, "has lost: =a =b value"),
        (["-s", "--size"], {"type": click.Choice("ab"), "required": True}, "is now required"),
    ],
)
def test_an_option_may_only_accept_more(names, settings, problem):
    def describe(names, **settings):
        option = click.Option(names, **settings)
        return surface.command(click.Command("up", params=[option]), ("up",))

    lines = breaks(describe(["-s", "--size"], type=click.Choice("ab")), describe(names, **settings))
    assert list(lines) == ([f"up > --size {problem}"] if problem else [])


@pytest.mark.parametrize(
    ("nodes", "problem"),
    [
        ([{"cpus": 1.5, "name": "a"}], None),
        ([{"cpus": None}], None),
        ([], None),
        ([{"name": "a"}], "is gone"),
        ([{"cpus": "1"}], "has lost: number"),
    ],
)
def test_a_json_key_keeps_its_name_and_its_type(nodes, problem):
    old, new = (outputs.describe("output", {"ls": json.dumps(v)}) for v in ([{"cpus": 1}], nodes))
    assert list(breaks(old, new)) == ([f"output > ls > [] > cpus {problem}"] if problem else [])


@pytest.mark.parametrize(
    ("module", "entry"),
    [
        ("fixture", "missing"),
        ("provision.api", "Cluster.missing"),
        ("provision.api", "open_cluster()"),
        ("provision.api", "open_cluster(renamed)"),
        ("provision.api", "Cluster.play(playbook, missing=)"),
        ("provision.machines.driver", "Driver.logs(cluster, name)"),
    ],
)
def test_a_name_or_a_call_that_does_not_work_is_noticed(module, entry):
    with pytest.raises((AssertionError, TypeError)):
        surface.check_name(module, entry)
