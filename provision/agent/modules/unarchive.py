"""Unpack archives. Only members that differ are written, and never outside ``dest``."""

from __future__ import annotations

import io
import itertools
import os
import tempfile
from typing import Any, Dict, Iterable, Iterator, List, Tuple

from provision.agent.filesystem import (
    archives,
    file_info,
    files,
    modes,
    permissions,
    safe_path,
    unpack_options,
)
from provision.agent.filesystem.archives import Member
from provision.agent.filesystem.unpack_options import Options
from provision.agent.filesystem.unpacking import Plan
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask
from provision.agent.web import http, http_request

SPEC = Spec(
    name="unarchive",
    summary="Unpack a tar or zip archive on the node.",
    params=(
        Param(
            "src",
            "The archive on the controller. With remote_src, on the node, or a URL.",
            type="path",
            required=True,
        ),
        Param("dest", "The directory to unpack into.", type="path", required=True),
        Param("remote_src", "Whether src is on the node, or a URL.", type="bool", default=False),
        Param("copy", "The opposite of remote_src (outdated).", type="bool"),
        Param("io_buffer_size", "Has no effect.", type="int"),
        Param("creates", "Skip the task if this path exists.", type="path"),
        Param("include", "Only these members (patterns).", type="list", elements="str"),
        Param("exclude", "Skip these members (patterns).", type="list", elements="str"),
        Param(
            "keep_newer",
            "Keep files and links that are at least as new as the archive's.",
            type="bool",
            default=False,
        ),
        Param(
            "extra_opts",
            "Options of tar or unzip. --strip-components=N, --exclude=PATTERN, --no-same-owner and "
            "--no-same-permissions are built in. Others need Ansible's module, as .tar.zst does.",
            type="list",
            elements="str",
            default=[],
        ),
        Param("list_files", "Return the members' names.", type="bool", default=False),
        Param("decrypt", "Decrypt a vault file on the controller.", type="bool", default=True),
        *permissions.PARAMS,
        files.UNSAFE_WRITES,
        *(param for param in http_request.PARAMS if param.name == "validate_certs"),
        Param(
            "content_follows",
            "Whether the request contains the archive. Set by the controller, which first asks "
            "whether it is needed.",
            type="bool",
            default=False,
        ),
    ),
    mutually_exclusive=(("include", "exclude"), ("copy", "remote_src")),
    returns=(
        ("dest", "the directory"),
        ("src", "the archive"),
        ("files", "the members' names, if requested"),
        ("handler", "Ansible's name for the handler of this format, such as TarArchive"),
        ("mode", 'the directory\'s permissions, such as "0755"'),
        ("owner", "its user"),
        ("group", "its group"),
        ("uid", "the owner's user ID"),
        ("gid", "the group ID"),
        ("size", "its size in bytes"),
        ("state", "directory"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/unarchive_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    dest, src = safe_path.without_trailing_slashes(args["dest"]), args["src"]
    if not dest:
        raise task.fail("dest is empty")
    result: Dict[str, Any] = {"changed": False, "dest": dest, "src": src}
    if args["creates"] is not None and os.path.lexists(args["creates"]):
        return dict(result, skipped=True, msg=f"skipped, since {args['creates']} exists")
    if not os.path.isdir(dest):
        if task.accepts_missing:
            return dict(result, changed=True)
        raise task.fail(f"dest {dest} is not a directory; create it first with the file module")
    options = unpack_options.options_from(
        args["extra_opts"],
        include=args["include"] or [],
        exclude=args["exclude"] or [],
        keep_newer=args["keep_newer"],
        args={param.name: args[param.name] for param in permissions.PARAMS},
    )
    if args["mode"] not in (None, ""):
        modes.parse_mode(args["mode"], 0)
    if not args["remote_src"]:
        if not args["content_follows"]:
            return dict(result, need_content=True)
        return _unpack(task, io.BytesIO(task.blob), dest, options, result)
    if "://" in src:
        if task.check:
            return dict(result, changed=True)
        with tempfile.TemporaryDirectory(prefix="provision-unarchive-") as folder:
            path = os.path.join(folder, "archive")
            request = http_request.Request(
                src, redirects="all", validate_certs=args["validate_certs"]
            )
            http.download(task, request, path)
            result["src"] = http_request.without_password(src)
            return _unpack(task, path, dest, options, result)
    if not os.path.isfile(src):
        if task.accepts_missing:
            return dict(result, changed=True)
        raise task.fail(f"the archive {src} does not exist on the node", src=src)
    with safe_path.pinned(src) as pinned:
        return _unpack(task, pinned, dest, options, result)


def _unpack(
    task: ModuleTask, source: archives.Source, dest: str, options: Options, result: Dict[str, Any]
) -> Dict[str, Any]:
    args = task.args
    if not task.check:
        permissions.ids(args)
    try:
        result["handler"] = archives.handler(source)
        with archives.members(source, result["src"]) as stream:
            members, options = _with_zip_rules(stream, options)
            plan = Plan(dest, options)
            selected = []
            for member in members:
                plan.add(member)
                if unpack_options.is_selected(member.name, options):
                    selected.append(member)
            plan = plan.finished()
            _check_include(task, selected, result)
            result["changed"] = plan.differs
            if plan.replaces and selected[0].in_zip:
                plan.read_all()
            if plan.differs and not task.check:
                plan.write()
        result["changed"] |= plan.set_permissions(task.check)
        if any(_is_dest(member, options) for member in selected):
            result["changed"] |= permissions.apply(dest, options.args, task.check).changed
    except OSError as error:
        raise task.fail(f"cannot unpack {result['src']} into {dest}: {error}") from None
    if args["list_files"]:
        result["files"] = [_listed_name(member, options) for member in selected]
    details = file_info.describe(dest)
    return dict(details, **result)


def _with_zip_rules(stream: Iterator[Member], options: Options) -> Tuple[Iterable[Member], Options]:
    """Return the members and their options. Only a zip archive is cheap to list in advance."""
    first = list(itertools.islice(stream, 1))
    if not first or not first[0].in_zip:
        return itertools.chain(first, stream), options
    members = [*first, *stream]
    return members, unpack_options.for_zip(options, [member.name for member in members])


def _check_include(task: ModuleTask, selected: List[Member], result: Dict[str, Any]) -> None:
    include = task.args["include"] or []
    if include and not selected:
        raise task.fail(f"no member of {result['src']} matches include; list_files shows them")
    for pattern in include:
        if not any(unpack_options.matches(member.name, pattern) for member in selected):
            result.setdefault("warnings", []).append(f"include: no member matches '{pattern}'")


def _is_dest(member: Member, options: Options) -> bool:
    return unpack_options.stripped(member.name, options) in ("", ".")


def _listed_name(member: Member, options: Options) -> str:
    name = unpack_options.stripped(member.name, options)
    return name + "/" if name and member.kind == "directory" else name
