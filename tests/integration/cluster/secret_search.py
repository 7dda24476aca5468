"""Search processes and files for a cluster's secrets."""

import shlex
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

import yaml

from provision.access.consul_tokens import ConsulTokens

if TYPE_CHECKING:
    from tests.integration.cluster.conftest import CommandLine

_INTERVAL = 0.02
_READS_PER_PROCESS = 50
"""Each process is read repeatedly, because a new process may replace its program with exec."""


class ProcessLog:
    """Record the command lines and environments of all processes that start while a block runs.

    Container nodes share this machine's kernel, so their processes are recorded too.
    """

    def __init__(self) -> None:
        self.texts: set[bytes] = set()
        self.started = time.time()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._record, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._stopped.set()
        self._thread.join()

    def _record(self) -> None:
        # Processes that started earlier cannot contain a secret, so they count as already read.
        reads = dict.fromkeys(_running_processes(), _READS_PER_PROCESS)
        while not self._stopped.wait(_INTERVAL):
            reads = {process: reads.get(process, 0) + 1 for process in _running_processes()}
            for process, count in reads.items():
                if count <= _READS_PER_PROCESS:
                    self._read(process)

    def _read(self, process: Path) -> None:
        for name in ("cmdline", "environ"):
            try:
                self.texts.add((process / name).read_bytes())
            except OSError:  # the process has ended, or belongs to another user
                continue


def _running_processes() -> list[Path]:
    return [path for path in Path("/proc").iterdir() if path.name.isdigit()]


def secrets_of(cluster: CommandLine) -> dict[str, str]:
    """Return every secret of a bootstrapped cluster by its description.

    A private key is represented by one line from the middle of its file.
    """
    variables = yaml.safe_load((cluster.state / "group_vars" / "all" / "secrets.yml").read_text())
    consul = ConsulTokens(variables["consul_acl_seed"])
    secrets = {
        "gossip key": variables["consul_gossip_key"],
        "ACL seed": variables["consul_acl_seed"],
        "management token": consul.management,
        "operator token": consul.operator,
        **{f"agent token of {node}": consul.agent(node) for node in cluster.nodes},
        **{
            f"join token for {role}s": cluster.on(1, f"docker swarm join-token -q {role}").strip()
            for role in ("manager", "worker")
        },
    }
    for path in cluster.state.rglob("*"):
        if path.is_file() and "PRIVATE KEY" in (text := path.read_text(errors="replace")):
            secrets[f"private key {path.relative_to(cluster.state)}"] = text.splitlines()[2]
    return secrets


def files_on_node(
    cluster: CommandLine, number: int, since: float, secrets: Mapping[str, str], user: str = "root"
) -> set[tuple[str, str]]:
    """Return each secret that a user can read on a node, with its file or ``journal``.

    Files that last changed before ``since`` are skipped, because they cannot contain a secret.
    """
    search = f"""
        export LC_ALL=C
        secrets=$(cat)
        mapfile -d "" files < <(
            find / -path /proc -prune -o -path /sys -prune -o -type f -newerct @{since} -print0
        )
        printf "%s\\n" "$secrets" | runuser -u {user} -- grep -aoFH -D skip -f - "${{files[@]}}"
        runuser -u {user} -- journalctl --all --output=export |
            grep -aoF --with-filename --label=journal -f <(printf "%s\\n" "$secrets")
    """
    ssh = ["ssh", "-F", str(cluster.state / "ssh_config"), cluster.node(number)]
    return _search([*ssh, f"bash -c {shlex.quote(search)}"], secrets)


def files_on_this_machine(
    folders: Sequence[Path], since: float, secrets: Mapping[str, str]
) -> set[tuple[str, str]]:
    """Search the folders' files that changed after ``since``; return each secret with its file."""
    search = f"""
        export LC_ALL=C
        secrets=$(cat)
        find "$@" -xdev -type f -newerct @{since} -print0 |
            xargs -0 -r grep -aoF --with-filename -f <(printf "%s\\n" "$secrets")
    """
    return _search(["bash", "-c", search, "search", *map(str, folders)], secrets)


def entries_changed_since(folder: Path, since: float) -> Iterator[Path]:
    """Yield a folder's entries that changed after ``since``, skipping any that disappear."""
    for path in folder.iterdir():
        with suppress(FileNotFoundError):
            if path.lstat().st_ctime > since:
                yield path


def _search(command: Sequence[str], secrets: Mapping[str, str]) -> set[tuple[str, str]]:
    """Run a search that reads the secrets from its input, so that they are not in its arguments."""
    names = {value: name for name, value in secrets.items()}
    text = "\n".join(names).encode()
    result = subprocess.run(command, input=text, capture_output=True, timeout=300)
    matches = (line.rpartition(":") for line in result.stdout.decode(errors="replace").splitlines())
    return {(names[value], path) for path, _, value in matches}
