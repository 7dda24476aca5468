"""Run programs as another user, and explain errors of sudo, sudo-rs and su."""

from __future__ import annotations

import re
import secrets
import shlex
from collections.abc import Sequence
from typing import NamedTuple

from provision.errors import PasswordMissing, PasswordWrong, TaskFailed, UsageError
from provision.transport.target import Become

METHODS = ("sudo", "su")

WRONG_PASSWORD = r"Sorry, try again|Authentication failure|Authentication failed, try again"  # nosec B105
"""A pattern for what sudo, su and sudo-rs print after a wrong password."""


class TerminalRequired(TaskFailed):
    """sudo runs only on a terminal."""


class Refusal(NamedTuple):
    """Why sudo or su refuses, the fix, and the type of error to raise."""

    reason: str
    hint: str
    kind: type[TaskFailed] = TaskFailed


# Opening a terminal makes it the controlling terminal of the new session. As for the agent's
# command, the login shell may be csh, so there are no single quotes.
_WITH_TERMINAL = (
    "import os,subprocess,sys;master,terminal=os.openpty();name=os.ttyname(terminal);"
    "sys.exit(subprocess.call(sys.argv[1:],start_new_session=True,"
    "preexec_fn=lambda:os.open(name,os.O_RDWR)))"
)

_REFUSALS = {
    r"sudo: (?:command )?not found|sudo: No such file|No such file.*sudo": Refusal(
        "sudo is not installed on the node",
        "install sudo there, log in as that user, or use become_method: su",
    ),
    r"is not in the sudoers file|is not allowed to (?:execute|run)"
    r"|may not run |I'm afraid I": Refusal(
        "sudo does not allow it",
        "add the user to the sudo group or give it a rule in /etc/sudoers.d",
    ),
    r"(?:a terminal|a password|interactive authentication) is required|no password was": Refusal(
        "sudo asks for a password and none was given",
        "set ansible_become_password, use --ask-become-pass, or add a NOPASSWD rule on the node",
        PasswordMissing,
    ),
    r"must have a tty": Refusal(
        "sudo on the node requires a terminal",
        "remove 'requiretty' from /etc/sudoers on the node",
        TerminalRequired,
    ),
    r"unknown user|user \S+ does not exist|No passwd entry|user '\S+' not found": Refusal(
        "there is no such user on the node",
        "create the user first, or correct become_user",
    ),
    r"is your account locked|Account or password is expired|Password expired": Refusal(
        "the account is locked, or its password has expired",
        "run `chage -l USER` as root on the node to see which, and renew it",
    ),
    rf"{WRONG_PASSWORD}|incorrect password|incorrect authentication|Authentication token": Refusal(
        "the password is wrong",
        "check ansible_become_password: use the login user's for sudo, and become_user's for su",
        PasswordWrong,
    ),
    r"(?m)su(?:do)?: (?:invalid|unrecognized) option|^usage: sudo"
    r"|option requires an argument": Refusal(
        "it does not support one of its flags",
        "correct become_flags; the default is -H for sudo and none for su",
    ),
    r"must be run from a terminal": Refusal(
        "su on the node requires a terminal",
        "use become_method: sudo",
    ),
}


class Elevated(NamedTuple):
    """A command that is wrapped in sudo or su.

    Parameters:
        argv: the complete command.
        prompt: the text of the password prompt, or None if no prompt is expected.
    """

    argv: list[str]
    prompt: bytes | None


def elevate(become: Become, argv: Sequence[str]) -> Elevated:
    """Wrap a command so that it runs as ``become.user``.

    Raises:
        UsageError: the method is neither sudo nor su, the user name would be read as an option, or
            the flags contain an unclosed quote.
    """
    if become.user.startswith("-"):
        raise UsageError(f"{become.user!r} cannot be a user name", hint="correct become_user")
    flags = _flags(become)
    program = become.program or become.method
    if become.method == "sudo":
        options = [program, *flags, "-u", become.user]
        if become.password is None:
            return Elevated([*options, "-n", "--", *argv], None)
        prompt = f"[provision {secrets.token_hex(8)}] password:"
        return Elevated([*options, "-S", "-p", prompt, "--", *argv], prompt.encode())
    if become.method == "su":
        # Name the shell, because service users have nologin as their shell.
        line = [program, *flags, become.user, "-s", "/bin/sh", "-c", "exec " + shlex.join(argv)]
        return Elevated(["env", "LC_ALL=C", "LANGUAGE=C", *line], b"Password:")
    raise UsageError(
        f"become_method '{become.method}' is not supported",
        hint=f"supported: {', '.join(METHODS)}",
    )


def with_terminal(python: str, argv: Sequence[str]) -> list[str]:
    """Give a command a terminal, for sudo's ``requiretty``. Its input and output stay pipes."""
    return [python, "-I", "-S", "-c", _WITH_TERMINAL, *argv]


def reads_profiles(become: Become) -> bool:
    """Return whether the flags ask for a shell that reads files such as ~/.profile."""
    return any(re.fullmatch(r"-|--login|--shell|-\w*[ils]\w*", flag) for flag in _flags(become))


def _flags(become: Become) -> list[str]:
    is_sudo = become.method == "sudo"
    if become.flags is None:
        return ["-H"] if is_sudo else []
    try:
        words = shlex.split(become.flags)
    except ValueError as error:
        raise UsageError(f"become_flags '{become.flags}' cannot be split: {error}") from None
    # Flags must not change how the password is passed.
    return [word for word in words if not is_sudo or word not in ("-n", "-S")]


def explain(text: str) -> Refusal | None:
    """Explain an error of sudo or su, with a hint. Return None for other messages."""
    for pattern, explanation in _REFUSALS.items():
        if re.search(pattern, text):
            return explanation
    return None


def own_error(text: str) -> str | None:
    """Return the last line of the output if sudo or su wrote it, in whichever language."""
    match = re.search(r"(?:^|\s)((?:sudo|su)(?:-rs)?: .+)\Z", text.strip())
    return match[1] if match else None
