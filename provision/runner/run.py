"""The entry point: run playbooks on the hosts of an inventory, play by play."""

import time
from collections.abc import Sequence
from dataclasses import replace

from provision import grouping
from provision.errors import EXIT_ABORTED, ProvisionError, UsageError
from provision.installed_ansible import untested_warning
from provision.inventory import Inventory
from provision.playbook.model import Play, Playbook
from provision.runner.catalog import catalog
from provision.runner.events import (
    NoHosts,
    PlaybookStarted,
    PlayStarted,
    RunFinished,
    Subscriber,
)
from provision.runner.handlers.pending import play_key
from provision.runner.options import RunOptions
from provision.runner.play.hosts import batches, hosts_of
from provision.runner.play.keywords import render_keywords
from provision.runner.play.state import PlayState
from provision.runner.play.tags import find_first_task, warn_of_unknown_tags
from provision.runner.state import RunState
from provision.runner.strategies.base import Strategy
from provision.runner.strategies.free import Free
from provision.runner.strategies.linear import Linear
from provision.runner.variables.vars_prompt import ask_for_variables
from provision.transport.session import Sessions
lazy from provision.transport.pool import SessionPool

EXIT_OK, EXIT_FAILED, EXIT_CHANGED, EXIT_UNREACHABLE = 0, 2, 3, 4
EXIT_NO_HOSTS = 5
"""No play had hosts, because a pattern is misspelled, ``--limit`` excludes all of them, or the
inventory is missing or empty. An empty group in an inventory that has hosts is no mistake."""

_STRATEGIES: dict[str, type[Strategy]] = {
    "linear": Linear,
    "debug": Linear,  # provision has no task debugger
    "free": Free,
    "host_pinned": Free,
}


def run(
    playbooks: Sequence[Playbook],
    inventory: Inventory,
    options: RunOptions,
    *,
    sessions: Sessions | None = None,
    subscribers: Sequence[Subscriber] = (),
) -> RunFinished:
    """Run playbooks one after another.

    Parameters:
        sessions: Sessions to use, which are left open. By default the run opens and closes its own.
        subscribers: Functions that are called with every event, one event at a time, from the
            threads of the run. If one has a method ``follow``, that receives the run's state first.

    Returns:
        The recap and the exit code: 0 for success, 2 if a host failed, 3 if something changed
        (only with ``exit_on_change``), 4 if a host was unreachable, 5 if no play had hosts
        (see ``EXIT_NO_HOSTS``), and 99 if the user aborted the run.

    Raises:
        PlaybookError, InventoryError: A playbook or the inventory is invalid. Where possible, the
            error is raised before any host is changed.
        UsageError: No task matches ``start_at_task`` or, with ``strict``, a tag.
    """
    started = time.monotonic()
    opens_sessions = sessions is None
    if sessions is None:
        sessions = SessionPool()
    state = RunState(inventory, options, catalog(), sessions, subscribers)
    for subscriber in subscribers:
        if follow := getattr(subscriber, "follow", None):
            follow(state)
    warn_of_unknown_tags(playbooks, options.tags, options.skip_tags, state.warn_unless_strict)
    if warning := untested_warning():
        state.warn(warning)
    aborted = False
    try:
        for playbook in playbooks:
            if not _may_start(state, playbook) or not _run_playbook(state, playbook):
                break
        if state.start_at is not None:
            raise UsageError(
                f"no task is named '{state.start_at}'",
                hint="--start-at-task takes a task's name as written, or a wildcard pattern",
            )
    except ProvisionError as error:
        error.message, error.hint = state.secrets.hide([error.message, error.hint])
        raise
    except KeyboardInterrupt:
        aborted = True
        state.canceled.set()
        sessions.close()
        state.warn("aborted: the running tasks have been stopped")
    finally:
        state.workers.shutdown(wait=not aborted, cancel_futures=True)
        if opens_sessions and not aborted:
            sessions.close()
        _report_pending_handlers(state, playbooks)
    finished = RunFinished(
        recap=state.recap,
        stats=state.custom_stats,
        duration=time.monotonic() - started,
        exit_code=EXIT_ABORTED if aborted else _exit_code(state),
        left_out=list(state.left_out),
    )
    state.publish(finished)
    return finished


def _may_start(run: RunState, playbook: Playbook) -> bool:
    """Return whether a playbook starts. None does after a host has failed."""
    lost_hosts = sorted(run.failed | run.unreachable)
    if not lost_hosts:
        return True
    run.warn(
        f"{playbook.path.name} does not start, because an earlier playbook failed on "
        f"{grouping.names(lost_hosts)}"
    )
    return False


def _run_playbook(run: RunState, playbook: Playbook) -> bool:
    """Run the plays of a playbook. Return False if the run ends here."""
    names = [str(play.name) for play in playbook.plays]
    run.playbook = playbook
    run.magic["playbook_dir"] = str(playbook.path.absolute().parent)
    run.publish(PlaybookStarted(path=str(playbook.path), plays=len(names), play_names=names))
    return all(_run_play(run, play) for play in playbook.plays)


def _run_play(run: RunState, play: Play) -> bool:
    """Run one play, batch by batch. Return False if the run ends because a whole batch failed."""
    run.inventory.load_adjacent(play.file.absolute().parent)
    run.refresh_groups()
    if play.vars_prompt:
        answers = ask_for_variables(play, run.templar, run.magic, run.extra_vars)
        play = replace(play, vars={**play.vars, **answers})
    play = render_keywords(play, run.templar, run.magic, run.extra_vars)
    hosts = hosts_of(run, play)
    state = run.play = PlayState(run, play, hosts)
    if hosts and not run.without_stand_ins(hosts):
        run.no_play_had_hosts = False
        return True
    if not hosts:
        parts = play.hosts if isinstance(play.hosts, list) else [play.hosts]
        run.publish(NoHosts(play=play.name, pattern=",".join(map(str, parts))))
        return True
    run.no_play_had_hosts = False
    # Hosts that failed in earlier plays keep their places in the batches, as in Ansible.
    first_batch, *other_batches = filter(run.without_stand_ins, batches(hosts, play.serial))
    run.publish(PlayStarted(name=play.name, hosts=run.available(first_batch), location=play.at))
    # A file with an error ends the run even if no task needs it.
    state.vars_files.of(run.without_stand_ins(hosts)[0])
    if run.start_at is not None:
        state.start_at = find_first_task(play, run.start_at)
        if state.start_at is None:
            return True
        run.start_at = None
    strategy = _STRATEGIES[play.strategy or run.options.strategy]
    for batch in (first_batch, *other_batches):
        available = run.available(batch)
        if not available:
            continue
        if batch is not first_batch:
            run.publish(PlayStarted(name=play.name, hosts=available, location=play.at))
        state.begin_batch(available, batch)
        strategy(state).run_batch()
        state.end_batch()
        if state.ends_run or (
            available == run.without_stand_ins(batch) and not run.available(batch)
        ):
            return False
        if state.ended:
            break
    return True


def _report_pending_handlers(run: RunState, playbooks: Sequence[Playbook]) -> None:
    """Save the pending handlers for the next run, and warn about them."""
    pending = run.pending_handlers
    pending.close()
    if run.options.pending_handlers is None or run.options.check:
        return
    if pending.write_error:
        run.warn(f"cannot save notified handlers for the next run: {pending.write_error}")
    plays = {play_key(play) for playbook in playbooks for play in playbook.plays}
    hosts: dict[tuple[str, ...], list[str]] = {}
    for (play, host), names in pending.names().items():
        if play in plays and host in run.recap:
            hosts.setdefault(tuple(names), []).append(host)
    for handlers, affected_hosts in hosts.items():
        run.warn(
            f"notified, but not run: {', '.join(handlers)} [{', '.join(affected_hosts)}]\n"
            "the next run of the playbook runs them; --no-resume-handlers discards them"
        )


def _exit_code(run: RunState) -> int:
    """Return the exit code of ansible-playbook, or one of provision's own."""
    if run.unreachable:
        return EXIT_UNREACHABLE
    if run.failed:
        return EXIT_FAILED
    is_empty = all(map(run.is_implicit, run.inventory.hosts))
    names_missing_host = bool(run.unknown_names) or run.names_left_out_host
    if run.no_play_had_hosts and (names_missing_host or run.options.limit or is_empty):
        return EXIT_NO_HOSTS
    if run.options.exit_on_change and any(tally.changed for tally in run.recap.values()):
        return EXIT_CHANGED
    return EXIT_OK
