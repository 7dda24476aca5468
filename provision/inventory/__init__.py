"""Inventories: hosts, groups, and their variables.

``sources`` reads inventories in Ansible's formats, and ``Inventory`` answers questions about the
result. This package also reads variable files and Ansible Vault, which playbooks use too.
"""

from provision.inventory.inventory import Inventory
from provision.inventory.model import Group, Host
from provision.inventory.sources import load_inventory, refresh_inventory
from provision.inventory.variable_files import load_variables
from provision.inventory.vault import Vault

__all__ = [
    "Group",
    "Host",
    "Inventory",
    "Vault",
    "load_inventory",
    "load_variables",
    "refresh_inventory",
]
