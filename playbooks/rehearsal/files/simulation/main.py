#!/usr/bin/python3 -IS
"""Simulate the parts of a server that a container shares with its host.

    main.py install          set up the simulation, now and for each boot
    main.py serve            run as provision-simulation.service
    main.py note KIND NAME   remember that a service was simulated
    main.py report           print what was simulated, as JSON

Under the name of another program, such as swapon, this file stands in for that program.
"""

from __future__ import annotations

import getopt
import importlib
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.realpath(__file__)))

import machine

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


def note(kind: str, name: str) -> None:
    # Each boot starts the time service, whatever the playbook does.
    if machine.has_booted():
        machine.note(kind, name)


def report() -> None:
    with open("/proc/1/environ", "rb") as file:
        has_variable = any(entry.startswith(b"container=") for entry in file.read().split(b"\0"))
    virtualization = "container" if has_variable else "docker"
    print(json.dumps({"virtualization": virtualization, "simulated": machine.notes()}))


def stand_in(name: str, arguments: list[str]) -> int:
    module, function = machine.PROGRAMS[name].function.split(".")
    try:
        status: int = getattr(importlib.import_module(module), function)(name, arguments)
    except (getopt.GetoptError, OSError) as error:
        print(f"{name}: {error}", file=sys.stderr)
        return 1
    return status


def main(program: str, *arguments: str) -> int | str | None:
    name = os.path.basename(program)
    if name in machine.PROGRAMS:
        return stand_in(name, list(arguments))
    commands: dict[str, Callable[..., None]] = {
        "install": lambda: importlib.import_module("installation").install(),
        "serve": lambda: importlib.import_module("service").serve(),
        "note": note,
        "report": report,
    }
    if not arguments or arguments[0] not in commands:
        return __doc__
    return commands[arguments[0]](*arguments[1:])


if __name__ == "__main__":
    sys.exit(main(*sys.argv))
