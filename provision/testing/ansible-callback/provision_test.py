"""Write the results of ansible-playbook as JSON lines. This file runs in Ansible's process."""

from __future__ import annotations

import json
import os
import time
from pathlib import Path
from typing import Any

from ansible.plugins.callback import CallbackBase  # type: ignore[import-not-found]


class CallbackModule(CallbackBase):  # type: ignore[misc]
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "provision_test"

    def __init__(self) -> None:
        super().__init__()
        # An ansible-playbook that a task starts must not add its results.
        self._file = Path(os.environ.pop("_PROVISION_RESULTS", os.devnull))
        self._play = self._pattern = ""
        self._began: dict[str, float] = {}

    def v2_playbook_on_start(self, playbook: Any) -> None:
        self._write(playbook=Path(playbook._file_name).stem)

    def v2_playbook_on_play_start(self, play: Any) -> None:
        self._play = play.get_name()
        hosts = play.hosts
        self._pattern = hosts if isinstance(hosts, str) else ",".join(map(str, hosts))

    def v2_playbook_on_no_hosts_matched(self) -> None:
        self._write(unmatched=self._pattern, play=self._play)

    def v2_runner_on_start(self, host: Any, task: Any) -> None:
        self._began[host.name] = time.time()

    def v2_runner_on_ok(self, result: Any) -> None:
        self._add(result, "CHANGED" if result.is_changed() else "OK")

    def v2_runner_on_skipped(self, result: Any) -> None:
        self._add(result, "SKIPPED")

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        self._add(result, "FAILED", ignore_errors)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        self._add(result, "UNREACHABLE", result._task.ignore_unreachable)

    def _add(self, result: Any, status: str, ignored: bool = False) -> None:
        task, host, now = result._task, result._host.name, time.time()
        has_failed = status in ("FAILED", "UNREACHABLE")
        self._write(
            name=f"{self._play}: {task.get_name()}",
            module=task.action.rpartition(".")[2],
            location=task.get_path(),
            has_condition=bool(task.failed_when or task.until),
            changed=bool(result.is_changed()),
            status=status,
            outcome={
                "host": host,
                "ended": now,
                "duration": now - self._began.pop(host, now),
                "message": str(result._result.get("msg", "the task failed")) if has_failed else "",
                "ignored": bool(ignored),
            },
        )

    def _write(self, **entry: Any) -> None:
        with self._file.open("a", encoding="utf-8") as file:
            file.write(json.dumps(entry) + "\n")
