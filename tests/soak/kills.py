"""Kill the controller at random moments while it creates, changes and removes a small cluster."""

import random
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from provision.machines.docker.labels import CLUSTER
from tests.soak.cluster import SoakCluster, SoakFailure
from tests.soak.model import SIGNALS, Kill
from tests.soak.results import Outcome

MAX_KILLS = 8
"""The maximum number of kills before a command is allowed to complete."""

KEPT = "kept"
"""The name of a Consul key and a swarm config that must exist until the cluster is removed."""


@dataclass(frozen=True, slots=True)
class Step:
    """A command, and its name in the results."""

    during: str
    arguments: Sequence[str]


_PASSWORD = ("--password-file", "kept.password")

UP = Step("up", ("up", "--nodes", "1", "--cpus", "1", "--memory", "1024", "--driver", "docker"))
BOOTSTRAP = Step("bootstrap", ("bootstrap",))
DOWN = Step("down", ("down", "--yes"))
CHANGES = (
    Step("grow", ("up", "--nodes", "2")),
    BOOTSTRAP,
    Step("upgrade consul", ("consul", "upgrade", "--file", "consul")),
    Step("restore consul", ("consul", "restore", "--yes", "kept.snap", *_PASSWORD)),
    Step("shrink", ("up", "--nodes", "1", "--yes")),
)
"""Commands that must not lose data."""


def run_life_cycle_with_kills(
    cluster: SoakCluster, seed: int, report: Callable[[Outcome], None]
) -> None:
    """Create, change and remove a cluster; kill each command several times before it completes.

    Parameters:
        report: the function that receives the outcome of each kill.

    Raises:
        SoakFailure: a command does not complete after kills, data was lost, or resources remain.
    """
    rng = random.Random(seed)

    def complete(step: Step, check: Callable[[], Iterable[str]] = tuple) -> None:
        _complete(cluster, step, check, rng, seed, report)

    complete(UP)
    complete(BOOTSTRAP)
    cluster.run("consul", "kv", "put", KEPT, KEPT)
    cluster.on(1, f"echo {KEPT} | docker config create {KEPT} -")
    (cluster.folder / "kept.password").write_text(KEPT)
    cluster.run("consul", "backup", "kept.snap", *_PASSWORD)
    (cluster.folder / "consul").write_bytes(cluster.read(1, "$(command -v consul)"))
    for step in CHANGES:
        complete(step, lambda: lost_data(cluster))
    complete(DOWN, lambda: leftovers(cluster))


def _complete(
    cluster: SoakCluster,
    step: Step,
    check: Callable[[], Iterable[str]],
    rng: random.Random,
    seed: int,
    report: Callable[[Outcome], None],
) -> None:
    """Kill a command several times, then let it complete.

    Parameters:
        check: the function that lists lost data or leftover resources afterwards.
    """
    cluster.kills.extend(
        Kill(rng.choice(SIGNALS), rng.random()) for _ in range(rng.randint(1, MAX_KILLS))
    )
    cluster.killed.clear()
    began = time.monotonic()
    findings: list[str] = []
    problem = None
    try:
        cluster.run(*step.arguments)
    except SoakFailure as failure:
        # The signal may have arrived after everything was removed.
        if step is not DOWN or "there is no cluster" not in str(failure):
            problem = failure
    seconds = cluster.durations.get(" ".join(step.arguments), time.monotonic() - began)
    if problem is None:
        findings += check()
    for kill in cluster.killed:
        report(
            Outcome(
                fault=f"controller killed with {kill.signal}",
                during=step.during,
                repair="the same command",
                recovered=problem is None,
                seconds=round(seconds, 1),
                lost=len(findings),
                seed=seed,
            )
        )
    if problem:
        raise problem
    if findings:
        raise SoakFailure(f"after `{' '.join(step.arguments)}` was killed: {', '.join(findings)}")


def lost_data(cluster: SoakCluster) -> Iterator[str]:
    """Yield a description of each key or config that is missing."""
    if cluster.run("consul", "kv", "get", KEPT).strip() != KEPT:
        yield f"the key {KEPT} in Consul"
    if KEPT not in cluster.on(1, "docker config ls --format '{{.Name}}'"):
        yield f"the config {KEPT} in the swarm"


def leftovers(cluster: SoakCluster) -> Iterator[str]:
    """Yield the resources that a removed cluster has left on this machine."""
    for kind in ("container", "volume", "network"):
        command = ["docker", kind, "ls", "--quiet", "--filter", f"label={CLUSTER}={cluster.name}"]
        if kind == "container":
            command.append("--all")
        names = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
        yield from (f"{kind} {name}" for name in names)
    if (cluster.folder / ".provision" / "clusters" / cluster.name).exists():
        yield "the state folder"
