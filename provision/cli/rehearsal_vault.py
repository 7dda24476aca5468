"""Give a command the substitutes of a rehearsal, if and only if it acts on a rehearsal."""

import sys
from collections.abc import Mapping, Sequence
from typing import Any

import click

from provision.cli.cluster_inventory import rehearsed_inventory
from provision.cli.context import Settings
from provision.cli.vault_passwords import vault_from
from provision.cluster.inventories import vaults
from provision.errors import UsageError
lazy from provision.inventory.substitutes import VARIABLE, Substitutes
lazy from provision.inventory.vault import Vault


def playbook_vault(
    common: Settings,
    sources: Sequence[str],
    vault_files: tuple[str, ...] = (),
    vault_ids: tuple[str, ...] = (),
    ask_vault_pass: bool = False,
) -> Vault | None:
    """Return the vault of a command that reads playbooks, given the values of its options."""
    given = common.passwords
    inventory = rehearsed_inventory(common, sources)
    if inventory is None:
        return given.vault or vault_from(vault_files, vault_ids, ask_vault_pass)
    if vault_files or vault_ids or ask_vault_pass:
        given.vault = given.vault or vault_from(vault_files, vault_ids, ask_vault_pass)
    return use_for_rehearsal(common, inventory)


def use_for_up(common: Settings, options: Mapping[str, Any], inventory: str) -> None:
    """Choose the vault of `up` and `plan`, whose rehearsal may not exist yet.

    Parameters:
        inventory: the one whose hosts become machines, or "" for a cluster of servers.
    """
    is_rehearsal = options.get("rehearse") or rehearsed_inventory(common, ())
    if inventory and is_rehearsal and not options.get("create"):
        use_for_rehearsal(common, inventory)


def use_for_rehearsal(common: Settings, inventory: str) -> Vault:
    """Make the vault of a rehearsal that of the whole command, and return it."""
    given = common.passwords.vault
    vault = vaults.for_rehearsal(inventory, lambda: given or _configured_vault())
    if isinstance(vault, Substitutes) and given not in (None, vault):
        common.warn(
            f"the vault password is not used, because {vault.name} has substitutes; "
            f"set {VARIABLE}=off to give the machines the real secrets"
        )
    _ = vault.secrets  # A prompt has to come before the command shows its progress.
    common.passwords.vault = vault
    return vault


def _configured_vault() -> Vault | None:
    try:
        return vault_from((), (), ask_vault_pass=False)
    except click.Abort:
        if sys.stdin.isatty():
            raise
        raise UsageError("there is no terminal to ask for the vault password") from None


def differences(vault: Vault | None) -> list[str]:
    """Return the last lines of a rehearsal about the secrets that substitutes have replaced."""
    return vault.differences() if isinstance(vault, Substitutes) else []


def refuse_ansible(vault: Vault, *, uses_ansible: bool) -> None:
    """Raise UsageError if ansible-playbook would have to read substitutes."""
    if uses_ansible and isinstance(vault, Substitutes):
        raise UsageError(
            f"ansible-playbook decrypts files itself, so it cannot use {vault.name}",
            hint=f"omit --runner, or set {VARIABLE}=off and give the vault's password",
        )
