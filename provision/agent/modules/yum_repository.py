"""Manage repositories of dnf and yum."""

from __future__ import annotations

import configparser
import io
import os
import re
from typing import Any, Dict

from provision.agent.filesystem import files, permissions
from provision.agent.spec import STATE, Param, Spec
from provision.agent.task import ModuleTask

_BOOLEAN_OPTIONS = (
    "countme enabled enablegroups gpgcheck module_hotfixes repo_gpgcheck s3_enabled "
    "skip_if_unavailable"
)
_STRING_OPTIONS = (
    "bandwidth cost deltarpm_percentage include metadata_expire metalink mirrorlist priority proxy "
    "proxy_username retries throttle timeout username"
)
_OPTION_DOC = "See the option with this name in dnf.conf(5)."
_OPTIONS = (
    Param("baseurl", "The repository's URLs.", type="list", elements="str"),
    Param("description", "The repository's display name."),
    Param("exclude", _OPTION_DOC, type="list", elements="str", aliases=("excludepkgs",)),
    Param("includepkgs", _OPTION_DOC, type="list", elements="str"),
    Param("gpgkey", "URLs of the keys that sign packages.", type="list", elements="str"),
    Param("password", _OPTION_DOC, secret=True),
    Param("proxy_password", _OPTION_DOC, secret=True),
    Param("failovermethod", _OPTION_DOC, choices=("roundrobin", "priority")),
    Param("ip_resolve", _OPTION_DOC, choices=("4", "6", "IPv4", "IPv6", "whatever")),
    Param("sslcacert", _OPTION_DOC, aliases=("ca_cert",)),
    Param("sslclientcert", _OPTION_DOC, aliases=("client_cert",)),
    Param("sslclientkey", _OPTION_DOC, aliases=("client_key",)),
    Param("sslverify", _OPTION_DOC, type="bool", aliases=("validate_certs",)),
    *(Param(name, _OPTION_DOC, type="bool") for name in _BOOLEAN_OPTIONS.split()),
    *(Param(name, _OPTION_DOC) for name in _STRING_OPTIONS.split()),
)

SPEC = Spec(
    name="yum_repository",
    summary="Manage the repositories of dnf and yum.",
    params=(
        Param("name", "The repository's ID.", required=True),
        STATE,
        Param("file", "The file's name without .repo. Default: the repository's ID."),
        Param("reposdir", "The folder.", type="path", default="/etc/yum.repos.d"),
        *_OPTIONS,
        *permissions.PARAMS,
        files.UNSAFE_WRITES,
    ),
    required_if=(("state", "present", ("description",)),),
    diff=True,
    returns=(("repo", "the repository's ID"), ("state", "present or absent")),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/yum_repository_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    present = args["state"] == "present"
    if present and not (args["baseurl"] or args["mirrorlist"] or args["metalink"]):
        raise task.fail("state=present needs baseurl, mirrorlist or metalink")
    if not os.path.isdir(args["reposdir"]):
        raise task.fail(f"Repo directory '{args['reposdir']}' does not exist.")
    path = os.path.join(args["reposdir"], (args["file"] or args["name"]) + ".repo")
    document = configparser.RawConfigParser()
    document.read(path)
    before = _text(document, in_order=True)
    document.remove_section(args["name"])
    if present:
        document[args["name"]] = _options(args)
    after = _text(document, in_order=True)
    changed = before != after
    if changed and not task.check:
        if document.sections():
            mode = None if os.path.exists(path) else 0o644
            content = _text(document).encode()
            files.replace(path, content, mode=mode, unsafe_writes=bool(args["unsafe_writes"]))
        else:
            os.unlink(path)
    if os.path.exists(path):
        changed = permissions.apply(path, args, task.check).changed or changed
    result = {"changed": changed, "repo": args["name"], "state": args["state"]}
    if task.diff:
        # The file may contain passwords of other repositories.
        old, new = (
            re.sub(r"(?m)^(\w*password) = .*", r"\1 = ********", text) for text in (before, after)
        )
        result["diff"] = files.content_diff(path, old.encode(), new.encode())
    return result


def _options(args: Dict[str, Any]) -> Dict[str, str]:
    """Return the section of a repository, as dnf reads it."""
    options = {}
    for param in _OPTIONS:
        value = args[param.name]
        if isinstance(value, bool):
            value = str(int(value))
        elif isinstance(value, list):
            value = ("\n" if param.name in ("baseurl", "gpgkey") else " ").join(value)
        if value is not None:
            options["name" if param.name == "description" else param.name] = value
    return dict(sorted(options.items()))


def _text(document: configparser.RawConfigParser, in_order: bool = False) -> str:
    """Return the file's text. With ``in_order``, sort it alphabetically for comparison."""
    if in_order:
        ordered = configparser.RawConfigParser()
        ordered.read_dict({name: dict(sorted(document[name].items())) for name in sorted(document)})
        document = ordered
    with io.StringIO() as file:
        document.write(file)
        return file.getvalue()
