import time

import pytest

from provision.agent import process
from provision.agent.task import ModuleFailed, ModuleTask


def run(command: str | list[str], stdin: str | None = None) -> tuple[int, str, str, list[str]]:
    emitted_texts: list[str] = []
    rc, stdout, stderr = process.run(command, None, stdin, {}, None, emitted_texts.append)
    return rc, stdout, stderr, emitted_texts


def test_status_and_output_are_returned() -> None:
    assert run("echo out; echo err >&2; exit 3")[:3] == (3, "out\n", "err\n")


def test_a_signal_gives_a_negative_status() -> None:
    assert run("kill -9 $$")[0] == -9


def test_large_output_on_both_streams_does_not_block() -> None:
    size = 1_000_000
    line = f"head -c {size} /dev/zero | tr '\\0' a; head -c {size} /dev/zero | tr '\\0' b >&2"
    rc, stdout, stderr, emitted_texts = run(line)
    assert (rc, len(stdout), len(stderr)) == (0, size, size)
    assert sum(len(text) for text in emitted_texts) == 2 * size


def test_large_input_is_passed_on() -> None:
    text = "é" * 500_000
    assert run(["cat"], text)[1] == text


def test_unread_input_is_ignored() -> None:
    assert run(["true"], "x" * 1_000_000)[0] == 0


def test_complete_lines_are_emitted_immediately() -> None:
    timed_output: list[tuple[str, float]] = []
    start = time.monotonic()
    process.run(
        "printf 'one\\ntw'; sleep 0.4; printf 'o\\nrest'",
        None,
        None,
        {},
        None,
        lambda text: timed_output.append((text, time.monotonic() - start)),
    )
    assert [text for text, _ in timed_output] == ["one\n", "two\n", "rest"]
    assert timed_output[1][1] - timed_output[0][1] > 0.2


def test_background_processes_do_not_block_the_result() -> None:
    # Waiting for the background process would exceed the time limit of the tests.
    rc, stdout, _, _ = run("sleep 400 & echo $!")
    assert rc == 0
    process.kill_group(int(stdout))
    run(["kill", stdout.strip()])


def test_the_last_output_is_complete_despite_background_processes() -> None:
    rc, stdout, _, _ = run("sleep 400 & head -c 300000 /dev/zero | tr '\\0' x; echo; echo $!")
    lines = stdout.splitlines()
    assert rc == 0
    assert len(lines[0]) == 300_000
    run(["kill", lines[1]])


def test_undecodable_output_is_escaped() -> None:
    assert run("printf 'caf\\351'")[1].encode("utf-8", "surrogateescape") == b"caf\xe9"


def test_the_error_for_a_missing_program_contains_its_name() -> None:
    with pytest.raises(ModuleFailed, match=r"cannot run no-such-program: No such file"):
        ModuleTask({}).run(["no-such-program"])


def test_the_error_of_a_failed_program_contains_its_output() -> None:
    with pytest.raises(ModuleFailed, match=r"exit status 4: broken") as caught:
        ModuleTask({}).run("echo broken >&2; exit 4", must_succeed=True)
    assert caught.value.result["rc"] == 4


def test_a_silent_program_is_reported_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "SHOW_PROGRAM_AFTER", 0.05)
    assert run(["sleep", "0.5"])[3] == ["running: sleep 0.5\n"]
    long_command = ["sh", "-c", "sleep 0.5", "password=" + "s3cret" * 40]
    assert run(long_command)[3] == ["running: sh -c sleep 0.5 ...\n"]
    assert run("echo said; sleep 0.5")[3] == ["said\n"]
