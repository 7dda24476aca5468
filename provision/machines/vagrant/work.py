"""Run Vagrant for one machine, with the locks that it needs."""

import contextlib
import os
import re
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from provision.errors import MachineError
from provision.machines.driver import ClusterSpec, Progress
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from provision.machines.vagrant import leftovers
from provision.machines.vagrant.shape import ShapeFolder
from provision.notices import Notice
lazy from provision.machines.vagrant.command import Command

# After this line Vagrant only waits for the machine, so the next one can be created.
_WAITING_LINE = re.compile(r"Waiting for (?:domain|machine|the machine)")
_HOST_KEY = re.compile(r"provision-host-key (\S+ \S+)")
_WARNING = re.compile(r"provision-warning (.*)")
_STEP = re.compile(r"==> [^:]+: (.*)")

# Seconds that Vagrant has to unpack a box.
_BOX_TIMEOUT = 3600

# Users may set these variables for their own Vagrant runs. They must not affect the driver.
_REMOVED_VARIABLES = (
    "VAGRANT_CWD",
    "VAGRANT_VAGRANTFILE",
    "VAGRANT_DOTFILE_PATH",
    "PROVISION_SHAPE",
)


def vagrant(
    folder: ShapeFolder,
    timeout: float,
    name: str = "vagrant",
    locks: Sequence[int] = (),
) -> Command:
    """Return a command object for ``vagrant`` in a cluster's folder.

    Parameters:
        timeout: timeout in seconds for commands that change something.
        name: name of the log file for Vagrant's output.
        locks: see ``vagrant.command.Command``.
    """
    command = _command(folder.path, timeout, folder.log(name), locks)
    if shape := folder.read():
        # Vagrant also needs a provider for machines that do not exist, and would choose any.
        command.env["VAGRANT_DEFAULT_PROVIDER"] = shape["provider"]
    return command


@contextlib.contextmanager
def vagrant_without_machines(provider: str) -> Iterator[Command]:
    """Yield a command object for Vagrant's boxes and providers, which belong to no cluster."""
    with tempfile.TemporaryDirectory(prefix="provision-vagrant-") as name:
        folder = Path(name)
        # Without a Vagrantfile, Vagrant would run one from a parent folder.
        (folder / "Vagrantfile").write_text('Vagrant.configure("2") { |config| }\n')
        command = _command(folder, _BOX_TIMEOUT, folder / "log")
        command.env["VAGRANT_DEFAULT_PROVIDER"] = provider
        yield command


def _command(root: Path, timeout: float, log: Path, locks: Sequence[int] = ()) -> Command:
    # Before version 2.4, Vagrant resizes VirtualBox's disks only with this feature.
    features = [*filter(None, [os.environ.get("VAGRANT_EXPERIMENTAL")]), "disks"]
    environment = {
        **os.environ,
        "VAGRANT_EXPERIMENTAL": ",".join(features),
        "VAGRANT_CHECKPOINT_DISABLE": "1",
        "VAGRANT_NO_COLOR": "1",
        "LC_ALL": "C.UTF-8",
    }
    for variable in _REMOVED_VARIABLES:
        environment.pop(variable, None)
    return Command(root, environment, timeout, log, locks)


@contextlib.contextmanager
def machine_lock(folder: ShapeFolder, name: str, progress: Progress) -> Iterator[int]:
    """Lock a machine, and wait for a Vagrant process that an earlier run left behind.

    Vagrant inherits this lock, so it keeps the lock and continues if provision is killed.

    Yields:
        The lock's file descriptor, which Vagrant has to inherit.
    """
    message = "waiting for the Vagrant process of an earlier run"
    with file_lock(folder.lock(name), lambda _pid: progress(name, message)) as lock:
        yield lock


@contextlib.contextmanager
def creation_lock(name: str, progress: Progress) -> Iterator[int]:
    """Wait until no other Vagrant on this host creates or removes a machine.

    Yields:
        The lock's file descriptor, which Vagrant has to inherit.
    """
    path = cache_directory() / "vagrant-up.lock"
    with file_lock(path, lambda _pid: progress(name, "waiting for another machine")) as lock:
        yield lock


def bring_up(
    cluster: ClusterSpec, name: str, provider: str, timeout: float, progress: Progress, *, new: bool
) -> None:
    """Create or start a machine with Vagrant. Machines are created one by one and boot in parallel.

    If two Vagrant processes created machines at the same time, both would copy the same box and
    define the same networks.

    Parameters:
        timeout: timeout in seconds.
        new: whether to configure a new machine and pin its host keys.

    Raises:
        MachineError: the machine does not start; the hint contains its last console lines.
    """
    folder = ShapeFolder(cluster)
    # Otherwise libvirt's log daemon creates the file, and the user cannot read it.
    folder.console(name).touch()
    keys: list[str] = []
    with machine_lock(folder, name, progress) as lock, contextlib.ExitStack() as creation:
        locks = (lock, creation.enter_context(creation_lock(name, progress)))
        if new and provider == "virtualbox":
            # By the end of this import, that of a killed run has finished too.
            creation.callback(leftovers.remove_imports)
        lines: Iterator[str] = vagrant(folder, timeout, name, locks).up(
            vm_name=folder.instance_name(name),
            provider=provider,
            provision=True if new else None,
            stream_output=True,
        )
        try:
            for line in lines:
                if _WAITING_LINE.search(line):
                    creation.close()
                if key := _HOST_KEY.search(line):
                    keys.append(key[1])
                elif warning := _WARNING.search(line):
                    progress(name, Notice.warning(warning[1]))
                elif step := _STEP.match(line):
                    progress(name, step[1])
        except MachineError as error:
            raise _with_console(folder, name, error) from error
    if new:
        if not keys:
            raise MachineError(
                f"{name} is running, but did not report its host keys",
                host=name,
                hint=f"run `provision up` again; Vagrant's output is in {folder.log(name)}",
            )
        folder.pin(name, keys)


def _with_console(folder: ShapeFolder, name: str, error: MachineError) -> MachineError:
    """Add the machine's last console output to an error."""
    parts = [error.hint] if error.hint else []
    if output := folder.last_output(name, lines=8):
        parts.append(f"last lines of its console:\n{output}")
    parts.append(f"Vagrant's complete output: {folder.log(name)}")
    return MachineError(error.message, host=name, hint="\n".join(parts))
