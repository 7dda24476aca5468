"""The connection behind the fixture ``host``."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from testinfra.backend.base import BaseBackend

from provision.access.view import UNREACHABLE, ClusterView, Finding
from provision.errors import Unreachable, UsageError


class NodeBackend(BaseBackend):  # type: ignore[misc]
    """Runs testinfra's commands as root, through the same sessions as the checks.

    Parameters:
        variables: returns a node's variables for ``host.ansible.get_variables()``.

    Attributes:
        host, ssh_config: as in testinfra's own SSH backends.
    """

    NAME = "provision"
    HAS_RUN_ANSIBLE = True

    def __init__(
        self,
        node: str,
        view: ClusterView,
        ssh_config: Path | None = None,
        variables: Callable[[str], dict[str, Any]] = lambda node: {},
    ) -> None:
        super().__init__(node)
        self._view = view
        self._variables = variables
        self.host = self.parse_hostspec(node)
        self.ssh_config = str(ssh_config) if ssh_config else None

    def run(self, command: str, *args: str, **kwargs: Any) -> Any:
        command = self.get_command(command, *args)
        access = self._view.access
        answer = access.run(self.hostname, command)
        # The command itself can exit with this status, too.
        if answer.rc == UNREACHABLE and access.run(self.hostname, "true").rc == UNREACHABLE:
            finding = Finding(self.hostname, "cannot be reached", answer.stderr, unreachable=True)
            error = Unreachable(str(finding))
            vars(error).update(findings=[finding])  # The result of the test keeps them.
            raise error
        return self.result(answer.rc, self.encode(command), answer.stdout, answer.stderr)

    def get_variables(self) -> dict[str, Any]:
        """Return the node's inventory variables."""
        return self._variables(self.hostname)

    def run_ansible(self, module_name: str, *args: Any, **kwargs: Any) -> Any:
        """Refuse ``host.ansible(MODULE)``."""
        raise UsageError(
            f"host.ansible({module_name!r}) is not supported, only host.ansible.get_variables()",
            hint="use host.run, host.file, host.system_info or another module of testinfra",
        )

    def encode(self, data: str) -> bytes:
        # This reverses how the agent decodes output, so binary files keep their bytes.
        return data.encode("utf-8", "surrogateescape")
