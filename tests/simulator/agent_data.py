"""Simulate the parts of ``provision.agent.cluster.data`` that need a real node."""

from provision.agent.cluster import data


def existing(lab, machine, paths):
    return [path for path in paths if machine.path(path).exists()]


def rename_volume(lab, machine, old, new, labels):
    with machine.following(old, new):
        data.rename_volume(old, new, labels)
