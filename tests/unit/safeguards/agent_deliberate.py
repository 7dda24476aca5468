"""Simulate holds. A machine's file ``held`` lists the packages."""


def held_packages(lab, machine):
    return (machine.read("held") or "").split()
