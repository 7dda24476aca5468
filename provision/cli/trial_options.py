"""The options that `provision test` and `provision rehearse` share."""

import itertools
from collections.abc import Sequence
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import click

from provision.cli.context import common_options, extra_vars_option, settings
from provision.cli.groups import combined, with_conventions
from provision.cli.operation import terminal_prompt
from provision.cli.password_options import take_passwords
from provision.cli.plan import show, up_options
from provision.cli.play import play_options
from provision.errors import UsageError
lazy from provision.cluster.steps.caller import consenting
lazy from provision.commands.play_request import PlayRequest
lazy from provision.commands.up_options import UpOptions
lazy from provision.invocation.vault_passwords import vault_from
lazy from provision.machines.releases import release
lazy from provision.testing.request import TrialOptions

trial_options = combined(
    click.option("--plain", is_flag=True, help="Create nodes without Docker and Consul."),
    click.option(
        "--up",
        "up_words",
        default="",
        metavar="OPTIONS",
        help="More options of `provision up`, separated by spaces, such as '--memory 4G'.",
    ),
    click.option(
        "--group",
        "groups",
        multiple=True,
        metavar="NAME",
        help="Add all nodes to a group. Repeatable.",
    ),
    click.option(
        "--runner",
        type=click.Choice(["provision", "ansible-playbook"]),
        default="provision",
        show_default=True,
        help="Program that runs the playbook.",
    ),
    click.option("--no-idempotence", is_flag=True, help="Run the playbook only once."),
    click.option(
        "--run-notest", is_flag=True, help="Also run tasks tagged notest or molecule-notest."
    ),
    click.option(
        "--tests",
        multiple=True,
        type=click.Path(),
        metavar="PATH",
        help="File or folder with tests. Repeatable. [default: tests/ of the role or the project]",
    ),
    click.option("--no-tests", is_flag=True, help="Do not run the tests in tests/."),
    click.option("--keep-on-failure", is_flag=True, help="Keep the cluster if the test fails."),
    click.option(
        "--on",
        metavar="NAME",
        help="Use this cluster instead of a throwaway one: create or update it, and keep it.",
    ),
    click.option(
        "--reports",
        type=click.Path(path_type=Path),
        default="reports",
        metavar="FOLDER",
        show_default=True,
        help="Folder for the JUnit and HTML reports.",
    ),
    extra_vars_option,
)
"""Adds the options that ``read_options`` reads."""


# These read the words that users write for `play` and `up`, and run nothing.
_PLAYBOOKS = click.argument("playbooks", nargs=-1, type=click.Path(path_type=Path))
_PLAY_GRAMMAR = click.command("play")(_PLAYBOOKS(play_options(lambda: None)))
_UP_GRAMMAR = click.command("up")(up_options(common_options(lambda: None)))


def read_options(
    ctx: click.Context,
    /,
    arguments: tuple[str, ...],
    *,
    up_words: str,
    plain: bool,
    runner: str,
    extra_vars: tuple[str, ...],
    releases: Sequence[str],
    nodes: int | None = None,
    **options: Any,
) -> TrialOptions:
    """Return the values of a command's options, and let its `up` ask on this terminal."""
    ctx.with_resource(consenting(prompt=terminal_prompt(), show_plan=show))
    up = _with_releases(UpOptions(**_parse(ctx, _UP_GRAMMAR, up_words.split())), nodes, releases)
    play, passwords = read_play_options(ctx, arguments), settings(ctx).passwords
    vault_options = (play.vault_files, play.vault_ids, play.ask_vault_pass)
    passwords.vault = passwords.vault or vault_from(*vault_options)
    return TrialOptions(
        play=replace(play, extra_vars=(*play.extra_vars, *extra_vars)),
        up=replace(up, no_install=up.no_install or plain, extra_vars=(*up.extra_vars, *extra_vars)),
        uses_ansible=runner == "ansible-playbook",
        **options,
    )


def read_play_options(ctx: click.Context, words: Sequence[str]) -> PlayRequest:
    """Return the options of `provision play` that the user or a scenario has written."""
    return PlayRequest(**_parse(ctx, _PLAY_GRAMMAR, words))


def _with_releases(options: UpOptions, nodes: int | None, releases: Sequence[str]) -> UpOptions:
    """Apply --nodes and --release. Raises UsageError if there are fewer nodes than releases."""
    codenames = [release(text) for text in releases]
    first = next(iter(codenames), options.release)
    options = replace(options, nodes=nodes or options.nodes, release=first)
    if len(codenames) < 2:
        return options
    count = options.nodes or len(codenames)
    if count < len(codenames):
        raise UsageError(
            f"--nodes {count} is too few for {len(codenames)} releases",
            hint="omit --nodes to get one node per release",
        )
    in_turn = zip(range(1, count + 1), itertools.cycle(codenames), strict=False)
    by_node = (*(f"{number}={name}" for number, name in in_turn), *options.node_releases)
    return replace(options, nodes=count, node_releases=by_node)


def _parse(ctx: click.Context, grammar: click.Command, words: Sequence[str]) -> dict[str, Any]:
    common = settings(ctx)
    copy = replace(common, verbosity=0)
    try:  # With a parent, click does not read $PROVISION_CLUSTER again.
        context = with_conventions(grammar).make_context(
            grammar.name, list(words), parent=ctx.parent, obj=copy
        )
    except click.NoSuchOption as error:
        raise _unknown_option(ctx, grammar, error.option_name) from None
    take_passwords(context)
    if copy.named != common.named:
        raise UsageError(
            f"--cluster cannot be among the options for `provision {grammar.name}`",
            hint="use --on NAME to test on a cluster that is kept",
        )
    return context.params | ({"verbosity": copy.verbosity} if grammar is _PLAY_GRAMMAR else {})


def _unknown_option(ctx: click.Context, grammar: click.Command, name: str) -> Exception:
    if grammar is _PLAY_GRAMMAR and any(name in option.opts for option in _UP_GRAMMAR.params):
        return UsageError(
            f"{name} is an option of `provision up`", hint=f"write it as --up '{name} ...'"
        )
    shown = (p for p in (*ctx.command.params, *grammar.params) if not getattr(p, "hidden", 0))
    known = [spelling for option in shown for spelling in option.opts]
    for longer in (spelling for spelling in known if spelling.startswith(f"{name}-")):
        return UsageError(f"no such option '{name}'", hint=f"did you mean '{longer}'?")
    return click.NoSuchOption(name, possibilities=get_close_matches(name, known, n=1), ctx=ctx)
