"""Run machines as VMs through Vagrant, with VirtualBox, libvirt or Vagrant's docker provider."""

import contextlib
import platform
import shutil
import threading
from collections.abc import Mapping, Sequence
from typing import Any

from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines import subnets
from provision.machines.driver import (
    INCOMPLETE,
    Capabilities,
    ClusterSpec,
    Endpoint,
    Machine,
    MachineSpec,
    MachineState,
    Problem,
    Progress,
    SavedDisks,
)
from provision.machines.ssh_greeting import NEW_MACHINE_TIMEOUT, ssh_problem
from provision.machines.vagrant import (
    boxes,
    cloud_box,
    leftovers,
    networks,
    sizes,
    snapshots,
    survivors,
)
from provision.machines.vagrant import image as vagrant_image
from provision.machines.vagrant import provider as vagrant_provider
from provision.machines.vagrant.options import (
    Options,
    choose_provider,
    docker_part,
    first_shape,
    obstacle,
    refuse_other_hypervisor,
)
from provision.machines.vagrant.shape import ShapeFolder, instance_of, machine_entry, spec_of
from provision.machines.vagrant.work import bring_up, creation_lock, machine_lock, vagrant
from provision.notices import Notice
lazy from provision.machines.vagrant.command import Command, ssh_config

_STATES = {
    "running": MachineState.RUNNING,
    "poweroff": MachineState.STOPPED,
    "shutoff": MachineState.STOPPED,
    "stopped": MachineState.STOPPED,
    "saved": MachineState.STOPPED,
    "aborted": MachineState.STOPPED,
}

# Additional seconds to download a box and to copy it to the hypervisor.
_CREATION_TIME = 3600

# Seconds to wait for a login on an emulated machine.
_EMULATED_LOGIN_TIMEOUT = 90

# Seconds to wait until a booted machine answers at its fixed address.
_SSH_TIMEOUT = 60


class VagrantDriver:
    """Manage VMs on this host.

    Parameters:
        options: see ``options.Options``.

    Raises:
        UsageError: an option or its value is invalid.
    """

    name = "vagrant"
    capabilities = Capabilities(uses_subnet=True, logins=("root", "vagrant", "provision"))
    resize_needs_restart = True

    def __init__(self, options: Mapping[str, str] = {}) -> None:
        self._options = Options.parse(options)
        self._timeout = self._options.boot_timeout + _CREATION_TIME
        self._shape_lock = threading.Lock()

    def check(self) -> list[str]:
        if self._options.provider != "auto":
            return [*vagrant_provider.problems(self._options.provider)]
        problems = []
        for provider in ("virtualbox", "libvirt"):
            if not (provider_problems := vagrant_provider.problems(provider)):
                return []
            problems += provider_problems
        first, *others = problems if shutil.which("vagrant") else problems[:1]
        reason = f"no Vagrant provider works on this machine: {first.reason}"
        return [Problem(reason, "; ".join([first.fix, *others]))]

    def obstacles(self, specs: Sequence[MachineSpec], subnet: str | None = None) -> list[str]:
        """Return the problems of ``check``, or else those that would stop new machines later.

        Each problem has its solution. Without machines, one with the default image is assumed.
        """
        if problems := self.check():
            return problems
        problem = obstacle(choose_provider(self._options, specs, subnet)[0], specs, subnet)
        return [problem] if problem else []

    def check_prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], replaced: Sequence[str] = ()
    ) -> None:
        sizes.check(specs)
        folder = ShapeFolder(cluster)
        shape = folder.read()
        if shape and "public_key" not in shape:  # ``prepare`` discards this killed run's subnets.
            return
        shape = shape or first_shape(cluster, self._options, lambda _machine, _line: None, specs)
        self._refuse_conflicts(folder, shape, specs)
        new = [spec for spec in specs if spec.name in replaced or not folder.host_keys(spec.name)]
        if shape["provider"] != "docker":
            for image in dict.fromkeys(spec.image for spec in new):
                boxes.require_usable(vagrant_image.parse(image), shape["provider"])

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        if problems := self.check():
            raise Problem.of(problems[0]).error("Vagrant cannot be used")
        sizes.check(specs)
        folder = ShapeFolder(cluster)
        is_new = "public_key" not in (folder.read() or {})
        if is_new:  # a killed run may have reserved subnets for other options
            folder.remove()
        try:
            self._prepare(cluster, specs, progress)
        except ProvisionError:
            if is_new:
                folder.remove()
            raise

    def _prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        folder = ShapeFolder(cluster)
        with self._shape_lock:
            shape = folder.read() or self._reserve_networks(cluster, specs, progress)
            self._refuse_conflicts(folder, shape, specs)  # before a download
            entries = {entry["name"]: entry for entry in shape["machines"]}
            box_names: dict[str | None, str] = {}
            for spec in specs:
                survivors.reattach(folder, shape["provider"], spec.name)
                entry, size = entries.get(spec.name), {}
                if (
                    entry
                    and folder.host_keys(spec.name)
                    and self._exists(cluster, shape, spec.name)
                ):
                    source = entry["box"], entry["box_url"]  # its image may be gone by now
                    size = {key: entry[key] for key in ("cpus", "memory")}  # until it is resized
                else:
                    if spec.image not in box_names:
                        box_names[spec.image] = _prepare_box(spec, shape["provider"], progress)
                    source = box_names[spec.image], None
                console, instance = folder.console(spec.name), folder.instance_name(spec.name)
                entry = machine_entry(spec, shape["subnet"], console, source, instance)
                entries[spec.name] = entry | size
            shape["boot_timeout"] = self._options.boot_timeout
            shape["machines"] = sorted(entries.values(), key=lambda entry: int(entry["index"]))
            shape["public_key"] = cluster.public_key
            shape["private_key"] = str(cluster.private_key.absolute())
            if shape["provider"] == "docker":
                shape["docker"] = docker_part(specs, progress)
            folder.write(shape)

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        folder = ShapeFolder(cluster)
        shape = self._require_shape(cluster, spec.name)
        exists = self._exists(cluster, shape, spec.name)
        if not exists or not folder.host_keys(spec.name):
            if exists:
                # Vagrant configures the network and the host name only when it creates a machine.
                progress(spec.name, "an earlier run left it incomplete; creating it again")
                with creation_lock(spec.name, progress):  # Vagrant may also remove shared networks
                    self._remove(cluster, shape, spec.name, progress)
            self._up(cluster, spec.name, progress, new=True)
        elif self._state(cluster, spec.name) is not MachineState.RUNNING:
            self._up(cluster, spec.name, progress)
        survivors.remember(folder, shape["provider"], spec.name)
        return self._reachable_endpoint(cluster, shape, spec.name, progress)

    def discard_failed_attempt(self, cluster: ClusterSpec, names: Sequence[str]) -> None:
        for name in names:
            self.destroy(cluster, name)
        self.cleanup(cluster)

    def has_disk(self, cluster: ClusterSpec, name: str) -> bool:
        """Return whether a machine's disk exists, even without the machine."""
        folder = ShapeFolder(cluster)
        return survivors.has_disk(folder, (folder.read() or {}).get("provider", ""), name)

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        folder = ShapeFolder(cluster)
        shape = folder.read()
        if shape is None or not shape["machines"]:
            return []
        states = {status.name: status.state for status in self._vagrant(cluster).status()}
        machines = []
        for entry in shape["machines"]:
            vagrant_state = states.get(instance_of(entry)) or "unknown"
            state = _STATES.get(vagrant_state, MachineState.BROKEN)
            detail = "" if vagrant_state in _STATES else f"Vagrant's state is {vagrant_state}"
            if vagrant_state == "not_created":
                # The hypervisor may have a machine that Vagrant no longer knows.
                if not vagrant_provider.exists(shape["provider"], instance_of(entry)):
                    continue
                detail = "Vagrant no longer knows it"
            if not folder.host_keys(entry["name"]):
                state, detail = MachineState.BROKEN, INCOMPLETE
            machines.append(
                Machine(
                    name=entry["name"],
                    index=entry["index"],
                    state=state,
                    driver=self.name,
                    cpus=entry["cpus"],
                    memory=entry["memory"],
                    detail=detail,
                )
            )
        return machines

    def discover(self, cluster: ClusterSpec) -> tuple[list[MachineSpec], frozenset[str]]:
        """Return the machines and the ``shared_names`` of a cluster whose state is lost."""
        shape = ShapeFolder(cluster).read() or {"machines": []}
        existing = {machine.name for machine in self.machines(cluster)}
        entries = [entry for entry in shape["machines"] if entry["name"] in existing]
        shared = [entry["name"] for entry in entries if instance_of(entry) != entry["name"]]
        return [spec_of(entry) for entry in entries], frozenset(shared)

    def subnet(self, cluster: ClusterSpec) -> str | None:
        shape = ShapeFolder(cluster).read()
        return str(shape["subnet"]) if shape else None

    def endpoint(self, cluster: ClusterSpec, name: str) -> Endpoint:
        shape = self._require_shape(cluster, name)
        return self._reachable_endpoint(cluster, shape, name, lambda _machine, _line: None)

    def start(self, cluster: ClusterSpec, name: str) -> Endpoint:
        shape = self._require_shape(cluster, name)
        quiet: Progress = lambda _machine, _line: None  # noqa: E731
        survivors.reattach(ShapeFolder(cluster), shape["provider"], name)
        if self._state(cluster, name) is not MachineState.RUNNING:
            if not ShapeFolder(cluster).host_keys(name):
                raise MachineError(
                    f"{name} is incomplete", host=name, hint="run `provision up` to create it again"
                )
            self._up(cluster, name, quiet)
        return self._reachable_endpoint(cluster, shape, name, quiet)

    def stop(self, cluster: ClusterSpec, name: str, *, kill: bool = False) -> None:
        self._require_shape(cluster, name)
        if self._state(cluster, name) is MachineState.RUNNING:
            instance = ShapeFolder(cluster).instance_name(name)
            self._vagrant(cluster, name).halt(vm_name=instance, force=kill)

    def check_resize(self, cluster: ClusterSpec, specs: Sequence[MachineSpec]) -> None:
        sizes.check(specs)
        names = {ShapeFolder(cluster).instance_name(spec.name): spec.name for spec in specs}
        for status in self._vagrant(cluster).status():
            if status.name in names:
                sizes.refuse_suspended(names[status.name], status.state)

    def resize(self, cluster: ClusterSpec, spec: MachineSpec) -> None:
        with self._shape_lock:
            sizes.change(ShapeFolder(cluster), self._require_shape(cluster, spec.name), spec)

    def destroy(self, cluster: ClusterSpec, name: str) -> None:
        folder = ShapeFolder(cluster)
        shape = folder.read()
        if shape is None or name not in [entry["name"] for entry in shape["machines"]]:
            return
        with contextlib.suppress(MachineError):  # Only a registered machine takes its disk along.
            survivors.reattach(folder, shape["provider"], name)
        self._remove(cluster, shape, name, lambda _machine, _line: None)
        with self._shape_lock:
            folder.forget(name)

    def cleanup(self, cluster: ClusterSpec) -> None:
        folder = ShapeFolder(cluster)
        shape = folder.read()
        if shape is None or shape["machines"]:
            return
        if shape["provider"] == "virtualbox":
            with creation_lock("", lambda _machine, _line: None):
                leftovers.remove_imports()
        host_address = str(subnets.parse(shape["subnet"])[1])
        vagrant_provider.remove_networks(
            shape["provider"], cluster, shape.get("interfaces_before", ()), host_address
        )
        folder.remove()

    def save_disks(self, cluster: ClusterSpec, names: Sequence[str], saved: SavedDisks) -> None:
        shape = self._require_shape(cluster, names[0])
        snapshots.save(
            ShapeFolder(cluster), shape, names, saved.folder, lambda n: self.start(cluster, n)
        )

    def check_disks(self, cluster: ClusterSpec, names: Sequence[str], saved: SavedDisks) -> None:
        snapshots.check(names, saved.folder)

    def restore_disk(self, cluster: ClusterSpec, spec: MachineSpec, saved: SavedDisks) -> Endpoint:
        folder = ShapeFolder(cluster)
        with self._shape_lock:  # From here on, ``destroy`` finds what an interruption leaves.
            snapshots.add_settings(folder, spec.name, saved.folder)
        provider = self._require_shape(cluster, spec.name)["provider"]
        with creation_lock(spec.name, lambda _machine, _line: None):
            snapshots.restore(folder, provider, spec.name, saved.folder)
        return self.start(cluster, spec.name)

    def remove_disks(self, cluster: ClusterSpec, saved: SavedDisks) -> None:
        snapshots.unregister(saved.folder)

    def logs(self, cluster: ClusterSpec, name: str, lines: int = 20) -> str:
        return ShapeFolder(cluster).last_output(name, lines)

    def _reserve_networks(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> dict[str, Any]:
        """Write and return the settings of a new cluster, so that others avoid its subnets."""
        folder = ShapeFolder(cluster)
        with networks.reservation(folder.shape_file):
            shape = first_shape(cluster, self._options, progress, specs)
            folder.write(shape)
        return shape

    def _refuse_conflicts(
        self, folder: ShapeFolder, shape: Mapping[str, Any], specs: Sequence[MachineSpec]
    ) -> None:
        """Raise UsageError unless the machines fit the cluster's hypervisor and subnet."""
        refuse_other_hypervisor(shape, self._options)
        provider, known = shape["provider"], {entry["name"] for entry in shape["machines"]}
        if provider == "libvirt":
            _refuse_same_disk_names(known | {spec.name for spec in specs})
        for spec in specs:
            instance = folder.instance_name(spec.name)
            if spec.name not in known and vagrant_provider.exists(provider, instance):
                raise UsageError(
                    f"{provider} already has a machine or disk {instance} that provision did not "
                    "create",
                    hint="use another name with --cluster, or remove it",
                )
            subnets.address(subnets.parse(shape["subnet"]), spec.index)

    def _require_shape(self, cluster: ClusterSpec, name: str) -> dict[str, Any]:
        shape = ShapeFolder(cluster).read()
        if shape is None or name not in [entry["name"] for entry in shape["machines"]]:
            raise MachineError(
                f"{name} does not exist", host=name, hint="run `provision up` to create it"
            )
        return shape

    def _state(self, cluster: ClusterSpec, name: str) -> MachineState:
        instance = ShapeFolder(cluster).instance_name(name)
        for status in self._vagrant(cluster).status(vm_name=instance):
            if status.name == instance and status.state != "not_created":
                return _STATES.get(status.state, MachineState.BROKEN)
        return MachineState.ABSENT

    def _exists(self, cluster: ClusterSpec, shape: Mapping[str, Any], name: str) -> bool:
        """Return whether a machine exists in Vagrant or in the hypervisor."""
        return (
            vagrant_provider.exists(shape["provider"], ShapeFolder(cluster).instance_name(name))
            or self._state(cluster, name) is not MachineState.ABSENT
        )

    def _remove(
        self, cluster: ClusterSpec, shape: Mapping[str, Any], name: str, progress: Progress
    ) -> None:
        failure: MachineError | None = None
        folder = ShapeFolder(cluster)
        instance = folder.instance_name(name)
        with machine_lock(folder, name, progress) as lock, contextlib.ExitStack() as cleanup:
            if shape["provider"] == "virtualbox" and not folder.host_keys(name):
                cleanup.enter_context(leftovers.removing_disk_copies(instance, progress))
            try:
                self._vagrant(cluster, name, lock).destroy(vm_name=instance)
            except MachineError as error:
                failure = error
            vagrant_provider.remove_machine(shape["provider"], cluster, instance)
            if vagrant_provider.exists(shape["provider"], instance):
                raise failure or MachineError(
                    f"{instance} still exists and was not created by provision",
                    host=name,
                    hint=f"remove it with the tools of {shape['provider']}",
                )

    def _up(
        self, cluster: ClusterSpec, name: str, progress: Progress, *, new: bool = False
    ) -> None:
        with self._shape_lock:
            shape = self._require_shape(cluster, name)
            entry = next(entry for entry in shape["machines"] if entry["name"] == name)
            port = None if new else cluster.ssh_ports.get(name)
            if entry.get("ssh_port") != port:  # Vagrant waits until it can log in.
                entry["ssh_port"] = port
                ShapeFolder(cluster).write(shape)
        bring_up(cluster, name, shape["provider"], self._timeout, progress, new=new)

    def _reachable_endpoint(
        self, cluster: ClusterSpec, shape: Mapping[str, Any], name: str, progress: Progress
    ) -> Endpoint:
        """Return an endpoint at the machine's fixed address, or else at the one Vagrant reports.

        Vagrant's address is the fallback, because it can be a DHCP lease or a forwarded port.
        """
        fixed_address = next(
            entry["address"] for entry in shape["machines"] if entry["name"] == name
        )
        address, port = str(fixed_address), cluster.ssh_ports.get(name, 22)
        if port != 22 and ssh_problem(address, port) and not ssh_problem(address, 22):
            port = 22  # The machine is new, or `up` was interrupted before it moved sshd.
        if ssh_problem(address, port, retry_for=_SSH_TIMEOUT, greeting_timeout=NEW_MACHINE_TIMEOUT):
            options = ssh_config(self._vagrant(cluster), ShapeFolder(cluster).instance_name(name))
            address, port = options["hostname"], int(options["port"])
            if ssh_problem(
                address, port, retry_for=_SSH_TIMEOUT, greeting_timeout=NEW_MACHINE_TIMEOUT
            ):
                raise MachineError(
                    f"{name} answers SSH neither at {fixed_address}:22 nor at {address}:{port}",
                    host=name,
                    hint=f"run `provision machine restart {name}`; last lines of its console:\n"
                    f"{self.logs(cluster, name)}",
                )
            if platform.system() == "Darwin":
                progress(
                    name,
                    Notice.warning(
                        f"this machine cannot reach {fixed_address}; allow your terminal in "
                        "System Settings, Privacy & Security, Local Network"
                    ),
                )
        progress(name, f"answers SSH at {address}" + (f":{port}" if port != 22 else ""))
        is_emulated = shape.get("libvirt", {}).get("driver") == "qemu"
        default_timeout = _EMULATED_LOGIN_TIMEOUT if is_emulated else 10
        return Endpoint(
            address=address,
            user="root",
            port=port,
            key_file=cluster.private_key,
            cluster_address=str(fixed_address),
            host_keys=ShapeFolder(cluster).host_keys(name),
            connect_timeout=self._options.login_timeout or default_timeout,
        )

    def _vagrant(self, cluster: ClusterSpec, name: str = "vagrant", lock: int = -1) -> Command:
        locks = (lock,) if lock >= 0 else ()
        return vagrant(ShapeFolder(cluster), self._timeout, name, locks)


def _refuse_same_disk_names(names: set[str]) -> None:
    """Raise UsageError if a machine's disk would have the name of another's second disk."""
    for name in sorted(names):
        if f"{name}_1" in names:
            raise UsageError(
                f"libvirt cannot have both {name} and {name}_1, because Vagrant would give two of "
                "their disks the same name",
                hint="rename one of them, or use --driver docker",
            )


def _prepare_box(spec: MachineSpec, provider: str, progress: Progress) -> str:
    """Return the name of a new machine's box, which Vagrant has or can download."""
    if provider == "docker":
        return ""
    image = vagrant_image.parse(spec.image)
    name = boxes.ensure(image, provider, progress)
    is_cloud_box = image.kind == "cloud" and name == image.box
    if provider == "virtualbox" and is_cloud_box and spec.disk and spec.disk < cloud_box.DISK:
        progress(
            "",
            Notice.warning(
                f"disks have {cloud_box.DISK} GiB instead of {spec.disk}, because VirtualBox "
                "cannot shrink them; only used space takes up room on this machine"
            ),
        )
    return name
