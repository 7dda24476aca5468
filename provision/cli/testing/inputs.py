"""Check the command line of `provision test`."""

import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import click

from provision.cli import play
from provision.cli.context import Settings
from provision.cli.password_options import take_passwords
from provision.cli.variables import parse_extra_vars
from provision.cli.vault_passwords import vault_from
from provision.cluster.commands import throwaway
from provision.cluster.inventories.links import ADDRESS_VARIABLES
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.errors import UsageError
from provision.machines.releases import release
from provision.testing.checkout import is_role
lazy from provision.cli import up

_COLLECTION_PLAYBOOK = re.compile(r"\w+\.\w+\.(?!ya?ml$)\w+")


def play_options(
    common: Settings, arguments: Sequence[str], *, is_rehearsing: bool = False
) -> dict[str, Any]:
    """Return the values of the arguments of `provision play`, or none without arguments.

    This reads their vault passwords into ``common``, because a prompt or a pipe answers only once.

    Parameters:
        is_rehearsing: leave the password in ansible.cfg unread, because substitutes may replace it.

    Raises:
        UsageError: the first argument is no playbook, role or option.
    """
    if not arguments:
        return {}
    if not arguments[0].startswith("-") and not _COLLECTION_PLAYBOOK.fullmatch(arguments[0]):
        _require_subject(Path(arguments[0]))
    options = _parse(play.command, arguments, common)
    vault_options = (options["vault_files"], options["vault_ids"], options["ask_vault_pass"])
    if any(vault_options) or not is_rehearsing:
        common.passwords.vault = common.passwords.vault or vault_from(*vault_options)
    return options


def up_options(
    common: Settings, words: Sequence[str], nodes: int | None, releases: Sequence[str]
) -> dict[str, Any]:
    """Return the values of the options of `provision up`, with --nodes and --release applied.

    Raises:
        UsageError: a release is unknown, or there are fewer nodes than releases.
    """
    root = click.get_current_context().find_root()
    assert isinstance(root.command, click.Group)
    command = root.command.get_command(root, "up")
    assert command is not None
    options = _parse(command, words, common)
    del options["html"]
    codenames = [release(text) for text in releases]
    options["nodes"] = nodes or options["nodes"]
    options["release"] = codenames[0] if codenames else options["release"]
    if len(codenames) > 1:
        count = options["nodes"] = options["nodes"] or len(codenames)
        if count < len(codenames):
            raise UsageError(
                f"--nodes {count} is too few for {len(codenames)} releases",
                hint="omit --nodes to get one node per release",
            )
        in_turn = zip(range(1, count + 1), itertools.cycle(codenames), strict=False)
        options["node_releases"] = [*(f"{n}={r}" for n, r in in_turn), *options["node_releases"]]
    return options


def _parse(command: click.Command, arguments: Sequence[str], common: Settings) -> dict[str, Any]:
    """Return the values of another command's arguments."""
    copy = replace(common)
    ctx = click.get_current_context()
    try:  # With a parent, the command does not read $PROVISION_CLUSTER.
        context = command.make_context(command.name, list(arguments), parent=ctx.parent, obj=copy)
    except click.NoSuchOption as error:
        shown = (p for p in (*ctx.command.params, *command.params) if not getattr(p, "hidden", 0))
        known = [name for option in shown for name in option.opts]
        if command is play.command and error.option_name in _options_of_up():
            raise UsageError(
                f"{error.option_name} is an option of `provision up`",
                hint=f"write it as --up '{error.option_name} ...'",
            ) from None
        for name in (name for name in known if name.startswith(f"{error.option_name}-")):
            hint = f"did you mean '{name}'?"
            raise UsageError(f"no such option '{error.option_name}'", hint=hint) from None
        similar = get_close_matches(error.option_name, known, n=1)
        raise click.NoSuchOption(error.option_name, possibilities=similar, ctx=ctx) from None
    take_passwords(context, lambda _, option, value: common.passwords.take(option, value))
    if copy.named != common.named:
        raise UsageError(
            f"--cluster cannot be among the options for `provision {command.name}`",
            hint="use --on NAME to test on a cluster that is kept",
        )
    return dict(context.params)


def _options_of_up() -> list[str]:
    return [name for option in up.command.params for name in option.opts]


def _require_subject(subject: Path) -> None:
    hint = "name a playbook, such as site.yml, or a role's folder, such as roles/web"
    if not subject.exists():
        raise UsageError(f"there is no playbook or role {subject}", hint=hint)
    if subject.is_dir() and not is_role(subject):
        raise UsageError(f"{subject} is not a role, because it has no tasks/main.yml", hint=hint)


def rehearsals_declaration(
    common: Settings, inventory: str, on: str | None, creating: Mapping[str, Any]
) -> ProjectFile:
    """Return the declaration of a rehearsal's cluster. Raises UsageError if options conflict."""
    if common.file.exists and on == common.default:
        raise UsageError(
            f"a rehearsal needs a cluster of its own, but '{on}' is the one that {FILE} declares",
            hint="omit --on, or give it another name",
        )
    if creating["nodes"]:
        raise UsageError(
            "the inventory decides the nodes of the test, so their number cannot be set",
            hint="omit --nodes; `--up '--limit PATTERN'` selects some of its hosts",
        )
    return throwaway.like(common.file, inventory, creating)


def refuse_unconfined(*, uses_ansible: bool, has_scenario: bool) -> None:
    """Raise UsageError for a test that cannot run on the machines of an inventory."""
    if uses_ansible:
        raise UsageError(
            "ansible-playbook cannot be kept away from the real hosts of the inventory",
            hint="use `provision rehearse` with this runner, omit --runner, or test on numbered "
            "nodes with --nodes N",
        )
    if has_scenario:
        raise UsageError(
            "a scenario has its own platforms, so it cannot run on the machines of an inventory",
            hint="name a playbook or a role, or omit --on",
        )


def refuse_other_machines(
    common: Settings, playing: Mapping[str, Any], creating: Mapping[str, Any]
) -> None:
    """Raise UsageError for options that would lead outside of a throwaway cluster."""
    vault = common.passwords.for_vault(str(Path.cwd()))
    variables = parse_extra_vars((*creating["extra_vars"], *playing.get("extra_vars", ())), vault)
    options = {
        "--inventory": playing.get("sources"),
        "--connection": playing.get("connection") not in (None, "ssh", "paramiko"),
        "a server in --up": creating["servers"],
        **{f"-e {name}": name in variables for name in ADDRESS_VARIABLES},
    }
    for option in (option for option, is_given in options.items() if is_given):
        raise UsageError(
            f"{option} would run the playbook outside of the throwaway cluster",
            hint="omit it, or use `provision play` for existing servers",
        )


def require_cluster_name(on: str | None) -> None:
    """Raise UsageError for an empty --on. An unset variable must not select the default cluster."""
    if on == "":
        raise UsageError("--on is empty", hint="name a cluster, or omit --on for a throwaway one")


def require_groups(groups: Sequence[str]) -> None:
    """Raise UsageError for a name that an inventory cannot give to a group of nodes."""
    for group in groups:
        if not re.fullmatch(r"\w[\w-]*", group) or group in ("all", "ungrouped"):
            raise UsageError(
                f"--group cannot be {group!r}",
                hint="name one group of the playbook's `hosts`, such as web; repeat it for more",
            )
