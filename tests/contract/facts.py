"""Store the facts about a public surface, and find those that no longer hold.

A fact has a path, such as ``("command", "up", "--nodes")``, and attributes:

    type=A|B      the types that an input accepts
    choices=A|B   the only values that an input accepts
    is=A|B        the types that an output has
    required      the input must be given
    also=A|B      other names of a required input

Any other attribute must stay as it is. A record has one fact per line, indented below its parent.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path
from urllib.parse import quote

Key = tuple[str, ...]
Attributes = dict[str, str]
Facts = dict[Key, Attributes]

RELEASES = Path(__file__).parent / "releases"
HEADER = "# Written by `make record-release`. Do not edit: programs rely on every line.\n"

# These types accept every value of the types after them.
WIDER = {
    "text": {"integer", "float", "path", "file", "size"},
    "size": {"integer", "float"},
    "n": {"integer", "float"},
    "float": {"int", "integer"},
    "number": {"integer"},
    "str": {"path"},
    "path": {"str"},
}
ANYTHING = {"raw"}


def one_of(values: Iterable[object]) -> str:
    """Return the values of an iterable as the value of an attribute."""
    return "|".join(sorted({quote(str(value), safe="%/:+") for value in values}))


def dump(facts: Facts) -> str:
    """Return facts as the text of a record."""
    keys = {key[:length] for key in facts for length in range(1, len(key) + 1)}
    lines = []
    for key in sorted(keys):
        words = [f"{name}={value}".removesuffix("=") for name, value in facts.get(key, {}).items()]
        lines.append(f"{' ' * (len(key) - 1)}{key[-1]}\t{' '.join(words)}".rstrip() + "\n")
    return HEADER + "".join(lines)


def load(text: str) -> Facts:
    """Return the facts of a record."""
    facts: Facts = {}
    key: Key = ()
    for line in text.removeprefix(HEADER).splitlines():
        name, _, words = line.lstrip(" ").partition("\t")
        key = (*key[: len(line) - len(line.lstrip(" "))], name)
        facts[key] = {word.partition("=")[0]: word.partition("=")[2] for word in words.split()}
    return facts


def records() -> dict[str, Facts]:
    """Return the facts of each recorded release."""
    return {path.stem: load(path.read_text()) for path in sorted(RELEASES.glob("*.txt"))}


def breaks(recorded: Facts, current: Facts) -> dict[str, str]:
    """Return what is wrong with each fact that no longer holds, by the fact's path."""
    current = load(dump(current))
    problems = {}
    for key, attributes in recorded.items():
        if key in current:
            problems[key] = ", ".join(_changes(attributes, current[key]))
        elif len(key) == 1 or key[:-1] in current:
            problems[key] = "is gone"
    for key, attributes in current.items():
        names = {key[-1], *attributes.get("also", "").split("|")}
        is_new = not any((*key[:-1], name) in recorded for name in names)
        if "required" in attributes and key[:-1] in recorded and is_new:
            problems[key] = "is new and required"
    return {" > ".join(key): problem for key, problem in problems.items() if problem}


def _changes(old: Attributes, new: Attributes) -> Iterator[str]:
    if "required" in new and "required" not in old:
        yield "is now required"
    if "choices" in new and "choices" not in old:
        yield f"now accepts only {new['choices']}"
    for name, value in old.items():
        before, now = set(value.split("|")), set(new.get(name, "").split("|"))
        if name == "choices":
            if name in new and (lost := before - now):
                yield f"no longer accepts {one_of(lost)}"
        elif name == "type":
            accepted = now.union(*(WIDER.get(kind, ()) for kind in now))
            if name in new and not now & ANYTHING and before - accepted:
                yield f"changed its type from {value} to {new[name]}"
        elif name == "is":
            # One output cannot show whether a value may be null.
            if before != {"null"} and now - before - {"null"}:
                yield f"changed its type from {value} to {new.get(name)}"
        elif name not in ("required", "also") and new.get(name) != value:
            yield f"changed {name} from {value or 'yes'} to {new.get(name, 'no') or 'yes'}"
