"""Read existing servers from an inventory."""

from __future__ import annotations

from collections.abc import Iterable

from provision.inventory import load_inventory

# Maps inventory variables to options of the static driver.
_DRIVER_OPTIONS = {
    "ansible_host": "address",
    "ansible_port": "port",
    "ansible_user": "user",
    "ansible_ssh_private_key_file": "key",
    "cluster_address": "cluster-address",
    "cluster_fingerprint": "fingerprint",
}


def read(path: str) -> Iterable[tuple[str, dict[str, str]]]:
    """Yield the name and the options of the static driver for each host."""
    inventory = load_inventory([path])
    for host in inventory.hosts.values():
        variables = inventory.variables(host)
        options = {
            option: str(variables[name])
            for name, option in _DRIVER_OPTIONS.items()
            if variables.get(name) is not None
        }
        name = str(host.name)  # a plain string, without its location in the file
        yield name, {"address": name, **options}
