"""Manage Python packages with pip."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
from typing import Any, Dict, List, Optional

from provision.agent.spec import Param, Spec
from provision.agent.task import Completed, ModuleTask

SPEC = Spec(
    name="pip",
    summary="Install or remove Python packages with pip.",
    params=(
        Param(
            "name",
            "The packages: names with or without versions (foo>=1.2), paths or URLs.",
            type="list",
            elements="str",
        ),
        Param("version", "The version, if name has one package."),
        Param("requirements", "A requirements file on the node."),
        Param(
            "state",
            "The requested state.",
            default="present",
            choices=("absent", "forcereinstall", "latest", "present"),
        ),
        Param("virtualenv", "The virtual environment. It is created if missing.", type="path"),
        Param(
            "virtualenv_command",
            "The program that creates it. Default: virtualenv if installed, otherwise venv.",
            type="path",
            default="virtualenv",
        ),
        Param("virtualenv_python", "The Python interpreter of the virtual environment."),
        Param(
            "virtualenv_site_packages",
            "Give it access to the system's packages.",
            type="bool",
            default=False,
        ),
        Param("executable", "The pip program.", type="path"),
        Param("chdir", "The working directory of pip.", type="path"),
        Param("editable", "Install in editable mode.", type="bool", default=False),
        Param("extra_args", "Additional arguments for pip."),
        Param(
            "break_system_packages",
            "Allow changes to a Python that the system's package manager owns (PEP 668).",
            type="bool",
            default=False,
        ),
        Param("umask", "The umask, in octal."),
    ),
    required_one_of=(("name", "requirements"),),
    mutually_exclusive=(("name", "requirements"), ("executable", "virtualenv")),
    returns=(
        ("cmd", "the command"),
        ("name", "the packages"),
        ("version", "the requested version"),
        ("requirements", "the requirements file"),
        ("virtualenv", "the virtual environment"),
        ("stdout", "pip's output"),
        ("stderr", "its errors"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/pip_module.html",
)

_SPECIFIER = re.compile(r"^\s*[<>=!~]=?")
_NAME = re.compile(r"^\s*([A-Za-z0-9][A-Za-z0-9._-]*)\s*(\[[^]]*\])?\s*(.*)$")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    names = join_specifiers(args["name"] or [])
    _validate(task, names)
    creation: Optional[Completed] = None
    if args["virtualenv"] and not _is_virtualenv(args["virtualenv"]):
        if task.check:
            return _result(task, names, True, [], Completed(0, "", ""))
        creation = _make_environment(task)
    if not names and not args["requirements"]:
        return _result(task, names, creation is not None, [], Completed(0, "", ""))
    pip = _program(task)
    if task.check:
        changed = _would_change(task, pip, names)
        return _result(task, names, changed, pip, Completed(0, "", ""))
    command = [*pip, *_pip_arguments(args, names)]
    compare = any("://" in name for name in names) or args["requirements"]
    before = _freeze(task, pip) if compare else ""
    completed = _run(task, command)
    if args["state"] == "absent" and completed.rc == 1 and "not installed" in completed.stderr:
        completed = Completed(0, completed.stdout, completed.stderr)
    if completed.rc != 0:
        raise task.fail(
            f"pip failed with exit status {completed.rc}: {_reason(completed)}",
            cmd=command,
            **completed._asdict(),
        )
    word = "uninstalled" if args["state"] == "absent" else "installed"
    changed = f"Successfully {word}" in completed.stdout
    if compare and changed and args["state"] == "present":
        changed = before != _freeze(task, pip)
    if creation is not None:
        completed = Completed(
            completed.rc, creation.stdout + completed.stdout, creation.stderr + completed.stderr
        )
    return _result(task, names, changed or creation is not None, command, completed)


def join_specifiers(words: List[str]) -> List[str]:
    """Rejoin requirements such as ``foo>=1,<2`` that were split at their commas."""
    requirements: List[str] = []
    for word in words:
        if requirements and _SPECIFIER.match(word):
            requirements[-1] += "," + word.strip()
        else:
            requirements.append(word.strip())
    return requirements


def _validate(task: ModuleTask, names: List[str]) -> None:
    args = task.args
    if args["version"] is not None:
        if args["state"] == "latest":
            raise task.fail("version is incompatible with state=latest")
        if len(names) != 1:
            raise task.fail("version needs exactly one name")
        if _specifier(names[0]):
            raise task.fail(f"set the version in name ({names[0]}) or in version, not in both")
    if args["chdir"] and not os.path.isdir(args["chdir"]):
        raise task.fail(f"cannot change to directory {args['chdir']}: it does not exist")
    if args["umask"] is not None and not re.match(r"^0?[0-7]{1,4}$", args["umask"]):
        raise task.fail(f"umask '{args['umask']}' is not an octal number")


def _specifier(name: str) -> str:
    match = _NAME.match(name)
    return match.group(3) if match and _SPECIFIER.match(match.group(3)) else ""


def _pip_arguments(args: Dict[str, Any], names: List[str]) -> List[str]:
    """Return pip's arguments."""
    if args["state"] == "absent":
        words = ["uninstall", "-y"]
    else:
        state_options = {"latest": ["-U"], "forcereinstall": ["-U", "--force-reinstall"]}
        words = ["install", *state_options.get(args["state"], [])]
    words += shlex.split(args["extra_args"] or "")
    if args["requirements"]:
        return [*words, "-r", args["requirements"]]
    if args["version"] is not None:
        names = [f"{names[0]}=={args['version']}"]
    for name in names:
        words += ["-e", name] if args["editable"] and args["state"] != "absent" else [name]
    return words


def _run(task: ModuleTask, command: List[str]) -> Completed:
    args = task.args
    env = {"LC_ALL": "C.UTF-8", "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PIP_NO_INPUT": "1"}
    if args["break_system_packages"]:
        env["PIP_BREAK_SYSTEM_PACKAGES"] = "1"
    if args["umask"] is not None:
        command = ["sh", "-c", 'umask "$0" && exec "$@"', args["umask"], *command]
    return task.run(command, cwd=args["chdir"], env=env)


def _is_virtualenv(environment: str) -> bool:
    return os.path.exists(os.path.join(environment, "bin", "activate"))


def _make_environment(task: ModuleTask) -> Completed:
    args = task.args
    words = shlex.split(args["virtualenv_command"])
    if args["virtualenv_command"] == "virtualenv" and shutil.which("virtualenv") is None:
        words = [args["virtualenv_python"] or sys.executable, "-m", "venv"]
    elif args["virtualenv_python"]:
        words += ["-p", args["virtualenv_python"]]
    if args["virtualenv_site_packages"]:
        words.append("--system-site-packages")
    completed = _run(task, [*words, args["virtualenv"]])
    if completed.rc != 0:
        raise task.fail(
            f"cannot create the virtual environment {args['virtualenv']}: {_reason(completed)}",
            **completed._asdict(),
        )
    return completed


def _program(task: ModuleTask) -> List[str]:
    args = task.args
    if args["virtualenv"]:
        return [os.path.join(args["virtualenv"], "bin", "pip")]
    if args["executable"]:
        return [args["executable"]]
    module_command = [sys.executable, "-m", "pip"]
    if task.run([*module_command, "--version"]).rc == 0:
        return module_command
    path = shutil.which("pip3") or shutil.which("pip")
    if not path:
        raise task.fail(
            "there is no pip on the node; install the package python3-pip first, or install "
            "python3-venv and set virtualenv"
        )
    return [path]


def _freeze(task: ModuleTask, pip: List[str]) -> str:
    return _run(task, [*pip, "freeze", "--all"]).stdout


def _would_change(task: ModuleTask, pip: List[str], names: List[str]) -> bool:
    """Predict whether pip would change anything. Upgrades and requirements files always count."""
    state = task.args["state"]
    if state in ("latest", "forcereinstall") or task.args["requirements"]:
        return True
    pip_output = _run(task, [*pip, "list", "--format=freeze"]).stdout
    installed = {
        _normalize_name(name): version
        for name, _, version in (line.partition("==") for line in pip_output.splitlines())
    }
    for name in names:
        match = _NAME.match(name)
        installed_version = (
            installed.get(_normalize_name(match.group(1))) if match and "://" not in name else None
        )
        if state == "absent":
            if installed_version is not None:
                return True
            continue
        version = task.args["version"] or _specifier(name).replace("==", "")
        if installed_version is None or (version and version != installed_version):
            return True
    return False


def _normalize_name(name: str) -> str:
    """Normalize a name as in PEP 503."""
    return re.sub(r"[-_.]+", "-", name).lower()


def _reason(completed: Completed) -> str:
    lines = [line for line in (completed.stderr or completed.stdout).splitlines() if line.strip()]
    return "\n".join(lines[-10:])


def _result(
    task: ModuleTask, names: List[str], changed: bool, command: List[str], completed: Completed
) -> Dict[str, Any]:
    args = task.args
    return {
        "changed": changed,
        "cmd": command,
        "name": names or None,
        "version": args["version"],
        "requirements": args["requirements"],
        "virtualenv": args["virtualenv"],
        "state": args["state"],
        "stdout": completed.stdout,
        "stderr": completed.stderr,
    }
