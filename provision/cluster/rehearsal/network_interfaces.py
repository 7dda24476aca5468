"""Find the network interfaces that a project expects on its servers, such as enp0s8."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from provision.cluster.rehearsal import network_addresses
from provision.errors import UsageError
from provision.inventory.rehearsal import Server

VARIABLE = "machine_interfaces"

_VALID = re.compile(r"[A-Za-z][A-Za-z0-9_-]{0,14}")
_USUAL = re.compile(r"(?:\b|(?<=ansible_))(en[ops]\d{1,4}(?:[a-z]{1,2}\d{1,2}){0,2}|eth[1-9])\b")
_COMMENT = re.compile(r"(?m)(^|\s)[#;].*")
_SUFFIXES = ("", ".cfg", ".conf", ".ini", ".j2", ".json", ".yaml", ".yml")
_OTHER_FOLDERS = re.compile(r"\..*|ansible_collections|molecule|node_modules|site-packages|tests?")
_MOST_FILES, _LARGEST_FILE = 5000, 1 << 18


def named_in(paths: Iterable[Path]) -> list[str]:
    """Return the usual names of interfaces in these files and folders, apart from comments."""
    names: set[str] = set()
    for _, file in zip(range(_MOST_FILES), _files(paths), strict=False):
        with suppress(OSError):
            if file.is_file() and file.stat().st_size < _LARGEST_FILE:
                text = file.read_text(encoding="utf-8", errors="replace")
                if _USUAL.search(text):
                    names.update(_USUAL.findall(_COMMENT.sub("", text)))
    return sorted(names)


def _files(paths: Iterable[Path]) -> Iterator[Path]:
    for path in paths:
        yield path
        for folder, subfolders, names in os.walk(path):
            subfolders[:] = sorted(
                name for name in subfolders if not _OTHER_FOLDERS.fullmatch(name)
            )
            yield from (Path(folder, name) for name in names if Path(name).suffix in _SUFFIXES)


def of_server(
    server: Server, scopes: Mapping[str, Mapping[str, Any]], found: Sequence[str]
) -> dict[str, str]:
    """Return the address of each interface that a machine gets, or "" if the server has none.

    Parameters:
        scopes: the variables of the server's hosts.
        found: the result of ``named_in``, which ``machine_interfaces`` replaces.

    Raises:
        UsageError: ``machine_interfaces`` is not valid.
    """
    names = found
    for host, scope in scopes.items():
        if VARIABLE in scope:
            names = _listed(host, scope[VARIABLE])
    # A project mostly names an interface to tell the private one from the default one.
    addresses = dict.fromkeys(names, network_addresses.of_cluster(server))
    if len(names) > 1 and not re.fullmatch(r"eth[1-9]", names[0]):
        addresses[names[0]] = network_addresses.main(server)
    return addresses


def _listed(host: str, value: object) -> list[str]:
    entries = value if isinstance(value, list) else str(value or "").replace(",", " ").split()
    for entry in entries:
        if not _VALID.fullmatch(str(entry)):
            raise UsageError(
                f"{VARIABLE} of {host} has {entry!r}, which is no name of an interface",
                hint="list names such as ens18 and bond0, or nothing",
            )
    return list(dict.fromkeys(map(str, entries)))
