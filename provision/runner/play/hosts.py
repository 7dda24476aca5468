"""The hosts of a play: their order, and the batches that ``serial`` divides them into."""

import random
from collections.abc import Iterator, Sequence
from typing import Any

from provision.errors import PlaybookError
from provision.inventory.patterns import split_pattern
from provision.located import location_of
from provision.playbook.model import Play
from provision.runner.state import RunState


def matching_hosts(run: RunState, play: Play) -> list[str]:
    """Return the names of a play's hosts that match ``--limit``, in the order of its pattern."""
    names = [host.name for host in run.inventory.match(play.hosts)]
    for name, hint in run.inventory.unknown_names(play.hosts):
        run.warn_of_name(name, hint, play.at)
    if run.inventory.left_out:
        _note_left_out(run, play)
    if (limited := run.limited) is not None:
        names = [name for name in names if name in limited]
    return names


def _note_left_out(run: RunState, play: Play) -> None:
    """Record the hosts that a play would run on if the inventory did not leave them out."""
    names = run.inventory.match_left_out(play.hosts)
    if set(names).intersection(split_pattern(play.hosts)):
        run.names_left_out_host = True
    if run.options.limit:
        within_limit = run.inventory.match_left_out(run.inventory.limit_terms(run.options.limit))
        names = [name for name in names if name in within_limit]
    run.left_out.update(dict.fromkeys(names))


def hosts_of(run: RunState, play: Play) -> list[str]:
    """Return the names of a play's hosts in the order in which they run."""
    names = matching_hosts(run, play)
    order = play.order or "inventory"
    if order in ("sorted", "reverse_sorted"):
        names.sort(reverse=order == "reverse_sorted")
    elif order == "reverse_inventory":
        names.reverse()
    elif order == "shuffle":
        random.shuffle(names)
    return names


def batches(hosts: Sequence[str], serial: Sequence[Any]) -> Iterator[list[str]]:
    """Yield the hosts in batches.

    Parameters:
        serial: The sizes of the batches as numbers or percentages of all hosts, such as "30%".
            The last one repeats. 0 means all remaining hosts.
    """
    sizes = [_batch_size(entry, len(hosts)) for entry in serial] or [len(hosts)]
    start, number = 0, 0
    while start < len(hosts):
        size = sizes[min(number, len(sizes) - 1)] or len(hosts)
        yield list(hosts[start : start + size])
        start += size
        number += 1


def _batch_size(entry: Any, total: int) -> int:
    text = str(entry).strip()
    try:
        if text.endswith("%"):
            return max(1, int(float(text[:-1]) / 100 * total))
        return max(0, int(text))
    except ValueError:
        raise PlaybookError(
            f"serial: '{entry}' is neither a number nor a percentage", at=location_of(entry)
        ) from None
