"""Create, switch and destroy simulated machines."""

import shutil

from provision.errors import MachineError
from provision.machines import driver
from tests.simulator.machines import Machine


class Driver:
    """The driver of the machines. Under the name ``static``, it destroys nothing."""

    def __init__(self, lab, name):
        self.lab, self.name = lab, name

    def check(self):
        return []

    def check_prepare(self, cluster, specs, replaced=()):
        if (self.lab.folder / "full").exists():
            raise driver.DoesNotFit("the machines do not fit on this host")

    def prepare(self, cluster, specs, progress):
        self.check_prepare(cluster, specs)

    def subnet(self, cluster):
        return None

    def create(self, cluster, spec, progress):
        self.lab.happen(f"create {spec.name}")
        with self.lab.lock:
            if spec.name not in self.lab.machines:
                self.lab.machines[spec.name] = Machine(self.lab, spec.name, spec.index)
            elif self.name != "static" and not self.lab.machines[spec.name].is_on:
                self.lab.machines[spec.name].power(on=True)
        return self.endpoint(cluster, spec.name)

    def endpoint(self, cluster, name):
        address = self.lab.machines[name].address
        return driver.Endpoint(address, "root", cluster_address=address)

    def machines(self, cluster):
        return [
            driver.Machine(
                m.name, m.index, driver.MachineState("running" if m.is_on else "stopped"), self.name
            )
            for m in list(self.lab.machines.values())
            if m.name.startswith(cluster.name) or m.name in cluster.shared_names
        ]

    def start(self, cluster, name):
        self.lab.happen(f"start {name}")
        if not self.lab.machines[name].is_on:
            self.lab.machines[name].power(on=True)
        return self.endpoint(cluster, name)

    def stop(self, cluster, name, *, kill=False):
        self.lab.happen(f"{'kill' if kill else 'stop'} {name}")
        self.lab.machines[name].power(on=False)

    def logs(self, cluster, name, lines=20):
        return ""

    def has_disk(self, cluster, name):
        return (self.lab.folder / "machines" / name).exists()

    def destroy(self, cluster, name):
        self.lab.happen(f"destroy {name}")
        with self.lab.lock:
            if self.name != "static" and name in self.lab.machines:
                shutil.rmtree(self.lab.machines.pop(name).root)

    def save_disks(self, cluster, names, saved):
        for name in names:
            self.lab.happen(f"save {name}")
            shutil.copytree(self.lab.machines[name].root, saved.folder / name)

    def check_disks(self, cluster, names, saved):
        for name in (name for name in names if not (saved.folder / name).exists()):
            raise MachineError(f"the saved disk of {name} is lost")

    def restore_disk(self, cluster, spec, saved):
        """Bring back the files of a machine, but not its containers and its swarm."""
        endpoint = self.create(cluster, spec, None)
        root = self.lab.machines[spec.name].root
        shutil.copytree(saved.folder / spec.name, root, dirs_exist_ok=True)
        return endpoint

    def remove_disks(self, cluster, saved):
        self.lab.happen("remove saved disks")

    def cleanup(self, cluster):
        self.lab.happen("remove the network")
