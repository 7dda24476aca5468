"""The accounts, homes and cron tables of a node as the world of differential tests."""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.differential.accounts import CRONTAB, PASSWORD_DAY
from tests.differential.machine import Machine, Result

_SERVER = Path(__file__).with_name("accounts_server.py")
_GENERATED_KEY = re.compile(r"AAAAC3NzaC1lZDI1NTE5AAAAI\S{43}(?= (ansible-generated|generated))")


class Accounts:
    """A state maps /etc/passwd and its like to more lines, and other paths to entries."""

    def __init__(self, server: subprocess.Popen) -> None:
        self._server = server

    def _ask(self, request: Mapping[str, Any] | None) -> str:
        print(json.dumps(request), file=self._server.stdin, flush=True)
        reply = self._server.stdout.readline()
        assert reply, "the accounts' server has ended; its error is in the captured stderr"
        return reply

    def reset(self, state: Mapping[str, Any]) -> None:
        self._ask(state)

    def snapshot(self) -> dict[str, Any]:
        """Return the state without what depends on the date or on chance."""
        text = without_generated_keys(self._ask(None))
        state = json.loads(re.sub(r"(-----BEGIN OPENSSH)[^\"]*", r"\1", text))
        state["/etc/shadow"] = [
            re.sub(rf"^([^:]*:[^:]*):(?!{PASSWORD_DAY}:)\d+", r"\1:today", line)
            for line in state["/etc/shadow"]
        ]
        if CRONTAB in state:
            # crontab adds three lines with the time and the name of its input.
            state[CRONTAB][4] = re.sub(r"\A# DO NOT EDIT.*\n.*\n.*\n", "", state[CRONTAB][4])
        return state


@contextmanager
def accounts_of(node: Any) -> Iterator[Accounts]:
    """Provide the accounts of a node, and restore them afterwards."""
    program = shlex.join(["python3", "-X", "utf8", "-c", _SERVER.read_text()])
    command = ["ssh", "-F", str(node.ssh_config), node.name, program]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as server:
        yield Accounts(server)


def without_generated_keys(text: str) -> str:
    return _GENERATED_KEY.sub("NEW", text)


class WithoutPredictions:
    """Both tools, with only the outcome in check mode, where the reference returns little."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine

    def provision(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        return _outcome(self._machine.provision(module, args, check), check)

    def reference(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        return _outcome(self._machine.reference(module, args, check), check)


def _outcome(result: Result, check: bool) -> Result:
    return {key: result.get(key) for key in ("changed", "failed", "msg")} if check else result
