"""Bring images to the nodes by a push, through the registry and by a build.

The tests share one cluster and depend on their order.
"""

import json
import ssl
import urllib.request
from pathlib import Path

import pytest
import yaml

from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import changes
from tests.waiting import eventually

from .hammer import get
from .shop import addresses, docker, pack_images, services, write_stack

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


def test_push_loads_an_image_only_on_nodes_without_it(lab: CommandLine, files: Path) -> None:
    pack_images(lab, files)
    two_nodes = f"{lab.node(1)},{lab.node(2)}"
    first_push = lab.run("image", "push", str(files / "shop-1.tar"), "--nodes", two_nodes).stdout
    assert "2 loaded" in first_push
    dry_run = lab.run("image", "push", str(files / "shop-1.tar"), "--check").stdout
    assert "1 would be loaded, 2 already present" in dry_run
    second_push = lab.run("image", "push", str(files / "shop-1.tar")).stdout
    assert "1 loaded, 2 already present" in second_push
    for number in (1, 2, 3):
        assert "shop:1" in lab.on(number, "docker images --format '{{.Repository}}:{{.Tag}}'")
    refused = lab.run("image", "push", "no-such-image:1", expect=None)
    assert refused.returncode in (1, 2)
    assert "no-such-image" in refused.stderr


def test_the_registry_serves_only_nodes(lab: CommandLine, files: Path) -> None:
    lab.run("deploy", "stack", "-c", write_stack(files), "shop")
    lab.run("image", "registry")
    assert changes(lab.run("image", "registry").stdout) == 0
    lab.run("image", "push", "--registry", str(files / "shop-2.tar"))
    variables = yaml.safe_load((lab.state / "group_vars" / "all" / "registry.yml").read_text())
    address = f"{variables['registry_host']}:{variables['registry_port']}"
    image = f"{address}/shop:2"
    lab.on(3, f"docker pull -q {image}")
    docker(lab, "service", "update", "--image", image, "shop_web")
    assert eventually(lambda: services(lab)["shop_web"] == (image, "2/2"))
    tls_files = Path(variables["registry_tls_files"])
    context = ssl.create_default_context(cafile=str(tls_files / "ca.pem"))
    with pytest.raises(OSError):
        urllib.request.urlopen(f"https://{address}/v2/_catalog", context=context, timeout=30)
    context.load_cert_chain(tls_files / "client.pem", tls_files / "client-key.pem")
    with urllib.request.urlopen(f"https://{address}/v2/_catalog", context=context) as response:
        assert json.load(response) == {"repositories": ["shop"]}


BUILT_STACK = """
services:
  web:
    image: built:1
    build: .
    stop_signal: SIGKILL
    ports: [{target: 80, published: 8082, mode: host}]
    deploy: {mode: global, endpoint_mode: dnsrr, update_config: {parallelism: 0, monitor: 1s}}
"""
DOCKERFILE = """
FROM provision/probe:1
COPY index.html /www/
ENTRYPOINT ["/bin/busybox", "httpd", "-f", "-p", "80", "-h", "/www"]
"""


def serves(lab: CommandLine, page: str) -> bool:
    """Wait until all nodes serve a page on the port of BUILT_STACK."""
    nodes = addresses(lab)

    def is_served() -> bool:
        try:
            return all(get(node, "/", 8082) == (200, page) for node in nodes)
        except OSError:
            return False

    return eventually(is_served)


def test_a_rebuild_is_deployed_and_rolled_back(lab: CommandLine, tmp_path: Path) -> None:
    (tmp_path / "compose.yaml").write_text(BUILT_STACK)
    (tmp_path / "Dockerfile").write_text(DOCKERFILE)
    deploy = ("deploy", "stack", "-c", str(tmp_path / "compose.yaml"), "--detach", "built")
    for page in ("one", "two"):
        (tmp_path / "index.html").write_text(page)
        output = lab.run(*deploy, "--build-on-manager").stdout
        assert serves(lab, page)
    assert ": 1 of 2 layers" in output
    assert "nothing to change" in lab.run(*deploy, "--build-on-manager").stdout
    assert "nothing to change" in lab.run(*deploy).stdout
    docker(lab, "service", "rollback", "--detach", "built_web")
    assert serves(lab, "one")
    (tmp_path / "Dockerfile").write_text(DOCKERFILE + "COPY missing /\n")
    assert "cannot build built:1" in lab.run(*deploy, "--build-on-manager", expect=2).stderr
    lab.run("deploy", "rm", "--yes", "built")


def test_an_image_pushed_under_the_same_tag_is_deployed_and_rolled_back(
    lab: CommandLine, tmp_path: Path
) -> None:
    file, archive = tmp_path / "compose.yaml", str(tmp_path / "image.tar")
    file.write_text(BUILT_STACK.replace("built:1", "pushed:1"))
    deploy = ("deploy", "stack", "-c", str(file), "pushed")

    def push(page: str, *options: str) -> None:
        (tmp_path / "index.html").write_text(page)
        contents = ["--deb", "busybox-static", "--add", f"{tmp_path}/index.html:/www/index.html"]
        entrypoint = "/bin/busybox httpd -f -p 80 -h /www"
        lab.run("image", "pack", "pushed:1", *contents, "--entrypoint", entrypoint, "-o", archive)
        lab.run("image", "push", archive, *options)

    push("one")
    lab.run(*deploy, "--resolve-image", "never")
    image = ("service", "ls", "--filter", "name=pushed_web", "--format", "{{.Image}}")
    assert docker(lab, *image) == "pushed:1\n"
    push("two", "--nodes", lab.node(1))
    assert "do not all have the same pushed:1" in lab.run(*deploy, "--exit-on-change").stderr
    push("two")
    lab.run(*deploy, "--check", "--exit-on-change", expect=3)
    assert docker(lab, *image) == "pushed:1\n"
    lab.run(*deploy)
    assert serves(lab, "two")
    lab.run(*deploy, "--exit-on-change")
    docker(lab, "service", "rollback", "--detach", "pushed_web")
    assert serves(lab, "one")
    lab.run("deploy", "rm", "--yes", "pushed")
