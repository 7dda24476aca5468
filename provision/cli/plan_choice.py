"""provision plan --rehearse --playbook: show which hosts a rehearsal would give machines."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from provision import grouping
from provision.cli.json_output import print_json
from provision.cli.output import table
from provision.commands.play_request import PlayRequest
from provision.commands.up_options import UpOptions
from provision.errors import UsageError
from provision.invocation.invocation import Invocation
from provision.notices import Notice
from provision.printing import heading, paragraph
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.choice.turns import Choice
from provision.rehearsal.choosing import planned
from provision.rehearsal.request import RehearsalRequest
from provision.terminal import clean
from provision.testing.request import TrialOptions

_USUAL_PLAYBOOK = Path("site.yml")


def show_choice(
    invocation: Invocation,
    options: Mapping[str, Any],
    playbook: Path | None,
    since: str | None,
    *,
    as_json: bool,
) -> bool:
    """Print the choice, and return whether any host gets a machine."""
    up = UpOptions(**options)
    if not up.rehearse:
        raise UsageError("--playbook and --since need --rehearse", hint="add --rehearse")
    if playbook is None and not _USUAL_PLAYBOOK.exists():
        raise UsageError("--since needs a playbook", hint="name it with --playbook FILE")
    play = PlayRequest(playbooks=(playbook or _USUAL_PLAYBOOK,), extra_vars=up.extra_vars)
    request = RehearsalRequest(TrialOptions(play=play, up=replace(up, servers=())), up.servers)
    choice = planned(request, invocation, None if since is None else Revision.find(since))
    turns = choice.turns()
    headline = choice.headline(turns, has_revision=since is not None)
    if as_json:
        print_json(_document(choice, headline))
        return bool(turns)
    heading(clean(headline))
    if rows := [tuple(map(clean, row)) for row in choice.explanation(turns)]:
        table(("MACHINE", "ALSO FOR", "REASON"), rows)
    for number, turn in enumerate(turns if len(turns) > 1 else (), 1):
        click.echo(clean(f"turn {number}: {grouping.names(turn.servers, complete=True)}"))
    notes = list(choice.notes())
    if turns and choice.leaves_out(turns[0]):
        notes.append("a run adds the hosts that its tasks turn out to need")
    for note in notes:
        paragraph(clean(Notice.note(note)))
    return bool(turns)


def _document(choice: Choice, headline: str) -> dict[str, Any]:
    turns = choice.turns()
    needed = {name: reason for turn in turns for name, reason in turn.needed.items()}
    unreached = (name for name in choice.hosts if name not in choice.reasons)
    return {
        "choice": headline,
        "machines": {
            name: {
                "stands_for": choice.hosts_of(choice.stands_for.get(name, ())[1:]),
                "reason": choice.reasons[name] if name in choice.stands_for else needed[name],
            }
            for turn in turns
            for name in turn.servers
        },
        "turns": [list(turn.servers) for turn in turns],
        "kinds": len(set(choice.kinds.values())),
        "reached_hosts": choice.hosts_of(choice.reasons),
        "unreached_hosts": choice.hosts_of(unreached),
        "unmeasured_hosts": list(choice.out_of_reach),
        "doubt": choice.doubt or None,
    }
