"""Give a command the substitutes of a rehearsal, if and only if it acts on a rehearsal."""

from collections.abc import Sequence

from provision.cluster.inventories import vaults
from provision.commands.cluster_inventory import rehearsed_inventory
from provision.invocation.invocation import Invocation
from provision.invocation.vault_passwords import configured_vault, vault_from
lazy from provision.inventory.substitutes import VARIABLE, Substitutes
lazy from provision.inventory.vault import Vault


def playbook_vault(
    common: Invocation,
    sources: Sequence[str],
    vault_files: tuple[str, ...] = (),
    vault_ids: tuple[str, ...] = (),
    ask_vault_pass: bool = False,
) -> Vault | None:
    """Return the vault of a command that reads playbooks, given the values of its options."""
    given = common.passwords
    inventory = rehearsed_inventory(common, sources)
    given.vault = given.vault or vault_from(vault_files, vault_ids, ask_vault_pass)
    if inventory is None:
        return given.vault or configured_vault(common.ansible)
    return use_for_rehearsal(common, inventory)


def use_for_rehearsal(common: Invocation, inventory: str) -> Vault:
    """Make the vault of a rehearsal that of the whole command, and return it."""
    given = common.passwords.vault
    vault = vaults.for_rehearsal(inventory, lambda: given or configured_vault(common.ansible))
    if isinstance(vault, Substitutes) and given not in (None, vault):
        common.warn(
            f"the vault password is not used, because {vault.name} has substitutes; "
            f"set {VARIABLE}=off to give the machines the real secrets"
        )
    _ = vault.secrets  # A prompt has to come before the command shows its progress.
    common.passwords.vault = vault
    return vault
