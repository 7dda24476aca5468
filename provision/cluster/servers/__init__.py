"""Existing servers, which provision adopts and never destroys.

``arguments`` reads the servers that users name, and ``from_inventory`` those of an inventory.
``adoption`` finds out how to reach new ones, and ``requirements`` whether they can become nodes.
``new_servers`` describes them for the question before their adoption.
"""

from provision.cluster.servers.adoption import find_new_servers, require_free
from provision.cluster.servers.arguments import destination, read_servers
from provision.cluster.servers.new_servers import NewServers, ShownServers
from provision.cluster.servers.requirements import check_host_names, names, unknown

__all__ = [
    "NewServers",
    "ShownServers",
    "check_host_names",
    "destination",
    "find_new_servers",
    "names",
    "read_servers",
    "require_free",
    "unknown",
]
