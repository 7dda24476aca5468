"""Create the SSH key pair of a user, for the module ``user``."""

from __future__ import annotations

import os
import tempfile
from typing import Any, Dict, List, Optional, Tuple

from provision.agent.filesystem import files, safe_path
from provision.agent.system import accounts
from provision.agent.task import ModuleTask


def ensure(task: ModuleTask, result: Dict[str, Any]) -> None:
    """Create the key pair if both of its files are missing, or replace it with ``force``.

    Parameters:
        result: receives ``ssh_key_file``, ``ssh_public_key`` and ``ssh_fingerprint``.
    """
    args = task.args
    account = accounts.find(args["name"])
    if account is None:
        return
    path = os.path.join(account.pw_dir, args["ssh_key_file"] or f".ssh/id_{args['ssh_key_type']}")
    result["ssh_key_file"] = path
    existing = [name for name in (path, path + ".pub") if os.path.exists(name)]
    if existing and args["force"]:
        result.setdefault("warnings", []).append(f"force replaces the SSH key {path}")
    elif existing == [path + ".pub"]:
        text = f"{path}.pub exists without its private key, so no key is generated"
        result.setdefault("warnings", []).append(text)
    if args["force"] or not existing:
        result["changed"] = True
        if task.check:
            return
        _make_key(task, path, (account.pw_uid, account.pw_gid))
    public_key: Optional[str] = None
    if os.path.exists(path + ".pub"):
        public_key = files.read_bytes(path + ".pub").decode("utf-8", "replace").strip()
        completed = task.run(["ssh-keygen", "-lf", "-"], stdin=public_key + "\n")
        result["ssh_fingerprint"] = completed.stdout.strip()
    result["ssh_public_key"] = public_key


def _make_key(task: ModuleTask, path: str, owner: Tuple[int, int]) -> None:
    args = task.args
    folder = os.path.dirname(path)
    if not os.path.isdir(folder):
        try:
            with safe_path.pinned_name(folder) as name:
                os.mkdir(name, 0o700)
            with safe_path.pinned(folder) as pinned:
                os.chown(pinned, *owner)
        except OSError as error:
            raise task.fail(
                f"cannot create {folder} for the SSH key: {error.strerror}; set create_home, or "
                "set ssh_key_file to a path in an existing directory"
            ) from None
    # ssh-keygen follows links, so it must not write to the user's directory.
    with tempfile.TemporaryDirectory(prefix="provision-key-") as private_folder:
        key = os.path.join(private_folder, "key")
        comment = args["ssh_key_comment"]
        if comment is None:
            comment = f"ansible-generated on {os.uname().nodename}"
        command = ["ssh-keygen", "-q", "-t", args["ssh_key_type"], "-C", comment, "-f", key]
        if args["ssh_key_bits"]:
            command += ["-b", str(args["ssh_key_bits"])]
        _generate_key(task, command, args["ssh_key_passphrase"])
        # The private key comes first: a public key alone would keep the next run from finishing.
        files.replace(path, key, mode=0o600, owner=owner)
        files.replace(path + ".pub", key + ".pub", mode=0o644, owner=owner)


def _generate_key(task: ModuleTask, command: List[str], passphrase: Optional[str]) -> None:
    if not passphrase:
        task.run([*command, "-N", ""], must_succeed=True)
        return
    # ssh-keygen gets the passphrase from a helper program, so that no command line contains it.
    handle, helper = tempfile.mkstemp(prefix="provision-askpass-")
    try:
        os.write(handle, b'#!/bin/sh\nprintf "%s\\n" "$PROVISION_PASSPHRASE"\n')
        os.fchmod(handle, 0o700)
        os.close(handle)
        env = {
            "SSH_ASKPASS": helper,
            "SSH_ASKPASS_REQUIRE": "force",
            "DISPLAY": ":0",
            "PROVISION_PASSPHRASE": passphrase,
        }
        task.run(command, env=env, must_succeed=True)
    finally:
        os.unlink(helper)
