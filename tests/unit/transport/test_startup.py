import threading

import pytest

from provision.agent import protocol
from provision.agent.loader import MAGIC
from provision.errors import TaskFailed, Unreachable
from provision.transport import startup
from provision.transport.payload import payload
from provision.transport.startup import StartUp
from provision.transport.target import Become, Target
from tests.unit.transport.fakes import FakeChannel

HELLO = protocol.encode({"hello": {"hostname": "n"}})
BECOME = Become("app", password="s3cret")


def line(status: str, detail: str = "") -> bytes:
    return f"{MAGIC} {status} {detail}\n".encode()


def start(channel: FakeChannel, become: Become | None = None, prompt: bytes | None = None) -> str:
    """Start the agent, and return the host name from its facts or the error with its hint."""
    try:
        facts, _ = StartUp(
            channel, Target("node"), "root@node:22", lambda: None, become, prompt
        ).run()
    except (TaskFailed, Unreachable) as error:
        assert error.host == "node"
        return error.render()
    return str(facts["hostname"])


def test_a_cached_agent_starts() -> None:
    assert start(FakeChannel(line("have") + HELLO)) == "n"


def test_the_hello_can_arrive_in_single_bytes() -> None:
    data = b"noise " + line("have") + HELLO
    assert start(FakeChannel(*(bytes([byte]) for byte in data))) == "n"


def test_data_after_the_hello_is_kept() -> None:
    channel = FakeChannel(line("have") + HELLO + b"more")
    _, inbox = StartUp(channel, Target("node"), "w", lambda: None).run()
    assert inbox.take(4) == b"more"


def test_the_payload_is_sent_when_needed() -> None:
    channel = FakeChannel(line("need"), line("have") + HELLO)
    assert start(channel) == "n"
    data = payload().zipped()
    assert channel.sent == [len(data).to_bytes(8, "big") + data]


@pytest.mark.parametrize("message", [{}, {"hello": None}, {"hello": ["facts"]}])
def test_a_first_message_without_facts_is_refused(message: dict[str, object]) -> None:
    channel = FakeChannel(line("have") + protocol.encode(message))
    assert "first message is invalid: it contains no facts" in start(channel)


def test_sending_the_agent_has_a_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    class Full(FakeChannel):
        closing = threading.Event()

        def send(self, data: bytes | memoryview) -> None:
            self.closing.wait()
            raise OSError("closed")

        def close(self) -> None:
            self.closing.set()

    monkeypatch.setattr(startup, "START_TIMEOUT", 0.2)
    assert "did not start within 0.2 s" in start(Full(line("need"), ends=False))


def test_output_of_login_scripts_is_skipped() -> None:
    banner = b"Welcome!\nPROVISION-AGENT is not this\n\xff\xfe" * 50
    assert start(FakeChannel(banner, line("have") + HELLO)) == "n"


def test_endless_output_of_login_scripts_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(startup, "LOGIN_OUTPUT_LIMIT", 1000)
    text = start(FakeChannel(b"spam" * 1000))
    assert "prints endless output" in text
    assert ".bashrc" in text


def test_a_silent_node_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(startup, "START_TIMEOUT", 0.1)
    assert "did not start within 0.1 s" in start(FakeChannel(ends=False))


@pytest.mark.parametrize(
    ("output", "status", "says"),
    [
        (
            b"sh: 1: /usr/bin/python3: not found\n",
            127,
            "The module interpreter '/usr/bin/python3' was not found",
        ),
        (b"sudo: /usr/bin/python3: command not found", 1, "was not found"),
        (b"Permission denied", 126, "cannot be executed: Permission denied"),
        (b"This account is not available", 1, "status 1: This account is not available"),
        (b"", None, "during startup without any output"),
        (line("old", "3.5"), 0, "is Python 3.5; the agent needs 3.7"),
        (line("error", "OSError: No space left"), 0, "cannot start: OSError: No space left"),
        (line("have") + b"\xff" * 20, 0, "invalid"),
    ],
)
def test_errors_explain_why_the_agent_did_not_start(
    output: bytes, status: int | None, says: str
) -> None:
    assert says in start(FakeChannel(output, status=status))


def test_the_hint_for_a_missing_python_names_two_solutions() -> None:
    text = start(FakeChannel(b"not found", status=127))
    assert "raw" in text
    assert "ansible_python_interpreter" in text


def test_the_password_is_sent_once_and_only_to_the_prompt() -> None:
    channel = FakeChannel(b"banner\n[prompt]", line("have") + HELLO)
    assert start(channel, BECOME, b"[prompt]") == "n"
    assert channel.sent == [b"s3cret\n"]
    channel = FakeChannel(line("have") + HELLO)
    assert start(channel, BECOME, b"[prompt]") == "n"
    assert channel.sent == []


def test_a_second_prompt_means_that_the_password_is_wrong() -> None:
    channel = FakeChannel(b"[prompt]", b"Sorry, try again.\n[prompt]", ends=False)
    text = start(channel, BECOME, b"[prompt]")
    assert "cannot become app with sudo: the password is wrong" in text
    assert "s3cret" not in text
    assert channel.sent == [b"s3cret\n"]


def test_a_prompt_fails_if_no_password_was_given() -> None:
    channel = FakeChannel(b"Password: ", ends=False)
    assert "none was given" in start(channel, Become("app", "su"), b"Password:")


def test_an_error_of_sudo_is_explained() -> None:
    channel = FakeChannel(b"joe is not in the sudoers file.\n", status=1)
    assert "sudo does not allow it" in start(channel, BECOME, b"[prompt]")


def test_the_agent_is_only_installed_with_permission() -> None:
    def refuse() -> None:
        raise Unreachable("not now", host="node")

    channel = FakeChannel(line("need"), line("have") + HELLO)
    with pytest.raises(Unreachable, match="not now"):
        StartUp(channel, Target("node"), "w", refuse).run()
    assert channel.sent == []
