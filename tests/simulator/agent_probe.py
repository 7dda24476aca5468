"""Simulate ``provision.agent.probe``."""


def accepting_ports(lab, machine, address, ports):
    return ports
