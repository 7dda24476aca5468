"""Keep a list of loaded kernel modules. Only Docker loads real ones into the host's kernel."""

from __future__ import annotations

import getopt
import os
import re
import subprocess
from contextlib import suppress
from pathlib import Path

import machine
import server_kernel
import settings

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

OF_HOST = Path("/lib/modules", os.uname().release)
CONFIGURATION = (Path("/usr/lib"), Path("/lib"), Path("/run"), Path("/etc"))
"""The folders with modprobe.d and modules-load.d. A file replaces earlier ones of its name."""

_LONG_OPTIONS = """all dry-run first-time force ignore-install ignore-remove quiet remove show
    show-depends syslog use-blacklist verbose""".split()  # noqa: SIM905
_ONLY_PRINTS = {"-c", "--showconfig", "--show-config", "-V", "--version", "-h", "--help"}


def start() -> None:
    _save([])
    machine.cover("/proc/modules", machine.RUN / "modules")
    # Ansible's module needs this list. Where the folder is the host's, it is read-only.
    if os.path.exists("/proc/modules") and not OF_HOST.exists():
        with suppress(OSError):
            OF_HOST.mkdir(parents=True)
            (OF_HOST / "modules.builtin").touch()
    if os.path.exists("/run/docker.pid"):
        for name in filter(_is_in_kernel, ("overlay", "br_netfilter")):
            _add(name)


def modprobe(program: str, arguments: list[str]) -> int:
    if machine.is_called_by_docker():
        return _load_for_docker(arguments)
    if len(arguments) == 1 and arguments[0] in _ONLY_PRINTS:
        return machine.run_real(program, arguments)
    pairs, words = getopt.gnu_getopt(arguments, "abfinqrsvD", _LONG_OPTIONS)
    options = set(dict(pairs))
    if not words:
        return machine.fail("modprobe: ERROR: missing parameters. See -h.")
    is_removal = bool(options & {"-r", "--remove"})
    names = words if is_removal or options & {"-a", "--all"} else words[:1]
    change = _unload if is_removal else _load
    problems = list(filter(None, [change(_normal(name), options) for name in names]))
    if problems and not options & {"-q", "--quiet"}:
        machine.fail("\n".join(f"modprobe: {problem}" for problem in problems))
    return 1 if problems else 0


def _load_for_docker(arguments: list[str]) -> int:
    status = machine.run_real("modprobe", arguments)
    names = [_normal(word) for word in arguments if not word.startswith("-")]
    present = [name for name in names if status == 0 or _is_in_kernel(name)]
    for name in present:
        _add(name)
    return 0 if names and present == names else status


def _load(name: str, options: set[str]) -> str | None:
    """Add a module to the list. Return why a server would refuse it, or None."""
    is_dry_run = _is_dry_run(options)
    is_verbose = bool(options & {"-v", "--verbose", "-D", "--show-depends"})
    if name in _loaded():
        is_refused = "--first-time" in options
        return f"ERROR: could not insert '{name}': Module already in kernel" if is_refused else None
    command = None if options & {"-i", "--ignore-install"} else _install_command(name)
    if not command and not _exists(name):
        return _not_found(name)
    if is_verbose:
        print(f"install {command} " if command else f"insmod {OF_HOST}/kernel/{name}.ko ")
    if is_dry_run:
        return None
    if command:
        has_failed = subprocess.call(["sh", "-c", command]) != 0
        return f"ERROR: Error running install command '{command}'" if has_failed else None
    if not machine.is_root():
        return f"ERROR: could not insert '{name}': Operation not permitted"
    _add(name)
    machine.note("kernel modules", name)
    return None


def _unload(name: str, options: set[str]) -> str | None:
    if name not in _loaded():
        if "--first-time" in options:
            return f"FATAL: Module {name} is not in kernel."
        return None if _exists(name) or _install_command(name) else _not_found(name)
    if _is_dry_run(options):
        return None
    if not machine.is_root():
        return f"ERROR: could not remove '{name}': Operation not permitted"
    with machine.locked():
        _save([other for other in _loaded() if other != name])
    machine.note("kernel modules", name)
    return None


def insmod(program: str, arguments: list[str]) -> int:
    files = [word for word in arguments if not word.startswith("-")]
    if not files or not os.path.isfile(files[0]):
        return machine.fail("insmod: ERROR: could not load module: No such file or directory")
    name = _of_file(files[0])
    _add(name)
    machine.note("kernel modules", name)
    return 0


def rmmod(program: str, arguments: list[str]) -> int:
    status = 0
    for name in (_of_file(word) for word in arguments if not word.startswith("-")):
        is_loaded = name in _loaded()
        problem = (
            _unload(name, set()) if is_loaded else f"ERROR: Module {name} is not currently loaded"
        )
        if problem:
            status = machine.fail(f"rmmod: {problem}")
    return status


def lsmod(program: str, arguments: list[str]) -> int:
    print("Module                  Size  Used by")
    for name in _loaded():
        print(f"{name:19} {16384:8}  0")
    return 0


def load_configured(program: str, arguments: list[str]) -> int:
    """Load the modules of modules-load.d. Like systemd, only warn about those that are missing."""
    for line in _configuration("modules-load.d"):
        problem = _load(_normal(line.split()[0]), set())
        if problem:
            machine.fail(problem)
    return 0


def _is_dry_run(options: set[str]) -> bool:
    return bool(options & {"-n", "--dry-run", "--show", "-D", "--show-depends"})


def _not_found(name: str) -> str:
    return f"FATAL: Module {name} not found in directory {OF_HOST}"


def _normal(name: str) -> str:
    name = name.replace("-", "_")
    return server_kernel.ALIASES.get(name, name)


def _of_file(path: str) -> str:
    return _normal(os.path.basename(path).partition(".ko")[0])


def _exists(name: str) -> bool:
    if name in server_kernel.MODULES:
        return True
    lists = machine.read(OF_HOST / "modules.dep") + machine.read(OF_HOST / "modules.builtin")
    return f"/{name}.ko" in lists.replace("-", "_")


def _is_in_kernel(name: str) -> bool:
    return settings.kernel_has(name) or os.path.isdir(f"/sys/module/{name}")


def _configuration(folder: str) -> list[str]:
    files = {file.name: file for root in CONFIGURATION for file in (root / folder).glob("*.conf")}
    text = "\n".join(machine.read(files[name]) for name in sorted(files))
    return re.findall(r"(?m)^[ \t]*([^#;\s].*)", text)


def _install_command(name: str) -> str | None:
    for words in (line.split(None, 2) for line in _configuration("modprobe.d")):
        if len(words) == 3 and words[0] == "install" and _normal(words[1]) == name:
            return words[2].strip()
    return None


def _loaded() -> list[str]:
    return [line.split()[0] for line in machine.read(machine.RUN / "modules").splitlines()]


def _add(name: str) -> None:
    with machine.locked():
        _save(dict.fromkeys([name, *_loaded()]))
        settings.show_module(name)


def _save(names: Iterable[str]) -> None:
    lines = [f"{name} 16384 0 - Live 0x0000000000000000\n" for name in names]
    machine.overwrite(machine.RUN / "modules", "".join(lines))
