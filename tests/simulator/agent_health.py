"""Simulate ``provision.agent.cluster.health``."""


def has_fatal_update(lab, machine):
    return False
