"""Write the Compose file of the services in the soak test."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml

from provision.verify.checks.swarm import SERVICES
from provision.verify.checks.workload import IMAGE, SERVER_SCRIPT
from tests.soak.model import Service

STACK = "soak"


def service_name(service: Service) -> str:
    """Return the name of a service in the swarm."""
    return f"{STACK}_{service.name}"


def write(path: Path, services: Sequence[Service]) -> None:
    """Write the Compose file."""
    document = {
        "version": "3.8",
        "services": {service.name: _service_definition(service) for service in services},
        "networks": {SERVICES: {"external": True}},
    }
    path.write_text(yaml.safe_dump(document, sort_keys=False))


def _service_definition(service: Service) -> dict[str, Any]:
    return {
        "image": IMAGE,
        "command": ["sh", "-c", SERVER_SCRIPT.replace("$", "$$")],
        "hostname": "{{.Node.Hostname}}",
        "environment": {"VERSION": str(service.version)},
        "networks": [SERVICES],
        "stop_grace_period": "1s",
        "deploy": {
            "replicas": service.replicas,
            "endpoint_mode": "dnsrr",
            "update_config": {"order": "start-first", "parallelism": 1},
        },
    }
