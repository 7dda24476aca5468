"""Simulate the parts of ``provision.agent.data`` that need a real node."""

from provision.agent import data


def existing(lab, machine, paths):
    # A simulated Engine reports its data folder with the machine's root.
    return [path for path in paths if machine.path(path.removeprefix(str(machine.root))).exists()]


def rename_volume(lab, machine, old, new, labels):
    with machine.following(old, new):
        data.rename_volume(old, new, labels)
