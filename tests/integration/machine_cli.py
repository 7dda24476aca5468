"""Run `provision machine` as a user does, and connect to a machine's Docker Engine over TLS."""

import json
import os
import socket
import ssl
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.integration.command_line import provision


@dataclass(frozen=True)
class MachineCli:
    """The ``provision`` command in a folder of its own.

    Parameters:
        variables: environment variables for all commands.
        timeout: the time limit per command in seconds.
    """

    folder: Path
    variables: Mapping[str, str] = field(default_factory=dict)
    timeout: float = 300

    def run(
        self, *arguments: str, expect: int = 0, env: Mapping[str, str] | None = None
    ) -> subprocess.CompletedProcess[str]:
        environment = {**self.variables, **(env or {})}
        return provision(
            *arguments, folder=self.folder, expect=expect, timeout=self.timeout, env=environment
        )

    def machine(self, *arguments: str, **keywords: Any) -> str:
        return self.run("machine", *arguments, **keywords).stdout.strip()

    def shell(self, script: str) -> str:
        """Run a bash script in which ``provision`` is a command, and return its output."""
        function = f'provision() {{ "{sys.executable}" -m provision "$@"; }}\n'
        result = subprocess.run(
            ["bash", "-euc", function + script],
            cwd=self.folder,
            capture_output=True,
            text=True,
            timeout=self.timeout,
            env={**os.environ, **self.variables},
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout.strip()

    def inspect(self, machine: str) -> dict[str, Any]:
        return dict(json.loads(self.machine("inspect", machine)))

    def tls(self, cluster: str) -> Path:
        return self.folder / ".provision" / "clusters" / cluster / "tls"

    def dockerd(self, machine: str) -> str:
        """Return the process ID of a machine's dockerd, which changes with every restart."""
        return self.machine("ssh", machine, "pidof", "dockerd")

    def certificate(self, machine: str) -> str:
        """Return the certificate that a machine's Docker Engine presents."""
        return ssl.get_server_certificate((self.machine("ip", machine), 2376)).strip()

    def client(self, trusted: str, client: str | None = None) -> ssl.SSLContext:
        """Return TLS settings that trust one cluster's machines.

        Parameters:
            trusted: the cluster whose certificate authority is trusted.
            client: the cluster whose client certificate is presented; None presents none.
        """
        context = ssl.create_default_context(cafile=self.tls(trusted) / "ca.pem")
        if client:
            context.load_cert_chain(self.tls(client) / "cert.pem", self.tls(client) / "key.pem")
        return context

    def ping(self, machine: str, tls: ssl.SSLContext | None) -> str:
        """Return the Engine's response to a ping, or the error."""
        address = self.machine("ip", machine)
        try:
            with socket.create_connection((address, 2376), timeout=10) as tcp:
                connection = tls.wrap_socket(tcp, server_hostname=address) if tls else tcp
                connection.sendall(b"GET /_ping HTTP/1.0\r\n\r\n")
                return connection.recv(1 << 16).decode()
        except (ssl.SSLError, ConnectionResetError) as error:
            return str(error)
