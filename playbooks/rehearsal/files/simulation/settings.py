"""Replace /proc/sys with a tree in memory, and likewise a few files in /sys.

A setting of the host becomes an ordinary file. Everything else is a link into the kernel's own
tree, so it stays live, and belongs to the network namespace of the process that opens it.
"""

from __future__ import annotations

import fcntl
import os
import re
import stat
from contextlib import contextmanager, suppress
from pathlib import Path

import machine
import server_kernel

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

TREE = Path("/proc/sys")
# sysctl refuses links that leave /proc/sys, and `sysctl -a` skips this deprecated name.
HIDDEN = "retrans_time"
KERNEL = f"{HIDDEN}/kernel"
BOOT_ID = "kernel/random/boot_id"
_IN_SYS = ("kernel/mm/transparent_hugepage", "module/nf_conntrack/parameters")
_NUMBER = re.compile(r"-?(0x[0-9a-fA-F]+|[0-9]+)")


def start(boot_id: str | None) -> None:
    """Mount the tree. Until the last step, the machine keeps the kernel's."""
    if (TREE / KERNEL).exists():
        return
    tree = machine.RUN / "tree"
    tree.mkdir(exist_ok=True)
    machine.mount("proc", tree, kind="tmpfs", options="mode=755,size=32m")
    machine.mount(None, tree, machine.PRIVATE)
    (tree / KERNEL).mkdir(parents=True)
    machine.mount(TREE, tree / KERNEL, machine.BIND | machine.RECURSIVE)
    machine.mount(None, tree, machine.PRIVATE | machine.RECURSIVE)
    machine.mount(None, tree / KERNEL, machine.REMOUNT | machine.BIND | machine.READ_ONLY)
    build(tree, boot_id)
    _refuse_new_files(tree)
    for folder in _IN_SYS:
        _copy_from_sys(folder)
    machine.mount(tree, TREE, machine.BIND | machine.RECURSIVE)
    machine.detach(tree)


def build(tree: Path, boot_id: str | None = None) -> None:
    """Fill a tree that has only the kernel's settings, in the folder KERNEL."""
    kernel = tree / KERNEL
    files = dict(_settings_of_host(kernel))
    for key, value in server_kernel.SETTINGS.items():
        is_own = os.access(kernel / key, os.W_OK) and key not in server_kernel.SHARED_SETTINGS
        if not is_own:
            files.setdefault(key, (value + "\n", 0o644))
    for key, value in distribution_settings().items():
        if key in files:
            files[key] = (value + "\n", files[key][1])
    if boot_id:
        files[BOOT_ID] = (boot_id + "\n", 0o444)
    for folder, values in server_kernel.MODULE_SETTINGS.values():
        for name, value in values.items():
            files[f"{HIDDEN}/{folder}/{name}"] = (value + "\n", 0o644)
    for key, (text, mode) in files.items():
        _create(tree / key, text, mode)
    _link_the_rest(tree, kernel)
    # Docker loads ip_vs late, and then expects this folder.
    with suppress(FileExistsError):
        _link(tree / "net/ipv4/vs", kernel / "net/ipv4/vs")
    # A server has this folder only after `modprobe br_netfilter`, which playbooks tend to forget.
    with suppress(FileNotFoundError):
        (tree / "net/bridge").unlink()


def _settings_of_host(kernel: Path) -> Iterator[tuple[str, tuple[str, int]]]:
    """Yield the settings that provision-node-init has made read-only, with value and mode."""
    for folder, children, names in os.walk(kernel):
        if folder == str(kernel) and "net" in children:
            children.remove("net")
        for path in (Path(folder, name) for name in names):
            mode = stat.S_IMODE(path.stat().st_mode)
            if mode & stat.S_IWUSR and not os.access(path, os.W_OK):
                # Reading stat_refresh makes the host's kernel work.
                text = "" if path.name == "stat_refresh" else machine.read(path)
                yield str(path.relative_to(kernel)), (text, mode)


def distribution_settings() -> dict[str, str]:
    """Return the values that the distribution's packages set at each boot."""
    of_procps = machine.read("/var/lib/dpkg/info/procps.list").splitlines()
    files = sorted(Path("/usr/lib/sysctl.d").glob("*.conf"))
    files += [Path(name) for name in of_procps if name.startswith("/etc/sysctl.d/")]
    text = "\n".join(map(machine.read, files))
    pairs = re.findall(r"(?m)^-?([\w./-]+)[ \t]*=[ \t]*(.*\S)", text)
    return {key.replace(".", "/"): value for key, value in pairs}


def _create(path: Path, text: str, mode: int) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(os.fsencode(text))
    path.chmod(mode)


def _link_the_rest(folder: Path, of_kernel: Path) -> None:
    for entry in of_kernel.iterdir():
        path = folder / entry.name
        if not path.exists():
            _link(path, entry)
        elif path.is_dir():
            _link_the_rest(path, entry)


def _link(path: Path, target: Path) -> None:
    path.symlink_to(os.path.relpath(target, path.parent))


def _refuse_new_files(tree: Path) -> None:
    """Leave no inode free, so that `echo 1 > /proc/sys/TYPO` fails."""
    usage = os.statvfs(tree)
    machine.mount(None, tree, machine.REMOUNT, options=f"nr_inodes={usage.f_files - usage.f_ffree}")


@contextmanager
def _accepting_new_files() -> Iterator[None]:
    machine.mount(None, TREE, machine.REMOUNT, options="nr_inodes=100000")
    try:
        yield
    finally:
        _refuse_new_files(TREE)


def _copy_from_sys(folder: str) -> None:
    original, copy = Path("/sys", folder), machine.RUN / "sys" / folder
    for path in original.rglob("*"):
        if path.is_file() and path.parent.name != "stats":
            mode = stat.S_IMODE(path.stat().st_mode)
            _create(copy / path.relative_to(original), machine.read(path), mode)
    if copy.exists():
        machine.cover(original, copy)


def kernel_has(module: str) -> bool:
    """Return whether the host's kernel shows the settings of a module."""
    known = server_kernel.MODULE_SETTINGS.get(module)
    return known is not None and (TREE / KERNEL / known[0]).exists()


def show_module(module: str) -> None:
    """Add the settings of a module: the kernel's if it has them, and otherwise simulated ones."""
    if module not in server_kernel.MODULE_SETTINGS:
        return
    folder = server_kernel.MODULE_SETTINGS[module][0]
    with _accepting_new_files():
        with suppress(FileNotFoundError):
            (TREE / folder).unlink()
        _link(TREE / folder, TREE / (KERNEL if kernel_has(module) else HIDDEN) / folder)


def simulated_files() -> Iterator[tuple[Path, str]]:
    """Yield each file that stands for a setting, and the name of the setting."""
    for root in (TREE, machine.RUN / "sys"):
        for folder, children, names in os.walk(root):
            if Path(folder) == TREE / HIDDEN:
                children.remove("kernel")
            for path in (Path(folder, name) for name in names):
                if not path.is_symlink():
                    yield path, _name(path.relative_to(root).parts, root)


def _name(parts: tuple[str, ...], root: Path) -> str:
    if root == TREE:
        return ".".join(part for part in parts if part != HIDDEN)
    return "/".join(part for part in parts if part not in ("kernel", "mm", "module"))


def stored_form(content: str, previous: str) -> str | None:
    """Return what the kernel would show after a write, or None if it would refuse the value.

    Parameters:
        content: the file now. A writer may have appended to it, or left the end of the old value.
    """
    was_appended = content.startswith(previous) and content != previous
    written = (content[len(previous) :] if was_appended else content).partition("\n")[0]
    if not content or content == previous:
        return previous
    old_words, words = previous.split(), written.split()
    if re.search(r"\[\S+\]", previous):
        choices = [word.strip("[]") for word in old_words]
        if written.strip() not in choices:
            return None
        return " ".join(f"[{c}]" if c == written.strip() else c for c in choices) + "\n"
    if old_words and all(map(_NUMBER.fullmatch, old_words)):
        words = words[: len(old_words)]
        if not all(map(_NUMBER.fullmatch, words)):
            return None
        return "\t".join(words + old_words[len(words) :]) + "\n"
    return written + "\n"


def settle(path: Path, previous: str) -> tuple[str, bool]:
    """Give a file that was written the kernel's form. Return its text, and whether it was valid.

    Raises:
        BlockingIOError: another process has opened the file.
    """
    content = machine.read(path)
    if stored_form(content, previous) == content:
        return content, True
    with open(path, "r+b", buffering=0) as file:
        # The lease makes the next writer wait, whose value would otherwise be lost.
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        text = stored_form(os.fsdecode(file.read()), previous)
        file.seek(0)
        file.truncate(file.write(os.fsencode(text or previous)))
    return text or previous, text is not None
