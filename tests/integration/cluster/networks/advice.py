"""Follow the advice that provision prints about the network, as a user would."""

import re
from collections.abc import Sequence

from tests.integration.cluster.networks.lab import LabServer


def follow_error(error: str, servers: Sequence[LabServer]) -> None:
    """Run the commands in an error of `bootstrap` on the servers that it names."""
    blocks = re.findall(r"run as root on (.*):\n((?:    .*\n)+)", error)
    assert blocks, error
    for names, commands in blocks:
        for server in servers:
            if server.name in names.split(", "):
                server.run(f"set -e\n{commands}")


def follow_findings(findings: str, servers: Sequence[LabServer]) -> None:
    """Run the commands in the findings of a check on the servers that they name."""
    blocks = re.findall(
        r"(?m)^(?:FAIL)? *(.*) must open these ports in .*?; run `(.*)` there", findings
    )
    assert blocks, findings
    for names, commands in blocks:
        for server in servers:
            if server.name in names.split(", "):
                server.run(f"set -e; {commands}")
