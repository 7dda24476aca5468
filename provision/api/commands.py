"""Run playbooks, checks and rehearsals in a worker, which keeps them from the calling program."""

import json
import os
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision.api import arguments
from provision.cluster.project.workspace import VARIABLE
from provision.commands import worker
from provision.commands.play import play as play_request
from provision.commands.play_request import PlayRequest
from provision.commands.up_options import UpOptions
from provision.errors import ProvisionError
from provision.invocation.invocation import Invocation
from provision.notices import Notice
lazy from provision.rehearsal import since as measuring
lazy from provision.rehearsal import stages
lazy from provision.rehearsal.request import RehearsalRequest
lazy from provision.report.changes import as_json
lazy from provision.testing.request import TrialOptions

type AnyPath = str | os.PathLike[str]


@dataclass(eq=False)
class CommandFailed(ProvisionError):
    """A playbook, a check or a rehearsal failed. The message ends with the output.

    Parameters:
        exit_code: the exit code of the command with the same name.
        output: everything that the command printed.
    """

    exit_code: int = field(default=1, kw_only=True)
    output: str = field(default="", kw_only=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class PlayResult:
    """The result of a playbook that succeeded.

    Parameters:
        changed: the number of changed tasks by host. It is empty if nothing changed.
        output: everything that `provision play` printed.
        notices: the warnings of the run.
    """

    changed: Mapping[str, int]
    output: str = field(repr=False)
    notices: tuple[Notice, ...] = field(default=(), repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class RehearsalResult:
    """The result of a rehearsal that passed.

    Parameters:
        summary: its verdict.
        changes: with ``since``, the content of changes.json; otherwise None.
        output: everything that `provision rehearse` printed.
    """

    summary: str
    changes: Mapping[str, Any] | None = field(default=None, repr=False)
    output: str = field(default="", repr=False)


def play(
    playbook: AnyPath,
    *,
    inventory: AnyPath,
    variables: Mapping[str, Any] | None = None,
    limit: str | None = None,
    check: bool = False,
) -> PlayResult:
    """Run a playbook on the hosts of an inventory, as `provision play -i` does.

    ``Cluster.play`` describes the other parameters.

    Raises:
        CommandFailed: the playbook is not valid, matches no host, or failed on one.
    """
    with request_for(playbook, variables, limit) as basic:
        request = replace(basic, sources=(arguments.path("inventory", inventory),), check=check)
        return run_playbook(request, Invocation(), [])


def rehearse(
    playbook: AnyPath,
    *,
    inventory: AnyPath | None = None,
    since: str | None = None,
    variables: Mapping[str, Any] | None = None,
    limit: str | None = None,
    all_hosts: bool = False,
    reports: AnyPath = "reports",
) -> RehearsalResult:
    """Try a playbook on new machines, as `provision rehearse` does with these options.

    Raises:
        CommandFailed: the rehearsal cannot run, or has failed.
    """
    inventories = [] if inventory is None else [arguments.path("inventory", inventory)]
    revision = None if since is None else arguments.text("since", since)
    with request_for(playbook, variables, limit) as request:
        options = TrialOptions(
            play=request,
            up=UpOptions(extra_vars=request.extra_vars),
            reports=Path(arguments.path("reports", reports)),
        )
        rehearsal = RehearsalRequest(options, inventories, all_hosts=all_hosts)
        finished = call(_rehearse, (rehearsal, revision), Invocation())
    require_success("rehearse", Invocation(), finished.exit_code, finished.output)
    assert finished.result is not None
    return replace(finished.result, output=finished.output)


def _rehearse(
    order: tuple[RehearsalRequest, str | None], invocation: Invocation
) -> RehearsalResult:
    request, revision = order
    if revision is None:
        return RehearsalResult(summary=stages.rehearse(request, invocation).summary)
    passed, report = measuring.measure(measuring.SinceRequest(request, revision), invocation)
    return RehearsalResult(summary=passed.summary, changes=json.loads(json.dumps(as_json(report))))


@contextmanager
def request_for(
    playbook: AnyPath, variables: Mapping[str, Any] | None, limit: str | None
) -> Iterator[PlayRequest]:
    """Yield a request whose variables are in a private file, because plugins can log arguments."""
    playbooks = (Path(arguments.path("playbook", playbook)),)
    request = PlayRequest(playbooks=playbooks, limit=arguments.pattern(limit))
    text = arguments.as_json(variables)
    if not variables:  # The file's name would keep `since` from using its cache.
        yield request
        return
    with tempfile.NamedTemporaryFile(
        "w", encoding="utf-8", prefix="provision-", suffix=".json"
    ) as file:
        file.write(text)
        file.flush()
        yield replace(request, extra_vars=(f"@{file.name}",))


def run_playbook(request: PlayRequest, invocation: Invocation, notices: list[Notice]) -> PlayResult:
    """Play in a worker, and add the run's warnings to a list even if it fails."""
    finished = call(play_request, request, replace(invocation, ansible_errors=True))
    played = finished.result
    notices += played.notices if played else ()
    require_success(
        "play", invocation, played.exit_code if played else finished.exit_code, finished.output
    )
    assert played is not None
    return PlayResult(changed=played.changed, output=finished.output, notices=tuple(played.notices))


def call[Request, Result](
    function: Callable[[Request, Invocation], Result], request: Request, invocation: Invocation
) -> worker.Finished[Result]:
    environment = dict(os.environ)
    environment.pop("PYTEST_ADDOPTS", None)  # These options are meant for the caller's pytest.
    if invocation.root:  # The programs of playbooks and tests find the cluster there.
        environment[VARIABLE] = str(invocation.root)
    return worker.call(function, request, invocation, environment=environment)


def require_success(command: str, invocation: Invocation, exit_code: int, output: str) -> None:
    if exit_code:
        place = f" on cluster '{invocation.named}'" if invocation.named else ""
        raise CommandFailed(
            f"`provision {command}` failed{place} with exit code {exit_code}:\n{output.strip()}",
            exit_code=exit_code,
            output=output,
        )
