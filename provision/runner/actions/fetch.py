"""fetch: copy files from nodes to the controller."""

import hashlib
import os
from pathlib import Path

from provision import whole_file
from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed
from provision.runner.context import Action, TaskContext
from provision.runner.files.fetched import FetchedFiles
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    src = str(args["src"])
    dest = _destination(context, src)
    if context.check:
        return {"changed": False, "skipped": True, "msg": "fetch is skipped in check mode"}
    slurp_args = context.arguments_for("slurp", {"src": src, "as_blob": True})
    slurp_result, content = context.call_with_blob("slurp", slurp_args)
    if slurp_result.get("failed"):
        if args["fail_on_missing"]:
            return {**slurp_result, "file": src}
        return {"changed": False, "file": src, "msg": slurp_result.get("msg", "") + ", ignored"}
    digest = hashlib.sha1(content, usedforsecurity=False).hexdigest()
    if args["validate_checksum"] and slurp_result.get("checksum") not in (None, digest):
        raise TaskFailed("the received content has the wrong checksum", host=context.host)
    result: Result = {
        "file": src,
        "dest": str(dest),
        "checksum": digest,
        "md5sum": hashlib.md5(content, usedforsecurity=False).hexdigest(),
        "changed": not dest.is_file() or dest.read_bytes() != content,
    }
    if result["changed"]:
        _write(dest, content, context.run.options.rehearsal)
        result.update(remote_checksum=digest, remote_md5sum=None)
    return result


def _destination(context: TaskContext, src: str) -> Path:
    args = context.args
    dest = Path(str(args["dest"])).expanduser()
    if not dest.is_absolute():
        dest = context.play.directory / dest
    if not args["flat"]:
        return _path_in(_path_in(dest, context.host, context), src.lstrip("/"), context)
    if str(args["dest"]).endswith("/"):
        return _path_in(dest, Path(src).name, context)
    if dest.is_dir():
        raise TaskFailed(
            f"dest {dest} is a folder",
            at=context.task.at,
            hint="end it with / to put the file into it",
        )
    return dest


def _path_in(folder: Path, name: str, context: TaskContext) -> Path:
    """Return the path of ``name`` in ``folder``.

    The name may come from the node, for example from the results of ``find``.

    Raises:
        TaskFailed: the path is not below the folder.
    """
    path = Path(os.path.normpath(folder / name))
    if Path(os.path.normpath(folder)) not in path.parents:
        raise TaskFailed(
            f"cannot fetch '{context.args['src']}': '{name}' leads out of the folder {folder}",
            at=context.task.at,
            host=context.host,
            hint="remove '..' from src, or name the file on the controller with flat: true",
        )
    return path


def _write(dest: Path, content: bytes, rehearsal: FetchedFiles | None) -> None:
    """Replace a file atomically, so that other programs never read a partial file."""
    try:
        if rehearsal is not None:
            rehearsal.claim(dest, content)
        dest.parent.mkdir(parents=True, exist_ok=True)
        whole_file.write(dest, content)
    except OSError as error:
        raise TaskFailed(f"cannot write {dest}: {error.strerror or error}") from None


ACTION = Action(
    Spec(
        name="fetch",
        summary="Copy a file from the node to the controller.",
        params=(
            Param("src", "File on the node.", required=True),
            Param(
                "dest",
                "Folder on the controller. The file becomes DEST/HOST/SRC.",
                required=True,
            ),
            Param(
                "flat",
                "Use `dest` as the file's path, or as its folder if it ends with `/`.",
                type="bool",
                default=False,
            ),
            Param("fail_on_missing", "Fail if the file does not exist.", type="bool", default=True),
            Param(
                "validate_checksum",
                "Compare the checksums on both machines.",
                type="bool",
                default=True,
            ),
        ),
        returns=(
            ("dest", "the file on the controller"),
            ("checksum", "its SHA-1"),
            ("md5sum", "its MD5"),
        ),
    ),
    run,
)
