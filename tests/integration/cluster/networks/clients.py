"""Use the addresses that `env`, `consul env` and `consul ui` print, as other programs do."""

import os
import re
import shlex
import socket
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from tests.integration.cluster.conftest import CommandLine


def exported(cluster: CommandLine, *arguments: str) -> dict[str, str]:
    """Return the variables that a command prints. Fail if a tunnel keeps its output open."""
    result = subprocess.run(
        [*_program(cluster), *arguments, "--shell", "bash"],
        cwd=cluster.folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert result.returncode == 0, result.stderr
    pairs = re.findall(r"^export (\w+)=(.*)$", result.stdout, re.MULTILINE)
    return {name: shlex.split(value)[0] for name, value in pairs}


def docker(variables: Mapping[str, str], *arguments: str) -> str:
    result = subprocess.run(
        ["docker", *arguments],
        env={**os.environ, **variables},
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert result.returncode == 0, result.stderr
    return result.stdout.strip()


def engine_name(variables: Mapping[str, str]) -> str:
    return docker(variables, "info", "--format", "{{.Name}}")


def consul(variables: Mapping[str, str], path: str) -> str:
    context = ssl.create_default_context(cafile=variables["CONSUL_CACERT"])
    context.load_cert_chain(variables["CONSUL_CLIENT_CERT"], variables["CONSUL_CLIENT_KEY"])
    token = Path(variables["CONSUL_HTTP_TOKEN_FILE"]).read_text()
    return get(variables["CONSUL_HTTP_ADDR"] + path, {"X-Consul-Token": token}, context)


def get(url: str, headers: Mapping[str, str] = {}, context: ssl.SSLContext | None = None) -> str:
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    request = urllib.request.Request(url, headers=dict(headers))
    with urllib.request.build_opener(*handlers).open(request, timeout=60) as response:
        return str(response.read().decode())


def is_listening(url: str) -> bool:
    """Return whether a program listens at a URL on the loopback interface."""
    parts = urlsplit(url)
    assert parts.hostname == "127.0.0.1"
    with socket.socket() as connection:
        return connection.connect_ex((parts.hostname, parts.port)) == 0


@contextmanager
def consul_ui(cluster: CommandLine) -> Iterator[tuple[str, subprocess.Popen[str]]]:
    """Run `consul ui` at a free port, and yield its URL and its process."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    command = [*_program(cluster), "consul", "ui", "--port", str(port)]
    with subprocess.Popen(command, cwd=cluster.folder, stdout=subprocess.PIPE, text=True) as ui:
        try:
            assert ui.stdout is not None
            url = f"http://127.0.0.1:{port}/ui/"
            assert url in ui.stdout.readline()
            yield url, ui
        finally:
            ui.kill()


def _program(cluster: CommandLine) -> list[str]:
    return [sys.executable, "-m", "provision", "--cluster", cluster.cluster]
