"""Compute in memory what unarchive promises for an example.

Where the reference deviates, provision's result must still be exactly this one. The model is
checked in all other examples too, in which it therefore agrees with the reference.
"""

import os
import posixpath
from dataclasses import dataclass, replace
from fnmatch import fnmatch

from tests.differential.folder import PAST

_SELF = (os.geteuid(), os.getegid())


@dataclass(eq=False)
class Inode:
    """The fields of an `Entry`. Hard links share one object."""

    kind: str
    content: bytes | str = b""
    mode: int = 0o755
    owner: tuple[int, int] = _SELF
    mtime: int | None = None


class RefusedError(Exception):
    """The task must fail, and change nothing."""


def inodes(state):
    """Return the `Inode` of each name in a tree or a snapshot."""
    tree = {
        name: Inode(*entry._replace(owner=entry.owner or _SELF))
        for name, entry in state.items()
        if entry.kind != "hard"
    }
    return {name: tree.get(name) or tree[entry.content] for name, entry in state.items()}


def described(tree):
    """Return values that can be compared: kind and content, then attributes and hard links."""
    return {
        name: (
            (inode.kind, inode.content),
            (inode.mode, inode.owner, inode.mtime),
            {other for other in tree if tree[other] is inode and inode.kind == "file"},
        )
        for name, inode in tree.items()
    }


def _matches(name, pattern):
    parts = name.split("/")
    paths = ["/".join(parts[:count]) for count in range(1, len(parts) + 1)]
    return any(fnmatch(path, pattern.removeprefix("./")) for path in paths)


class Model:
    """The result of a first run.

    Attributes:
        tree: the final state.
        refusal: why the task fails, or None.
        selected: the names of the members that ``include`` and ``exclude`` leave.
        places: where each of them goes, after stripping and following links.
        newer, folder_links: the places at which something is kept, by reason.
        unpacks: a member differs, so the archive is unpacked.
    """

    def __init__(self, case, before):
        self._case, self._args = case, case.args
        self._options = " ".join(case.args.get("extra_opts", []))
        self._before = inodes(before)
        self._packed = inodes(case.packed)
        self.is_zip = case.kind == "zip"
        self.has_dot = case.layout == "dot" and not self.is_zip
        self._strip = int(self._options[-1]) if self._options.startswith("--strip") else 0
        self.names = sorted(case.packed) if self.has_dot else case.names
        self.selected = [name for name in self.names if self._is_selected(name)]
        self._stale_links, self.refusal = set(), None
        try:
            self._unpack(before)
        except RefusedError as error:
            self.refusal = str(error)
        self.unpacks = not self.refusal and any(self._differs.values())
        if not self.unpacks:
            self.tree = inodes(before)
        if not self.refusal:
            for place in [*self.places.values(), *(["out"] if self._lists_dest() else [])]:
                self._apply_task(self.tree[place])

    def path(self, name):
        """Return a member's path in the snapshot, or None if all of its name is stripped."""
        parts = name.split("/")[max(0, self._strip - self.has_dot) :]
        return "/".join(["out", *parts]) if parts else None

    def files(self):
        """Return the list that ``list_files`` asks for."""
        prefix = "./" if self.has_dot and not self._strip else ""
        return [prefix] * (self.has_dot and not self._args.get("include")) + [
            prefix + path.removeprefix("out/") + "/" * (self._packed[name].kind == "folder")
            if (path := self.path(name))
            else ""
            for name in self.selected
        ]

    def _unpack(self, before):
        self.tree, self.places, self._differs = inodes(before), {}, {}
        self.newer, self.folder_links = set(), set()
        if self._args.get("include") and not self.selected:
            raise RefusedError("nothing is included")
        for name in filter(self.path, self.selected):
            self._add(name)
        stale = {path for path in self.folder_links if self._kind(self.follow(path)) != "folder"}
        if stale:
            self._stale_links |= stale
            self._unpack(before)

    def _lists_dest(self):
        is_stripped = not all(map(self.path, self.selected))
        return is_stripped or (self.has_dot and not self._args.get("include"))

    def _is_selected(self, name):
        if not any(_matches(name, pattern) for pattern in self._args.get("include", ["*"])):
            return False
        patterns = list(self._args.get("exclude", []))
        if self._options.startswith("--exclude="):
            patterns.append(self._options.removeprefix("--exclude="))
        parts = name.split("/")
        tails = ["/".join(parts[start:]) for start in range(len(parts))]
        tails += [f"./{name}"] if self.has_dot else []
        for pattern in patterns:
            is_anchored = pattern.startswith("./") or (
                self.is_zip and any(_matches(other, pattern) for other in self.names)
            )
            if any(_matches(tail, pattern) for tail in ([name] if is_anchored else tails)):
                return False
        return True

    def follow(self, path, depth=0):
        """Return a path without links."""
        folder, name = posixpath.split(path)
        path = posixpath.join(self.follow(folder, depth) if folder else "", name)
        if self._kind(path) != "link" or depth > 8:
            return path
        target = posixpath.join(posixpath.dirname(path), self.tree[path].content)
        return self.follow(posixpath.normpath(target), depth + 1)

    def _kind(self, path):
        return self.tree[path].kind if path in self.tree else None

    def _place(self, path):
        """Create the folders above a path, and return it without links in them."""
        folder, name = posixpath.split(path)
        if folder != "out":
            folder = self._place(folder)
            if folder not in self.tree:
                self._create_unlisted(folder)
            folder = self.follow(folder)
            if not f"{folder}/".startswith("out/"):
                raise RefusedError("unsafe")
            if self._kind(folder) != "folder":
                raise RefusedError("a parent is not a folder")
        return f"{folder}/{name}"

    def _create_unlisted(self, path):
        folder = self.tree[path] = Inode("folder")
        self._apply_task(folder)
        if path.count("/") > 1 or ~folder.mode & 0o700:
            folder.mode = 0o755

    def _add(self, name):
        member = self._packed[name]
        place = self.places[name] = self._place(self.path(name))
        old, is_folder = self.tree.get(place), member.kind == "folder"
        was_folder = self._kind(place) == "folder"
        has_content = any(other.startswith(f"{place}/") for other in self.tree)
        is_link = self._kind(place) == "link" and place not in self._stale_links
        if is_folder and is_link and self._kind(self.follow(place)) == "folder":
            self.folder_links.add(place)
            return
        if old and self._args.get("keep_newer"):
            had_content = any(other.startswith(f"{place}/") for other in self._before)
            if (is_folder and had_content) if was_folder else (old.mtime or PAST) >= PAST:
                self.newer.add(place)
                return
        if old and was_folder != is_folder and (has_content or self.is_zip):
            raise RefusedError("a file and a folder have the same name")
        first = next(other for other in self.names if self._packed[other] is member)
        if first != name and not self.is_zip:
            self._link(place, self.path(first))
            return
        self._differs[place] = self._is_different(self._before.get(place), member)
        if not (was_folder and is_folder and self.is_zip):
            self.tree[place] = self._unpacked(member, old if was_folder and is_folder else None)

    def _link(self, place, target):
        target = target and self._place(target)
        if self._kind(target) in (None, "folder"):
            raise RefusedError("the target of a hard link is missing")
        if target != place:
            old = self._before.get(place)
            self._differs[place] = not old or old is not self._before.get(target)
        self.tree[place] = self.tree[target]

    def _unpacked(self, member, folder):
        new = replace(member)
        if self.is_zip or "--no-same-owner" in self._options:
            new.owner = folder.owner if folder else _SELF
        if member.kind != "link":
            new.mode &= 0o755 if "--no-same-permissions" in self._options else 0o7777
            new.mode &= 0o777 if self.is_zip else 0o7777
        if member.kind == "folder" or (member.kind == "link" and self.is_zip):
            new.mtime = None
        return new

    def _is_different(self, old, member):
        if not old or (old.kind, old.content) != (member.kind, member.content):
            return True
        if member.kind == "link" or (member.kind == "folder" and self.is_zip):
            return False
        modes = (member.mode, self._unpacked(member, None).mode)
        if not self._args.get("mode") and old.mode not in modes:
            return True
        if member.kind == "folder" or self.is_zip or "--no-same-owner" in self._options:
            return False
        start = 1 if self._args.get("owner") else 0
        return old.owner[start:] != member.owner[start:]

    def _apply_task(self, inode):
        if owner := self._args.get("owner"):
            inode.owner = (int(owner), inode.owner[1])
        if (mode := self._args.get("mode")) and inode.kind != "link":
            inode.mode = {
                "0750": 0o750,
                "0700": 0o700,
                0o700: 0o700,
                "u+x,go-r": (inode.mode | 0o100) & ~0o044,
                "a=rX": 0o555 if inode.kind == "folder" or inode.mode & 0o111 else 0o444,
            }[mode]
