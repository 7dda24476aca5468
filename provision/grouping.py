"""Keep output short when many nodes report the same thing.

Small groups are left as they are, so the nodes that differ from the rest stay visible.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Sequence
from itertools import groupby

from provision.notices import Notice

FEW = 5
"""Up to this many nodes with the same row or message are shown one by one."""

MAX_NAMES = 10

# Parts of a message that differ between nodes with the same problem. Ports and versions are not
# among them.
_VARYING = (
    r"\b\d{1,3}(?:\.\d{1,3}){3}\b"
    r"|\b(?:[0-9a-f]{0,4}:){2,7}[0-9a-f]{1,4}\b"
    r"|\b[\d.]+ (?:m?s|[MG]iB|days?|checks?)\b"
    r"|according to [^:;]+"
)


def names(nodes: Iterable[str], *, complete: bool = False) -> str:
    """Return names as a short list, such as "db, web-1 to web-27".

    Parameters:
        complete: never replace the end of a long list with "and 20 more".
    """
    nodes = list(nodes)
    if len(nodes) <= FEW:
        return ", ".join(nodes)

    def series(item: tuple[int, str]) -> tuple[str, int | None]:
        position, name = item
        match = re.fullmatch(r"(.*?)([0-9]{1,9})([^0-9]*)", name)
        return (f"{match[1]} {match[3]}", int(match[2]) - position) if match else (name, None)

    parts: list[list[str]] = []
    for _, members in groupby(enumerate(nodes), series):
        run = [name for _, name in members]
        parts += [run] if len(run) > 2 else [[name] for name in run]
    shown = parts if complete or len(parts) <= MAX_NAMES else parts[:3]
    text = ", ".join(run[0] if len(run) == 1 else f"{run[0]} to {run[-1]}" for run in shown)
    omitted = len(nodes) - sum(map(len, shown))
    return f"{text} and {omitted} more" if omitted else text


def pattern(text: str, node: str) -> str:
    """Return a node's text without its name, addresses and measurements, for comparisons."""
    if node:
        text = re.sub(rf"(?<![\w-]){re.escape(node)}(?![\w-])", "\0", text)
    return re.sub(_VARYING, "\0", text)


def grouped[T](
    items: Iterable[T], node_of: Callable[[T], str], key: Callable[[T], Hashable]
) -> list[tuple[T, list[str]]]:
    """Reduce each group of equal items of more than FEW nodes to its first item.

    Returns:
        The remaining items in their order, each with the other nodes that it stands for.
    """
    keyed = [(key(item), item) for item in items]
    nodes: dict[Hashable, dict[str, None]] = {}
    for group, item in keyed:
        nodes.setdefault(group, {})[node_of(item)] = None
    remaining: list[tuple[T, list[str]]] = []
    seen = set()
    for group, item in keyed:
        if len(nodes[group]) <= FEW:
            remaining.append((item, []))
        elif group not in seen:
            seen.add(group)
            remaining.append((item, list(nodes[group])[1:]))
    return remaining


def first_word(text: str) -> str:
    """Return the first word of a sentence, or "" if there is nothing else."""
    word, _, rest = text.lstrip().partition(" ")
    return word.removesuffix(":") if rest else ""


def condensed(messages: Iterable[str], node_of: Callable[[str], str] = first_word) -> list[str]:
    """Show a message that many nodes share only for the first of them, and name the others.

    Parameters:
        node_of: returns the node that a message is about; by default its first word.
    """
    groups = grouped(messages, node_of, lambda text: pattern(text.lstrip(), node_of(text)))
    return [with_others(text, others) for text, others in groups]


def with_others(text: str, others: Sequence[str]) -> str:
    """Add the other nodes to which a message applies to its first line."""
    if not others:
        return text
    if isinstance(text, Notice):
        return text.rewritten(lambda message: with_others(message, others))
    first, newline, rest = text.partition("\n")
    return f"{first} (same for {len(others)} more: {names(others)}){newline}{rest}"


def condensed_error(message: str) -> str:
    """Condense a rendered error that lists nodes, as "NODE PROBLEM" or as "NODE: several lines"."""
    lines = message.split("\n")
    own_hint = [lines.pop()] if lines[-1].startswith("hint: ") else []
    entries: list[str] = []
    indent = None  # of the last entry, if it may continue
    for line in lines:
        start = re.match(r"( *)(?!hint:)[^\s:]+: ", line)
        if indent is not None and not (start and start[1] == indent):
            entries[-1] += f"\n{line}"
        else:
            indent = start[1] if start and entries else None
            entries.append(line)
    return "\n".join([*condensed(entries), *own_hint])


def joined(messages: Iterable[object]) -> str:
    """Join the messages of nodes for an error: a few in one line, many in a line each."""
    texts = [str(message) for message in messages]
    return ("; " if len(texts) <= FEW else "\n  ").join(texts)
