"""Simulate the test container. A machine's file ``container-faults`` has the keys that fail."""


def run(lab, machine, image, address, peers):
    return dict.fromkeys((machine.read("container-faults") or "").split(), "simulated")
