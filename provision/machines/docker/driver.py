"""Run machines as system containers with systemd, sshd and their own Docker Engine."""

import contextlib
import dataclasses
import threading
from collections.abc import Callable, Mapping, Sequence

lazy from docker.errors import APIError, NotFound
lazy from docker.models.containers import Container
lazy from docker.models.networks import Network

from provision.errors import MachineError, UsageError, did_you_mean
from provision.machines import host_limits, subnets
from provision.machines.docker import boot as docker_boot
from provision.machines.docker import guests, limits, snapshots, volumes
from provision.machines.docker import network as docker_network
from provision.machines.docker.disk import ContainerDisk
from provision.machines.docker.engine import Engine, docker_errors, unusable_engine_error
from provision.machines.docker.engine_host import EngineHost, check_shape, disk_note
from provision.machines.docker.labels import CLUSTER, IDENTITY, INDEX, machine_name, require_owner
from provision.machines.docker.node import MIB, NodePlan, is_in_progress, start_new
from provision.machines.docker.node_image import SOURCES, NodeImages
from provision.machines.docker.publishing import is_routable, published_ports, publishing_note
from provision.machines.driver import (
    Capabilities,
    ClusterSpec,
    Endpoint,
    Machine,
    MachineSpec,
    MachineState,
    Progress,
    SavedDisks,
)
from provision.machines.releases import is_codename
from provision.notices import Notice
from provision.waiting import attempts

OPTIONS: Mapping[str, Sequence[str]] = {
    "image-source": SOURCES,
    "privileged": ("auto", "yes", "no"),
    "engine": (),
    "engine-certificates": (),
}
"""Maps each option to its valid values; empty if any value is allowed."""

# Seconds to wait for systemd to stop its services before the container is killed.
_STOP_TIMEOUT = 60

REQUEST_TIMEOUT = 30.0
"""Seconds to wait for the Engine to complete or cancel a request from a killed command."""


_STATES = {
    "running": (MachineState.RUNNING, ""),
    "exited": (MachineState.STOPPED, ""),
    "created": (MachineState.BROKEN, "was never started"),
    "paused": (MachineState.BROKEN, "paused"),
    "restarting": (MachineState.BROKEN, "restarts repeatedly"),
    "removing": (MachineState.BROKEN, "is being removed"),
    "dead": (MachineState.BROKEN, "was partly removed"),
}


class DockerDriver:
    """Manage nodes on a Docker Engine.

    Parameters:
        options: ``image-source`` (auto, registry, mmdebstrap), ``privileged`` (auto, yes, no),
            ``engine`` (in the format of DOCKER_HOST; default: the Engine of the docker command) and
            ``engine-certificates`` (folder with ca.pem, cert.pem and key.pem).

    Raises:
        UsageError: an option or its value is invalid.
    """

    name = "docker"
    capabilities = Capabilities(
        shares_kernel=True, uses_subnet=True, logins=("root", "provision"), uses_node_images=True
    )

    def __init__(self, options: Mapping[str, str] = {}) -> None:
        for key, value in options.items():
            if key not in OPTIONS:
                raise UsageError(
                    f"the docker driver has no option {key!r}",
                    hint=did_you_mean(key, OPTIONS) or f"use one of: {', '.join(OPTIONS)}",
                )
            if OPTIONS[key] and value not in OPTIONS[key]:
                raise UsageError(
                    f"invalid value {value!r} of the docker driver's option {key}",
                    hint=f"use one of: {', '.join(OPTIONS[key])}",
                )
        self._privileged = options.get("privileged", "auto")
        self._engine = Engine(options)
        self._images = NodeImages(self._engine, options.get("image-source", "auto"))
        self._host: EngineHost | None = None
        self._host_lock = threading.Lock()

    def check(self) -> list[str]:
        problem = self._engine.problem()
        return [] if problem is None else [problem]

    def check_prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], replaced: Sequence[str] = ()
    ) -> None:
        if problems := self.check():
            raise unusable_engine_error(problems[0])
        check_shape(self._engine.info, specs, cluster.plain_names)
        staying = {machine.name for machine in self.machines(cluster)}.difference(replaced)
        docker_network.check(self._engine, cluster, max((spec.index for spec in specs), default=1))
        for spec in specs:
            as_created = self._as_created(cluster, spec.name)  # refuses another owner's container
            volumes.check(self._engine, as_created, spec.name)
        for image in sorted({spec.image or "" for spec in specs if spec.name not in staying}):
            if image and not is_codename(image):
                self._images.require(image)
            self._images.require_bootable(image)

    def ignored_settings(self, specs: Sequence[MachineSpec]) -> list[str]:
        return [note] if (note := disk_note(self._engine.info, specs)) else []

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        self.check_prepare(cluster, specs)  # Other clusters may have taken names or the subnet.
        existing = {machine.name for machine in self.machines(cluster)}
        for message in self.ignored_settings(specs):
            progress("", Notice.note(message))
        # Existing machines do not need their image, which may have been removed or superseded.
        for image in sorted({spec.image or "" for spec in specs if spec.name not in existing}):
            self._images.ensure(image or None, progress)
        network = docker_network.ensure(self._engine, cluster, progress)
        if is_routable(network):
            if note := host_limits.raise_inotify():
                progress("", note)
        elif any(spec.name not in existing for spec in specs):
            progress("", Notice.note(publishing_note(self._engine.host)))

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        cluster = self._as_created(cluster, spec.name)
        network = docker_network.ensure(self._engine, cluster, progress)
        address = subnets.address(docker_network.subnet_of(network), spec.index)
        container = self._usable_container(cluster, spec.name, progress)
        if container is None:
            progress(spec.name, "creating")
            image = self._images.ensure(spec.image, progress)
            routable = is_routable(network)
            plan = NodePlan(
                cluster=cluster,
                spec=spec,
                image=image,
                network=str(network.name),
                address=address,
                privileged=self._privileged,
                host=self._engine_host(image, progress, routable=routable),
                publish_at=None if routable else self._engine.host,
                disk_limit=spec.disk is not None and disk_note(self._engine.info, [spec]) is None,
            )
            container = new_container(
                self._engine,
                plan,
                progress,
                lambda: self._usable_container(cluster, spec.name, progress),
            )
        else:
            self._resume(container, network, address)
        return self._wait_until_booted(cluster, network, container, progress)

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        containers = self._containers(cluster.name)
        for container in containers:
            require_owner("container", str(container.name), container.labels, cluster)
        return [_machine(container, self.name) for container in containers]

    def subnet(self, cluster: ClusterSpec) -> str | None:
        network = docker_network.find(self._engine, cluster)
        return str(docker_network.subnet_of(network)) if network is not None else None

    def endpoint(self, cluster: ClusterSpec, name: str) -> Endpoint:
        container = self._get(cluster, name)
        if container.status != "running":
            raise MachineError(
                f"{name} is {container.status}", host=name, hint="run `provision up` to start it"
            )
        script = ["sh", "-c", docker_boot.READ_LOGINS]
        logins = docker_boot.execute(self._engine, str(container.name), script)
        endpoint = self._endpoint(cluster, docker_network.require(self._engine, cluster), container)
        return docker_boot.parse_boot(logins).complete(endpoint)

    def start(self, cluster: ClusterSpec, name: str) -> Endpoint:
        container = self._get(cluster, name)
        network = docker_network.require(self._engine, cluster)
        self._resume(container, network, _address(network, container))
        return self._wait_until_booted(cluster, network, container, lambda _machine, _line: None)

    def stop(self, cluster: ClusterSpec, name: str, *, kill: bool = False) -> None:
        container = self._get(cluster, name)
        if container.status not in ("running", "restarting", "paused"):
            return
        with docker_errors(f"stop {name}", name):
            if kill:
                container.kill()
                container.wait()
            else:
                container.stop(timeout=_STOP_TIMEOUT)

    def check_resize(self, cluster: ClusterSpec, specs: Sequence[MachineSpec]) -> None:
        check_shape(self._engine.info, specs, cluster.plain_names)
        for spec in specs:
            if container := self._find(cluster, spec.name):
                limits.require_room(container, spec)

    def resize(self, cluster: ClusterSpec, spec: MachineSpec) -> None:
        container = self._get(cluster, spec.name)
        limits.require_room(container, spec)  # Tasks may have moved here since the check.
        limits.update(self._engine, container, spec)

    def destroy(self, cluster: ClusterSpec, name: str) -> None:
        cluster = self._as_created(cluster, name)

        def remove() -> None:
            container = self._find(cluster, name)
            if container is not None:
                self._remove(container)
            volumes.remove(self._engine, cluster, name)

        _after_earlier_requests(remove)

    def cleanup(self, cluster: ClusterSpec) -> None:
        remaining = {machine.name for machine in self.machines(cluster)}
        volumes.remove_orphans(self._engine, cluster, remaining)
        snapshots.remove_unused_images(self._engine, cluster)
        if not remaining:
            _after_earlier_requests(
                lambda: guests.remove(self._engine, cluster.workspace, cluster.name)
            )
            docker_network.remove(self._engine, cluster)

    def save_disks(self, cluster: ClusterSpec, names: Sequence[str], saved: SavedDisks) -> None:
        snapshots.save(self._engine, cluster, [self._get(cluster, name) for name in names], saved)

    def check_disks(self, cluster: ClusterSpec, names: Sequence[str], saved: SavedDisks) -> None:
        snapshots.check(self._engine, names, saved)

    def restore_disk(self, cluster: ClusterSpec, spec: MachineSpec, saved: SavedDisks) -> Endpoint:
        volumes.renew(self._engine, cluster, spec)
        snapshots.fill_volumes(self._engine, cluster, spec.name, saved)
        from_image = dataclasses.replace(spec, image=snapshots.image_of(saved, spec.name))
        endpoint = self.create(cluster, from_image, lambda _machine, _line: None)
        snapshots.finish_restore(self._engine, cluster, spec.name)
        return endpoint

    def remove_disks(self, cluster: ClusterSpec, saved: SavedDisks) -> None:
        snapshots.remove(self._engine, saved)
        snapshots.remove_unused_images(self._engine, cluster)

    def logs(self, cluster: ClusterSpec, name: str, lines: int = 20) -> str:
        return docker_boot.logs(self._engine, str(self._get(cluster, name).name), lines)

    def disk(self, cluster: ClusterSpec, name: str) -> ContainerDisk:
        """Return the files of a machine, which need not run."""
        return ContainerDisk(self._get(cluster, name))

    def refuses_root(self, name: str) -> bool:
        """Return whether the SSH server in a running container has root's login turned off."""
        return "permitrootlogin no\n" in docker_boot.execute(
            self._engine, name, ["/usr/sbin/sshd", "-T"]
        )

    def has_disk(self, cluster: ClusterSpec, name: str) -> bool:
        """Return whether a machine's Docker data exists, even without the machine."""
        return volumes.exist(self._engine, self._as_created(cluster, name), name)

    def discover(self, cluster: str) -> tuple[str, list[MachineSpec]]:
        """Return the ID and the machines of a cluster whose state is lost, in any workspace."""
        containers = self._containers(cluster)
        identity = containers[0].labels.get(IDENTITY, "") if containers else ""
        return identity, [_spec(container) for container in containers]

    def shared_names(self, cluster: str) -> frozenset[str]:
        """Return ``ClusterSpec.shared_names`` for a cluster whose state is lost."""
        names = {machine_name(container): container.name for container in self._containers(cluster)}
        return frozenset(name for name, instance in names.items() if instance != name)

    def _containers(self, cluster: str) -> list[Container]:
        """Return the containers with a cluster's label, ordered by index."""
        with docker_errors(f"list the machines of {cluster}"):
            containers = self._engine.client.containers.list(
                all=True, filters={"label": f"{CLUSTER}={cluster}"}, ignore_removed=True
            )
        return sorted(containers, key=lambda container: int(container.labels.get(INDEX, 0)))

    def _find(self, cluster: ClusterSpec, name: str) -> Container | None:
        """Return the machine's container or None. Raise an error if it is not this cluster's."""
        container = self._inspect(cluster, name)
        if not _is_machine(container, cluster, name):
            other = self._inspect(_with_other_name(cluster, name), name)
            container = other if _is_machine(other, cluster, name) else container
        if container is not None:
            require_owner("container", str(container.name), container.labels, cluster)
        return container

    def _as_created(self, cluster: ClusterSpec, name: str) -> ClusterSpec:
        """Return the cluster with the name that a machine's container has, if it exists."""
        container = self._find(cluster, name)
        if container is None or container.name == cluster.instance_name(name):
            return cluster
        return _with_other_name(cluster, name)

    def _inspect(self, cluster: ClusterSpec, name: str) -> Container | None:
        # The Engine also takes a name such as db1 for the start of one or several IDs.
        with docker_errors(f"look for {name}", name):
            try:
                container = self._engine.client.containers.get(cluster.instance_name(name))
            except NotFound:
                return None
            except APIError as error:
                if "multiple ids found" in str(error).lower():
                    return None
                raise
        return container if container.name == cluster.instance_name(name) else None

    def _usable_container(
        self, cluster: ClusterSpec, name: str, progress: Progress
    ) -> Container | None:
        """Return the machine's container or None. Delete a never-started or half-removed one."""
        container = self._find(cluster, name)
        if container is None or container.status not in ("created", "removing", "dead"):
            return container
        progress(name, f"an earlier run left it {container.status}; creating it again")
        self._remove(container)
        return None

    def _get(self, cluster: ClusterSpec, name: str) -> Container:
        container = self._find(cluster, name)
        if container is None:
            raise MachineError(
                f"{name} does not exist", host=name, hint="run `provision up` to create it"
            )
        return container

    def _resume(self, container: Container, network: Network, address: str) -> None:
        """Start an existing container and connect it to the cluster's current network."""
        name = machine_name(container)
        attachment = container.attrs["NetworkSettings"]["Networks"].get(network.name)
        configured_address = ((attachment or {}).get("IPAMConfig") or {}).get("IPv4Address")
        with docker_errors(f"start {name}", name):
            if container.status == "paused":
                container.unpause()
            # The network may have been recreated, or the container reconnected manually.
            if (
                not attachment
                or configured_address != address
                or attachment["NetworkID"] not in ("", network.id)
            ):
                if attachment:
                    self._engine.client.api.disconnect_container_from_network(
                        str(container.id), str(network.name), force=True
                    )
                network.connect(container, ipv4_address=address)
            if container.status == "exited":
                container.start()

    def _wait_until_booted(
        self, cluster: ClusterSpec, network: Network, container: Container, progress: Progress
    ) -> Endpoint:
        endpoint = self._endpoint(cluster, network, container)
        boot = docker_boot.wait(self._engine, container, endpoint, cluster.public_key)
        name, endpoint = machine_name(container), boot.complete(endpoint)
        if boot.failed:
            progress(name, Notice.warning(f"failed units: {', '.join(boot.failed)}"))
        port = "" if endpoint.port == 22 else f":{endpoint.port}"
        progress(name, f"answers SSH at {endpoint.address}{port}")
        return endpoint

    def _endpoint(self, cluster: ClusterSpec, network: Network, container: Container) -> Endpoint:
        """Return a node's endpoint without host keys."""
        address, published = _address(network, container), published_ports(container)
        return Endpoint(
            address=self._engine.host if published else address,
            user="root",
            port=published.get(22) or cluster.ssh_ports.get(machine_name(container), 22),
            key_file=cluster.private_key,
            cluster_address=address,
            published=published,
        )

    def _engine_host(self, image: str, progress: Progress, *, routable: bool) -> EngineHost:
        """Describe the Engine's host. Another machine than this one is inspected only once."""
        # Without /proc, only a container can read the capabilities of a local Engine.
        if routable and (local := EngineHost.local()).bounding_mask is not None:
            return local
        with self._host_lock:
            if self._host is None:
                self._host = EngineHost.remote(self._engine, image)
                if self._host.warning:
                    progress("", Notice.warning(self._host.warning))
            return self._host

    def _remove(self, container: Container) -> None:
        name = machine_name(container)
        # NotFound: another process has removed it.
        with docker_errors(f"remove {name}", name), contextlib.suppress(NotFound):
            container.remove(force=True, v=True)


def new_container(
    engine: Engine, plan: NodePlan, progress: Progress, clear: Callable[[], object]
) -> Container:
    """Create and start a node's container, with the volumes that its predecessor has left.

    If an earlier command was killed, the Engine may still be creating a container with the same
    name. Such a container appears only later, so this function waits for it and replaces it.

    Parameters:
        clear: removes a container with the node's name that was never started.

    Raises:
        MachineError: the Engine cannot create the container, or another machine has the name.
    """
    is_retry = False

    def create() -> Container:
        nonlocal is_retry
        if is_retry:
            clear()
        is_retry = True
        volumes.ensure(engine, plan.cluster, plan.spec)
        return _start_container(engine, plan, progress)

    return _after_earlier_requests(create)


def _after_earlier_requests[T](request: Callable[[], T]) -> T:
    """Retry a request while the Engine is still busy with a request from a killed command."""
    for elapsed in attempts(REQUEST_TIMEOUT, 0.2):
        try:
            return request()
        except MachineError as error:
            if not is_in_progress(error) or elapsed >= REQUEST_TIMEOUT:
                raise
    raise AssertionError("the last attempt returns or raises")


def _start_container(engine: Engine, plan: NodePlan, progress: Progress) -> Container:
    """Start a new container, without a disk limit if the Engine refuses it."""
    try:
        return start_new(engine, plan, progress)
    except MachineError as error:
        if not plan.disk_limit or "storage-opt" not in error.message:
            raise
        progress(plan.spec.name, Notice.note(f"the disk size is not enforced: {error}"))
        return start_new(engine, dataclasses.replace(plan, disk_limit=False), progress)


def _with_other_name(cluster: ClusterSpec, name: str) -> ClusterSpec:
    """Add or remove the prefix of a container's name. A lost state does not tell which is right."""
    return dataclasses.replace(cluster, shared_names=cluster.shared_names ^ {name})


def _is_machine(container: Container | None, cluster: ClusterSpec, name: str) -> bool:
    if container is None:
        return False
    return container.labels.get(CLUSTER) == cluster.name and machine_name(container) == name


def _address(network: Network, container: Container) -> str:
    return subnets.address(docker_network.subnet_of(network), int(container.labels[INDEX]))


def _spec(container: Container) -> MachineSpec:
    machine, config = _machine(container, DockerDriver.name), container.attrs["Config"]
    return MachineSpec(
        machine.name,
        machine.index,
        machine.cpus or 2,
        machine.memory or 2048,
        image=container.labels.get(snapshots.FIRST_IMAGE, config["Image"]),
        host_name="" if config["Hostname"] == machine.name else config["Hostname"],
    )


def _machine(container: Container, driver: str) -> Machine:
    state, detail = _STATES.get(container.status, (MachineState.BROKEN, container.status))
    config, container_state = container.attrs["HostConfig"], container.attrs["State"]
    if state is MachineState.STOPPED and container_state.get("OOMKilled"):
        detail = "killed: out of memory"
    return Machine(
        name=machine_name(container),
        index=int(container.labels.get(INDEX, 0)),
        state=state,
        driver=driver,
        cpus=config["NanoCpus"] / 1_000_000_000 or None,
        memory=config["Memory"] // MIB or None,
        detail=detail,
    )
