"""Deploy a stack with a new volume while another command runs. Neither may harm the other."""

import json
import secrets
import signal
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from provision.agent.cluster.swarm_lock import PREFIX
from provision.verify.checks.swarm import SERVICES
from provision.verify.checks.workload import IMAGE
from provision.waiting import attempts
from tests.soak.cluster import TIMEOUT, RunningCommand, SoakCluster, SoakFailure, wait_until
from tests.soak.model import IMPORTED, Operation, State
from tests.soak.shop import BACKUPS

_WAITING = "which has the lock"

_COMPOSE = {
    "services": {
        "db": {
            "image": IMAGE,
            "command": ["sh", "-c", "echo kept > /data/row; exec sleep 86400"],
            "volumes": ["data:/data"],
            "networks": [SERVICES],
            "stop_grace_period": "1s",
            "deploy": {"endpoint_mode": "dnsrr"},
        }
    },
    "volumes": {"data": {}},
    "networks": {SERVICES: {"external": True}},
}


@dataclass(frozen=True, slots=True)
class _Overlap:
    """The commands of one operation.

    Parameters:
        workspace: the one that deploys, or None for the cluster's home.
        cleanup: checks and removes the stacks, and ends the commands that a failure has left.
    """

    soak: SoakCluster
    workspace: Path | None
    cleanup: ExitStack

    def start(self, *arguments: str, workspace: Path | None = None) -> RunningCommand:
        running = self.soak.start(*arguments, workspace=workspace)
        self.cleanup.callback(running.process.kill)
        return running

    def deploy(self, *, at_home: bool = False) -> RunningCommand:
        name = self.cleanup.enter_context(_new_stack(self.soak))
        workspace = None if at_home else self.workspace
        return self.start("deploy", "stack", "-c", "guest.yml", name, workspace=workspace)

    def lock(self) -> str:
        """Return the ID of the cluster's lock, or "" if it is free."""
        for _ in attempts(TIMEOUT, 1):
            with suppress(SoakFailure):  # A restart causes an election.
                return self.soak.on(1, f"docker config ls -q -f name={PREFIX}cluster").strip()
        raise SoakFailure("the swarm does not list its locks")

    def start_holder(self, *arguments: str) -> tuple[RunningCommand, str]:
        """Start a command, and return it with its lock as soon as it has one."""
        abandoned, holder = self.lock(), self.start(*arguments)
        for _ in attempts(TIMEOUT):
            if (lock := self.lock()) not in ("", abandoned):
                return holder, lock
            if holder.process.poll() is not None:
                self.soak.succeed(holder)
                break
        raise SoakFailure(f"`{' '.join(arguments)}` did not lock the cluster")

    def deploy_behind(self, *arguments: str) -> None:
        holder, lock = self.start_holder(*arguments)
        self.soak.succeed(self.deploy())
        if self.lock() == lock:
            raise SoakFailure(f"a deployment ran while `{' '.join(arguments)}` had the lock")
        self.soak.succeed(holder)

    def deploy_twice(self) -> None:
        self.soak.succeed(self.deploy())  # It removes any lock that a killed command has left.
        for deployment in (self.deploy(), self.deploy(at_home=True)):
            if _WAITING in self.soak.succeed(deployment):
                raise SoakFailure("a deployment waited for that of another stack")

    def outlive_holder(self, *, is_killed: bool) -> None:
        """Let the holder die. A frozen one looks like that of a lost machine: its lock expires."""
        arguments = ("machine", "provision", self.soak.machine(2))
        holder, _ = self.start_holder(*arguments)
        holder.process.send_signal(signal.SIGSTOP)
        deployment = self.deploy()
        wait_until(
            lambda: _WAITING in deployment.printed(), "the deployment names the lock's holder"
        )
        if not is_killed:
            wait_until(lambda: deployment.process.poll() is not None, "the lock expires")
        holder.process.kill()
        self.soak.finish(holder, "SIGKILL")
        self.soak.succeed(deployment)
        self.soak.run(*arguments)

    def race(self, removal: Sequence[str]) -> None:
        """Deploy while a removal plans. It has to refuse if its node gets the volume."""
        running = self.start(*removal)
        self.soak.succeed(self.deploy())
        code, output = self.soak.finish(running)
        if code and not (code == 2 and "volume guest" in output):
            raise SoakFailure(f"{' '.join(removal)}: exit code {code}\n{output}")
        self.cleanup.close()
        self.soak.run(*removal)


def overlap(soak: SoakCluster, operation: Operation, state: State) -> None:
    """Run an operation of the kinds that begin with "overlap". Raises SoakFailure."""
    (soak.folder / "guest.yml").write_text(json.dumps(_COMPOSE))
    subject = operation.subject.removesuffix(IMPORTED)
    removal = ("up", "--yes", "--nodes", str(state.nodes))
    with ExitStack() as cleanup:
        workspace = None if subject == operation.subject else cleanup.enter_context(_imported(soak))
        commands = _Overlap(soak, workspace, cleanup)
        match subject:
            case "backup":
                commands.deploy_behind("cluster", "backup", *BACKUPS)
            case "machine":
                commands.deploy_behind("machine", "restart", soak.machine(operation.node))
            case "deployment":
                commands.deploy_twice()
            case "killed holder" | "frozen holder":
                commands.outlive_holder(is_killed=subject == "killed holder")
            case "locked" if len(soak.open().nodes) > state.nodes:
                commands.deploy_behind(*removal)
            case "locked" | "planning":  # A repeated removal has no work, and may need no lock.
                commands.race(removal)
            case _:
                raise ValueError(f"'{operation}' is unknown")


@contextmanager
def _imported(soak: SoakCluster) -> Iterator[Path]:
    """Yield another workspace with access to the cluster, like that of a CI job."""
    with tempfile.TemporaryDirectory(dir=soak.folder.absolute()) as folder:
        arguments = (f"{folder}/export", "--passphrase-file", "password")
        soak.run("cluster", "export", *arguments)
        soak.succeed(soak.start("cluster", "import", *arguments, workspace=Path(folder)))
        yield Path(folder)


@contextmanager
def _new_stack(soak: SoakCluster) -> Iterator[str]:
    """Yield a name. After a successful block, require the stack's row, and remove the stack."""
    yield (name := f"guest{secrets.token_hex(3)}")
    volume, numbers = f"{name}_data", range(1, len(soak.open().nodes) + 1)
    read = f"cat /var/lib/docker/volumes/{volume}/_data/row || true"
    homes = [number for number in numbers if "kept" in soak.on(number, read)]
    if len(homes) != 1:
        raise SoakFailure(f"stack {name} was deployed, but {len(homes)} nodes have its row")
    soak.run("deploy", "rm", "--yes", name)
    remove = f"docker volume rm {volume} >/dev/null; docker volume ls -q -f name={volume}"
    wait_until(lambda: not soak.on(homes[0], remove), f"{volume} is removed")
