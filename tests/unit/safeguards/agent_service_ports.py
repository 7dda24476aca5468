"""Simulate ``provision.agent.service_ports``."""


def closed(lab, machine, containers, published, address):
    return []
