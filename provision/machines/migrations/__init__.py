"""Read what earlier releases have stored in a cluster's directory.

``state`` and ``shape`` migrate state.json, ``variables`` the cluster's own inventory, and
``replacement`` the data of an unfinished `node replace`. docs/reference/formats.md has the formats.
"""
