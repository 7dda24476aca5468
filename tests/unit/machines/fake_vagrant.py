"""Scripts that replace Vagrant and the hypervisors' commands.

Unit tests cannot create VMs; `make test-vm` tests the real commands. The scripts record their
calls, and read their answers from a file.
"""

import json
import sys
from pathlib import Path

_SCRIPT = """\
#!/bin/sh
"exec" "{python}" "-SE" "$0" "$@"  # The first line cannot have a path with a space.
import json, os, pathlib, sys, time
folder = pathlib.Path({folder!r})
command = [pathlib.Path(sys.argv[0]).name, *sys.argv[1:]]
with (folder / "calls").open("a") as calls:
    calls.write(json.dumps(command) + "\\n")
answers = json.loads((folder / "answers.json").read_text())
line = " ".join(command)
for prefix, answer in sorted(answers.items(), key=lambda item: -len(item[0])):
    if line.startswith(prefix):
        time.sleep(answer.get("sleep", 0))
        sys.stdout.write(answer.get("out", ""))
        sys.stderr.write(answer.get("err", ""))
        sys.exit(answer.get("code", 0))
sys.exit(1)
"""


class Fakes:
    """Fake commands in a folder that tests use as the whole PATH."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._answers: dict[str, dict[str, object]] = {}

    def install(self, *names: str) -> None:
        for name in names:
            path = self.folder / name
            path.write_text(_SCRIPT.format(python=sys.executable, folder=str(self.folder)))
            path.chmod(0o755)

    def answer(
        self, prefix: str, out: str = "", err: str = "", code: int = 0, sleep: float = 0
    ) -> None:
        """Set the answer to command lines with a prefix. The longest matching prefix wins."""
        self._answers[prefix] = {"out": out, "err": err, "code": code, "sleep": sleep}
        temporary_file = self.folder / "answers.new"
        temporary_file.write_text(json.dumps(self._answers))
        temporary_file.replace(self.folder / "answers.json")

    def calls(self, command: str) -> list[list[str]]:
        """Return the arguments of each call of a command, in order."""
        try:
            lines = (self.folder / "calls").read_text().splitlines()
        except FileNotFoundError:
            return []
        return [words[1:] for words in map(json.loads, lines) if words[0] == command]


def status(**machines: str) -> str:
    """Return the output of ``vagrant status --machine-readable``.

    Parameters:
        machines: state of each machine; underscores in the names are replaced with hyphens.
    """
    lines = []
    for name, state in machines.items():
        machine = name.replace("_", "-")
        lines += [
            f"1700000000,{machine},metadata,provider,libvirt",
            f"1700000000,{machine},provider-name,libvirt",
            f"1700000000,{machine},state,{state}",
            f"1700000000,{machine},state-human-short,{state}",
        ]
    return "\n".join(lines) + "\n"


def box_list(provider: str, *names: str) -> str:
    """Return the output of ``vagrant box list --machine-readable``."""
    fields = [f"box-name,{name}\n1700000000,,box-provider,{provider}" for name in names]
    return "".join(f"1700000000,,{box}\n1700000000,,box-version,0\n" for box in fields)
