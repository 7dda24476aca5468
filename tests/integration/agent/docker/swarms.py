"""Remove the swarm of a test."""


def remove_swarm(call, nodes) -> None:
    """Remove every node from its swarm."""
    first, *others = nodes
    for node in others:
        # Demote the node first, because a manager without a quorum leaves slowly.
        call(first, "docker_node", hostname=node.name, role="worker")
        call(node, "docker_swarm", state="absent", force=True)
    result = call(first, "docker_swarm", state="absent", force=True)
    assert "failed" not in result, result
