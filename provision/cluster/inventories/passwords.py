"""The passwords that the running command has been given. They exist only in memory.

One command opens a cluster in many places and threads, so they belong to the process::

    with passwords.using(Passwords(become_password=getpass())):
        up(...)
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from provision.cluster.inventories.names import BECOME_PASSWORDS
lazy from provision.inventory import Inventory
lazy from provision.runner.options import RunOptions

if TYPE_CHECKING:
    from provision.inventory.vault import Vault


@dataclass(eq=False, repr=False)
class Passwords:
    """Passwords for all servers. The variables of a server override them, as in Ansible.

    The methods take the path of the server's inventory, or "". The command line overrides them to
    add the settings of the ansible.cfg that belongs to this inventory.

    Parameters:
        password: the password for the SSH login.
        become_password: the password for sudo or su.
        vault: decrypts the encrypted parts of inventories.
        variables: the variables of ``-e``.
        for_unknown_keys: a new server may get passwords although its host key is unknown.
    """

    password: str | None = None
    become_password: str | None = None
    vault: Vault | None = None
    variables: Mapping[str, Any] = field(default_factory=dict)
    for_unknown_keys: bool = field(default=False, kw_only=True)

    def for_login(self, inventory: str) -> str | None:
        return self.password

    def for_become(self, inventory: str) -> str | None:
        return self.become_password

    def for_vault(self, inventory: str) -> Vault | None:
        return self.vault

    def connection_defaults(self, inventory: str) -> RunOptions:
        """Return the defaults of connections, such as the user, without passwords."""
        return RunOptions()

    def inventory_settings(self, inventory: str) -> dict[str, Any]:
        """Return more keyword arguments of ``load_inventory``."""
        return {}

    def loaded(self, inventory: str, load: Callable[[], Inventory]) -> Inventory:
        """Return the result of ``load``, which a command may keep."""
        return load()


_current = [Passwords()]


def current() -> Passwords:
    """Return the passwords of the running command."""
    return _current[-1]


@contextmanager
def using(passwords: Passwords) -> Iterator[None]:
    """Use passwords in all threads until the end of the block."""
    _current.append(passwords)
    try:
        yield
    finally:
        _current.remove(passwords)


def has_become_password() -> bool:
    """Return whether the command has a sudo password for servers that no inventory lists."""
    given = current()
    return bool(BECOME_PASSWORDS & given.variables.keys() or given.for_become(""))
