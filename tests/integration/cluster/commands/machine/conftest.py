"""Run `machine create` twice in parallel, for two clusters in one workspace."""

import json
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from provision.machines.store import ClusterStore
from tests.integration.machine_cli import MachineCli
from tests.software import SOFTWARE


@dataclass(frozen=True)
class Cli(MachineCli):
    """The ``provision`` command and the two machines that it manages.

    Parameters:
        first, second: the machines' names. Each machine is in a cluster of the same name.
    """

    first: str = ""
    second: str = ""


@pytest.fixture(scope="package")
def cli(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    folder = tmp_path_factory.mktemp("machines")
    first, second = (f"m{uuid.uuid4().hex[:6]}" for _ in range(2))
    cli = Cli(folder, {"DOCKER_CONFIG": str(folder / "docker")}, first=first, second=second)
    size = ("--driver", "docker", "--cpus", "1")
    engine_options = (
        *("--virtualbox-memory", "768", "--tls-san", "one.example"),
        *("--engine-label", "tier=web", "--engine-opt", "log-opt=max-size=5m"),
        *("--engine-insecure-registry", "registry.example:5000"),
        *("--engine-registry-mirror", "https://mirror.example"),
        *("--engine-env", 'QUOTED=a "b" \\ 100%'),
    )
    (folder / ".provision").mkdir(mode=0o700)
    for name in (first, second):  # `machine create` has no option for variables.
        store = ClusterStore(folder / ".provision", name)
        store.write_file(store.secrets.with_name("software.yml"), json.dumps(SOFTWARE))
    try:
        with ThreadPoolExecutor(2) as pool:
            first_creation = pool.submit(
                cli.run, "--cluster", first, "machine", "create", *size, *engine_options, first
            )
            second_creation = pool.submit(
                cli.run, "--cluster", second, "machine", "create", *size, "--memory", "768", second
            )
            first_creation.result()
            second_creation.result()
        yield cli
    finally:
        for name in (first, second):
            if (folder / ".provision" / "clusters" / name).exists():
                cli.run("--cluster", name, "down", "--yes")
