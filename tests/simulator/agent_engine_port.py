"""Simulated Engines have no port."""


def close(lab, machine):
    lab.happen(f"{machine.name} closed Docker's port")
