"""Ask `monitoring status`, and the Prometheus on the first node."""

import json
from typing import Any

from tests.integration.cluster.conftest import CommandLine


def status(lab: CommandLine, expect: int | None = 0) -> dict[str, Any]:
    return dict(json.loads(lab.run("monitoring", "status", "--json", expect=expect).stdout))


def query(lab: CommandLine, expression: str) -> list[dict[str, Any]]:
    command = (
        f"curl -s --get --data-urlencode 'query={expression}' http://127.0.0.1:9090/api/v1/query"
    )
    return list(json.loads(lab.on(1, command))["data"]["result"])
