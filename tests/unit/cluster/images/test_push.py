"""Pushing images to nodes, with simulated Engines."""

import json
import tarfile
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.agent.docker.engine_api import Engine
from provision.cluster.connections import engines
from provision.cluster.images import push as pushing
from provision.cluster.images import source as sources
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.push import Pushed, copy_to_new_nodes, push
from provision.cluster.images.source import (
    ImageSource,
    archive_source,
    image_sources,
    registry_digest,
)
from provision.cluster.steps.caller import Caller, calling
from provision.errors import Unreachable, UsageError
from provision.report.command_output import Lines
from provision.verify.checks.base import Node
from tests.unit.agent.docker.fake_engine import FakeEngine

LOADED = b'{"stream": "Loaded image: web:1\\n"}'


def described(archive: Path, identity: str, **changes: Any) -> dict[str, Any]:
    """Return an archive's image as an Engine would describe it.

    Parameters:
        identity: the image's ID, which depends on the Engine's image store.
        changes: changed settings of the image.
    """
    with tarfile.open(archive) as files:
        name = next(name for name in files.getnames() if len(name) == 64 + len(".json"))
        file = files.extractfile(name)
        assert file is not None
        config = json.loads(file.read())
    return {
        "Id": identity,
        "Os": config["os"],
        "Architecture": config["architecture"],
        "RootFS": {"Type": "layers", "Layers": config["rootfs"]["diff_ids"]},
        # Older APIs add settings of containers.
        "Config": {"Hostname": "", "Cmd": None, "Labels": {}, **config["config"], **changes},
    }


class Lab:
    """Nodes by name, each with an Engine."""

    def __init__(self, folder: Path, source: ImageSource) -> None:
        self.engines: dict[str, FakeEngine] = {}
        self.folder = folder
        assert source.path is not None
        self.image = described(source.path, "sha256:1")

    def node(
        self, name: str, *, has: dict[str, Any] | None = None, load: Any = (200, LOADED)
    ) -> FakeEngine:
        fake = FakeEngine(self.folder / f"{name}.sock")
        fake.answers["GET", "/version"] = (200, {"Arch": self.image["Architecture"]})
        if has:
            fake.answers["GET", "/images/web:1/json"] = (200, has)

        def loaded(body: bytes) -> bytes:
            fake.answers["GET", "/images/web:1/json"] = (200, self.image)
            answer: bytes = load[1]
            return answer

        fake.answers["POST", "/images/load"] = (load[0], loaded)
        self.engines[name] = fake
        return fake

    def engine_of(self, cluster: Any, node: str) -> Engine:
        if node not in self.engines:
            raise Unreachable("its Docker Engine does not answer", host=node)
        return Engine(self.engines[node].host)


@pytest.fixture
def source(tmp_path: Path) -> ImageSource:
    tree = Tree(texts={"/big": bytes(3_000_000)})
    pack("web:1", tree, Settings(), tmp_path / "web.tar")
    return archive_source(tmp_path / "web.tar")


@pytest.fixture
def lab(tmp_path: Path, source: ImageSource, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    lab = Lab(tmp_path, source)
    for module in (engines, pushing, sources):
        monkeypatch.setattr(module, "engine_of", lab.engine_of)
    monkeypatch.setattr(pushing, "_used_images", lambda cluster: set())
    yield lab
    for fake in lab.engines.values():
        fake.close()


def push_to_all(lab: Lab, source: ImageSource, **options: Any) -> dict[str, Pushed]:
    """Push an image to all nodes of the lab, and to ``others``. Return the results by node."""
    nodes = [*lab.engines, *options.pop("others", ())]
    with calling(Caller(check=options.pop("check", False))):
        results = push(None, source, nodes, **options)  # type: ignore[arg-type]
    assert [result.node for result in results] == nodes
    return {result.node: result for result in results}


def loaded_archives(fake: FakeEngine) -> list[bytes]:
    return [body for method, _, path, _, body in fake.requests if path == "/images/load"]


def test_an_image_for_another_cpu_gets_a_warning(lab: Lab, source: ImageSource) -> None:
    lab.node("same")
    lab.node("other").answers["GET", "/version"] = (200, {"Arch": "s390x"})
    lines = []
    with calling(Caller(output=Lines(lambda *line: lines.append(line)))):
        push(None, source, ["same", "other"])
    assert [node for node, line in lines if line.startswith("warning: web:1 is for")] == ["other"]


def test_only_nodes_without_the_same_image_get_the_whole_archive(
    lab: Lab, source: ImageSource
) -> None:
    assert source.path is not None
    with_image = lab.node("has", has=lab.image)
    changed_image = described(source.path, "sha256:1", User="7")
    without_image, with_other_image = lab.node("lacks"), lab.node("other", has=changed_image)
    results = push_to_all(lab, source)
    assert {name: result.outcome for name, result in results.items()} == {
        "has": "already present", "lacks": "loaded", "other": "loaded",
    }  # fmt: skip
    archive = source.path.read_bytes()
    assert (
        loaded_archives(with_image),
        loaded_archives(without_image),
        loaded_archives(with_other_image),
    ) == (
        [],
        [archive],
        [archive],
    )


def test_images_are_compared_by_content_not_by_id(lab: Lab, source: ImageSource) -> None:
    assert source.path is not None
    lab.node("config digest", has=described(source.path, "sha256:1"))
    lab.node("manifest digest", has=described(source.path, "sha256:2"))
    results = push_to_all(lab, source).values()
    assert {result.outcome for result in results} == {"already present"}


def test_check_sends_nothing_and_force_sends_to_all(lab: Lab, source: ImageSource) -> None:
    fake = lab.node("has", has=lab.image)
    lab.node("lacks")
    assert push_to_all(lab, source, check=True)["lacks"].outcome == "would be loaded"
    assert push_to_all(lab, source, force=True)["has"].outcome == "loaded"
    assert len(loaded_archives(fake)) == 1


def test_a_failed_node_does_not_stop_the_others(lab: Lab, source: ImageSource) -> None:
    lab.node("good")
    lab.node("full", load=(200, b'{"error": "no space left on device"}'))
    results = push_to_all(lab, source, others=["unreachable"])
    assert results["good"].outcome == "loaded"
    assert "no space left" in str(results["full"].error)
    assert isinstance(results["unreachable"].error, Unreachable)


def test_an_engine_that_loads_another_image_is_an_error(lab: Lab, source: ImageSource) -> None:
    assert source.path is not None
    lab.image = described(source.path, "sha256:1", User="7")
    lab.node("odd")
    assert "instead of the image" in str(push_to_all(lab, source)["odd"].error)


@pytest.fixture
def cluster(lab: Lab) -> Any:
    """Return a cluster of two managers and a worker. Only the second manager has the image."""
    lab.node("m1")
    holder = lab.node("m2", has=lab.image)
    holder.answers["GET", "/images/get"] = (200, b"an archive")
    lab.node("w")
    nodes = [Node("m1", "", "manager", "server"), Node("m2", "", "manager", "server")]
    nodes.append(Node("w", "", "worker", "client"))
    return SimpleNamespace(
        name="lab", nodes=nodes, endpoints=dict(lab.engines), require_machines=lambda: None
    )


@pytest.fixture
def local(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeEngine]:
    """Simulate this machine's Engine, which has one image."""
    fake = FakeEngine(tmp_path / "e.sock")
    fake.answers["GET", "/images/json"] = (
        200,
        [{"RepoTags": ["other:1"]}, {"RepoTags": ["<none>:<none>"]}],
    )
    monkeypatch.setenv("DOCKER_HOST", fake.host)
    yield fake
    fake.close()


def test_an_image_that_this_machine_lacks_comes_from_a_manager(
    lab: Lab, cluster: Any, local: FakeEngine
) -> None:
    (source,) = image_sources(cluster, ["web:1"])
    assert source.location == "m2"
    assert push(cluster, source, ["w"])[0].outcome == "loaded"
    assert loaded_archives(lab.engines["w"]) == [b"an archive"]


def test_without_an_engine_on_this_machine_images_come_from_a_manager_too(
    cluster: Any, local: FakeEngine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere.sock")
    assert image_sources(cluster, ["web:1"])[0].location == "m2"


def test_images_of_workers_are_not_sent_to_other_nodes(
    lab: Lab, cluster: Any, local: FakeEngine
) -> None:
    lab.engines["w"].answers["GET", "/images/bad:1/json"] = (200, lab.image)
    with pytest.raises(UsageError) as refused:
        image_sources(cluster, ["bad:1"])
    assert refused.value.hint == "use an image of this machine, such as: other:1"


@pytest.mark.parametrize(
    ("constraints", "digests", "copied"),
    [
        ([], [], ["web:1"]),
        (["node.role == worker"], [], ["web:1"]),
        (["node.hostname == m2"], [], []),  # the service only runs on m2
        (["node.id==abc"], [], []),
        (["node.hostname != m2"], [], ["web:1"]),
        (["node.id!=abc"], [], ["web:1"]),
        ([], ["web@sha256:1"], []),  # nodes can pull the image
        ([], ["web@sha256:2"], ["web:1"]),  # the registry has another image of this name
        ([], ["other@sha256:1"], ["web:1"]),
    ],
)
def test_new_nodes_get_the_images_that_services_need_and_no_registry_has(
    lab: Lab, cluster: Any, constraints: list[str], digests: list[str], copied: list[str]
) -> None:
    task = {"ContainerSpec": {"Image": "web:1"}, "Placement": {"Constraints": constraints}}
    manager = lab.engines["m1"]
    info = {"Swarm": {"LocalNodeState": "active", "ControlAvailable": True}}
    manager.answers["GET", "/info"] = (200, info)
    spec = {"Name": "web", "TaskTemplate": task, "Mode": {}}
    manager.answers["GET", "/services"] = (200, [{"ID": "s1", "Spec": spec}])
    entry = {"Spec": {"Role": "manager"}, "Status": {}}
    nodes = [{"ID": name, "Description": {"Hostname": name}, **entry} for name in lab.engines]
    manager.answers["GET", "/nodes"] = (200, nodes)
    holder = lab.engines["m2"]
    holder.answers["GET", "/images/web:1/json"] = (200, {**lab.image, "RepoDigests": digests})
    holder.answers["GET", "/distribution/web:1/json"] = (200, {"Descriptor": {}})
    holder.answers["GET", "/distribution/web@sha256:1/json"] = (200, {"Descriptor": {}})
    assert copy_to_new_nodes(cluster) == copied
    loads = {name: len(loaded_archives(fake)) for name, fake in lab.engines.items()}
    assert loads == {"m1": len(copied), "m2": 0, "w": len(copied)}
    assert copy_to_new_nodes(cluster) == []


@pytest.mark.parametrize(
    ("name", "listed", "digest"),
    [
        ("web:1", "web@sha256:1", "sha256:1"),
        ("docker.io/library/web:1", "web@sha256:1", "sha256:1"),
        ("localhost:5000/web:1", "localhost:5000/web@sha256:1", "sha256:1"),
        ("web:1", "localhost:5000/web@sha256:1", ""),
        ("web:1@sha256:2", "web@sha256:1", "sha256:2"),
    ],
)
def test_only_a_digest_of_the_names_own_repository_counts(
    lab: Lab, name: str, listed: str, digest: str
) -> None:
    fake = lab.node("n")
    assert registry_digest(Engine(fake.host), name) == ""
    fake.answers["GET", f"/images/{name}/json"] = (200, {**lab.image, "RepoDigests": [listed]})
    assert registry_digest(Engine(fake.host), name) == digest


@pytest.mark.parametrize("is_present", [False, True])
def test_a_pushed_image_is_local_although_it_has_a_digest(
    lab: Lab, source: ImageSource, is_present: bool
) -> None:
    lab.image["RepoDigests"] = ["web@sha256:1"]
    fake = lab.node("n", has=lab.image if is_present else None)
    version = f"web:1-{source.images['web:1'][:12]}"

    def tag(body: bytes) -> bytes:
        fake.answers["GET", f"/images/{version}/json"] = (200, lab.image)
        return b""

    fake.answers["POST", "/images/web:1/tag"] = (201, tag)
    push_to_all(lab, source, check=True)
    assert bool(registry_digest(Engine(fake.host), "web:1")) == is_present
    assert push_to_all(lab, source)["n"].error is None
    assert [registry_digest(Engine(fake.host), name) for name in ("web:1", version)] == ["", ""]


@pytest.mark.parametrize(("sent", "line"), [(300, "300 of about 305"), (310, "310")])
def test_progress_omits_an_estimate_that_was_too_low(sent, line):
    lines, answers = [], iter([False, True])
    fanout = SimpleNamespace(sent=sent << 20, is_complete=False)
    finished = SimpleNamespace(wait=lambda _: next(answers))
    pushing._show_progress(fanout, 305 << 20, finished, lambda _, text: lines.append(text))
    assert lines == [f"sent {line} MiB"]
