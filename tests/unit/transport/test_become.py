import shlex
import subprocess
import sys

import pytest

from provision.errors import UsageError
from provision.transport.become import elevate, explain, own_error, with_answering_terminal
from provision.transport.target import Become


def test_sudo_without_a_password_never_prompts() -> None:
    elevated = elevate(Become("app"), ["prog", "a b"])
    assert elevated.argv == ["sudo", "-H", "-u", "app", "-n", "--", "prog", "a b"]
    assert elevated.prompt is None


def test_sudo_with_a_password_uses_a_unique_prompt_and_no_secret_argument() -> None:
    first, second = (elevate(Become("app", password="s3cret"), ["prog"]) for _ in range(2))
    assert "s3cret" not in " ".join(first.argv)
    assert first.prompt != second.prompt
    assert first.prompt is not None
    assert first.prompt.decode() in first.argv
    assert "s3cret" not in repr(Become("app", password="s3cret"))


def test_su_quotes_the_command() -> None:
    argv = elevate(Become("app", "su"), ["printf", "%s", "it's $HOME"]).argv
    assert argv[:4] == ["env", "LC_ALL=C", "LANGUAGE=C", "su"]
    line = argv[argv.index("-c") + 1]
    process = subprocess.run(["/bin/sh", "-c", line], capture_output=True, text=True, check=True)
    assert process.stdout == "it's $HOME"


def test_become_flags_replace_the_default_but_not_password_options() -> None:
    assert elevate(Become("app", flags="-E -n -S"), ["x"]).argv == [
        *("sudo", "-E", "-u", "app", "-n", "--", "x")
    ]
    argv = elevate(Become("app", password="p", flags="-i -n"), ["x"]).argv
    assert argv[:4] == ["sudo", "-i", "-u", "app"] and "-n" not in argv
    assert "-l" in elevate(Become("app", "su", flags="-l"), ["x"]).argv
    with pytest.raises(UsageError, match="become_flags"):
        elevate(Become(flags="'"), ["x"])


def test_a_user_name_cannot_be_an_option() -> None:
    for method in ("sudo", "su"):
        with pytest.raises(UsageError, match="cannot be a user name"):
            elevate(Become("--command=id", method=method), ["true"])


def test_unsupported_become_methods_are_refused() -> None:
    with pytest.raises(UsageError, match="become_method 'doas' is not supported"):
        elevate(Become(method="doas"), ["true"])


@pytest.mark.parametrize(
    ("text", "explanation"),
    [
        ("bash: line 1: sudo: command not found", "sudo is not installed"),
        ("sh: 1: sudo: not found", "sudo is not installed"),
        ("joe is not in the sudoers file.", "sudo does not allow it"),
        ("Sorry, user joe is not allowed to execute 'x' as root on h.", "does not allow"),
        ("sudo: a password is required", "asks for a password"),
        ("sudo: sorry, you must have a tty to run sudo", "requires a terminal"),
        ("sudo: unknown user nobdy", "no such user"),
        ("sudo: unrecognized option '--bogus'\nusage: sudo -h", "one of its flags"),
        ("su: user nobdy does not exist or the user entry ...", "no such user"),
        ("su: Authentication failure", "the password is wrong"),
        ("sudo: 1 incorrect password attempt", "the password is wrong"),
        ("sudo-rs: interactive authentication is required", "asks for a password"),
        ("sudo-rs: Maximum 3 incorrect authentication attempts", "the password is wrong"),
        ("sudo: Sorry, user joe may not run /bin/sh on h.", "sudo does not allow it"),
        ("sudo: Account validation failure, is your account locked?", "is locked"),
    ],
)
def test_errors_of_sudo_and_su_are_explained(text: str, explanation: str) -> None:
    message = explain(text)
    assert message is not None
    assert explanation in message[0]


def test_a_missing_python_is_not_explained_as_a_sudo_error() -> None:
    assert explain("sudo: /usr/bin/python3: command not found") is None
    assert explain("sudo: 'python3': command not found") is None


def test_only_a_last_line_from_sudo_counts_as_its_error() -> None:
    translated = "sudo: Ein Passwort ist notwendig"
    assert own_error(f"Welcome\n{translated}\n") == translated
    assert own_error("sudo: unable to resolve host h\nMemoryError") is None


@pytest.mark.parametrize(
    ("become", "words"),
    [
        (Become("app", "su", program="sudo su -"), "sudo su - app -c"),
        (Become("app", "su", program="/usr/bin/sudo /bin/su"), "/usr/bin/sudo /bin/su app -c"),
        (Become("app", program="sudo -n -E"), "sudo -E -H -u app"),
        (Become("app", program="LANG=C sudo"), "env LANG=C sudo -H -u app"),
        (Become("app", program="/opt/my tools/sudo"), "'/opt/my tools/sudo' -H -u app"),
        (Become("app", password="p", flags="-HSn --non-interactive"), "sudo -H -u app -S -p"),
    ],
)
def test_the_program_and_its_flags_are_read_as_by_a_shell(become, words) -> None:
    assert words in shlex.join(elevate(become, ["x"]).argv)


def test_a_password_reaches_a_program_that_asks_on_its_terminal() -> None:
    asks = 'printf "secret of $USER: " >/dev/tty; read -r typed </dev/tty; echo "$typed"; exit 3'
    argv = with_answering_terminal(sys.executable, ["sh", "-c", asks])
    process = subprocess.run(argv, input=b"s3cret\n", capture_output=True, timeout=60)
    assert (process.returncode, process.stdout) == (3, b"s3cret\n")
    assert process.stderr.startswith(b"Password:")
