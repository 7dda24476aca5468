"""Manage the public keys that may log in as a user."""

from __future__ import annotations

import base64
import binascii
import os
from typing import Any, Dict, List, NamedTuple, Optional, Tuple

from provision.agent.filesystem import editing, files, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.system import accounts
from provision.agent.task import ModuleTask
from provision.agent.web import http, http_request

SPEC = Spec(
    name="authorized_key",
    collection="ansible.posix",
    summary="Manage the public keys that may log in as a user.",
    params=(
        Param("user", "The user.", required=True),
        Param("key", "The keys, one per line, or an http, https or file URL.", required=True),
        Param("state", "Whether to allow them.", default="present", choices=("absent", "present")),
        Param(
            "exclusive",
            "Remove all other keys, unless no valid key would remain.",
            type="bool",
            default=False,
        ),
        Param("key_options", 'Options in front of the key, such as from="10.0.0.1".'),
        Param("comment", "A comment that replaces the key's own."),
        Param("path", "The file. Default: the user's ~/.ssh/authorized_keys.", type="path"),
        Param(
            "manage_dir",
            "When writing a key, give its directory to the user with mode 0700.",
            type="bool",
            default=True,
        ),
        Param("follow", "Follow a link at path.", type="bool", default=False),
        Param("validate_certs", "Check the certificate of a URL.", type="bool", default=True),
    ),
    diff=True,
    returns=(("keyfile", "the file"), ("user", "the user"), ("key", "the keys")),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/posix/authorized_key_module.html",
)

_TYPES = ("ssh-", "ecdsa-", "sk-ssh-", "sk-ecdsa-")


class Key(NamedTuple):
    """A line of sshd(8)'s authorized_keys."""

    options: str
    kind: str
    data: str
    comment: str

    @property
    def line(self) -> str:
        return " ".join(part for part in self if part)

    @property
    def readable(self) -> bool:
        """Return whether the key is whole and of its type, unlike the placeholder "ssh-rsa ABC"."""
        try:
            rest = base64.b64decode(self.data, validate=True)
        except (binascii.Error, ValueError):
            return False
        # Each field begins with its length (RFC 4251), and the first one is the type.
        fields = []
        while rest:
            end = 4 + int.from_bytes(rest[:4], "big")
            if end > len(rest):
                return False
            fields.append(rest[4:end])
            rest = rest[end:]
        return len(fields) > 1 and fields[0] == editing.to_bytes(self.kind)


def parse(line: str) -> Optional[Key]:
    """Parse a line. Return None for comments and invalid keys."""
    text = line.strip()
    if not text or text.startswith("#"):
        return None
    options, rest = "", text
    if not text.startswith(_TYPES):
        options, rest = _split_options(text)
    words = rest.split(None, 2)
    if len(words) < 2 or not words[0].startswith(_TYPES):
        return None
    return Key(options, words[0], words[1], words[2] if len(words) > 2 else "")


def _split_options(text: str) -> Tuple[str, str]:
    # Options end at the first space outside double quotes.
    quoted = False
    for index, char in enumerate(text):
        if char == '"' and text[index - 1 : index] != "\\":
            quoted = not quoted
        elif char in " \t" and not quoted:
            return text[:index], text[index:].lstrip()
    return text, ""


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    requested = _requested_keys(task)
    present = args["state"] == "present"
    account = accounts.find(args["user"])
    path = args["path"] or (
        os.path.join(account.pw_dir, ".ssh", "authorized_keys") if account else None
    )
    result: Dict[str, Any] = {"changed": False, "user": args["user"], "key": args["key"]}
    # Like Ansible, accept unreadable keys, because roles use them as placeholders in examples.
    unreadable_keys = [key for key in requested if not key.readable] if present else []
    if unreadable_keys:
        text = "sshd cannot read this key, so nobody can log in with it: {}"
        result["warnings"] = [text.format(key.line[:60]) for key in unreadable_keys]
    if path is None or (account is None and not task.check):
        if task.accepts_missing:
            # An earlier task would have created the user.
            return dict(result, changed=True)
        raise task.fail(f"there is no user '{args['user']}'")
    target = safe_path.resolve(path) if args["follow"] else path
    old = files.read_bytes(target) if os.path.isfile(target) else b""
    before = _lines(editing.to_text(old))
    after = _edit(before, requested, present, args["exclusive"])
    if present and args["exclusive"] and _allows_login(before) and not _allows_login(after):
        raise task.fail(
            f"exclusive would remove every valid key from {path} and lock {args['user']} out, "
            "because key is empty or invalid; check its value. To revoke a key, use state=absent"
        )
    result.update(keyfile=path, changed=after != before)
    if not result["changed"]:
        return result
    new = editing.to_bytes("".join(line + "\n" for line in after))
    if task.diff:
        result["diff"] = files.content_diff(target, old, new)
    if task.check or account is None:
        return result
    if present:
        _prepare_directory(task, os.path.dirname(path) or ".", account)
    # A file in a central directory may belong to root so that the user cannot edit it.
    central = args["path"] and not args["manage_dir"]
    if not present or (central and os.path.isfile(target)):
        files.replace(target, new)
    else:
        files.replace(target, new, mode=0o600, owner=(account.pw_uid, account.pw_gid))
    return result


def _lines(text: str) -> List[str]:
    return [line.rstrip("\r\n") for line in editing.lines_of(text)]


def _allows_login(lines: List[str]) -> bool:
    return any(key and key.readable for key in map(parse, lines))


def _requested_keys(task: ModuleTask) -> List[Key]:
    args = task.args
    text = args["key"]
    if text.startswith(("http://", "https://")):
        request = http_request.Request(text, redirects="all", validate_certs=args["validate_certs"])
        try:
            response = http.send(task, request)
            body = http.read(response)
        except http_request.HttpError as error:
            raise task.fail(
                f"cannot fetch the keys of {http_request.without_password(text)}: {error}"
            ) from None
        if response.status != 200:
            raise task.fail(
                f"{http_request.without_password(text)} answered {response.status} "
                f"{response.reason}"
            )
        text = body.decode("utf-8", "replace")
    elif text.startswith("file://"):
        text = editing.to_text(files.read_bytes(text[len("file://") :]))
    keys: List[Key] = []
    for line in _lines(text):
        if not line.strip() or line.strip().startswith("#"):
            continue
        key = parse(line)
        if key is None:
            raise task.fail(f"this is not a public key: {line.strip()[:60]}")
        if args["key_options"] is not None:
            key = key._replace(options=args["key_options"].strip())
        if args["comment"] is not None:
            key = key._replace(comment=args["comment"].strip())
        if args["state"] == "present" and ("\n" in key.line or parse(key.line) != key):
            raise task.fail(
                "sshd could not read the key with these key_options and this comment: remove line "
                "breaks, close all quotes, and separate options by commas without spaces"
            )
        keys.append(key)
    return keys


def _edit(before: List[str], requested: List[Key], present: bool, exclusive: bool) -> List[str]:
    wanted = {(key.kind, key.data): key for key in requested}
    missing = dict(wanted)
    lines = []
    for line in before:
        key = parse(line)
        if key is None or (key.kind, key.data) not in wanted:
            # sshd may accept a line that `parse` does not, so only comments are exempt.
            if not (exclusive and present) or line.strip()[:1] in ("", "#"):
                lines.append(line)
        elif present:
            new = wanted[key.kind, key.data]
            if missing.pop((key.kind, key.data), None) or new == key:
                # Different whitespace between words is not a change.
                lines.append(line if new == key else new.line)
    return lines + [key.line for key in missing.values() if present]


def _prepare_directory(task: ModuleTask, folder: str, account: Any) -> None:
    try:
        safe_path.make_directories(folder, 0o700 if task.args["manage_dir"] else 0o777)
        if task.args["manage_dir"]:
            with safe_path.pinned(folder) as pinned:
                os.chown(pinned, account.pw_uid, account.pw_gid)
                os.chmod(pinned, 0o700)
    except OSError as error:
        raise task.fail(f"cannot manage {folder}: {error.strerror}") from None
