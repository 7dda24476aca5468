"""Run programs as another user, and explain errors of sudo, sudo-rs and su."""

import json
import re
import secrets
import shlex
from collections.abc import Sequence
from typing import NamedTuple

from provision.errors import PasswordMissing, PasswordWrong, TaskFailed, UsageError
from provision.transport.target import Become

METHODS = ("sudo", "su")

WRONG_PASSWORD = r"Sorry, try again|Authentication failure|Authentication failed"  # nosec B105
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

_PROMPT = "Password:"

# This also passes the password from stdin to the terminal, when the command asks for it there.
_ANSWERING = f"""
import os,select,subprocess,sys
master,terminal=os.openpty();name=os.ttyname(terminal)
child=subprocess.Popen(sys.argv[1:],start_new_session=True,preexec_fn=lambda:os.open(name,os.O_RDWR))
text=b""
while child.poll() is None:
 if select.select([master],[],[],.2)[0]:text+=os.read(master,4096)
 if text.rstrip().endswith(b":"):
  text=b"";os.write(2,b"{_PROMPT}");os.write(master,os.read(0,4096))
os.write(2,text);sys.exit(child.returncode)
"""
_PATH_WITH_SPACES = re.compile(r"/\S+( [^\s/-]\S*)+/[^\s/]+")

_IN_DIRECTORY = ("/bin/sh", "-c", 'cd -- "$1" && shift && exec "$@"', "sudo_chdir")
"""The shell begins its error messages with the last word."""

_REFUSALS = {
    r"sudo_chdir: .*\bcd: ": Refusal(
        "the login user cannot change to the folder in ansible_sudo_chdir",
        "create the folder, let the login user enter it, or correct ansible_sudo_chdir",
    ),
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
    r"doas: (?:Authentication|Authorization) required": Refusal(
        "doas asks for a password and none was given",
        "set ansible_become_password, or add `nopass` to the rule in /etc/doas.conf",
        PasswordMissing,
    ),
    r"doas: Operation not permitted|doas: doas is not enabled": Refusal(
        "doas does not allow it",
        "give the user a rule in /etc/doas.conf",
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
        UsageError: the method is unknown, the user name would be read as an option, or the program
            or its flags contain an unclosed quote.
    """
    if become.user.startswith("-"):
        raise UsageError(f"{become.user!r} cannot be a user name", hint="correct become_user")
    if become.plugin is not None:
        command, own_prompt = become.plugin.wrap(argv)
        return Elevated(["/bin/sh", "-c", command], (own_prompt or _PROMPT).encode())
    flags = _flags(become)
    program = _program(become)
    if become.method == "sudo":
        environment = ["env"] if "=" in program[0] else []
        options = [*environment, *program, *flags, "-u", become.user]
        if become.directory:
            options = [*_IN_DIRECTORY, become.directory, *options]
        if become.password is None:
            return Elevated([*options, "-n", "--", *argv], None)
        prompt = f"[provision {secrets.token_hex(8)}] password:"
        return Elevated([*options, "-S", "-p", prompt, "--", *argv], prompt.encode())
    if become.method == "su":
        # Service users have nologin as their shell. But a rule for `sudo su -` may list the words.
        shell = ["-s", "/bin/sh"] if len(program) == 1 else []
        line = [*program, *flags, become.user, *shell, "-c", "exec " + shlex.join(argv)]
        return Elevated(["env", "LC_ALL=C", "LANGUAGE=C", *line], _PROMPT.encode())
    raise UsageError(
        f"become_method '{become.method}' is not supported",
        hint=f"supported: {', '.join(METHODS)}",
    )


def may_ask(become: Become) -> bool:
    """Return whether a prompt can appear. Without a password, sudo gets the option -n."""
    return become.method != "sudo" or become.password is not None or bool(become.program)


def prompt_pattern(become: Become, prompt: bytes) -> str:
    """Return a pattern for the prompt of ``elevate``, and for those that the user has named."""
    others = (rf"(?i:{re.escape(text)}) ?(?::|\N{{FULLWIDTH COLON}})" for text in become.prompts)
    return "|".join([re.escape(prompt.decode()), *others])


def open_question(output: str) -> str:
    """Return the last line of the output if it is unfinished text, as a prompt is, or else ""."""
    line = output[-200:].rpartition("\n")[2].strip()
    return line if line.isprintable() else ""  # Login scripts print escape sequences.


def unknown_prompt(become: Become, question: str) -> tuple[str, str]:
    """Return the reason and the hint for a prompt that has not been answered."""
    reason = f"timed out waiting for privilege escalation: {become.method} asks {question!r}"
    if become.password is None:
        return reason, "set ansible_become_password"
    if become.method == "su":
        return reason, "if it asks for the password, add its text to ansible_su_prompt_l10n"
    return reason, "check become_exe, become_flags and the node's PAM settings"


def with_terminal(python: str, argv: Sequence[str]) -> list[str]:
    """Give a command a terminal, for sudo's ``requiretty``. Its input and output stay pipes."""
    return [python, "-I", "-S", "-c", _WITH_TERMINAL, *argv]


def asks_on_terminal(become: Become, prompt: bytes | None) -> bool:
    """Return whether a password may have to be typed, because a program does not read stdin."""
    if become.password is None or prompt != _PROMPT.encode():
        return False
    return become.plugin is not None or len(_program(become)) > 1


def with_answering_terminal(python: str, argv: Sequence[str]) -> list[str]:
    """Give a command a terminal whose prompts appear on stderr, and are answered from stdin."""
    # csh allows no line breaks in an argument.
    return [python, "-I", "-S", "-c", f"exec({json.dumps(_ANSWERING)})", *argv]


def without_marker(become: Become | None, output: str) -> str:
    """Remove the line by which the command of a plugin tells Ansible that it has started."""
    has_marker = become is not None and become.plugin is not None
    return re.sub(r"(?m)^BECOME-SUCCESS-\w+\r?\n", "", output, count=1) if has_marker else output


def reads_profiles(become: Become) -> bool:
    """Return whether the settings may start a shell that reads files such as ~/.profile."""
    if become.plugin is not None:
        return True
    words = [*_program(become)[1:], *_flags(become)]
    return any(re.fullmatch(r"-|--login|--shell|-\w*[ils]\w*", word) for word in words)


def _program(become: Become) -> list[str]:
    """Return the words of ``become_exe``, such as `sudo su -`."""
    if _PATH_WITH_SPACES.fullmatch(become.program):
        return [become.program]
    words = _split("become_exe", become.program) or [become.method]
    return [words[0], *_without_password_flags(become, words[1:])]


def _flags(become: Become) -> list[str]:
    if become.flags is None:
        return ["-H"] if become.method == "sudo" else []
    return _without_password_flags(become, _split("become_flags", become.flags))


def _split(setting: str, text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError as error:
        raise UsageError(f"{setting} '{text}' cannot be split: {error}") from None


def _without_password_flags(become: Become, words: list[str]) -> list[str]:
    """Remove the options that change how sudo gets the password, also from groups such as -Hn."""
    if become.method != "sudo":
        return words
    flags = []
    for word in words:
        if word in ("--non-interactive", "--stdin") or re.fullmatch(r"-[nS]+", word):
            continue
        is_group = re.fullmatch(r"-[EHPSikns]+", word)
        flags.append(re.sub("[nS]", "", word) if is_group else word)
    return flags


def explain(text: str) -> Refusal | None:
    """Explain an error of sudo or su, with a hint. Return None for other messages."""
    for pattern, explanation in _REFUSALS.items():
        if re.search(pattern, text):
            return explanation
    return None


def own_error(text: str) -> str | None:
    """Return the last line of the output if sudo or su wrote it, in whichever language."""
    match = re.search(r"(?:^|\s)((?:sudo|su|doas)(?:-rs)?: .+)\Z", text.strip())
    return match[1] if match else None
