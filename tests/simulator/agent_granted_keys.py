"""Run the agent's code for granted SSH keys on the accounts in a machine's folder."""

from types import SimpleNamespace
from unittest.mock import patch

from provision.agent.cluster import granted_keys


def _accounts(machine):
    homes = [machine.root / "root", *machine.root.glob("home/*")]
    accounts = [SimpleNamespace(pw_dir=str(home)) for home in homes]
    return patch.object(granted_keys, "pwd", SimpleNamespace(getpwall=lambda: accounts))


def read(lab, machine):
    with _accounts(machine):
        return granted_keys.read()


def remove(lab, machine, keys, released):
    lab.happen(f"{machine.name} removes granted keys")
    with _accounts(machine):
        granted_keys.remove(keys, released)
