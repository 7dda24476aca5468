"""What the differential tests of Consul's and Swarm's modules share."""

import json
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from typing import Any

from hypothesis import strategies as st

from tests.differential.machine import Machine, Result

TOOLS = st.sampled_from(["provision", "reference"])


def some(required: Mapping[str, Any], optional: Mapping[str, Any], most: int = 4):
    """Generate arguments with a few of the optional ones. Each name maps to its possible values."""

    def with_names(names):
        chosen = {**required, **{name: optional[name] for name in names}}
        return st.fixed_dictionaries({key: st.sampled_from(chosen[key]) for key in chosen})

    return st.lists(st.sampled_from(list(optional)), unique=True, max_size=most).flatmap(with_names)


def flat(value: Any, path: tuple[str, ...] = ()) -> dict[tuple[str, ...], Any]:
    """Map the path of each setting in nested dicts to its value, and omit empty values."""
    if not isinstance(value, dict):
        return {path: value} if value else {}
    return {key: leaf for name in value for key, leaf in flat(value[name], (*path, name)).items()}


class ApiWorld:
    """The objects of an HTTP API on a node, and both tools with its address filled in.

    A starting state is a sequence of ``(tool, module, args)``, so that each tool also meets the
    objects of the other one.
    """

    def __init__(self, machine: Machine, request: Callable[..., Any]) -> None:
        self.machine = machine
        self.request = request

    def provision(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        return self.machine.provision(module, self.complete(args), check)

    def reference(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        return self.machine.reference(module, self.complete(args), check)

    def complete(self, args: Mapping[str, Any]) -> Mapping[str, Any]:
        """Add the arguments that an example cannot know."""
        return args

    def clear(self) -> None:
        """Remove the objects of earlier examples."""
        raise NotImplementedError

    def reset(self, state: Any) -> None:
        self.clear()
        for tool, module, args in state or ():
            result = getattr(self, tool)(module, args)
            assert not result.get("failed"), result


@contextmanager
def api(node: Any, address: str, prefix: str = "", **headers: str) -> Iterator[Callable[..., Any]]:
    """Provide ``request(method, path, body=None)`` for a socket or a port on the node.

    It returns the decoded answer, or None if that is empty. A tunnel is much faster than curl.
    """
    with tempfile.TemporaryDirectory() as folder:  # tmp_path can be too long for a socket
        local = f"{folder}/api"

        def request(method: str, path: str, body: Any = None) -> Any:
            with closing(HTTPConnection("localhost")) as connection:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.connect(local)
                all_headers = {"Content-Type": "application/json", **headers}
                connection.request(method, prefix + path, body and json.dumps(body), all_headers)
                return json.loads(connection.getresponse().read() or "null")

        # With a terminal, ssh sends small packets without a delay.
        tunnel = ["ssh", "-tt", "-F", str(node.ssh_config), "-L", f"{local}:{address}", node.name]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([*tunnel, "echo ready; cat"], **pipes) as ssh:
            try:
                assert ssh.stdout.readline()
                yield request
            finally:
                ssh.terminate()
