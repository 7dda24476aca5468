"""Measure the memory of a command and all its child processes."""

import threading
from pathlib import Path

PAUSE = 0.2
"""Seconds between samples. Sampling uses some of the CPU time that the benchmark measures."""


class Peak(threading.Thread):
    """Record the peak memory of a process and its descendants until ``stop``.

    Memory that processes share counts only once; see Pss in proc_pid_smaps_rollup(5).
    """

    def __init__(self, pid: int) -> None:
        super().__init__(daemon=True)
        self._pid = pid
        self._finished = threading.Event()
        self._peak = 0

    def run(self) -> None:
        while True:
            self._peak = max(self._peak, sum(map(_proportional_memory, _descendants(self._pid))))
            if self._finished.wait(PAUSE):
                return

    def stop(self) -> float:
        """Stop recording, and return the peak in MiB."""
        self._finished.set()
        self.join()
        return self._peak / 1024


def _descendants(pid: int) -> list[int]:
    processes = [pid]
    for parent in processes:
        try:
            for children in Path(f"/proc/{parent}/task").glob("*/children"):
                processes += map(int, children.read_text().split())
        except OSError:
            continue  # the process has just ended
    return processes


def _proportional_memory(pid: int) -> int:
    try:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    except OSError:
        return 0
    return next((int(line.split()[1]) for line in lines if line.startswith("Pss:")), 0)
