"""Tell the default software from its stand-ins, and route requests through the routing mesh."""

import json
from collections.abc import Callable
from dataclasses import dataclass

import yaml

from provision.resources import resource

CONSUL_DEFAULTS = resource("playbooks", "roles", "consul", "defaults", "main.yml")
CONSUL = yaml.safe_load(CONSUL_DEFAULTS.read_text())["consul_default_version"]
MESH_PORT = 8092
PAGE = "through the mesh"


@dataclass(frozen=True)
class Software:
    """What a node runs, according to the node itself."""

    system: str
    docker: str
    docker_package: str
    consul: str

    @classmethod
    def read(cls, run: Callable[[str], str]) -> Software:
        """Ask a node, given a function that runs a shell command there as root."""
        return cls(
            system=run('. /etc/os-release; echo "$ID $VERSION_ID"').strip(),
            docker=run("docker version -f '{{.Server.Version}}'").strip(),
            docker_package=run("dpkg -S '*bin/dockerd'").partition(":")[0],
            consul=run("consul version").split()[1].removeprefix("v"),
        )

    def stand_ins(self) -> list[str]:
        problems = []
        if self.docker_package != "docker-ce":
            problems.append(f"Docker comes from the package {self.docker_package}, not docker-ce")
        if self.consul != CONSUL:
            problems.append(f"Consul is {self.consul}, not {CONSUL}")
        return problems


def mesh_stack(traefik: str) -> dict:
    """Return a Compose file with one Traefik behind the mesh, and a web server on another node."""
    routes = {
        "routers": {"page": {"rule": "PathPrefix(`/`)", "service": "page"}},
        "services": {"page": {"loadBalancer": {"servers": [{"url": "http://page"}]}}},
    }
    serve = f"echo {PAGE} > /tmp/index.html; exec busybox httpd -f -p 80 -h /tmp"
    services = {
        "proxy": {
            "image": traefik,
            "environment": {
                "TRAEFIK_ENTRYPOINTS_WEB_ADDRESS": ":80",
                "TRAEFIK_PROVIDERS_FILE_FILENAME": "/routes.yml",
                "TRAEFIK_GLOBAL_CHECKNEWVERSION": "false",
            },
            "configs": [{"source": "routes", "target": "/routes.yml"}],
            "ports": [{"target": 80, "published": MESH_PORT, "mode": "ingress"}],
            "deploy": {"placement": {"constraints": ["node.labels.mesh == entrance"]}},
        },
        "page": {
            "image": "provision/probe:1",
            "command": ["sh", "-c", serve],
            "deploy": {"placement": {"constraints": ["node.labels.mesh != entrance"]}},
        },
    }
    return {"services": services, "configs": {"routes": {"content": json.dumps({"http": routes})}}}
