"""Decide which members of an archive are unpacked, and under which names."""

from __future__ import annotations

import fnmatch
import os
import re
from typing import Any, List, Mapping, NamedTuple, Optional, Sequence

from provision.agent.filesystem.archives import Member
from provision.agent.task import ModuleFailed, Unsupported

_WITH_VALUE = ("--strip-components", "--strip", "--exclude")
_WITHOUT_EFFECT = ("--wildcards", "--overwrite")


class Options(NamedTuple):
    """Options for unpacking.

    Parameters:
        include, exclude: patterns of names. An empty include means all.
        strip: how many leading parts of each name to remove.
        keep_newer: keep what is at least as new as the archive's member.
        same_owner: set the owners that the archive contains (root only).
        args: the module's mode, owner and group.
        same_permissions: set the modes that the archive contains without applying the umask.
    """

    include: List[str]
    exclude: List[str]
    strip: int
    keep_newer: bool
    same_owner: bool
    args: Mapping[str, Any]
    same_permissions: bool = True


def options_from(extra: List[str], **options: Any) -> Options:
    """Combine ``options`` with the tar and unzip options from ``extra_opts``.

    Raises:
        Unsupported: only tar or unzip can handle an option.
    """
    words = [word for text in extra for word in _words(text)]
    strip, exclude, same_owner, same_permissions = 0, list(options.pop("exclude")), True, True
    while words:
        word = words.pop(0)
        option, equals, value = word.partition("=")
        if option in _WITH_VALUE and not equals:
            value = words.pop(0) if words else ""
        if option in ("--strip-components", "--strip") and value.isdecimal():
            strip = int(value)
        elif option == "--exclude" and value:
            exclude.append(value)
        elif word in ("--no-same-owner", "-o", "--same-owner"):
            same_owner = word == "--same-owner"
        elif word in ("--no-same-permissions", "--same-permissions", "--preserve-permissions"):
            same_permissions = word != "--no-same-permissions"
        elif word not in _WITHOUT_EFFECT:
            # Only the start, because the value of unzip's -P is a password.
            shown = option[:2] if re.match(r"-\w", option) else option
            raise Unsupported(
                f"extra_opts: '{shown}' is not supported; supported are --strip-components=N, "
                "--exclude=PATTERN, --no-same-owner and --no-same-permissions"
            )
    return Options(
        exclude=exclude,
        strip=strip,
        same_owner=same_owner,
        same_permissions=same_permissions,
        **options,
    )


def _words(text: str) -> List[str]:
    """Split an item that holds several options, but not the spaces in a pattern."""
    words: List[str] = []
    for option in re.split(r"\s+(?=--)", text.strip()):
        words += option.split(None, 1) if re.match(r"--[\w-]+\s", option) else [option]
    return [word for word in words if word]


def for_zip(options: Options, names: Sequence[str]) -> Options:
    """Anchor the exclusions at the top of the archive, as unzip does, if they match there."""
    exclude = [
        f"./{pattern}" if any(matches(name, pattern) for name in names) else pattern
        for pattern in options.exclude
    ]
    return options._replace(exclude=exclude)


def matches(name: str, pattern: str) -> bool:
    """Return whether a member's name, or a directory above it, matches a pattern."""
    parts = _parts(name)
    pattern = "/".join(_parts(pattern))
    if not pattern:
        return True
    prefixes = ("/".join(parts[:count]) for count in range(1, len(parts) + 1))
    return any(prefix == pattern or fnmatch.fnmatchcase(prefix, pattern) for prefix in prefixes)


def _parts(name: str) -> List[str]:
    return [part for part in name.split("/") if part not in ("", ".")]


def _is_excluded(name: str, pattern: str) -> bool:
    """Match at any depth, as tar does, unless the pattern starts with ``./``."""
    if not pattern or (pattern.startswith("/") and not name.startswith("/")):
        return False
    if pattern.startswith(("./", "/")):
        return matches(name, pattern)
    if pattern.startswith("*/") and name.startswith("./") and matches(name, pattern[2:]):
        return True
    parts = _parts(name)
    return any(matches("/".join(parts[start:]), pattern) for start in range(len(parts)))


def is_selected(name: str, options: Options) -> bool:
    """Return whether ``include`` and ``exclude`` select the member with this name."""
    if options.include and not any(matches(name, item) for item in options.include if item):
        return False
    return not any(_is_excluded(name, pattern) for pattern in options.exclude)


def stripped(name: str, options: Options) -> str:
    """Return a name without the leading parts that ``strip`` removes. tar also counts ``.``."""
    return "/".join([part for part in name.split("/") if part][options.strip :])


def destination_of(member: Member, dest: str, options: Options) -> Optional[str]:
    """Return a member's path on the node, or None if it is excluded or stands for ``dest``.

    Raises:
        ModuleFailed: the name contains ``..``.
    """
    if ".." in member.name.split("/"):
        raise ModuleFailed(f"the archive is not safe: '{member.name}' leads out of dest")
    parts = _parts(stripped(member.name, options))
    return os.path.join(dest, *parts) if parts and is_selected(member.name, options) else None


def hard_target(member: Member, dest: str, options: Options) -> str:
    """Return the path of a hard link's target. Raises ModuleFailed if it has none in ``dest``."""
    target = member._replace(name=member.target)
    path = destination_of(target, dest, options._replace(include=[], exclude=[]))
    if path is None:
        raise ModuleFailed(
            f"--strip-components removes '{member.target}', the target of the archive's hard link "
            f"'{member.name}'; strip fewer components, or exclude the link"
        )
    return path
