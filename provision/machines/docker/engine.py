"""The connection to a Docker Engine on which nodes run, and its errors."""

import grp
import json
import os
import platform
import pwd
import re
import shutil
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

lazy import docker
lazy from docker import DockerClient
lazy from docker.context import ContextAPI
lazy from docker.context.config import get_current_context_name, get_meta_file
lazy from docker.errors import APIError, DockerException
lazy from paramiko import SSHException
lazy from requests.exceptions import RequestException

from provision import processes
from provision.errors import MachineError, UsageError
from provision.machines.driver import Problem
from provision.machines.installing import how_to_install
lazy from provision.machines.docker.logins import Logins

DEFAULT_SOCKET = "unix:///var/run/docker.sock"

NODE_CONTEXT = "provision node "
"""Prefix in the description of Docker contexts that point to a node."""

_FULL_DISK_HINT = (
    "run `docker system prune` to free space on the Docker Engine's disk, "
    "then the same command again"
)

# Timeout in seconds for one response. Requests that start a node wait until it has booted.
_TIMEOUT = 180
_IMAGE_TIMEOUT = 3600

# A placeholder for the first client, which only asks the Engine for its API version.
_ANY_VERSION = "1.41"


@dataclass(frozen=True, slots=True)
class EngineAddress:
    """The address of a Docker Engine.

    Parameters:
        url: in the format of DOCKER_HOST.
        certificates: folder with ca.pem, cert.pem and key.pem; empty without TLS.
    """

    url: str
    certificates: str = ""

    @classmethod
    def current(cls, *, nodes: bool = False) -> EngineAddress:
        """Return the address that the ``docker`` command uses.

        It comes from DOCKER_HOST, DOCKER_CONTEXT or `docker context use`.

        Parameters:
            nodes: allow the address of a node. By default, such an address is ignored, so that no
                nodes are created inside a node after ``eval "$(provision env NODE)"``.
        """
        in_shell_of_node = "DOCKER_MACHINE_NAME" in os.environ and not nodes
        environment = {} if in_shell_of_node else os.environ
        if url := environment.get("DOCKER_HOST"):
            tls = environment.get("DOCKER_TLS_VERIFY")
            folder = environment.get("DOCKER_CERT_PATH") or str(Path.home() / ".docker")
            return cls(url, folder if tls else "")
        return cls._of_context(environment.get("DOCKER_CONTEXT"), nodes=nodes)

    @classmethod
    def _of_context(cls, name: str | None, *, nodes: bool) -> EngineAddress:

        name = name or get_current_context_name()
        context = ContextAPI.get_context(name)
        if context is None:
            raise UsageError(
                f"the Docker context '{name}' does not exist",
                hint="run `docker context ls` to see all contexts",
            )
        with suppress(OSError, ValueError, KeyError):
            file = Path(get_meta_file(name))
            description = json.loads(file.read_text(encoding="utf-8"))["Metadata"]["Description"]
            if str(description).startswith(NODE_CONTEXT) and not nodes:
                return cls(DEFAULT_SOCKET)
        authority = getattr(context.TLSConfig, "ca_cert", None)
        return cls(context.Host or DEFAULT_SOCKET, str(Path(authority).parent) if authority else "")


class Engine:
    """A thread-safe connection to a Docker Engine. Each thread has its own client.

    Parameters:
        options: options of the docker driver. Without ``engine``, the Engine of the ``docker``
            command is used.
    """

    def __init__(self, options: Mapping[str, str] = {}) -> None:
        self._options = options
        self._local = threading.local()

    @cached_property
    def address(self) -> EngineAddress:
        """Return the address of the Engine.

        Raises:
            UsageError: the context in DOCKER_CONTEXT does not exist.
        """
        if url := self._options.get("engine"):
            return EngineAddress(url, self._options.get("engine-certificates", ""))
        return EngineAddress.current()

    @property
    def url(self) -> str:
        """Return the address in the format of DOCKER_HOST."""
        return self.address.url

    @cached_property
    def host(self) -> str:
        """Return the address at which this machine reaches ports that the Engine publishes.

        Docker Desktop and similar products publish them on this machine's loopback interface.
        """
        parts = urlsplit(self.url)
        if parts.hostname in (None, "localhost"):
            return "127.0.0.1"
        if parts.scheme != "ssh":
            return parts.hostname
        settings = processes.run(
            ["ssh", "-G", "--", parts.hostname], capture_output=True, text=True
        ).stdout
        match = re.search(r"^hostname (\S+)$", settings, re.MULTILINE)
        return match[1] if match else parts.hostname

    @property
    def client(self) -> DockerClient:
        """Return the client of the current thread.

        Raises:
            MachineError: the Engine does not answer.
        """
        client: DockerClient | None = getattr(self._local, "client", None)
        if client is None:
            problem, client = self._connect()
            if client is None:
                raise unusable_engine_error(problem or "")
            self._local.client = client
        return client

    def problem(self) -> Problem | None:
        """Return why the Engine cannot be used and how to fix it, or None if it can be used."""
        problem, client = self._connect()
        if client is None:
            return problem
        self._local.client = client
        return unsupported_reason(self.info)

    @cached_property
    def info(self) -> dict[str, Any]:
        """Return the cached response of ``GET /info``, such as memory, CPUs and storage driver."""
        with docker_errors("read the Docker Engine's system information"):
            info: dict[str, Any] = self.client.info()
            return info

    def connect(self, timeout: int) -> DockerClient:
        """Create a client.

        Parameters:
            timeout: timeout in seconds for one response.

        Raises:
            DockerException: the Engine does not answer.
        """
        environment = {"DOCKER_HOST": self.address.url}
        if self.address.certificates:
            environment["DOCKER_TLS_VERIFY"] = "1"
            environment["DOCKER_CERT_PATH"] = self.address.certificates

        def client(version: str) -> DockerClient:
            new_client = docker.DockerClient.from_env(
                version=version, timeout=timeout, environment=environment
            )
            # Otherwise REQUESTS_CA_BUNDLE would replace the CA of the Engine's certificate.
            new_client.api.trust_env = False
            # The SDK has no public way to give logins to a build.
            api: Any = new_client.api
            api._auth_configs = Logins(api._auth_configs)
            return new_client

        try:
            return client(str(client(_ANY_VERSION).version(api_version=False)["ApiVersion"]))
        except (RequestException, SSHException, OSError) as error:
            raise DockerException(str(error)) from error

    def for_images(self) -> closing[DockerClient]:
        """Return a client for requests that the Engine answers only after writing a whole image."""
        return closing(self.connect(_IMAGE_TIMEOUT))

    def _connect(self) -> tuple[Problem | None, DockerClient | None]:
        try:
            return None, self.connect(_TIMEOUT)
        except DockerException as error:
            return self._explain(error), None

    def _explain(self, error: Exception) -> Problem:
        """Return why the Engine cannot be used and how to fix it."""
        text = str(error)
        parts = urlsplit(self.url)
        if "Permission denied" in text or "PermissionError" in text:
            return _permission_problem(parts.path)
        if parts.scheme == "unix" and "FileNotFoundError" in text:
            return Problem(f"there is no socket {parts.path}", start_hint(parts.path))
        if parts.scheme == "unix" and "Connection refused" in text:
            return Problem(f"nothing listens on {parts.path}", start_hint(parts.path))
        fix = "check DOCKER_HOST, or unset it"
        if "engine" in self._options:
            fix = (
                "start this Engine, or run `provision up --driver-option engine=URL` with its new "
                "address"
            )
        # The SDK's error contains the errors that caused it. The innermost one has the reason.
        reason = re.search(r"\[Errno -?\d+\] ([^'\")]+)", text)
        return Problem(f"{self.url} does not answer ({reason[1] if reason else text})", fix)


def _permission_problem(socket: str) -> Problem:
    user = pwd.getpwuid(os.getuid()).pw_name
    fix = f"run `sudo usermod -aG docker {user}`"
    with suppress(OSError, KeyError):
        group = grp.getgrgid(Path(socket).stat().st_gid)
        if user in group.gr_mem and group.gr_gid not in (os.getegid(), *os.getgroups()):
            fix = f"log out and log in again, so that this session has the group {group.gr_name}"
    return Problem(f"{user} has no permission on {socket}", fix)


def unsupported_reason(info: Mapping[str, Any]) -> Problem | None:
    """Return why an Engine cannot run nodes and how to fix it, or None if it can.

    Parameters:
        info: response of ``GET /info``.
    """
    if "BuildahVersion" in info:
        reason = "it is Podman, which does not accept a node's seccomp profile through Docker's API"
    elif info.get("CgroupDriver") == "none":  # only rootless Engines on cgroup v1 have none
        reason = "it is rootless on cgroup v1, so systemd cannot start in nodes"
    else:
        return None
    return Problem(reason, "run `unset DOCKER_HOST && docker context use default`")


def start_hint(socket: str) -> str:
    """Return how to install or start the Engine with this socket."""
    if socket not in ("/var/run/docker.sock", "/run/docker.sock"):
        return "start the Engine that DOCKER_HOST names, or unset DOCKER_HOST"
    if platform.system() == "Darwin" and shutil.which("docker"):
        return "start Docker Desktop, or the program that runs your Docker Engine"
    if shutil.which("dockerd", path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin") is None:
        return how_to_install("docker")
    if Path("/run/systemd/system").is_dir():
        return "run `sudo systemctl start docker`"
    return "run `sudo dockerd`"


def unusable_engine_error(problem: str) -> MachineError:
    """Return the error for a result of ``Engine.problem``."""
    return Problem.of(problem).error("the Docker Engine cannot be used")


@contextmanager
def docker_errors(action: str, machine: str | None = None) -> Iterator[None]:
    """Convert errors of the Docker SDK to ``MachineError``.

    Parameters:
        action: description of the attempted action, such as ``start swarm-node-1``.
        machine: name of the affected machine.
    """
    try:
        yield
    except APIError as error:
        reason = error.explanation or str(error)
        hint = _FULL_DISK_HINT if "no space left on device" in reason else None
        raise MachineError(f"cannot {action}: {reason}", host=machine, hint=hint) from error
    except (DockerException, RequestException) as error:
        raise MachineError(
            f"cannot {action}: the Docker Engine no longer answers: {error}",
            host=machine,
            hint="run `provision doctor` to see how to start it, then the same command again",
        ) from error
