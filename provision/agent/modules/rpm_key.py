"""Manage the keys that rpm trusts."""

from __future__ import annotations

import re
from typing import Any, Dict

from provision.agent.packages import signing_keys
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="rpm_key",
    summary="Add or remove keys that rpm trusts.",
    params=(
        Param("key", "A URL, a path on the node, or the ID of a known key.", required=True),
        Param("state", "Whether to trust it.", default="present", choices=("absent", "present")),
        Param("fingerprint", "The key's fingerprints, to verify it.", type="list", elements="str"),
        Param("validate_certs", "Check the server's certificate.", type="bool", default=True),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/rpm_key_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    source, present = task.args["key"], task.args["state"] == "present"
    if re.match(r"(0x)?[0-9a-f]{8}", source, re.IGNORECASE) and "://" not in source:
        installed_package = _package(task, re.sub("^0X", "", source.strip().upper()))
        if present and not installed_package:
            raise task.fail("When importing a key, a valid file must be given")
        return _apply(task, installed_package, "")
    with signing_keys.key_file(task, source) as (path, keys):
        installed_package = _package(task, keys.ids[0])
        requested = {text.replace(" ", "").upper() for text in task.args["fingerprint"] or ()}
        if present and not installed_package and not requested.issubset(keys.fingerprints):
            raise task.fail(
                f"the key's fingerprints are {', '.join(keys.fingerprints)}, "
                f"not {', '.join(sorted(requested))}"
            )
        return _apply(task, installed_package, path)


def _apply(task: ModuleTask, installed_package: str, path: str) -> Dict[str, Any]:
    changed = bool(installed_package) != (task.args["state"] == "present")
    if changed and not task.check:
        command = (
            ["--erase", "--allmatches", installed_package]
            if installed_package
            else ["--import", path]
        )
        task.run(["rpm", *command], must_succeed=True)
    return {"changed": changed}


def _package(task: ModuleTask, key_id: str) -> str:
    """Return the name of the package that represents a key in rpm, or ""."""
    completed = task.run(["rpm", "-q", "gpg-pubkey", "--qf", "%{NAME}-%{VERSION}\\n"])
    for line in completed.stdout.splitlines() if completed.rc == 0 else ():
        # The version is the end of the key's ID, or since rpm 6 its whole fingerprint.
        version = line.rpartition("-")[2].upper()
        if version.endswith(key_id) or key_id.endswith(version):
            return line
    return ""
