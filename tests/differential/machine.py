"""Run a module of either tool on this machine or on a node."""

import json
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from provision.agent import catalog
from provision.agent.spec import ArgumentError
from provision.runner.foreign.call import plain
from provision.transport.pool import SessionPool
from provision.transport.session import Request, Session
from provision.transport.target import Target
from tests.compat import ansible_venv

Result = dict[str, Any]

SERVER = Path(__file__).with_name("server.py")
ON_NODE = "/opt/reference"
COLLECTIONS = ("ansible/posix", "community/docker", "community/general")
LIBRARIES = (
    *("ansible/__init__.py", "ansible/release.py", "ansible/_vendor"),
    *("ansible/module_utils", "ansible/modules"),
    *(
        f"ansible_collections/{collection}/plugins/{kind}"
        for collection in COLLECTIONS
        for kind in ("modules", "module_utils")
    ),
    *("certifi", "charset_normalizer", "consul", "docker", "idna", "jsondiff"),
    *("packaging", "requests", "urllib3", "yaml"),
)
"""What the reference's modules import on a node."""


class Machine:
    """A machine with provision's agent and the reference's modules."""

    def __init__(self, session: Session, server: subprocess.Popen) -> None:
        self._session = session
        self._server = server

    def provision(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        """Validate the arguments as the controller does, and run provision's module."""
        try:
            validated = catalog.spec(module).validate(args)
        except ArgumentError as error:
            return {"failed": True, "msg": error.message}
        reply = self._session.call(Request(module, validated, check, timeout=120.0))
        assert not reply.crash, reply.crash
        return reply.result

    def reference(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        """Run Ansible's module of the same name, without its action plugin."""
        collection = catalog.spec(module).collection
        package = (
            "ansible.modules"
            if collection == "ansible.builtin"
            else f"ansible_collections.{collection}.plugins.modules"
        )
        args = {**args, "_ansible_check_mode": check, "_ansible_module_name": module}
        result = plain(self._ask({"name": f"{package}.{module}", "args": args}))
        result.pop("invocation", None)
        return result

    def shell(self, script: str) -> str:
        """Run a script with ``sh -e``, and return its output."""
        reply = self._ask({"script": script})
        assert reply["rc"] == 0, f"{script}\n{reply['stderr']}"
        return reply["stdout"]

    def _ask(self, request: Mapping[str, Any]) -> Result:
        print(json.dumps(request), file=self._server.stdin, flush=True)
        reply = self._server.stdout.readline()
        assert reply, "the reference's server has ended; its error is in the captured stderr"
        return json.loads(reply)


@contextmanager
def this_machine(folder: Path) -> Iterator[Machine]:
    """Provide this machine. Examples must name only paths in a folder of the test."""
    command = [str(ansible_venv.program("python", newest=True)), "-P", "-X", "utf8", str(SERVER)]
    command = ["env", "LC_ALL=C.UTF-8", "LANGUAGE=", *command]  # Tests read its messages.
    with _machine(Target("localhost", connection="local"), command, folder) as machine:
        yield machine


@contextmanager
def node_machine(node: Any) -> Iterator[Machine]:
    """Provide a node of the integration tests, and copy the reference's modules to it."""
    ssh = ["ssh", "-F", str(node.ssh_config), node.name]
    python = ansible_venv.program("python", newest=True)
    (packages,) = python.parents[1].glob("lib/*/site-packages")
    pack = ["tar", "-ch", "-C", packages, *LIBRARIES, "-C", SERVER.parent, SERVER.name]
    archive = subprocess.run(pack, stdout=subprocess.PIPE, check=True).stdout
    subprocess.run([*ssh, f"mkdir -p {ON_NODE} && tar -x -C {ON_NODE}"], input=archive, check=True)
    command = [*ssh, f"python3 -X utf8 {ON_NODE}/{SERVER.name}"]
    with _machine(node.target, command) as machine:
        yield machine


@contextmanager
def _machine(
    target: Target, command: Sequence[str], folder: Path | None = None
) -> Iterator[Machine]:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with (
        SessionPool() as sessions,
        subprocess.Popen(command, cwd=folder, text=True, **pipes) as server,
    ):
        yield Machine(sessions.get(target), server)
