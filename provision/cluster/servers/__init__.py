"""Existing servers, which provision adopts and never destroys.

``arguments`` reads the servers that users name, and ``from_inventory`` those of an inventory.
``adoption`` finds out how to reach new ones, and ``requirements`` whether they can become nodes.
"""

from provision.cluster.servers.adoption import find_new, require_free
from provision.cluster.servers.arguments import destination, read_servers
from provision.cluster.servers.requirements import check_host_names, names, unknown

__all__ = [
    "check_host_names",
    "destination",
    "find_new",
    "names",
    "read_servers",
    "require_free",
    "unknown",
]
