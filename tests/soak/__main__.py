"""Run the soak test, or only print its operations: ``python -m tests.soak``."""

import json
import math
import random
import signal
import tempfile
from pathlib import Path

import click

from tests.soak.cluster import SoakCluster, SoakFailure
from tests.soak.kills import run_life_cycle_with_kills
from tests.soak.model import KINDS, Limits, initial_state
from tests.soak.plan import parse, plan
from tests.soak.results import Outcome, append
from tests.soak.run import soak

RESULTS = "faults.jsonl"
"""The file beside the log that has the outcome of each fault."""


@click.command()
@click.option("--seed", type=int, help="Seed of the sequence; random by default.")
@click.option("--operations", type=int, default=25, show_default=True)
@click.option("--nodes", type=int, default=3, show_default=True, help="Initial number of nodes.")
@click.option("--most", type=int, default=5, show_default=True, help="Maximum number of nodes.")
@click.option("--cpus", type=float, default=1, show_default=True)
@click.option("--memory", type=int, default=1024, show_default=True, help="MiB per node.")
@click.option("--driver", default="auto", show_default=True)
@click.option("--kinds", default=",".join(KINDS), help="Kinds of operations, separated by commas.")
@click.option(
    "--step", "steps", multiple=True, help="Run this operation instead of random ones. Repeatable."
)
@click.option("--cluster", default="soak", show_default=True, help="Name of the cluster.")
@click.option("--folder", type=click.Path(path_type=Path), help="Folder for the state and the log.")
@click.option("--keep", is_flag=True, help="Keep the cluster. After a failure it is always kept.")
@click.option(
    "--resume",
    type=int,
    default=0,
    metavar="N",
    help="Skip N operations that a kept cluster has completed.",
)
@click.option("--minutes", type=float, help="Start no more operations after this time.")
@click.option("--plan", "only_plan", is_flag=True, help="Print the sequence without running it.")
@click.option(
    "--json", "report", type=click.Path(path_type=Path), help="Write the result to a file."
)
@click.option(
    "--lives",
    type=int,
    default=0,
    metavar="N",
    help="Create, change and remove N small clusters instead, and kill every command.",
)
def main(
    seed: int | None,
    operations: int,
    nodes: int,
    most: int,
    kinds: str,
    steps: tuple[str, ...],
    cluster: str,
    folder: Path | None,
    keep: bool,
    resume: int,
    minutes: float | None,
    only_plan: bool,
    report: Path | None,
    lives: int,
    **machines: object,
) -> None:
    """Run random operations on a cluster, each twice, while writers and services run.

    A volume, a plain container and a setting of Docker have to survive each operation.
    At the end, `provision verify` has to pass and no acknowledged write may be lost.

    The same seed, node counts and kinds result in the same sequence.
    """
    # Programs that a shell starts in the background ignore Ctrl-C, and so do their children.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    chosen_seed = random.SystemRandom().randrange(10_000) if seed is None else seed
    if lives:
        _run_life_cycles(chosen_seed, lives, cluster, folder)
        return
    start = initial_state(Limits(least=min(3, nodes), most=most), nodes)
    try:
        names = [kind.strip() for kind in kinds.split(",")]
        sequence = parse(steps, start) if steps else plan(chosen_seed, operations, start, names)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    click.echo(f"seed {chosen_seed}: {len(sequence)} operations on {nodes} to {most} nodes")
    for number, operation in enumerate(sequence, 1):
        click.echo(f"{number:4}  {operation}")
    if only_plan:
        return
    work_folder = folder or Path(tempfile.mkdtemp(prefix="provision-soak-"))
    work_folder.mkdir(parents=True, exist_ok=True)
    soak_cluster = SoakCluster(work_folder, cluster, work_folder / "soak.log")
    click.echo(f"log: {soak_cluster.log}\n")
    seconds = minutes * 60 if minutes is not None else math.inf
    up = ["up", *(word for key, value in machines.items() for word in (f"--{key}", str(value)))]
    result = None
    try:
        result = soak(
            soak_cluster,
            up,
            chosen_seed,
            start,
            sequence,
            completed=resume,
            seconds=seconds,
            progress=click.echo,
            report=lambda outcome: append(outcome, work_folder / RESULTS),
        )
        if report is not None:
            report.write_text(json.dumps(result.document(), indent=2) + "\n")
    except SoakFailure as failure:
        raise click.ClickException(f"seed {chosen_seed}: {failure}") from failure
    finally:
        if result is not None and result.passed and not keep:
            soak_cluster.run("down", "--yes")
    if not result.passed:
        raise click.ClickException(f"seed {chosen_seed}: checks failed or writes were lost")


def _run_life_cycles(seed: int, lives: int, name: str, folder: Path | None) -> None:
    """Create, change and remove several small clusters in turn, and kill every command."""
    failures = []
    for number in range(seed, seed + lives):
        work_folder = (folder or Path(tempfile.mkdtemp(prefix="provision-soak-"))) / str(number)
        work_folder.mkdir(parents=True)
        cluster = SoakCluster(work_folder, f"{name}-{number}", work_folder / "soak.log")
        outcomes: list[Outcome] = []
        try:
            run_life_cycle_with_kills(cluster, number, outcomes.append)
        except SoakFailure as failure:
            failures.append(f"seed {number}: {failure}")
        for outcome in outcomes:
            append(outcome, work_folder / RESULTS)
        click.echo(f"seed {number}: {len(outcomes)} kills, log: {cluster.log}")
    if failures:
        raise click.ClickException("\n".join(failures))


if __name__ == "__main__":
    main()
