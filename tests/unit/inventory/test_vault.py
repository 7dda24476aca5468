"""Encryption with Ansible Vault."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import DataError
from provision.inventory import Vault
from tests.examples import examples


@examples(15)
@given(st.text(), st.text(min_size=1).filter(lambda text: text.isprintable()))
def test_decrypting_returns_the_original_text(text: str, password: str) -> None:
    vault = Vault({"default": password})
    assert vault.decrypt(vault.encrypt(text)) == text


def test_the_vault_id_is_in_the_header() -> None:
    vault = Vault({"default": "one", "prod": "two"})
    ciphertext = vault.encrypt("x", "prod")
    assert ciphertext.startswith("$ANSIBLE_VAULT;1.2;AES256;prod\n")
    assert Vault({"other": "two"}).decrypt(ciphertext) == "x"
    with pytest.raises(DataError, match="no vault password decrypts"):
        Vault({"prod": "one"}).decrypt(ciphertext)


@examples(100)
@given(st.text(alphabet="$ANSIBLE_VAULT;1.2AES256\n0123456789abcdef", max_size=200))
def test_damaged_text_is_an_error(text: str) -> None:
    for damaged in (text, "$ANSIBLE_VAULT;1.1;AES256\n" + text):
        with pytest.raises(DataError):
            Vault({"default": "x"}).decrypt(damaged)


CIPHERTEXT = Vault({"default": "x"}).encrypt("a: secret")


@examples(100)
@given(st.integers(0, len(CIPHERTEXT)), st.binary(max_size=3), st.integers(0, 3))
def test_changed_text_is_never_decrypted_to_other_text(
    place: int, damage: bytes, lost: int
) -> None:
    damaged_ciphertext = CIPHERTEXT.encode()[:place] + damage + CIPHERTEXT.encode()[place + lost :]
    try:
        assert Vault({"default": "x"}).decrypt(damaged_ciphertext) == "a: secret"
    except DataError as error:
        assert error.render()


def test_repr_does_not_contain_passwords() -> None:
    assert "hunter2" not in repr(Vault({"default": "hunter2"}))
