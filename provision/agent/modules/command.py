"""Run a program without a shell. The ``shell`` module shares parts of this file."""

from __future__ import annotations

import datetime as dt
import glob
import os
import re
import shlex
from typing import Any, Dict, List, Optional, Tuple, Union

from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

PARAMS = (
    Param("chdir", "Change to this directory first.", type="path"),
    Param("creates", "Skip the command if this path (a glob) exists.", type="path"),
    Param("removes", "Skip the command unless this path (a glob) exists.", type="path"),
    Param("stdin", "Text for the program's standard input."),
    Param("stdin_add_newline", "Add a newline to the end of stdin.", type="bool", default=True),
    Param(
        "strip_empty_ends",
        "Remove newlines at the end of stdout and stderr.",
        type="bool",
        default=True,
    ),
)

RETURNS = (
    ("cmd", "the command"),
    ("rc", "its exit status"),
    ("stdout", "its standard output"),
    ("stderr", "its standard error"),
    ("stdout_lines", "stdout as a list of lines"),
    ("stderr_lines", "stderr as a list of lines"),
    ("start", "when it started, in the node's local time"),
    ("end", "when it ended"),
    ("delta", "how long it took, as H:MM:SS.ffffff"),
)


def run_command(
    task: ModuleTask,
    command: Union[str, List[str]],
    executable: Optional[str],
    original: Optional[List[str]] = None,
) -> Dict[str, Any]:
    """Run a command, unless ``creates``, ``removes`` or check mode prevents it.

    Parameters:
        original: the command before variables were expanded.

    Raises:
        ModuleFailed: the command cannot be started, or it failed.
    """
    args = task.args
    # Skipped commands have the same keys, so that `when: r.rc == 0` works after a skip.
    result: Dict[str, Any] = {
        "changed": False,
        "cmd": command if original is None else original,
        "rc": 0,
        "stdout": "",
        "stderr": "",
        "start": None,
        "end": None,
        "delta": None,
    }
    chdir = args["chdir"] or None
    if chdir is not None and not os.path.isdir(chdir):
        if not task.check:
            result["rc"] = None
            raise task.fail(f"Unable to change directory to {chdir}: it does not exist", **result)
        chdir = None
    reason = _skip_reason(args, chdir)
    if reason:
        pattern, finding = reason
        verb = "Would" if task.check else "Did"
        result["msg"] = f"{verb} not run command since '{pattern}' {finding}"
        result["stdout"] = f"skipped, since {pattern} {finding}"
    elif task.check:
        result["msg"] = "Command would have run if not in check mode"
        has_condition = bool(args["creates"] or args["removes"])
        result["changed"] = has_condition
        if not has_condition:
            result.update(skipped=True, failed=False)
    else:
        _execute(task, command, executable, chdir, result)
    result["stdout_lines"] = result["stdout"].splitlines()
    result["stderr_lines"] = result["stderr"].splitlines()
    if result["rc"] != 0:
        raise ModuleFailed("The command exited with a non-zero return code.", **result)
    result.setdefault("msg", "")
    return result


def _skip_reason(args: Dict[str, Any], chdir: Optional[str]) -> Optional[Tuple[str, str]]:
    for name, skip_if_exists in (("creates", True), ("removes", False)):
        pattern = args[name]
        if not pattern:
            continue
        exists = bool(glob.glob(os.path.join(chdir or "", pattern)))
        if exists == skip_if_exists:
            return pattern, "exists" if exists else "does not exist"
    return None


def _execute(
    task: ModuleTask,
    command: Union[str, List[str]],
    executable: Optional[str],
    chdir: Optional[str],
    result: Dict[str, Any],
) -> None:
    args = task.args
    stdin = args["stdin"]
    if stdin is not None and args["stdin_add_newline"]:
        stdin += "\n"
    start = dt.datetime.now()  # noqa: DTZ005  (the node's local time, as in Ansible)
    result["changed"] = True
    try:
        completed = task.run(command, cwd=chdir, stdin=stdin, executable=executable)
    except ModuleFailed as error:
        raise ModuleFailed(
            error.message, **dict(result, rc=2, changed=False, stdout_lines=[], stderr_lines=[])
        ) from None
    end = dt.datetime.now()  # noqa: DTZ005
    result.update(rc=completed.rc, stdout=completed.stdout, stderr=completed.stderr)
    if args["strip_empty_ends"]:
        result["stdout"] = result["stdout"].rstrip("\r\n")
        result["stderr"] = result["stderr"].rstrip("\r\n")
    result.update(start=str(start), end=str(end), delta=str(end - start))


SPEC = Spec(
    name="command",
    summary="Run a program on the node, without a shell.",
    free_form="cmd",
    params=(
        Param("cmd", "The command line, split as a shell would.", aliases=("_raw_params", "_raw")),
        Param("argv", "The command as a list of words.", type="list", elements="str"),
        *PARAMS,
        Param(
            "expand_argument_vars",
            "Expand $NAME, ${NAME} and a leading ~ in the words.",
            type="bool",
            default=True,
        ),
        Param("executable", "Not supported here. Use the shell module."),
    ),
    required_one_of=(("cmd", "argv"),),
    mutually_exclusive=(("cmd", "argv"),),
    returns=RETURNS,
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/command_module.html",
)

_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)\})")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    if args["argv"] is not None:
        words = [str(word) for word in args["argv"]]
    else:
        try:
            words = shlex.split(args["cmd"])
        except ValueError as error:
            raise task.fail(f"the command line cannot be split: {error}", rc=256) from None
    if not words:
        raise task.fail("no command given", rc=256)
    original = words
    if args["expand_argument_vars"]:
        environment = dict(os.environ, **task.env)
        words = [_expand_home(_expand(word, environment), environment) for word in words]
    result = run_command(task, words, None, original)
    if args["executable"]:
        result["warnings"] = ["command: 'executable' is no longer supported; use the shell module"]
    return result


def _expand_home(word: str, env: Dict[str, str]) -> str:
    if word.partition("/")[0] == "~" and "HOME" in env:
        return env["HOME"] + word[1:]
    return os.path.expanduser(word)


def _expand(word: str, env: Dict[str, str]) -> str:
    # As in os.path.expandvars, variables that are not set stay in the text.
    return _VARIABLE.sub(
        lambda match: env.get(match.group(1) or match.group(2), match.group(0)), word
    )
