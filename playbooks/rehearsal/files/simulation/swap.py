"""Keep a list of swap files, which /proc/swaps and /proc/meminfo show in place of the host's."""

from __future__ import annotations

import getopt
import os
import re
import sys
from collections import namedtuple

import machine

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_HEADER = "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"
_PAGE = os.sysconf("SC_PAGE_SIZE")
_FAILED, _SWAPOFF_FAILED = 255, 4
_SWAPON_OPTIONS = "all discard ifexists fixpgsz options= priority= verbose"
_ONLY_PRINTS = ("-s", "--summary", "--show", "--noheadings", "--raw", "--bytes", "--output")
_HELP = ("-h", "--help", "-V", "--version")


class Area(namedtuple("Area", "path kind size used priority")):
    __slots__ = ()
    path: str
    kind: str
    size: str
    used: str
    priority: str


def start() -> None:
    of_host = machine.RUN / "meminfo-of-host"
    if not of_host.exists():
        of_host.touch()
        machine.mount("/proc/meminfo", of_host, machine.BIND)
        machine.mount(None, of_host, machine.PRIVATE)
    _save([])
    machine.cover("/proc/swaps", machine.RUN / "swaps")
    machine.cover("/proc/meminfo", machine.RUN / "meminfo")
    swapon("swapon", ["--all"])  # In a container, systemd ignores the swap in /etc/fstab.


def update_memory() -> None:
    total = sum(int(area.size) for area in _areas())
    text = machine.read(machine.RUN / "meminfo-of-host")
    for name, size in (("SwapTotal:", total), ("SwapFree:", total), ("SwapCached:", 0)):
        text = re.sub(name + ".*", f"{name:16}{size:8} kB", text)
    machine.overwrite(machine.RUN / "meminfo", text)


def swapon(name: str, arguments: list[str]) -> int:
    if not arguments or any(word.startswith(_ONLY_PRINTS + _HELP) for word in arguments):
        return machine.run_real(name, arguments)
    arguments = [word for word in arguments if not word.startswith("--discard=")]
    pairs, paths = getopt.gnu_getopt(arguments, "adefo:p:v", _SWAPON_OPTIONS.split())
    options = dict(pairs)
    priority = options.get("-p") or options.get("--priority")
    requests = [(path, priority) for path in paths]
    with machine.locked():
        if options.keys() & {"-a", "--all"}:
            requests += _inactive_entries(skip_missing=bool(options.keys() & {"-e", "--ifexists"}))
        problems = list(filter(None, [_activate(*request) for request in requests]))
    for problem in problems:
        print(f"swapon: {problem}", file=sys.stderr)
    return _FAILED if problems else 0


def _inactive_entries(skip_missing: bool) -> Iterator[tuple[str, str | None]]:
    active = {area.path for area in _areas()}
    for entry in machine.fstab():
        is_optional = skip_missing or "nofail" in entry.options
        if entry.kind != "swap" or "noauto" in entry.options or _listed(entry.source) in active:
            continue
        if os.path.exists(entry.source) or not is_optional:
            priorities = [option[4:] for option in entry.options if option.startswith("pri=")]
            yield entry.source, priorities[-1] if priorities else None


def _activate(path: str, priority: str | None) -> str | None:
    """Add a swap file to the list. Return why a server would refuse it, or None."""
    try:
        with open(path, "rb") as file:
            header = file.read(_PAGE)
    except OSError as error:
        return f"cannot open {path}: {error.strerror}"
    areas = _areas()
    if not header.endswith(b"SWAPSPACE2"):
        return f"{path}: read swap header failed"
    if not machine.is_root():
        return f"{path}: swapon failed: Operation not permitted"
    if any(area.path == _listed(path) for area in areas):
        return f"{path}: swapon failed: Device or resource busy"
    pages = int.from_bytes(header[1028:1032], sys.byteorder)
    priority = priority or str(min([-1, *(int(area.priority) for area in areas)]) - 1)
    _save([*areas, Area(_listed(path), "file", str(pages * _PAGE // 1024), "0", priority)])
    machine.note("swap", os.path.realpath(path))
    return None


def swapoff(name: str, arguments: list[str]) -> int:
    if not arguments or any(word in _HELP for word in arguments):
        return machine.run_real(name, arguments)
    pairs, paths = getopt.gnu_getopt(arguments, "av", ["all", "verbose"])
    if not machine.is_root():
        return machine.fail("swapoff: Not superuser.", 16)
    status = 0
    with machine.locked():
        areas = {area.path: area for area in _areas()}
        for path in paths:
            if areas.pop(_listed(path), None) is None:
                why = "Invalid argument" if os.path.exists(path) else "No such file or directory"
                status = machine.fail(f"swapoff: {path}: swapoff failed: {why}", _SWAPOFF_FAILED)
        _save([] if dict(pairs).keys() & {"-a", "--all"} else areas.values())
    machine.note("swap", "swapoff")
    return status


def _listed(path: str) -> str:
    return os.path.realpath(path).replace(" ", "\\040")


def _areas() -> list[Area]:
    return [Area(*line.split()) for line in machine.read(machine.RUN / "swaps").splitlines()[1:]]


def _save(areas: Iterable[Area]) -> None:
    lines = ["{:39} {}\t\t{}\t\t{}\t\t{}\n".format(*area) for area in areas]
    machine.overwrite(machine.RUN / "swaps", _HEADER + "".join(lines))
    update_memory()
