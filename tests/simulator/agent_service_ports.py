"""Simulate ``provision.agent.cluster.service_ports``."""


def closed(lab, machine, containers, published, address):
    return []
