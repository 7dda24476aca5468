"""Simulate ``provision.agent.cluster.open_files``. Containers hold files open, as databases do."""


def held(lab, machine, container, targets):
    if "CLOSES_FILES" in machine.containers[container].environment:
        return []
    return [f"{target}/lock" for target in targets]
