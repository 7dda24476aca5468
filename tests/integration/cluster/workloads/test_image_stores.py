"""Build and send images between a manager with the containerd store and a worker without it."""

import json
import os
import shlex
import shutil
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.connections.engines import engine_of
from provision.cluster.images import layers, oci
from provision.cluster.images.names import add_name
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.push import copy_to_new_nodes, push
from provision.cluster.images.registry import registry_of
from provision.cluster.images.source import ImageSource, archive_source, registry_digest
from provision.compose.build import Build
from provision.errors import TaskFailed
from provision.stacks.builds import build_images
from tests.integration.cluster.conftest import CommandLine
from tests.private_registry import PrivateRegistry
from tests.software import NO_REGISTRY
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

BASE = f"{NO_REGISTRY}base:1"
DOCKERFILE = f"""
FROM {BASE} AS unused
RUN exit 1
FROM {BASE}
ARG TARGETOS WORD
COPY --chmod=751 . /app
RUN --mount=type=secret,id=key <<END
echo $TARGETOS $WORD $(busybox cat /run/secrets/key) $(busybox stat -c '%n %a %u' /app/*) >/result
END
"""


class Lab(CommandLine):
    @property
    def opened(self) -> Cluster:
        return Cluster.open(self.folder / ".provision", self.cluster)

    def engine(self, number: int) -> Engine:
        return engine_of(self.opened, self.node(number))

    def source(self, number: int, name: str) -> ImageSource:
        engine = self.engine(number)
        return ImageSource({name: content_of(find_image(engine, name))}, 0, "node", engine=engine)

    def result(self, number: int, image: str) -> str:
        options = "--rm --pull never --network none --entrypoint /bin/busybox"
        return self.on(number, f"sudo docker run {options} {image} cat /result").strip()

    def deploy(self, stack: str, *options: str, expect: int = 0, **services: dict) -> str:
        idle = {"image": BASE, "command": "sh -c 'sleep 1d'", "stop_grace_period": "1s"}
        document = {"services": {name: idle | service for name, service in services.items()}}
        (self.folder / "compose.yaml").write_text(json.dumps(document))
        result = self.run("deploy", "stack", stack, *options, expect=expect)
        return result.stdout + result.stderr

    def inside(self, service: str, script: str) -> str:
        return self.run("deploy", "exec", service, "sh", "-c", script).stdout.strip()

    def derive(self, number: int, base: str, name: str) -> ImageSource:
        """Add a layer to an image, with the new name in /result."""
        run = f"sudo docker run --name derive --network none {base} sh -c 'echo {name} >/result'"
        self.on(number, f"{run} && sudo docker commit derive {name} && sudo docker rm derive")
        return self.source(number, name)

    def send(self, source: ImageSource, number: int) -> list[str]:
        """Send an image to a node, and return the counts of layers of each attempt."""
        lines: list[str] = []
        engines = {self.node(number): self.engine(number)}
        (result,) = layers.push_missing_layers(self.opened, source, engines, lines.append)
        assert result.error is None
        return [line.rpartition(": ")[2] for line in lines if line.startswith("sending")]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    lab = Lab(tmp_path_factory.mktemp("workspace"), f"i{uuid.uuid4().hex[:6]}")
    try:
        lab.run("up", "--nodes", "2", "--release", "trixie", "--driver", "docker")
        lab.run("bootstrap")
        for number, is_on in ((1, "true"), (2, "false")):
            edit = shlex.quote(f'1s/^{{/{{"features": {{"containerd-snapshotter": {is_on}}},/')
            lab.on(number, f"sudo sed -i {edit} /etc/docker/daemon.json")
            lab.on(number, "sudo systemctl restart docker")
        eventually(lambda: lab.on(1, "sudo docker node ls", check=False).count("Ready") == 2)
        assert "io.containerd.snapshotter" in lab.on(1, "sudo docker info")
        busybox = ("--deb", "busybox-static", "--link", "/bin/sh:/bin/busybox")
        lab.run("image", "pack", BASE, "-o", "base.tar", *busybox)
        lab.run("image", "push", "base.tar")
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


def test_a_pulled_image_has_a_digest_until_another_is_pushed(lab: Lab, tmp_path: Path) -> None:
    lab.run("image", "registry")
    name, archive = registry_of(lab.opened).name("app:1"), tmp_path / "app.tar"
    pack(name, Tree(texts={"/a": b"registry"}), Settings(), archive)
    lab.run("image", "push", "--registry", str(archive))
    for number in (1, 2):
        output = lab.on(number, f"sudo docker pull {name}")
        assert f"Digest: {registry_digest(lab.engine(number), name)}\n" in output
        assert lab.source(number, name).is_in_registry()
    pack(name, Tree(texts={"/a": b"local"}), Settings(), archive)
    node_ssh.stream(lab.opened, lab.node(1), "docker load", root=True, stdin=archive.read_bytes())
    assert not lab.source(1, name).is_in_registry()
    lab.run("image", "push", str(archive))
    assert [registry_digest(lab.engine(number), name) for number in (1, 2)] == ["", ""]


def test_only_missing_layers_are_sent_and_the_image_can_be_sent_on(lab: Lab) -> None:
    assert lab.send(lab.derive(2, BASE, "layers:1"), 1) == ["1 of 2 layers"]
    assert lab.send(lab.derive(2, "layers:1", "team/layers:2"), 1) == ["1 of 3 layers"]
    lab.on(1, "sudo docker image rm layers:1")
    assert lab.result(1, "team/layers:2") == "team/layers:2"
    lab.on(2, "sudo docker image rm team/layers:2 layers:1")
    assert lab.send(lab.source(1, "team/layers:2"), 2) == ["2 of 3 layers"]
    assert lab.result(2, "team/layers:2") == "team/layers:2"


def test_a_layer_in_another_compression_is_sent_once(lab: Lab) -> None:
    lab.send(lab.derive(1, BASE, "packed:1"), 2)
    assert lab.send(lab.derive(2, "packed:1", "packed:2"), 1) == ["2 of 3 layers"]
    assert lab.send(lab.derive(2, "packed:1", "packed:3"), 1) == ["1 of 3 layers"]


def test_a_layer_that_disappears_is_sent_after_all(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.send(lab.derive(2, BASE, "pruned:1"), 1)
    layer = find_image(lab.engine(1), "pruned:1")["RootFS"]["Layers"][-1]
    write_layout = oci.write_layout

    def write_and_prune(*arguments: object) -> None:
        write_layout(*arguments)
        lab.on(1, f"sudo ctr -n moby content rm {layer}")

    monkeypatch.setattr(oci, "write_layout", write_and_prune)
    assert lab.send(lab.derive(2, "pruned:1", "pruned:2"), 1) == ["1 of 3 layers", "3 of 3 layers"]
    lab.on(2, "sudo docker image rm pruned:2 pruned:1")
    assert lab.send(lab.source(1, "pruned:2"), 2) == ["2 of 3 layers"]


def test_an_image_without_the_file_of_a_layer_is_not_sent(lab: Lab, tmp_path: Path) -> None:
    pack("holed:1", Tree(texts={"/a": os.urandom(9)}), Settings(), tmp_path / "a.tar")
    push(lab.opened, archive_source(tmp_path / "a.tar"), [lab.node(1)])
    source = lab.source(1, "holed:1")
    lab.on(1, f"sudo ctr -n moby content rm {oci.blobs_in(tmp_path / 'a.tar')[1].digest}")
    with pytest.raises(TaskFailed, match="lacks the files of some layers"):
        push(lab.opened, source, [lab.node(2)])
    assert find_image(lab.engine(2), "holed:1") is None


@pytest.fixture
def build(tmp_path: Path) -> Build:
    context = tmp_path / "my app"
    context.mkdir()
    for name in ("public", "private", ".dockerignore"):
        (context / name).write_text("public")
    (tmp_path / "Dockerfile").write_text(DOCKERFILE)
    (tmp_path / "Dockerfile.dockerignore").write_text("private")
    return Build(
        f"{NO_REGISTRY}built:1", context, tmp_path / "Dockerfile", {"WORD": "it's"}, {}, [],
        None, "none", None, False, False, {"key": b"sesame"},
    )  # fmt: skip


def test_a_machine_without_docker_gets_the_image_of_buildkit(
    lab: Lab, build: Build, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, which = lab.opened, shutil.which
    monkeypatch.setattr(shutil, "which", lambda name: None if name == "docker" else which(name))
    (version,) = build_images(cluster, [build])[build.image].images
    assert lab.result(1, version) == "linux it's sesame /app/public 751 0"
    assert list(build_images(cluster, [build])[build.image].images) == [version]
    with pytest.raises(TaskFailed, match=r"(?s)cannot build.*RUN exit 1"):
        build_images(cluster, [replace(build, target="unused")])
    assert "provision-build" not in lab.on(1, "ls /run /var/tmp; sudo docker images")


def test_a_new_node_gets_a_build_with_its_names_but_no_pinned_image(lab: Lab, build: Build) -> None:
    (version,) = build_images(lab.opened, [build], on_manager=True)[build.image].images
    add_name(lab.engine(1), version, build.image)
    pinned = f"{build.image}@{find_image(lab.engine(1), version)['Id']}"
    for image in (version, pinned):
        lab.on(1, f"sudo docker service create -d --no-resolve-image --replicas 0 {image}")
    assert copy_to_new_nodes(lab.opened) == [version]
    assert lab.result(2, build.image) == "linux it's sesame /app/public 751 0"


@pytest.mark.parametrize("number", [1, 2])
def test_a_login_reaches_unchanged_services_and_rollbacks(lab, number, tmp_path, monkeypatch):
    stack, login = f"login{number}", "--with-registry-auth"

    def tasks():
        return lab.on(1, f"sudo docker service ps -q -f desired-state=running {stack}_app")

    def remove_image(reference):
        script = f"sudo docker container prune -f >/dev/null; sudo docker image rm {reference}"
        eventually(lambda: lab.on(number, script, check=False), "the image is removed")

    with PrivateRegistry(lab, tmp_path, monkeypatch) as registry:
        registry.start()
        app = {
            "image": registry.publish("app:1", "one"),
            "deploy": {"placement": {"constraints": [f"node.hostname=={lab.node(number)}"]}},
        }
        assert login in lab.deploy(stack, app=app, expect=2).partition("hint:")[2]
        lab.deploy(stack, login, app=app)
        template = "{{.Spec.TaskTemplate.ContainerSpec.Image}}"
        first, running = (
            lab.on(1, f"sudo docker service inspect -f {template} {stack}_app"),
            tasks(),
        )
        registry.publish("app:1", "two")
        registry.set_password("second")
        lab.deploy(stack, login, app=app)
        assert tasks() == running
        lab.on(1, f"sudo docker service scale {stack}_app=0")
        remove_image(first)
        lab.on(1, f"sudo docker service scale {stack}_app=1")
        assert lab.inside(f"{stack}_app", "cat /version") == "one"

        lab.deploy(stack, login, "--resolve-image=always", app=app)
        assert lab.inside(f"{stack}_app", "cat /version") == "two"
        remove_image(first)
        registry.set_password("third")
        lab.run("deploy", "rollback", stack, login)
        assert lab.inside(f"{stack}_app", "cat /version") == "one"
        lab.run("deploy", "rm", stack, "--yes")


def test_an_update_goes_on_after_a_cancelled_start(lab):
    # Docker's own race cannot be provoked. A missing path gives an error with the same ending.
    path, tasks = "/srv/context canceled", "sudo docker service ps --no-trunc race_app"
    deploy = {
        "replicas": 3,
        "update_config": {"delay": "10s"},
        "placement": {"constraints": ["node.role==manager"]},
    }
    app = {"volumes": [f"{path}:/files:ro"], "deploy": deploy}
    lab.on(1, f"sudo mkdir '{path}'")
    lab.deploy("race", app=app)
    with ThreadPoolExecutor() as pool:
        update = pool.submit(lab.deploy, "race", app=app | {"environment": ["VERSION=2"]})
        lab.on(
            1,
            f"until {tasks} | grep -q Shutdown; do sleep .5; done; sudo rmdir '{path}'; "
            f"until {tasks} | grep -q Rejected; do sleep .5; done; sudo mkdir '{path}'",
        )
        assert "context canceled" in update.result()
    running = "sudo docker inspect -f {{.Config.Env}} $(sudo docker ps -q -f name=race_app)"
    assert lab.on(1, running).count("VERSION=2") == 3
    lab.run("deploy", "rm", "race", "--yes")


def test_a_rename_repeats_no_job_and_first_contents_hide_no_data(lab):
    db = {"volumes": ["./site/data:/data"]}
    job = db | {"command": "sh -c 'echo ran >>/data/log'", "deploy": {"mode": "replicated-job"}}
    lab.deploy("jobs", db=db, migrate=job)
    lab.deploy("jobs", postgres=db, migrate=job)
    (lab.folder / "site").mkdir()
    (lab.folder / "site/page").write_text("sample")
    seeded = {"volumes": ["./site:/site", *db["volumes"]], "labels": {"provision.seed": "/site"}}
    assert "data below" in lab.deploy("jobs", postgres=seeded, migrate=job, expect=4)
    assert lab.inside("jobs_postgres", "cat /data/log") == "ran"
    lab.run("deploy", "rm", "jobs", "--yes")


def test_a_rollback_finds_the_files_in_a_volume_of_the_image(lab):
    image = f"{NO_REGISTRY}volume:1"
    lab.on(1, f"sudo docker commit -c 'VOLUME /data' $(sudo docker create {BASE} sh) {image}")
    lab.run("image", "push", image)
    options = "-q --no-resolve-image --stop-grace-period 1s -l com.docker.stack.namespace=old"
    lab.on(1, f"sudo docker service create {options} --name old_db {image} sh -c 'sleep 1d'")
    lab.inside("old_db", "touch /data/precious")
    assert "Kept the files in /data" in lab.deploy("old", db={"image": image})
    lab.run("deploy", "rollback", "old")
    assert lab.inside("old_db", "ls /data") == "precious"
    lab.run("deploy", "rm", "old", "--yes")


def test_a_forced_update_runs_the_pushed_build_on_both_stores(lab: Lab, tmp_path: Path) -> None:
    image, text, archive = f"{NO_REGISTRY}forced:1", tmp_path / "text", str(tmp_path / "app.tar")

    def push_build(word: str) -> None:
        text.write_text(word)
        files = ("--deb", "busybox-static", "--add", f"{text}:/text")
        lab.run("image", "pack", image, "-o", archive, *files)
        lab.run("image", "push", archive)

    (file := tmp_path / "compose.yaml").write_text(
        f"services: {{app: {{image: '{image}', command: /bin/busybox sleep 999, "
        "stop_grace_period: 0s, deploy: {mode: global}}}"
    )
    push_build("one")
    lab.run("deploy", "stack", "-c", str(file), "forced")
    push_build("two")
    lab.run("docker", "service", "update", "--force", "--quiet", "forced_app")
    for number in (1, 2):
        task = lab.on(number, "sudo docker ps -q -f name=forced_app").strip()
        assert lab.on(number, f"sudo docker exec {task} /bin/busybox cat /text").strip() == "two"
