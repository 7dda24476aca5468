"""Manage apt's repositories in deb822 files (sources.list(5))."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, List, Optional, Tuple

from provision.agent.filesystem import files, permissions
from provision.agent.spec import FALSE_WORDS, STATE, TRUE_WORDS, Param, Spec
from provision.agent.task import ModuleTask
from provision.agent.web import http, http_request

SPEC = Spec(
    name="deb822_repository",
    summary="Manage apt's repositories in deb822 files.",
    params=(
        Param("name", "The repository's name, which determines the file's name.", required=True),
        STATE,
        Param("types", "deb or deb-src.", type="list", elements="str", default=["deb"]),
        Param("uris", "The repository's URIs.", type="list", elements="str"),
        Param(
            "suites",
            "Its suites, or a path that ends with / for a flat repository.",
            type="list",
            elements="str",
        ),
        Param("components", "Its components.", type="list", elements="str"),
        Param("signed_by", "The key: a URL, a path on the node, or the key in ASCII armor."),
        Param("enabled", "Whether apt uses it.", type="bool"),
        Param("architectures", "Only for these architectures.", type="list", elements="str"),
        Param("languages", "Translations to fetch.", type="list", elements="str"),
        Param("targets", "Index targets to fetch.", type="list", elements="str"),
        Param("pdiffs", "Whether to update indexes with PDiff patches.", type="bool"),
        Param("by_hash", "Fetch indexes by their hash: true, false or force."),
        Param("trusted", "Whether to trust it without a signature.", type="bool"),
        Param("allow_insecure", "Allow it without a signature.", type="bool"),
        Param("allow_weak", "Allow weak digests.", type="bool"),
        Param("allow_downgrade_to_insecure", "Allow it to become unsigned.", type="bool"),
        Param("check_date", "Refuse package lists with a date in the future.", type="bool"),
        Param("check_valid_until", "Refuse expired package lists.", type="bool"),
        Param("date_max_future", "How many seconds in the future are allowed.", type="int"),
        Param("inrelease_path", "The path of the InRelease file."),
        Param("include", "Use only these packages (apt 3.1).", type="list", elements="str"),
        Param("exclude", "Do not use these packages (apt 3.1).", type="list", elements="str"),
        Param(
            "install_python_debian",
            "No effect, because this module needs no library.",
            type="bool",
            default=False,
        ),
        Param("mode", "The file's permissions.", type="raw", default="0644"),
    ),
    required_if=(("state", "present", ("uris", "suites")),),
    mutually_exclusive=(("exclude", "include"),),
    diff=True,
    returns=(
        ("repo", "the file's text"),
        ("dest", "the file"),
        ("key_filename", "the key's file"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/deb822_repository_module.html",
)

_SOURCES_FOLDER = "/etc/apt/sources.list.d"
_KEYRINGS = "/etc/apt/keyrings"
_OTHER_PARAMS = ("name", "state", "signed_by", "install_python_debian", "mode")
_FIELDS = [param.name for param in SPEC.params if param.name not in _OTHER_PARAMS]
# apt capitalizes these fields differently.
_NAMES = {"uris": "URIs", "pdiffs": "PDiffs", "inrelease_path": "InRelease-Path"}


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    slug = _slug(args["name"])
    dest = os.path.join(_SOURCES_FOLDER, slug + ".sources")
    existing_keys = [
        os.path.join(_KEYRINGS, slug + end)
        for end in (".asc", ".gpg")
        if os.path.exists(os.path.join(_KEYRINGS, slug + end))
    ]
    if args["state"] == "absent":
        return _remove(task, dest, existing_keys)
    types = " ".join(args["types"]).split()
    if not types or set(types) - {"deb", "deb-src"}:  # apt would refuse all repositories
        raise task.fail(f"types must be deb, deb-src or both, not {args['types']}")
    key_path, key, signed_by = _key(task, slug, existing_keys)
    text = _text(args, signed_by)
    before = files.read_bytes(dest) if os.path.exists(dest) else None
    differs = before is None or _fields(before) != _fields(text.encode())
    result: Dict[str, Any] = {
        "changed": differs,
        "repo": text,
        "dest": dest,
        "key_filename": key_path,
    }
    if task.diff and result["changed"]:
        result["diff"] = files.content_diff(dest, before, text.encode())
    if key_path and key is not None and not _has_content(key_path, key):
        result["changed"] = True
        if not task.check:
            os.makedirs(_KEYRINGS, 0o755, exist_ok=True)
            files.replace(key_path, key, mode=0o644)
    if differs:
        if not task.check:
            files.existing_parent(task, dest)
            files.replace(dest, text.encode(), mode=permissions.new_mode(args, dest))
    elif permissions.apply(dest, args, task.check).changed:
        result["changed"] = True
    return result


def _slug(name: str) -> str:
    """Return the name of the files. Those that an earlier release has written keep theirs."""
    lower = "".join(c if c.isalnum() or c in "-." else "-" for c in name.lower())
    letters = re.findall(r"[a-z0-9-]", "-".join(re.split(r"[\s_]+", name.lower())))
    name_field = (b"x-repolib-name", name.encode().split())
    for slug in (lower, "".join(letters)):
        path = os.path.join(_SOURCES_FOLDER, slug + ".sources")
        if os.path.isfile(path) and (
            slug == lower or name_field in _fields(files.read_bytes(path))
        ):
            return slug
    slug = name.replace(" ", "-")
    return slug if re.fullmatch(r"[\w.-]+", slug, re.ASCII) else lower  # apt ignores other names


def _fields(content: bytes) -> List[Tuple[bytes, List[bytes]]]:
    """Return the fields of a file without their order and layout."""
    fields = [field.partition(b":") for field in re.split(rb"\n(?![ \t])", content.strip())]
    return sorted((name.lower(), value.split()) for name, _, value in fields)


def _has_content(path: str, content: bytes) -> bool:
    return os.path.exists(path) and files.read_bytes(path) == content


def _remove(task: ModuleTask, dest: str, keys: List[str]) -> Dict[str, Any]:
    existing = [path for path in (dest, *keys) if os.path.exists(path)]
    if not task.check:
        for path in existing:
            os.unlink(path)
    return {"changed": bool(existing), "repo": None, "dest": dest, "key_filename": None}


def _text(args: Dict[str, Any], signed_by: Optional[str]) -> str:
    lines = {"name": ("X-Repolib-Name", args["name"])}
    for field in _FIELDS:
        value = args[field]
        if value is None:
            continue
        name = _NAMES.get(field) or "-".join(part.capitalize() for part in field.split("_"))
        if field == "by_hash" and value.lower() in TRUE_WORDS | FALSE_WORDS:
            value = value.lower() in TRUE_WORDS
        if isinstance(value, bool):
            value = "yes" if value else "no"
        elif isinstance(value, list):
            value = " ".join(value)
        lines[field] = (name, str(value))
    if signed_by:
        lines["signed_by"] = ("Signed-By", signed_by)
    return "".join("{}: {}\n".format(*lines[field]) for field in sorted(lines))


def _key(
    task: ModuleTask, slug: str, existing_keys: List[str]
) -> Tuple[Optional[str], Optional[bytes], Optional[str]]:
    """Return the key's file, its content if it has to be written, and the Signed-By field."""
    signed_by = task.args["signed_by"]
    if not signed_by:
        return None, None, None
    if "-----BEGIN PGP" in signed_by:
        lines = [line.rstrip() or "." for line in signed_by.strip().splitlines()]
        return None, None, "\n" + "\n".join(" " + line for line in lines)
    if "://" not in signed_by:
        return signed_by, None, signed_by
    if task.check and existing_keys:
        return existing_keys[0], None, existing_keys[0]
    try:
        response = http.send(task, http_request.Request(signed_by, redirects="all"))
        key = http.read(response)
    except http_request.HttpError as error:
        raise task.fail(
            f"cannot fetch the key {http_request.without_password(signed_by)}: {error}"
        ) from None
    if response.status != 200 or not key:
        raise task.fail(
            f"cannot fetch the key {http_request.without_password(signed_by)}: {response.status} "
            f"{response.reason}"
        )
    is_armored = key.lstrip().startswith(b"-----BEGIN PGP")
    path = os.path.join(_KEYRINGS, slug + (".asc" if is_armored else ".gpg"))
    return path, key, path
