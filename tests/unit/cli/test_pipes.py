"""Child processes get the input of pipes, however often they are started."""

import os
import subprocess
import sys

import pytest

from provision.commands import pipes

READ_LAST_WORD = "import sys; print(open('/' + sys.argv[-1].partition('/')[2]).read())"


@pytest.fixture
def ends():
    readable, writable = os.pipe()
    with os.fdopen(readable, "rb") as reader, os.fdopen(writable, "wb") as writer:
        yield reader, writer


@pytest.mark.parametrize("prefix", ["", "@", "-i", "--vault-id=prod@", "--vault-password-file="])
def test_each_child_reads_the_whole_pipe(ends, prefix):
    reader, writer = ends
    writer.write(b"secret")
    writer.close()
    words = ["site.yml", f"{prefix}/dev/fd/{reader.fileno()}"]
    for _ in range(2):
        with pipes.copied(words) as (arguments, descriptors):
            command = [sys.executable, "-c", READ_LAST_WORD, *arguments]
            assert subprocess.check_output(command, pass_fds=descriptors) == b"secret\n"
        assert arguments[1].startswith(f"{prefix}/dev/fd/")
    assert pipes.contents(words) == [b"secret"]


def test_outputs_and_other_words_stay(ends):
    words = ["--junit", f"/dev/fd/{ends[1].fileno()}", "/dev/fd/9999", "a/dev/stdin", "/dev/fd/1"]
    with pipes.copied(words) as (arguments, descriptors):
        assert (arguments, descriptors) == (words, [])


@pytest.mark.parametrize("words", [["--become-password-file", "-"], ["--conn-pass-file=-"]])
def test_a_dash_for_a_password_file_is_standard_input_also_in_a_child(words):
    script = """
import sys
from provision.commands import pipes
from provision.invocation.vault_passwords import password_from
print(password_from("-", "become"), pipes.contents(sys.argv[1:]))
"""
    output = subprocess.check_output([sys.executable, "-c", script, *words], input=b"secret")
    assert output == b"secret [b'secret']\n"
