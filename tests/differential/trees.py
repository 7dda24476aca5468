"""Generate small trees of files, and paths in them. ``@/`` stands for the tree's folder."""

import json
from collections.abc import Mapping
from typing import Any

from hypothesis import strategies as st

from tests.differential.comparison import Tools
from tests.differential.folder import OWNERS, PAST, Entry, Folder, file, folder, link
from tests.differential.machine import Result

FILES = ("f", "grün ß.txt", "d/f", "d/sub/.g", "twin")
FOLDERS = ("d", "d/sub", "empty")
LINKS = ("to f", "to d", "chain", "dangling", "d/up")
MISSING = ("new", "né w", "d/new", "to d/new", "no/new")


class Tree(Folder):
    """A folder whose snapshots also show the time of a folder if a task has set it."""

    def reset(self, state: Mapping[str, Entry] | None) -> None:
        entries = dict(sorted((state or {}).items()))  # parents, and "first twin" before "twin"
        for name, entry in entries.items():
            if entry.kind == "link":
                entries[name] = entry._replace(content=entry.content.replace("@/", self.path("")))
        super().reset(entries)

    def snapshot(self) -> dict[str, Entry]:
        entries = super().snapshot()
        for name, entry in entries.items():
            if entry.kind == "folder" and (mtime := (self.root / name).stat().st_mtime) < PAST:
                entries[name] = entry._replace(mtime=int(mtime))
        return entries


class Rooted:
    """Tools that replace ``@/`` in arguments by the tree's folder, and the reverse in results."""

    def __init__(self, tools: Tools, tree: Tree) -> None:
        self._tools = tools
        self._root = str(tree.root)

    def provision(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        return self._run(self._tools.provision, module, args, check)

    def reference(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        return self._run(self._tools.reference, module, args, check)

    def _run(self, tool, module: str, args: Mapping[str, Any], check: bool) -> Result:
        result = tool(module, json.loads(json.dumps(args).replace("@/", f"{self._root}/")), check)
        result = {**result, "check_mode": check}
        return json.loads(json.dumps(result, default=str).replace(self._root, "@"))


def paths(*groups: tuple[str, ...]) -> st.SearchStrategy[str]:
    return st.sampled_from([f"@/{name}" for group in groups for name in group])


def mostly(usual: st.SearchStrategy, rare: st.SearchStrategy) -> st.SearchStrategy:
    return st.sampled_from([usual] * 11 + [rare]).flatmap(lambda strategy: strategy)


def with_slash(path: st.SearchStrategy[str]) -> st.SearchStrategy[str]:
    return mostly(path, path.map(lambda text: text + "/"))


def options(**strategies: st.SearchStrategy) -> st.SearchStrategy[dict[str, Any]]:
    """Generate arguments with up to four of these parameters."""
    names = st.lists(st.sampled_from(list(strategies)), max_size=4, unique=True)
    return names.flatmap(lambda keys: st.fixed_dictionaries({key: strategies[key] for key in keys}))


owners = st.sampled_from(OWNERS)
files = st.builds(
    file,
    st.sampled_from([b"one\n", b"two\n", b"", b"\xff\0"]),
    st.sampled_from([0o644, 0o600, 0o755, 0o640, 0o6755]),
    owner=owners,
)
folders = st.builds(folder, st.sampled_from([0o755, 0o700, 0o2775, 0o1755]), owner=owners)
trees = st.fixed_dictionaries(
    {
        **dict.fromkeys(FOLDERS, folders),
        **dict.fromkeys((*FILES[:-1], "first twin"), files),
        "twin": st.just(Entry("hard", "first twin")),
        "to f": st.sampled_from([link("f"), link("@/f")]),
        "to d": st.sampled_from([link("d"), link("@/d")]),
        "chain": st.sampled_from([link("to f"), link("to d"), link("dangling")]),
        "dangling": st.just(link("nothing")),
        "d/up": st.sampled_from([link("../f"), link("f"), link("../empty"), link("nothing")]),
    }
)

_steps = st.tuples(
    st.sampled_from("+-="), st.text("rwxXst", max_size=3) | st.sampled_from("ugo")
).map("".join)
_clauses = st.tuples(
    st.sampled_from(["u", "g", "o", "a", "", "go", "ug"]),
    st.lists(_steps, min_size=1, max_size=2).map("".join),
).map("".join)
symbolic_modes = st.lists(_clauses, min_size=1, max_size=3).map(",".join)
_modes = st.sampled_from(["0644", "600", 0o750, "2775", "04755", "0o700", "u=rwX,go=rX", "g+w"])
modes = mostly(_modes, st.sampled_from(["0999", "rw-r--r--"]))
_ids = [str(owner[0]) for owner in OWNERS if owner]
accounts = mostly(
    st.sampled_from([*_ids, "root", "daemon"]) if _ids else st.nothing(), st.just("no such name")
)
PROPERTIES = ("state", "mode", "owner", "group", "uid", "gid")
PERMISSIONS = {"mode": modes, **({"owner": accounts, "group": accounts} if _ids else {})}
