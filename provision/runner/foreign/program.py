"""Prepare a foreign module so that a node can run it.

https://docs.ansible.com/ansible/latest/dev_guide/developing_program_flow_modules.html
"""

import functools
import json
import os
import shlex
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.agent import foreign_start
from provision.errors import TaskFailed
from provision.extras import install_command
from provision.installed_ansible import InstalledAnsible, installed_ansible
from provision.playbook.collections import BUILTIN, Collections, split_name
from provision.playbook.foreign import ForeignSpec
from provision.runner.foreign.imports import Closure, uses_ansible
from provision.transport.payload import Payload

_JSON_ARGUMENTS = b"<<INCLUDE_ANSIBLE_MODULE_JSON_ARGS>>"
_MODULE_COMMON_MARKER = b"#<<INCLUDE_ANSIBLE_MODULE_COMMON>>"
_COMMON_IMPORT = b"from ansible.module_utils.basic import *"
_TEXT = frozenset(range(0x20, 0x100)) | set(b"\t\n\r\f\b\x1b")
_reading = threading.Lock()


@dataclass(frozen=True, slots=True)
class PythonProgram:
    """A module written for Ansible's library.

    Parameters:
        name: The module's import name.
        library: The hash of the files that all modules have, which a node imports only once.
    """

    name: str
    payload: Payload
    library: str = ""


@dataclass(frozen=True, slots=True)
class Executable:
    """A module that is a program: a script with an interpreter line, or a binary.

    Parameters:
        interpreter: The words of the interpreter line; empty for a binary.
    """

    content: bytes
    interpreter: tuple[str, ...]

    def with_params(self, params: Mapping[str, Any]) -> bytes:
        """Return the program, with the parameters in place of their placeholder if it has one."""
        if _JSON_ARGUMENTS not in self.content:
            return self.content
        return self.content.replace(_JSON_ARGUMENTS, json.dumps(params, default=str).encode())

    def arguments(self, params: Mapping[str, Any]) -> str:
        """Return the arguments file's content: JSON for binaries and WANT_JSON, else key=value."""
        if not self.interpreter or b"WANT_JSON" in self.content:
            return json.dumps(params, default=str)
        return " ".join(f"{key}={shlex.quote(str(value))}" for key, value in params.items())


def program_of(
    spec: ForeignSpec, collections: Collections, utilities: tuple[Path, ...]
) -> PythonProgram | Executable:
    """Read a module, once per process and version of its file.

    Raises:
        TaskFailed: The module cannot be read, has no interpreter line, or needs Ansible's library,
            which is not installed.
    """
    folders = tuple(collections.folders())
    try:
        content = spec.path.read_bytes()
    except OSError as error:
        raise TaskFailed(f"cannot read the module {spec.path}: {error.strerror}") from None
    with _reading:  # All hosts reach a task at the same time.
        return _read_program(spec.name, spec.path, content, folders, collections, utilities)


@functools.cache
def _read_program(
    name: str,
    path: Path,
    content: bytes,
    _folders: tuple[Path, ...],  # a part of the cache's key
    collections: Collections,
    utilities: tuple[Path, ...],
) -> PythonProgram | Executable:
    collection, short_name = split_name(name)
    if collection in BUILTIN:
        import_name = f"ansible.modules.{short_name}"
    else:
        import_name = f"ansible_collections.{collection}.plugins.modules.{short_name}"
    content = content.replace(_MODULE_COMMON_MARKER, _COMMON_IMPORT)
    if uses_ansible(content, import_name.rpartition(".")[0]):
        return _pack(import_name, content, collections, utilities)
    if any(byte not in _TEXT for byte in content[:1024]):
        return Executable(content, ())
    first_line = content.split(b"\n", 1)[0]
    if not first_line.startswith(b"#!"):
        raise TaskFailed(
            f"the module {path} has no interpreter line",
            hint="add a first line such as #!/usr/bin/python3",
        )
    return Executable(content, tuple(os.fsdecode(first_line[2:]).split()))


def _pack(
    name: str, content: bytes, collections: Collections, utilities: tuple[Path, ...]
) -> PythonProgram:
    ansible = installed_ansible()
    if ansible is None:
        raise TaskFailed(
            f"{name} needs Ansible's library, which is not installed here",
            hint=install_command("ansible"),
        )
    library = _library(ansible, collections, utilities)
    closure = Closure(ansible, collections, utilities, dict(library.files))
    closure.add_source(name, content)
    return PythonProgram(name, Payload.of(closure.files), library.name)


@functools.cache
def _library(
    ansible: InstalledAnsible, collections: Collections, utilities: tuple[Path, ...]
) -> Payload:
    closure = Closure(ansible, collections, utilities)
    closure.add("ansible.module_utils.basic")
    # These are imported by names that are only known at run time.
    core = ansible.core.parent
    for file in (ansible.core / "module_utils" / "_internal").rglob("*.py"):
        closure.add(
            ".".join(file.relative_to(core).with_suffix("").parts).removesuffix(".__init__")
        )
    closure.files["__main__.py"] = Path(foreign_start.__file__).read_bytes()
    return Payload.of(closure.files)
