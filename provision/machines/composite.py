"""A driver for clusters whose machines come from several drivers."""

from collections.abc import Iterable, Mapping, Sequence

from provision.machines.driver import (
    Capabilities,
    CheckingDriver,
    ClusterSpec,
    Driver,
    Endpoint,
    Machine,
    MachineSpec,
    Progress,
    WarningDriver,
)


def machine_driver(driver: Driver, machine: str) -> Driver:
    """Return the driver of one machine, given that of its cluster."""
    return driver.of(machine) if isinstance(driver, CompositeDriver) else driver


class CompositeDriver:
    """Pass each call to the driver of the machine.

    Parameters:
        main: driver of all machines that are not in ``others``.
        others: maps machine names to their drivers.
    """

    def __init__(self, main: Driver, others: Mapping[str, Driver]) -> None:
        self.name = main.name
        self.capabilities = Capabilities.of(main)
        self._main = main
        self._others = dict(others)

    @property
    def main(self) -> Driver:
        """The driver of all machines that have no driver of their own."""
        return self._main

    def of(self, machine: str) -> Driver:
        """Return the driver of a machine."""
        return self._others.get(machine, self._main)

    def check(self) -> list[str]:
        return [problem for driver in self._drivers() for problem in driver.check()]

    def check_prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], replaced: Sequence[str] = ()
    ) -> None:
        for driver in self._drivers():
            if isinstance(driver, CheckingDriver) and (own_specs := self._specs_of(driver, specs)):
                driver.check_prepare(cluster, own_specs, replaced)

    def ignored_settings(self, specs: Sequence[MachineSpec]) -> list[str]:
        return [
            note
            for driver in self._drivers()
            if isinstance(driver, WarningDriver) and (own_specs := self._specs_of(driver, specs))
            for note in driver.ignored_settings(own_specs)
        ]

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        for driver in self._drivers():
            if own_specs := self._specs_of(driver, specs):
                driver.prepare(cluster, own_specs, progress)

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        return self.of(spec.name).create(cluster, spec, progress)

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        machines: dict[str, Machine] = {}
        for driver in self._drivers():
            for machine in driver.machines(cluster):
                # A workspace that imported the cluster before it took it over also lists the
                # created machines as servers.
                if machine.name not in machines or self.of(machine.name).name == driver.name:
                    machines[machine.name] = machine
        return sorted(machines.values(), key=lambda machine: machine.index)

    def subnet(self, cluster: ClusterSpec) -> str | None:
        return self._main.subnet(cluster)

    def endpoint(self, cluster: ClusterSpec, name: str) -> Endpoint:
        return self.of(name).endpoint(cluster, name)

    def start(self, cluster: ClusterSpec, name: str) -> Endpoint:
        return self.of(name).start(cluster, name)

    def stop(self, cluster: ClusterSpec, name: str, *, kill: bool = False) -> None:
        self.of(name).stop(cluster, name, kill=kill)

    def destroy(self, cluster: ClusterSpec, name: str) -> None:
        self.of(name).destroy(cluster, name)

    def cleanup(self, cluster: ClusterSpec) -> None:
        for driver in self._drivers():
            driver.cleanup(cluster)

    def logs(self, cluster: ClusterSpec, name: str, lines: int = 20) -> str:
        return self.of(name).logs(cluster, name, lines)

    def _specs_of(self, driver: Driver, specs: Sequence[MachineSpec]) -> list[MachineSpec]:
        return [spec for spec in specs if self.of(spec.name).name == driver.name]

    def _drivers(self) -> Iterable[Driver]:
        """Return each distinct driver once."""
        return {driver.name: driver for driver in (self._main, *self._others.values())}.values()
