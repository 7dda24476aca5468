"""Set kernel parameters."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, Optional

from provision.agent.filesystem import editing, files, safe_path
from provision.agent.spec import FALSE_WORDS, TRUE_WORDS, Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="sysctl",
    collection="ansible.posix",
    summary="Set kernel parameters in a file, and with sysctl_set also in the running kernel.",
    params=(
        Param(
            "name", "The parameter, such as net.ipv4.ip_forward.", required=True, aliases=("key",)
        ),
        Param("value", "Its value.", aliases=("val",)),
        Param("state", "Whether to set it.", default="present", choices=("absent", "present")),
        Param("sysctl_file", "The file.", type="path", default="/etc/sysctl.conf"),
        Param("sysctl_set", "Also set it in the running kernel.", type="bool", default=False),
        Param("reload", "Load the file after a change.", type="bool", default=True),
        Param("ignoreerrors", "Ignore unknown parameters.", type="bool", default=False),
    ),
    required_if=(("state", "present", ("value",)),),
    diff=True,
    returns=(("name", "the parameter"), ("value", "its value")),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/posix/sysctl_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    if not args["name"].strip():
        raise task.fail("name is empty", hint="name a parameter, such as net.ipv4.ip_forward")
    value: Optional[str] = None
    if args["state"] == "present":
        value = _kernel_word(args["name"], args["value"].strip().replace("\n", " "))
    path = safe_path.resolve(args["sysctl_file"])
    before = editing.to_text(files.read_bytes(path)) if os.path.exists(path) else ""
    after = _edit(before, args["name"], value)
    if value == "" and after != before and _edit(before, args["name"], None) != before:
        raise task.fail(
            f"value is empty, and would replace the value of {args['name']} in {path}",
            hint="set value, or remove the parameter with state=absent",
        )
    result: Dict[str, Any] = {"changed": after != before, "name": args["name"], "value": value}
    needs_reload = after != before
    if after != before:
        files.existing_parent(task, path)
        if task.diff:
            result["diff"] = files.content_diff(
                path, editing.to_bytes(before), editing.to_bytes(after)
            )
    # The kernel comes first, so that a value that it refuses never replaces one in the file.
    if value is not None and args["sysctl_set"] and _set(task, args["name"], value):
        result["changed"] = True
    if after != before and not task.check:
        files.replace(path, editing.to_bytes(after))
    if (
        value is not None
        and args["reload"]
        and _kernel_value(args["name"]) not in (_normalize_value(value), None)
    ):
        result["changed"] = needs_reload = True
    if needs_reload and args["reload"] and not task.check:
        _reload(task, path)
    return result


def _kernel_word(name: str, value: str) -> str:
    if _key(name) == "kernel.printk_devkmsg":  # It accepts only on, off and ratelimit.
        return {"True": "on", "False": "off"}.get(value, value)
    # YAML turns yes and no into booleans, and the kernel expects 0 and 1.
    word = value.lower()
    return "1" if word in TRUE_WORDS else "0" if word in FALSE_WORDS else value


def _normalize_value(value: str) -> str:
    return " ".join(value.split())


def _key(text: str) -> str:
    return text.strip().lstrip("-").replace("/", ".")


def _edit(text: str, name: str, value: Optional[str]) -> str:
    new_lines, placed = [], False
    for line in editing.split_at_any_line_end(text):
        match = re.match(r"^\s*([^#;=\s][^=]*?)\s*=\s*(.*)$", line.rstrip("\n"))
        if not match or _key(match.group(1)) != _key(name):
            new_lines.append(line)
        elif value is not None and not placed:
            placed = True
            same_value = _normalize_value(match.group(2)) == _normalize_value(value)
            new_lines.append(line if same_value else f"{name}={value}\n")
    if value is not None and not placed:
        if new_lines and not new_lines[-1].endswith("\n"):
            new_lines[-1] += "\n"
        new_lines.append(f"{name}={value}\n")
    return "".join(new_lines)


def _proc_path(name: str) -> str:
    return "/proc/sys/" + (name if "/" in name else name.replace(".", "/"))


def _kernel_value(name: str) -> Optional[str]:
    """Return the value that the kernel uses, or None if it cannot be read."""
    try:
        with open(_proc_path(name)) as file:
            return _normalize_value(file.read())
    except OSError:
        return None


def _set(task: ModuleTask, name: str, value: str) -> bool:
    path = _proc_path(name)
    try:
        with open(path) as file:
            if _normalize_value(file.read()) == _normalize_value(value):
                return False
        if not task.check:
            with open(path, "w") as file:
                file.write(value + "\n")
        elif task.args["ignoreerrors"] or task.nothing_pending:
            os.close(os.open(path, os.O_WRONLY))  # A read-only parameter never changes.
    except OSError as error:
        if task.args["ignoreerrors"]:
            return False
        if task.accepts_missing and isinstance(error, FileNotFoundError):
            return True
        why = error.strerror
        if isinstance(error, FileNotFoundError):
            why = "the kernel has no such parameter; it may need a kernel module"
        raise task.fail(f"cannot set {name} to {value}: {why}", name=name) from None
    return True


def _reload(task: ModuleTask, path: str) -> None:
    command = ["sysctl", "-q", "-p", path]
    completed = task.run(
        [*command[:1], "-e", *command[1:]] if task.args["ignoreerrors"] else command
    )
    if completed.rc != 0:
        raise task.fail(f"{' '.join(command)} failed: {completed.stderr.strip()}", rc=completed.rc)
