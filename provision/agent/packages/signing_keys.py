"""Download OpenPGP keys that sign packages, and read them with gpg."""

from __future__ import annotations

import os
import tempfile
from contextlib import contextmanager
from typing import Iterator, List, NamedTuple, Tuple

from provision.agent.task import ModuleTask
from provision.agent.web import http, http_request


class Keys(NamedTuple):
    """The keys in a file: 16-digit IDs and fingerprints, including those of subkeys."""

    ids: List[str]
    fingerprints: List[str]


@contextmanager
def key_file(task: ModuleTask, source: str) -> Iterator[Tuple[str, Keys]]:
    """Provide a key as a file, and describe its content.

    Parameters:
        source: a URL, a path on the node, or the key itself in ASCII armor.

    Raises:
        ModuleFailed: the source cannot be downloaded, does not exist, or is not a key.
    """
    with tempfile.TemporaryDirectory(prefix="provision-key-") as folder:
        path = os.path.join(folder, "key")
        if "-----BEGIN PGP" in source:
            with open(path, "w", encoding="ascii", errors="ignore") as file:
                file.write(source)
        elif "://" in source:
            trusting = task.args["validate_certs"] is False
            http.download(task, http_request.Request(source, validate_certs=not trusting), path)
        elif os.path.isfile(source):
            path = source
        else:
            raise task.fail(
                f"Not a valid key {http_request.without_password(source)}: there is no such file"
            )
        keys = read(task, path)
        if not keys.ids:
            raise task.fail(
                f"{http_request.without_password(source)[:200]} is not an OpenPGP public key"
            )
        yield path, keys


def read(task: ModuleTask, *paths: str) -> Keys:
    """Return the keys in files. Raises ModuleFailed if gpg is not installed."""
    with tempfile.TemporaryDirectory(prefix="provision-gpg-") as home:
        command = ["gpg", "--homedir", home, "--batch", "--no-tty", "--with-colons", "--show-keys"]
        completed = task.run([*command, *paths])
    rows = [line.split(":") for line in completed.stdout.splitlines()]
    return Keys(
        [row[4] for row in rows if row[0] in ("pub", "sub")],
        [row[9] for row in rows if row[0] == "fpr"],
    )
