"""script: copy a script from the controller to the node, and run it there."""

import io
import shlex
from typing import Any

from provision.agent.spec import Param, Spec
from provision.errors import CannotRun, TaskFailed
from provision.runner.actions.copy import send
from provision.runner.context import Action, TaskContext
from provision.runner.files.contents import Content
from provision.runner.files.lookup import find, read
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    line = args["cmd"] if args["cmd"] is not None else args["free_form"]
    if not line:
        raise TaskFailed("one of the following is required: _raw_params, cmd", at=context.task.at)
    name, arguments = _split(str(line).strip())
    path = find(context.search(), "files", name, at=context.task.at, error=CannotRun)
    content = read(path, context.run.options.vault, args["decrypt"], context.task.at)
    for option, skip_if_exists in (("creates", True), ("removes", False)):
        if args[option] and context.exists(args[option]) is skip_if_exists:
            state = "exists" if skip_if_exists else "does not exist"
            return {
                "changed": False,
                "skipped": True,
                "msg": f"{args[option]} {state}, matching {option} option",
            }
    if context.check:
        result: Result = {"changed": True}
        if args["creates"] is None and args["removes"] is None:
            result.update(changed=False, skipped=True, msg="a script is not run in check mode")
        return result
    folder = _call(context, "tempfile", state="directory", prefix="script.")
    if folder.get("failed"):
        return folder
    try:
        remote_path = f"{folder['path']}/{path.name}"
        copy_args = context.arguments_for("copy", {"dest": remote_path, "mode": "0700"})
        copy_result = send(context, Content(content), path, copy_args)
        if copy_result.get("failed"):
            return copy_result
        command = shlex.quote(remote_path) + arguments
        if args["executable"]:
            command = f"{args['executable']} {command}"
        result = _call(context, "shell", cmd=command, chdir=args["chdir"], strip_empty_ends=False)
    finally:
        _call(context, "file", path=folder["path"], state="absent")
    result["changed"] = True
    return result


def _split(line: str) -> tuple[str, str]:
    """Return the script's name and its arguments, which stay unchanged for the node's shell."""
    rest = io.StringIO(line)
    lexer = shlex.shlex(rest, posix=True)
    lexer.whitespace_split, lexer.commenters = True, ""
    name = lexer.get_token() or ""
    arguments = rest.read()
    return name, " " + arguments if arguments else ""


def _call(context: TaskContext, module: str, **args: Any) -> Result:
    args = {name: value for name, value in args.items() if value is not None}
    return context.call(module, context.arguments_for(module, args))


ACTION = Action(
    Spec(
        name="script",
        summary="Copy a script from the controller to the node, and run it there.",
        params=(
            Param("free_form", "Script and its arguments."),
            Param("cmd", "Script and its arguments."),
            Param("creates", "Skip the script if this file exists on the node."),
            Param("removes", "Skip the script if this file does not exist on the node."),
            Param("chdir", "Working directory on the node."),
            Param("executable", "Interpreter that runs the script."),
            Param("decrypt", "Decrypt the script with Ansible Vault.", type="bool", default=True),
        ),
        free_form="free_form",
        returns=(("rc", "exit status"), ("stdout", "output"), ("stderr", "error output")),
    ),
    run,
)
