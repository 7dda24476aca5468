"""Reset and describe the accounts, homes and cron tables of a node. Runs on the node.

Each line of the input is a state to create, or ``null`` to ask for the current one. At the end of
the input, the node is restored. Everything that examples create has a name that begins with
``pd``, so that one pattern per directory finds it.
"""

import json
import os
import stat
import sys
from pathlib import Path

TABLES = [f"/etc/{name}" for name in ("passwd", "shadow", "group", "gshadow", "subuid", "subgid")]
FOLDERS = ("/home", "/srv", "/var/mail", "/etc/cron.d", "/var/spool/cron/crontabs")


def read(path):
    return Path(path).read_bytes().decode("utf-8", "surrogateescape")


def write(path, text):
    Path(path).write_bytes(text.encode("utf-8", "surrogateescape"))


def entries(folder, prefix=""):
    """Yield the paths below a folder, each directory after its content."""
    for path in Path(folder).glob(f"{prefix}*"):
        if not path.is_symlink():
            yield from entries(path)
        yield str(path)


def paths():
    return [path for folder in FOLDERS for path in entries(folder, "pd")]


def reset(saved_tables, state):
    for path in [*paths(), *entries("/tmp", "crontab")]:
        (os.rmdir if stat.S_ISDIR(os.lstat(path).st_mode) else os.unlink)(path)
    for path, text in saved_tables.items():
        write(path, text + "".join(line + "\n" for line in state.pop(path, ())))
    for path, (kind, mode, uid, gid, content) in sorted(state.items()):
        if kind == "link":
            Path(path).symlink_to(content)
            continue
        if kind == "folder":
            Path(path).mkdir()
        else:
            write(path, content)
        os.chown(path, uid, gid)
        Path(path).chmod(int(mode, 8))


def snapshot(saved_tables):
    state = {}
    for path, text in saved_tables.items():
        saved, lines = text.split("\n"), read(path).split("\n")
        state[path] = [line for line in lines if line not in saved]
        state[path] += [f"lost: {line}" for line in saved if line not in lines]
    for path in paths():
        info = os.lstat(path)
        if stat.S_ISLNK(info.st_mode):
            kind, content = "link", str(Path(path).readlink())
        else:
            kind, content = ("folder", "") if stat.S_ISDIR(info.st_mode) else ("file", read(path))
        state[path] = [kind, f"{stat.S_IMODE(info.st_mode):o}", info.st_uid, info.st_gid, content]
    state["backups"] = sorted(map(read, entries("/tmp", "crontab")))
    return state


if __name__ == "__main__":
    tables = {path: read(path) for path in TABLES}
    try:
        for request in map(json.loads, sys.stdin):
            reply = snapshot(tables) if request is None else reset(tables, request)
            print(json.dumps(reply), flush=True)
    finally:
        reset(tables, {})
