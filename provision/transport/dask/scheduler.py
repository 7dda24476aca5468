"""Open sessions on the workers of a Dask scheduler."""

import contextlib
import platform
import secrets
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

lazy from distributed import Client

from provision import hostport
from provision.errors import UsageError
from provision.extras import install_command
from provision.transport.dask import worker
from provision.transport.dask.link import WorkerLink
from provision.transport.dask.sessions import DaskSessions

CONNECT_TIMEOUT = 10
"""Seconds to wait for the scheduler to answer."""


@dataclass(frozen=True, slots=True)
class Scheduler:
    """A Dask scheduler.

    Parameters:
        address: ``tls://HOST:PORT``, or ``tcp://HOST:PORT`` on loopback.
        ca, cert, key: files for TLS, or None for Dask's own configuration.
    """

    address: str
    ca: str | None = None
    cert: str | None = None
    key: str | None = None


def dask_sessions(scheduler: Scheduler) -> DaskSessions:
    """Return sessions on the scheduler's current workers.

    Raises:
        UsageError: Dask is not installed, the scheduler does not answer or has no workers, the
            workers run another version of provision or Python, or a network would see the data.
    """
    address = _valid_address(scheduler)
    client = _connect(scheduler, address)
    try:
        workers = sorted(client.scheduler_info(n_workers=-1)["workers"])
        if not workers:
            raise UsageError(
                f"the scheduler at {address} has no workers",
                hint=f"start workers with `dask worker {address}`",
            )
        for worker_address in workers:
            _require_encryption(worker_address, "worker")
        _require_same_version(client)
        run = secrets.token_hex(8)
        links = [WorkerLink(client, address, run) for address in workers]
    except BaseException:
        client.close()
        raise
    return DaskSessions(links, lambda: _close(client))


def _valid_address(scheduler: Scheduler) -> str:
    parts = urlsplit(scheduler.address)
    try:
        is_valid = parts.scheme in ("tcp", "tls") and bool(parts.hostname and parts.port)
    except ValueError:
        is_valid = False
    if not is_valid:
        raise UsageError(
            f"'{scheduler.address}' is not the address of a scheduler",
            hint="use tcp://HOST:PORT or tls://HOST:PORT; `dask scheduler` prints the address",
        )
    tls_files = (scheduler.ca, scheduler.cert, scheduler.key)
    if any(tls_files) and not all(tls_files):
        raise UsageError(
            "TLS needs three files",
            hint="use --scheduler-ca, --scheduler-cert and --scheduler-key together",
        )
    for file in filter(None, tls_files):
        if not Path(file).is_file():
            raise UsageError(f"there is no file {file}")
    if any(tls_files) and parts.scheme != "tls":
        raise UsageError(
            f"{scheduler.address} is not encrypted, but certificates were given for it",
            hint=f"use --scheduler tls://{parts.netloc}",
        )
    _require_encryption(scheduler.address, "scheduler")
    return scheduler.address


def _require_encryption(address: str, role: str) -> None:
    """Refuse a scheduler or a worker that is reached over a network without TLS."""
    parts = urlsplit(address)
    if parts.scheme == "tls" or hostport.is_loopback(str(parts.hostname)):
        return
    raise UsageError(
        f"the connection to the Dask {role} at {address} is not encrypted, so others on the "
        "network could read and change the SSH keys and the secrets of tasks",
        hint="start Dask with `--protocol tls`, and use --scheduler tls://HOST:PORT with "
        "--scheduler-ca, --scheduler-cert and --scheduler-key",
    )


def _connect(scheduler: Scheduler, address: str) -> Client:
    try:
        from distributed import Client, Security  # noqa: PLC0415 - it may be missing
    except ImportError:
        raise UsageError(
            "--scheduler needs Dask, which is not installed here",
            hint=install_command("dask"),
        ) from None
    security = None
    if scheduler.ca:
        security = Security(
            tls_ca_file=scheduler.ca,
            tls_client_cert=scheduler.cert,
            tls_client_key=scheduler.key,
            require_encryption=True,
        )
    try:
        return Client(
            address,
            security=security,
            timeout=CONNECT_TIMEOUT,
            set_as_default=False,
            name="provision",
        )
    except (OSError, TypeError, ValueError) as error:
        reason = str(error.__cause__ or error)
        raise UsageError(
            f"no Dask scheduler answers at {address}: {reason}",
            hint="check that it runs at this address, which `dask scheduler` prints",
        ) from None


def _require_same_version(client: Client) -> None:
    """Refuse workers with another version of provision or Python."""
    own = own_identity()
    python_versions = _run_on_workers(client, platform.python_version)
    answers = _run_on_workers(client, worker.identify)
    problems = []
    for address, answer in answers.items():
        python = str(python_versions.get(address))
        if python.rpartition(".")[0] != own["python"]:
            problems.append(f"{address} runs Python {python}, this is {own['python']}")
        elif isinstance(answer, ImportError):
            problems.append(f"provision is not installed on {address}")
        elif isinstance(answer, BaseException):
            problems.append(f"the version on {address} cannot be determined: {answer}")
        elif answer["provision"] != own["provision"]:
            problems.append(
                f"{address} has provision {answer['provision']}, not {own['provision']}"
            )
        elif answer != own:
            problems.append(f"{address} has another build of provision {own['provision']}")
    if problems:
        raise UsageError(
            "; ".join(problems),
            hint="install the same version of provision on the workers and here",
        )


def own_identity() -> dict[str, str]:
    """Return the controller's versions, for comparison with those of the workers."""
    return worker.identify()


def _run_on_workers(client: Client, function: Callable[[], Any]) -> Mapping[str, Any]:
    return dict(client.run(function, on_error="return"))


def _close(client: Client) -> None:
    with contextlib.suppress(Exception):
        client.close(timeout=3)
