"""Create the container of a node, with as many privileges as the Engine can grant."""

import threading
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

lazy from docker.models.containers import Container
lazy from docker.types import NetworkingConfig

from provision.errors import MachineError
from provision.machines import capabilities
from provision.machines.docker import publishing
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.engine_host import MODULES, EngineHost
from provision.machines.docker.labels import INDEX, MACHINE, owner_labels
lazy from provision.machines.driver import Progress

if TYPE_CHECKING:
    from provision.machines.driver import ClusterSpec, MachineSpec

MIB = 1 << 20

# Volumes are outside the container's overlay file system, on which overlay2 would fail.
VOLUMES = {"docker": "/var/lib/docker", "containerd": "/var/lib/containerd"}

# Maps an Engine's ID to whether --privileged works, which is tested once per process.
_privileged_works: dict[str, bool] = {}
_privileged_lock = threading.Lock()


def volume_names(machine: str) -> list[str]:
    """Return the names of a machine's volumes, given the name of its container."""
    return [f"{machine}-{suffix}" for suffix in VOLUMES]


def labels(cluster: ClusterSpec, spec: MachineSpec) -> dict[str, str]:
    return {**owner_labels(cluster), MACHINE: spec.name, INDEX: str(spec.index)}


@dataclass(frozen=True, slots=True)
class NodePlan:
    """The settings of a node's container.

    Parameters:
        privileged: ``auto``, ``yes`` or ``no``.
        host: the machine on which the Engine runs.
        publish_at: address at which to publish the node's ports; None if they need no publishing.
        disk_limit: whether to limit the disk size to ``spec.disk``.
    """

    cluster: ClusterSpec
    spec: MachineSpec
    image: str
    network: str
    address: str
    privileged: str
    host: EngineHost
    publish_at: str | None
    disk_limit: bool

    @property
    def container_name(self) -> str:
        return self.cluster.instance_name(self.spec.name)


_IN_PROGRESS = ("is already in use by container", "volume is in use", "already in progress")


def is_in_progress(error: MachineError) -> bool:
    """Return whether the Engine is still processing the request of an earlier command.

    In that case, the container's name or volumes are in use, or the container is being removed.
    """
    return any(word in error.message for word in _IN_PROGRESS)


def start_new(engine: Engine, plan: NodePlan, progress: Progress) -> Container:
    """Create and start a node's container, privileged if possible.

    Raises:
        MachineError: the container cannot be started; it is removed again.
    """
    if plan.privileged == "yes":
        return _start(engine, plan, privileged=True)
    if plan.privileged == "no":
        return _start(engine, plan, privileged=False)
    engine_id = str(engine.info.get("ID", engine.url))
    with _privileged_lock:
        if engine_id not in _privileged_works:
            if not _can_be_privileged(plan.host):
                _privileged_works[engine_id] = False
            else:
                try:
                    container = _start(engine, plan, privileged=True)
                except MachineError as error:
                    if is_in_progress(error):
                        raise
                    progress(
                        plan.spec.name,
                        f"cannot be privileged ({error}); using capabilities instead",
                    )
                    container = _start(engine, plan, privileged=False)
                    _privileged_works[engine_id] = False
                    return container
                _privileged_works[engine_id] = True
                return container
    return _start(engine, plan, privileged=_privileged_works[engine_id])


def _can_be_privileged(host: EngineHost) -> bool:
    """Return False if the Engine lacks capabilities, to skip an attempt that would fail."""
    return host.bounding_mask is None or not capabilities.missing(host.bounding_mask)


def _start(engine: Engine, plan: NodePlan, *, privileged: bool) -> Container:
    """Create and start the container, on unused ports if it publishes ports."""
    if plan.publish_at is None:
        return _start_published(engine, plan, {}, privileged=privileged)
    last_error = MachineError("cannot publish the node's ports", host=plan.spec.name)
    for bindings in publishing.choices(plan.publish_at, plan.container_name):
        try:
            return _start_published(engine, plan, bindings, privileged=privileged)
        except MachineError as error:
            if not publishing.is_unusable(error):
                raise
            last_error = error
    raise last_error


def _start_published(
    engine: Engine, plan: NodePlan, bindings: publishing.Bindings, *, privileged: bool
) -> Container:
    name = plan.spec.name
    api = engine.client.api
    networking = NetworkingConfig()
    networking["EndpointsConfig"] = {
        plan.network: api.create_endpoint_config(ipv4_address=plan.address)
    }
    with docker_errors(f"create {name}", name):
        container = api.create_container(
            plan.image,
            name=plan.container_name,
            hostname=plan.spec.host_name or name,
            tty=True,  # provides /dev/console, so that systemd's messages are in the logs
            detach=True,
            stop_signal="SIGRTMIN+3",  # systemd shuts down on this signal
            environment={
                "container": "docker",
                "PROVISION_AUTHORIZED_KEY": plan.cluster.public_key,
                "PROVISION_NAMESERVERS": " ".join(plan.host.nameservers),
            },
            labels=labels(plan.cluster, plan.spec),
            ports=[tuple(port.split("/")) for port in bindings],
            host_config=host_config(engine, plan, bindings, privileged=privileged),
            networking_config=networking,
            use_config_proxy=False,  # keeps the proxy's password out of the configuration
        )
    try:
        with docker_errors(f"start {name}", name):
            api.start(container["Id"])
            return engine.client.containers.get(container["Id"])
    except BaseException:
        with docker_errors(f"remove {name}", name):
            api.remove_container(container["Id"], force=True, v=True)
        raise


def host_config(
    engine: Engine, plan: NodePlan, bindings: publishing.Bindings, *, privileged: bool
) -> dict[str, Any]:
    """Return the ``HostConfig`` of a node's container."""
    spec = plan.spec
    volumes = zip(volume_names(plan.container_name), VOLUMES.values(), strict=True)
    binds = [f"{volume}:{path}" for volume, path in volumes]
    if plan.host.modules:
        # Docker on the node loads modules such as ip_vs into the shared kernel.
        binds.append(f"{MODULES}:{MODULES}:ro")
    config: dict[str, Any] = engine.client.api.create_host_config(
        binds=binds,
        port_bindings=cast("dict[int | str, Any]", bindings),
        network_mode=plan.network,
        tmpfs={"/run": "exec", "/tmp": "exec"},
        security_opt=[
            f"seccomp={capabilities.seccomp_profile().read_text()}",
            "apparmor=unconfined",
        ],
        cgroupns="private",
        userns_mode="host",
        # Start the node again after a reboot, like a server.
        restart_policy={"Name": "unless-stopped"},
        mem_limit=spec.memory * MIB,
        memswap_limit=spec.memory * MIB,
        nano_cpus=round(spec.cpus * 1_000_000_000),
        privileged=privileged,
        cap_add=None if privileged else _capabilities(plan.host),
        device_cgroup_rules=None if privileged else ["a *:* rwm"],
        storage_opt={"size": f"{spec.disk}G"} if plan.disk_limit else None,
    )
    # Equivalent to --security-opt systempaths=unconfined, which the SDK does not support.
    config["MaskedPaths"] = []
    config["ReadonlyPaths"] = []
    return config


def _capabilities(host: EngineHost) -> list[str]:
    # If the Engine's capabilities are unknown, request all of them. It refuses those it lacks.
    return capabilities.names(-1 if host.bounding_mask is None else host.bounding_mask)
