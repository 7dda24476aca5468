"""Read what exists on the nodes, and judge it. Nothing here changes a node."""
