"""Pack the images of a small stack, write its files, and read its services."""

import re
from pathlib import Path

from provision.cluster.cluster import Cluster
from tests.integration.cluster.conftest import CommandLine

BUILD = r"-[0-9a-f]{12}\b"
STACK = """
version: "3.8"
services:
  web:
    image: ${IMAGE:-shop:1}
    command: [-h, /www, -v]
    stop_grace_period: 1s
    secrets: [password]
    configs: [{source: page, target: /www/index.html}]
    ports: [{target: 80, published: 8081, mode: host}]
    deploy:
      replicas: ${REPLICAS:-2}
      endpoint_mode: dnsrr
      update_config: {order: stop-first, failure_action: rollback, monitor: 2s, parallelism: 2}
secrets: {password: {file: password.txt}}
configs: {page: {file: page.html}}
"""


def pack_images(lab: CommandLine, files: Path) -> None:
    """Write the images shop:1 and shop:2 to shop-1.tar and shop-2.tar."""
    (files / "two.txt").write_text("two")
    for version, options in (("1", ()), ("2", ("--add", f"{files}/two.txt:/two.txt"))):
        archive = files / f"shop-{version}.tar"
        image_options = ["--deb", "busybox-static", "--link", "/bin/sh:/bin/busybox"]
        image_options += ["--entrypoint", "/bin/busybox httpd -f -p 80", "-o", str(archive)]
        lab.run("image", "pack", f"shop:{version}", *image_options, *options)


def write_stack(files: Path) -> str:
    """Write the stack with its secret and its config, and return the path of its Compose file."""
    (files / "stack.yml").write_text(STACK)
    (files / "password.txt").write_text("sesame")
    (files / "page.html").write_text("one")
    return str(files / "stack.yml")


def open_cluster(lab: CommandLine) -> Cluster:
    return Cluster.open(lab.folder / ".provision", lab.cluster)


def addresses(lab: CommandLine) -> list[str]:
    return [endpoint.address for endpoint in open_cluster(lab).endpoints.values()]


def docker(lab: CommandLine, *arguments: str, expect: int = 0) -> str:
    """Run `provision docker` and return its output."""
    return lab.run("docker", *arguments, expect=expect).stdout


def services(lab: CommandLine) -> dict[str, tuple[str, str]]:
    """Return the image without its build, and the replicas, such as "2/3", of each service."""
    lines = docker(lab, "service", "ls", "--format", "{{.Name}} {{.Image}} {{.Replicas}}")
    rows = [line.split(maxsplit=2) for line in lines.splitlines()]
    return {name: (re.sub(BUILD, "", image), replicas) for name, image, replicas in rows}
