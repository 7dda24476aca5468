"""Passwords and variables are prompted for at a terminal. Passwords are not echoed."""

import sys
from pathlib import Path

import pytest

from provision.errors import EXIT_ABORTED
from provision.inventory import Vault
from tests.terminal import on_terminal

PROVISION = Path(sys.executable).with_name("provision")


def at_a_terminal(folder: Path, *words: str, answers: list[str]) -> str:
    """Run a playbook at a terminal, and return the terminal's content.

    Parameters:
        words: options of `provision play`.
        answers: texts to type at the prompts, in order.
    """
    command = [str(PROVISION), "play", "site.yml", "-i", "a,", "-c", "local", *words]
    with on_terminal(command, folder) as terminal:
        for answer in answers:
            terminal.answer("", answer + "\n")
        return terminal.finish()


def test_the_vault_password_is_prompted_for_and_not_echoed(tmp_path: Path) -> None:
    (tmp_path / "secret.yml").write_text(Vault({"default": "typed"}).encrypt("word: opened\n"))
    (tmp_path / "site.yml").write_text(
        "- hosts: a\n  gather_facts: false\n  vars_files: [secret.yml]\n"
        '  tasks: [{debug: {msg: "is {{ word }}"}}]\n'
    )
    output = at_a_terminal(tmp_path, "--ask-vault-pass", answers=["typed"])
    assert "Vault password:" in output
    assert "is ********" in output
    assert "typed" not in output


def test_ssh_and_become_passwords_are_prompted_for(tmp_path: Path) -> None:
    (tmp_path / "site.yml").write_text(
        "- hosts: a\n  gather_facts: false\n  tasks: [{debug: {msg: went on}}]\n"
    )
    output = at_a_terminal(tmp_path, "-k", "-K", answers=["one", ""])
    assert "SSH password:" in output
    assert "BECOME password[defaults to SSH password]:" in output
    assert "went on" in output


def test_vars_prompt_asks_for_the_variables_of_a_play(tmp_path: Path) -> None:
    (tmp_path / "site.yml").write_text(
        "- hosts: a\n  gather_facts: false\n"
        "  vars_prompt:\n"
        "    - {name: color, prompt: Which color, private: false, default: red}\n"
        "    - {name: hidden, confirm: true}\n"
        '  tasks: [{debug: {msg: "{{ color }} {{ hidden | length }}"}}]\n'
    )
    output = at_a_terminal(tmp_path, answers=["", "word", "word"])
    assert "Which color [red]:" in output
    assert "confirm" in output
    assert "red 4" in output


@pytest.mark.parametrize(
    ("answer", "exit_code"),
    [("C", 0), ("a", 2), ("\x03", EXIT_ABORTED), ("", EXIT_ABORTED)],
    ids=["continue", "abort", "Ctrl-C again", "no answer"],
)
def test_ctrl_c_during_a_pause_asks_whether_to_continue(tmp_path, answer, exit_code):
    (tmp_path / "site.yml").write_text(
        "- hosts: all\n  gather_facts: false\n"
        "  tasks: [{pause: {minutes: 60, prompt: cooling down}}, {debug: {msg: went on}}]\n"
    )
    command = [str(PROVISION), "play", "site.yml", "-i", "a,b", "-c", "local"]
    with on_terminal(command, tmp_path) as terminal:
        terminal.wait_for("(?s)cooling down.*To continue early", timeout=120)
        terminal.type("\x03")
        terminal.wait_for("Press C to continue", timeout=120)
        terminal.type(answer)
        output = terminal.finish(exit_code, timeout=120)
    assert ('"msg": "went on"' in output) == (exit_code == 0)


@pytest.mark.parametrize(
    ("keys", "exit_code", "line"),
    [(["yes\n"], 0, "got <yes>"), (["no\x03", "c"], 0, "got <>"), (["\x03", "a"], 2, "")],
    ids=["answer", "continue", "abort"],
)
def test_always_runs_however_a_prompt_ends(tmp_path, keys, exit_code, line):
    (tmp_path / "site.yml").write_text(
        "- hosts: all\n  gather_facts: false\n  tasks:\n"
        "  - block:\n    - {pause: {prompt: Go on}, register: answer, run_once: true}\n"
        "    - debug: {msg: 'got <{{ answer.user_input }}>'}\n"
        "    always: [{debug: {msg: '{{ inventory_hostname }} is back'}}]\n"
    )
    command = [str(PROVISION), "play", "site.yml", "-i", "a,b", "-c", "local"]
    with on_terminal(command, tmp_path) as terminal:
        for text, key in zip(("Go on: ", "Press C to continue"), keys, strict=False):
            terminal.wait_for(text, timeout=120)
            terminal.type(key)
        output = terminal.finish(exit_code, timeout=120)
    assert "a is back" in output and "b is back" in output
    assert line in output if line else "got <" not in output
