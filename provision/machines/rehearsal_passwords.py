"""Find the store that replaces the passwords of real hosts on a cluster's machines."""

from pathlib import Path

from provision.machines.places import cache_directory
lazy from provision.agent.guard.password_store import PasswordStore


def store_in(cluster_directory: Path) -> PasswordStore:
    """Return the store of a cluster. `down` removes it with the machines."""
    seed_file = cache_directory() / "rehearsal-seed"
    return PasswordStore(str(cluster_directory.absolute() / "passwords"), str(seed_file))
