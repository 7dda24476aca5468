"""Find the store that replaces the passwords of real hosts on a cluster's machines."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from provision.machines.places import cache_directory

if TYPE_CHECKING:
    from provision.agent.guard.password_store import PasswordStore


def store_in(cluster_directory: Path) -> PasswordStore:
    """Return the store of a cluster. `down` removes it with the machines."""
    from provision.agent.guard.password_store import PasswordStore  # Few runs need it.

    seed_file = cache_directory() / "rehearsal-seed"
    return PasswordStore(str(cluster_directory.absolute() / "passwords"), str(seed_file))
