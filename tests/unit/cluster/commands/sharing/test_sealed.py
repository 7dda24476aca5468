"""Encryption of exports."""

import pytest

from provision.cluster.commands.sharing import sealed
from provision.errors import DataError, UsageError

PASSPHRASE = "correct horse battery"
PLAIN = b"everything that is secret" * 20


@pytest.fixture(scope="module")
def text() -> str:
    return sealed.seal(PLAIN, PASSPHRASE)


def test_only_the_right_passphrase_decrypts_an_export(text: str) -> None:
    assert sealed.unseal(text, PASSPHRASE) == PLAIN
    with pytest.raises(UsageError, match="the passphrase is wrong"):
        sealed.unseal(text, "incorrect horse battery")


def test_equal_exports_have_different_texts(text: str) -> None:
    other = sealed.seal(PLAIN, PASSPHRASE)
    assert set(other.splitlines()[1:]).isdisjoint(text.splitlines()[1:])
    assert "secret" not in text


def test_crlf_line_endings_do_not_damage_an_export(text: str) -> None:
    assert sealed.unseal("\r\n" + text.replace("\n", "\r\n") + "\r\n", PASSPHRASE) == PLAIN


@pytest.mark.parametrize("line", [2, -1])
def test_a_changed_body_is_noticed(text: str, line: int) -> None:
    lines = text.splitlines()
    letter = "A" if lines[line][0] != "A" else "B"
    lines[line] = letter + lines[line][1:]
    with pytest.raises(DataError, match="damaged or incomplete"):
        sealed.unseal("\n".join(lines), PASSPHRASE)


def test_a_truncated_file_is_noticed(text: str) -> None:
    lines = text.splitlines()
    for remaining in (lines[:1], lines[:2], lines[:-1]):
        with pytest.raises(DataError, match="damaged or incomplete"):
            sealed.unseal("\n".join(remaining), PASSPHRASE)


def test_a_changed_header_is_noticed(text: str) -> None:
    """The header is authenticated too, including its spaces."""
    lines = text.splitlines()
    for original, changed in (('"n": 131072', '"n": 65536'), ('"r": 8', '"r": 4')):
        with pytest.raises(UsageError, match="passphrase is wrong"):
            sealed.unseal(text.replace(original, changed), PASSPHRASE)
    lines[1] = lines[1].replace('{"kdf"', '{ "kdf"')
    with pytest.raises(DataError, match="damaged or incomplete"):
        sealed.unseal("\n".join(lines), PASSPHRASE)


def test_a_header_cannot_ask_for_all_memory(text: str) -> None:
    with pytest.raises(DataError):
        sealed.unseal(text.replace('"n": 131072', '"n": 1073741824'), PASSPHRASE)


def test_other_formats_are_refused_with_the_reason(text: str) -> None:
    for version, reason in (("99", "later version: format 99"), ("1", "damaged"), ("x", "damaged")):
        with pytest.raises(DataError, match=reason):
            sealed.unseal(text.replace(f"t {sealed.VERSION}\n", f"t {version}\n", 1), PASSPHRASE)
    for other in ("", "hello\n", "$ANSIBLE_VAULT;1.1;AES256\n00"):
        with pytest.raises(DataError, match="not an exported cluster"):
            sealed.unseal(other, PASSPHRASE)


def test_short_passphrases_are_refused() -> None:
    with pytest.raises(UsageError, match="has only 6 characters"):
        sealed.seal(PLAIN, "secret")
