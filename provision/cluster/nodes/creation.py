"""Create a cluster's machines, and save each one as soon as it exists."""

import threading
from collections.abc import Sequence
from contextlib import suppress
from queue import SimpleQueue

from provision.cluster.cluster import Cluster
from provision.cluster.connections.each_machine import (
    on_each_machine,
    raise_failures,
)
from provision.cluster.steps.caller import current, progress
from provision.errors import MachineError, ProvisionError, UsageError
from provision.located import dump_data
from provision.machines.driver import (
    CheckingDriver,
    ClusterSpec,
    Endpoint,
    MachineSpec,
    Problem,
)
from provision.machines.places import FACTS
from provision.machines.proxies import download_proxies, is_on_loopback
from provision.notices import Notice
from provision.runner.fact_cache import FactFiles


def drivers_view(cluster: Cluster) -> ClusterSpec:
    """Return the cluster's description for drivers, without creating its key and its ID."""
    store, options = cluster.store, cluster.driver_options
    identity = store.ensure_identity() if store.identity_file.exists() else "new"
    return ClusterSpec(
        store.name,
        store.directory,
        "",
        store.private_key,
        cluster.subnet,
        options,
        identity,
        cluster.declaration.shared_names,
        plain_names=frozenset(cluster.declaration.plain_names),
    )


def check_prepare(
    cluster: Cluster, specs: Sequence[MachineSpec], replaced: Sequence[str] = ()
) -> None:
    """Raise the UsageError of ``prepare`` now, if the driver can tell it in advance."""
    if isinstance(cluster.driver, CheckingDriver):
        cluster.driver.check_prepare(drivers_view(cluster), specs, replaced)


def prepare(cluster: Cluster, specs: Sequence[MachineSpec]) -> None:
    """Prepare the resources that machines share, such as their image and network.

    The new state is saved first, so that `down` can clean up after a killed run. If the driver
    fails, the previous state is restored.

    Raises:
        UsageError, MachineError: see ``Driver.prepare``.
    """
    previous_state = cluster.store.read()
    previous = Cluster.from_state(cluster.store, previous_state) if previous_state else None
    cluster.save()
    try:
        cluster.driver.prepare(cluster.spec, specs, current().output.progress)
    except ProvisionError as error:
        if previous is not None:
            previous.save()
            raise
        with suppress(MachineError):  # If the cleanup fails, `down` needs the state.
            if not isinstance(error, UsageError):  # A UsageError means that nothing was created.
                cluster.driver.cleanup(cluster.spec)
            cluster.store.forget_state()
            cluster.store.consul_disabled.unlink(missing_ok=True)
        raise
    cluster.subnet = cluster.driver.subnet(cluster.spec)


def create_missing(cluster: Cluster, specs: Sequence[MachineSpec]) -> list[str]:
    """Create or start the machines that are not running, in parallel, and return their names.

    Raises:
        MachineError: some machines could not be created. The others exist.
    """
    machines = cluster.driver.machines(cluster.spec)
    running_names = {m.name for m in machines if m.state == "running"}
    specs_by_name = {spec.name: spec for spec in specs}
    facts = FactFiles(cluster.store.directory / FACTS)
    for name in specs_by_name.keys() - {m.name for m in machines if m.state != "absent"}:
        facts.remove(name)  # They describe an earlier machine of that name.
    save_lock = threading.Lock()
    unsaved: SimpleQueue[tuple[str, Endpoint]] = SimpleQueue()

    def create(name: str) -> None:
        try:
            endpoint = cluster.driver.create(
                cluster.spec, specs_by_name[name], current().output.progress
            )
        except ProvisionError as error:
            if name in running_names and name in cluster.endpoints:
                # `machine restart` and `machine rm` find a machine only by its endpoint.
                if cluster.declaration.is_rehearsal:
                    error.hint = (
                        "if a playbook has locked this machine, run `provision machine rm --force "
                        f"{name}`, then the same command again; otherwise, {error.hint}"
                    )
                raise
            with save_lock:
                cluster.endpoints.pop(name, None)
                cluster.save()
            raise
        endpoint = cluster.with_login(name, endpoint)
        # Each save writes all machines, so those that are ready at the same time share one.
        if cluster.endpoints.get(name) != endpoint:
            unsaved.put((name, endpoint))
            with save_lock:
                if endpoints := [unsaved.get() for _ in range(unsaved.qsize())]:
                    cluster.endpoints.update(endpoints)
                    cluster.save()

    failures = on_each_machine(list(specs_by_name), create)
    cluster.save()  # The subnet may be new.
    _save_proxies(cluster)
    if failures and (problems := cluster.driver.check()):
        # The driver itself is broken, so report one error instead of one per machine.
        raise Problem.of(problems[0]).error(f"the driver '{cluster.driver.name}' stopped working")
    raise_failures(failures, "could not be created")
    return [spec.name for spec in specs if spec.name not in running_names]


def _save_proxies(cluster: Cluster) -> None:
    """Write this machine's proxies to the cluster's variables, for playbooks and Docker Engines.

    Without proxy variables in the environment, for example in a cron job, nothing changes.
    """
    proxies = download_proxies()
    if proxies is None:
        return
    if any(is_on_loopback(url) for name, url in proxies.items() if name != "no_proxy"):
        progress(
            "", Notice.warning("nodes use no proxy, because they cannot reach one on localhost")
        )
        proxies = {}
    path = cluster.store.secrets.with_name("proxies.yml")
    if proxies or path.exists():
        cluster.store.write_file(path, dump_data({"proxy_environment": proxies}))
