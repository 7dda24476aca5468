"""An image with Debian's packages is reused only while the downloads that it replaces fail."""

import compileall
import shutil
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.commands import bake as baking
from provision.machines import baked_image
from provision.machines.store import ClusterStore
from provision.resources import resource

NO_ANSWER = 0
DEBIAN = "consul=Consul v1.8.7\nconsul_path=/usr/bin/consul\n"


@dataclass
class Bakery:
    """A download server, and a stand-in for the Engine and the temporary node.

    Parameters:
        statuses: the server's next answers.
        installs: the survey of the next temporary node.
        variables: the variables of each installation.
    """

    url: str = ""
    statuses: list[int] = field(default_factory=list)
    installs: str = ""
    images: dict[str, str] = field(default_factory=dict)
    variables: list[dict[str, Any]] = field(default_factory=list)

    def bake(self, variables: dict[str, Any] | None = None, **options: Any) -> baking.Baked:
        return baking.bake("bookworm", variables or {}, **options)

    def fall_back(self) -> str:
        self.installs = f"{DEBIAN}consul_fallback={self.url} cannot be reached\n"
        image = self.bake().image
        self.installs = "consul=Consul v2.0.4\n"
        return image


@pytest.fixture
def bakery(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Bakery]:
    bakery = Bakery()
    cluster = SimpleNamespace(store=ClusterStore(tmp_path, "c"), nodes=[SimpleNamespace(name="n")])
    replacements: dict[str, Any] = {
        "Engine": lambda options: None,
        "NodeImages": lambda *_: SimpleNamespace(ensure=lambda *_: "base"),
        "cache_directory": lambda: tmp_path,
        "_temporary_cluster": lambda *_: cluster,
        "_install": lambda cluster, variables, *_: bakery.variables.append(variables),
        "execute": lambda *_: bakery.installs,
    }
    for name, replacement in replacements.items():
        monkeypatch.setattr(baking, name, replacement)
    images = bakery.images
    monkeypatch.setattr(baked_image, "use", lambda engine, name: name in images)
    monkeypatch.setattr(baked_image, "contents", lambda engine, name: images.get(name))
    monkeypatch.setattr(baked_image, "commit", lambda *args: images.update({args[2]: args[4]}))
    monkeypatch.setattr(baked_image, "remove_unused", lambda engine: None)
    monkeypatch.setenv("no_proxy", "127.0.0.1")

    class Handler(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            if status := bakery.statuses.pop(0) if bakery.statuses else 200:
                self.send_response(status)
                self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        bakery.url = f"http://127.0.0.1:{server.server_port}/SHA256SUMS"
        yield bakery
        server.shutdown()


@pytest.mark.parametrize("statuses", [[NO_ANSWER] * 3, [407], [403]])
def test_a_fallback_is_reused_while_the_site_is_blocked(
    bakery: Bakery, statuses: list[int]
) -> None:
    fallback = bakery.fall_back()
    bakery.statuses[:] = statuses
    assert bakery.bake() == baking.Baked(fallback, is_new=False)
    assert bakery.statuses == []


def test_a_new_cluster_gets_the_release_once_it_can_be_downloaded(bakery: Bakery) -> None:
    fallback = bakery.fall_back()
    bakery.statuses[:] = [NO_ANSWER, 503, 503, 503]
    baked = bakery.bake()
    assert baked.is_new and fallback == f"{baked.image}-fallback"
    assert bakery.bake() == baking.Baked(baked.image, is_new=False)


def test_a_new_node_gets_the_image_that_matches_its_cluster(bakery: Bakery) -> None:
    fallback, newest = bakery.fall_back(), bakery.bake().image

    def image_for(version: str, source: str) -> str:
        record = {"consul_remembered": {"version": version, "source": source}}
        return bakery.bake(record=record).image

    assert image_for("1.8.7", "distribution") == fallback
    assert image_for("2.0.4", "release") == newest
    assert image_for("1.21.5", "release") not in (fallback, newest)
    assert bakery.variables[-1]["consul_remembered"]["version"] == "1.21.5"


def test_a_new_node_gets_no_image_with_an_older_docker(bakery: Bakery) -> None:
    bakery.installs = "docker=Docker version 28.5.2\ndocker-ce=installed\n"
    first = bakery.bake().image
    assert bakery.bake(record={"docker_cluster_version": "28"}).image == first
    assert bakery.bake(record={"docker_cluster_version": "29"}).image != first
    assert bakery.variables[-1]["docker_cluster_version"] == "29"


def test_another_program_under_the_same_path_needs_another_image(
    bakery: Bakery, tmp_path: Path
) -> None:
    program = tmp_path / "consul"
    for content in ("old", "new"):
        program.write_text(content)
        assert bakery.bake({"consul_source": "file", "consul_file": str(program)}).is_new


def test_a_cluster_that_gets_consul_later_checks_the_download(bakery: Bakery) -> None:
    bakery.installs = f"{DEBIAN}consul_fallback={bakery.url}\n"
    bakery.installs += "docker=Docker version 28.5.2\ndocker-ce=installed\n"
    assert bakery.bake().image.endswith("-fallback")
    bakery.installs = "consul=Consul v2.0.4\n"
    assert not bakery.bake(record={"docker_cluster_source": "docker-ce"}).image.endswith(
        "-fallback"
    )


def test_a_new_node_gets_the_image_of_the_remembered_mirrors(bakery: Bakery) -> None:
    bakery.installs = "consul=Consul v2.0.4\n"
    first = bakery.bake({"docker_repository_url": "http://d", "consul_release_url": "http://c"})
    consul = {"version": "2.0.4", "source": "release", "release_url": "http://c"}
    record = {"consul_remembered": consul, "docker_cluster_repository_url": "http://d"}
    assert bakery.bake(record=record) == baking.Baked(first.image, is_new=False)
    bakery.bake(record=record, force=True)
    assert bakery.variables[-1]["docker_cluster_repository_url"] == "http://d"


def test_an_edited_copy_of_a_role_gets_its_own_image(bakery: Bakery, tmp_path: Path) -> None:
    shipped = bakery.bake().image
    roles = {
        "docker": shutil.copytree(resource("playbooks", "roles", "docker"), tmp_path / "docker")
    }
    assert bakery.bake(roles=roles) == baking.Baked(shipped, is_new=False)
    (tmp_path / "docker/templates/docker-environment.j2").write_text("edited")
    edited = bakery.bake(roles=roles)
    assert edited.is_new
    assert edited.image != shipped


def test_byte_code_and_documentation_need_no_other_image(bakery: Bakery, tmp_path: Path) -> None:
    role = Path(shutil.copytree(resource("playbooks", "roles", "docker"), tmp_path / ".venv/role"))
    compileall.compile_dir(role, quiet=1, force=True)
    (role / "README.md").write_text("changed")
    assert bakery.bake(roles={"docker": role}).image == bakery.bake().image
    (role / "files" / "README.md").write_text("A task can copy this file.")
    assert bakery.bake(roles={"docker": role}).is_new
