"""Simulate ``provision.agent.health``."""


def has_fatal_update(lab, machine):
    return False
