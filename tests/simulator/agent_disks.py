"""``provision.agent.cluster.disks`` on a simulated machine."""

from provision.agent.cluster import disks


def free_space(lab, machine, paths):
    return disks.free_space([str(machine.root / "absent")] * len(paths))


def write_record(lab, machine, path, text):
    disks.write_record(str(machine.path(path)), text)
