"""The values of vaults and of prompts, which a run can hide in all its output."""

from __future__ import annotations

import functools

from provision.inventory.vault import Vault
from provision.runner.run_secrets import MIN_LINE_LENGTH, spellings
from provision.runner.vault_diffs import values_in
from provision.templating.values import USED_PASSWORDS

MAX_VAULT_BYTES = 2**18
"""Searching each event for the lines of a larger file, such as an archive, would be too slow."""

NOTICE = (
    "this output contains a value from a vault or a prompt, or another password; set "
    "PROVISION_HIDE_SECRETS=1 to hide such values, or 0 if you print them on purpose"
)

_answers: set[str] = set()


def add_answer(answer: str) -> None:
    """Record what the user has typed without seeing it, or has given as a no_log argument."""
    _answers.add(answer)


def known() -> tuple[str, ...]:
    """Return the texts that this process has decrypted, generated or asked for, longest first."""
    if not (Vault.plaintexts or _answers or USED_PASSWORDS):
        return ()
    return _longest_first(frozenset(Vault.plaintexts), frozenset(_answers | USED_PASSWORDS))


@functools.cache
def _long_spellings(answer: str) -> list[str]:
    return [text for text in spellings(answer) if len(text) >= MIN_LINE_LENGTH]


@functools.lru_cache(maxsize=1)
def _longest_first(plaintexts: frozenset[bytes], answers: frozenset[str]) -> tuple[str, ...]:
    texts = {text for answer in answers for text in _long_spellings(answer)}
    for plaintext in plaintexts:
        if len(plaintext) <= MAX_VAULT_BYTES:
            texts |= values_in(plaintext)
    return tuple(sorted(texts, key=len, reverse=True))
