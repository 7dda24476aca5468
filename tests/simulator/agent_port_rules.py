"""Simulated machines have no port rules."""


def remove(lab, machine):
    return None
