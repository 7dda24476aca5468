"""Test the commands that provision suggests running next."""

import click
import pytest

from provision.cli.output import steps
from provision.cli.shape_options import shape_options, up_command
from provision.invocation.invocation import Invocation


@pytest.mark.parametrize(
    ("cluster", "lines"),
    [
        ("lab", ["  provision --cluster lab ssh lab-node-1   open a shell on a node"]),
        (
            "a-cluster-with-a-name",
            [
                "  provision --cluster a-cluster-with-a-name ssh a-cluster-with-a-name-node-1",
                "      open a shell on a node",
            ],
        ),
    ],
)
def test_a_long_command_has_its_description_on_the_next_line(
    cluster: str, lines: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    with click.Context(click.Command("up"), obj=Invocation(named=cluster)):
        steps([(f"provision ssh {cluster}-node-1", "open a shell on a node")])
    assert capsys.readouterr().out.splitlines() == ["", "next:", *lines]


@pytest.mark.parametrize(
    "words",
    [
        "",
        "--nodes 4 --cpus 0.5 --secure-consul --no-autolock",
        "root@192.0.2.1 root@192.0.2.2 --node-release 1=trixie --node-release 2=bookworm",
    ],
)
def test_plan_suggests_up_with_the_same_options(words: str) -> None:
    command = shape_options(click.command()(lambda **options: up_command(options)))
    suggestion = command.main(words.split(), standalone_mode=False)
    assert sorted(suggestion.split()) == sorted(["provision", "up", *words.split()])
