"""Read the need for a reboot from a simulated machine's files."""

from provision.agent.cluster import reboots


def reason(lab, machine):
    return reboots.reason(str(machine.root))
