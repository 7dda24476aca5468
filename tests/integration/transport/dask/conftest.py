"""Run a real Dask cluster: a scheduler and workers that are processes of this machine."""

import re
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

LOOPBACK = ("--host", "127.0.0.1", "--no-dashboard")


@dataclass
class DaskCluster:
    """The processes of a Dask cluster."""

    address: str
    scheduler: subprocess.Popen[str]
    options: Sequence[str] = ()
    workers: list[subprocess.Popen[str]] = field(default_factory=list)

    def add_workers(self, count: int) -> None:
        # Without a nanny, a killed worker is not restarted.
        command = [self.address, *LOOPBACK, *self.options, "--no-nanny", "--nthreads", "1"]
        new_workers = [_start_process("dask_worker", *command) for _ in range(count)]
        self.workers += new_workers
        for process in new_workers:
            _wait_for_output(process, r"(Registered to):")

    def worker_with_port(self, port: int) -> subprocess.Popen[str]:
        """Return the worker with a connection from this local TCP port."""
        import psutil

        for process in self.workers:
            if process.poll() is None:
                connections = psutil.Process(process.pid).net_connections("tcp")
                if any(
                    connection.laddr and connection.laddr.port == port for connection in connections
                ):
                    return process
        raise AssertionError(f"no worker has port {port}")

    def stop(self) -> None:
        for process in (*self.workers, self.scheduler):
            process.kill()
            process.wait()


def start_cluster(
    options: Sequence[str] = (), protocol: str = "tcp", workers: int = 0
) -> DaskCluster:
    listen = ("--port", "0", "--protocol", protocol)
    scheduler = _start_process("dask_scheduler", *LOOPBACK, *listen, *options)
    address = _wait_for_output(scheduler, r"Scheduler at:\s*(\S+)")
    cluster = DaskCluster(address, scheduler, options)
    try:
        cluster.add_workers(workers)
    except BaseException:
        cluster.stop()
        raise
    return cluster


def _start_process(program: str, *arguments: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", f"distributed.cli.{program}", *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )


def _wait_for_output(process: subprocess.Popen[str], pattern: str) -> str:
    """Wait until a process prints a match of the pattern, and return its first group."""
    assert process.stderr is not None
    lines: list[str] = []
    for line in process.stderr:
        lines.append(line)
        if match := re.search(pattern, line):
            threading.Thread(target=process.stderr.read, daemon=True).start()
            return match[1]
    raise AssertionError("".join(lines))


@pytest.fixture(scope="module")
def dask() -> Iterator[DaskCluster]:
    """Provide a cluster of three workers. Tests that kill a worker add another one."""
    cluster = start_cluster(workers=3)
    yield cluster
    cluster.stop()


@pytest.fixture(scope="session")
def hosts_file(node: Any, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Write an inventory with three names for one node, because each host has its own session."""
    path = tmp_path_factory.mktemp("dask") / "hosts.ini"
    variables = (
        f"ansible_host={node.address} ansible_port={node.port} ansible_user={node.user} "
        f"ansible_ssh_private_key_file={node.key_file} "
        f"ansible_ssh_common_args='-o UserKnownHostsFile={node.known_hosts}'"
    )
    path.write_text("".join(f"{name} {variables}\n" for name in ("ada", "bob", "cyd")))
    return path
