"""include_vars: read variables from files during the play."""

import os
import re
from pathlib import Path
from typing import Any

from provision.agent.spec import Param, Spec
from provision.errors import ProvisionError, TaskFailed
from provision.inventory import load_variables
from provision.inventory.model import merge_variables
from provision.runner.context import Action, TaskContext
from provision.runner.files.lookup import find
from provision.runner.outcome import Result, failure
from provision.runner.variables.reserved import warn_of_functions
from provision.templating.lazy import finalize


def run(context: TaskContext) -> Result:
    try:
        return _read(context)
    except ProvisionError as error:
        result = failure(error)
        # Ansible returns the error as `message`.
        return {**result, "message": result["msg"], **_variables_result({}, [])}


def _variables_result(variables: dict[str, Any], files: list[Path]) -> Result:
    return {"ansible_facts": variables, "ansible_included_var_files": [str(path) for path in files]}


def _read(context: TaskContext) -> Result:
    args = context.args
    if args["dir"] is not None:
        files = _in_directory(context)
    else:
        name = args["file"] if args["file"] is not None else args["free_form"]
        if name is None:
            raise TaskFailed(
                "Could not find file, because include_vars got neither file nor dir",
                at=context.task.at,
            )
        files = [find(context.search(), "vars", str(name), at=context.task.at)]
    merges = context.run.inventory.merges
    if args["hash_behaviour"]:
        merges = args["hash_behaviour"] == "merge"
    variables: dict[str, Any] = {}
    for path in files:
        variables.update(load_variables(path, context.run.options.vault))
    if args["name"]:
        variables = {args["name"]: variables}
    if merges:
        existing = {name: context.scope.lookup(name) for name in variables if name in context.scope}
        variables = merge_variables(finalize(existing), variables)
    warn_of_functions(variables, context.run.warn, context.task.at)
    return {"changed": False, **_variables_result(variables, files)}


def _in_directory(context: TaskContext) -> list[Path]:
    args = context.args
    folder = find(context.search(), "vars", str(args["dir"]), at=context.task.at, directory=True)
    extensions = {str(ending).removeprefix(".") for ending in args["extensions"]}
    pattern = re.compile(args["files_matching"]) if args["files_matching"] else None
    ignore_patterns = [re.compile(str(pattern)) for pattern in args["ignore_files"] or ()]
    files: list[Path] = []
    tree = os.walk(folder, followlinks=True)
    # As in Ansible, a folder's own files come before those of its subfolders.
    for path in (Path(parent, name) for parent, _, names in sorted(tree) for name in sorted(names)):
        parts = path.relative_to(folder).parts
        if path.name.startswith("."):
            continue
        if args["depth"] and len(parts) > args["depth"]:
            continue
        if pattern and not pattern.search(path.name):
            continue
        if any(expression.search(path.name) for expression in ignore_patterns):
            continue
        if path.suffix.removeprefix(".") not in extensions:
            if args["ignore_unknown_extensions"]:
                continue
            raise TaskFailed(
                f"{path} does not have a valid extension: {', '.join(sorted(extensions))}",
                at=context.task.at,
                hint="add its extension to `extensions`, or set ignore_unknown_extensions",
            )
        files.append(path)
    return files


ACTION = Action(
    Spec(
        name="include_vars",
        summary="Read variables from a file or a folder of files.",
        params=(
            Param("free_form", "File to read."),
            Param("file", "File to read."),
            Param("dir", "Folder whose files are read in alphabetical order."),
            Param("name", "Variable that receives all variables as a dictionary."),
            Param("depth", "Maximum depth of subfolders. 0 means all.", type="int", default=0),
            Param("files_matching", "Regular expression for the names of files to read."),
            Param("ignore_files", "Regular expressions for names of files to skip.", type="list"),
            Param(
                "extensions",
                "File name extensions to read.",
                type="list",
                default=["yaml", "yml", "json"],
            ),
            Param(
                "ignore_unknown_extensions",
                "Skip files with other extensions instead of failing.",
                type="bool",
                default=False,
            ),
            Param(
                "hash_behaviour",
                "Whether to replace or merge dictionaries that were defined before this task.",
                choices=("replace", "merge"),
            ),
        ),
        free_form="free_form",
        mutually_exclusive=(("file", "dir", "free_form"),),
        returns=(
            ("ansible_facts", "the variables"),
            ("ansible_included_var_files", "the files"),
        ),
    ),
    run,
)
