"""A pushed build reaches a service with its next forced update, and not earlier."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of
from provision.cluster.images.names import version_name
from provision.cluster.images.push import Pushed
from provision.cluster.images.source import ImageSource
from provision.cluster.placement.updates import update
from provision.stacks import builds, docker_client
from tests.unit.safeguards.test_dry_runs import pack
from tests.unit.safeguards.test_versions import after_a_crash

WEB = {"image": "web:1"}
FORCE = "docker service update --force shop_web"


@pytest.fixture
def push(lab, monkeypatch):
    """Return a function that runs `image push`. The simulator has no streams, and no client."""

    def run(content, options=""):
        def send(source, targets):
            for node, _ in targets:
                lab.machines[node].images["web:1"] = content
                lab.machines[node].untagged.append(content)
            return [Pushed(node, "loaded") for node, _ in targets]

        monkeypatch.setattr("provision.cluster.images.push._send", send)
        config = {"rootfs": {"diff_ids": [content]}, "config": {"Cmd": [content]}}
        manifest = [{"Config": "config", "RepoTags": ["web:1"], "Layers": []}]
        pack("image.tar", "w", {"config": config, "manifest.json": manifest})
        return lab.run(f"image push image.tar {options}")

    def client(cluster, node, engine, arguments):
        def change(spec):
            task = spec["TaskTemplate"]
            task["ForceUpdate"] = task.get("ForceUpdate", 0) + 1
            for text in (text for text in arguments if text.startswith("--image=")):
                task["ContainerSpec"]["Image"] = text.removeprefix("--image=")
            return spec

        update(engine, "services", "shop_web", change)
        lab.sleep(10)
        return 0

    monkeypatch.setattr(docker_client, "_run_on", client)
    return run


@pytest.fixture
def pushed(lab, push):
    """Run build one, and push build two."""
    assert "note" not in push("one")
    lab.deploy(web=WEB)
    assert "the earlier build of web:1 stays in use by shop_web;" in push("two")


def build_of(lab):
    (container,) = lab.running("shop_web")
    return container.build


@pytest.mark.parametrize(
    "line",
    [
        FORCE,
        "docker service update shop_web -dq --force=true --no-resolve-image",
        "docker --config . service update -u nobody --env-add A=b -w/srv --force -- shop_web",
    ],
)
def test_a_forced_update_runs_the_pushed_build_and_a_crash_does_not(lab, pushed, line):
    assert after_a_crash(lab) == "one"
    assert "gets the pushed build of web:1" in lab.run(line)
    assert build_of(lab) == "two"
    assert "pushed build" not in lab.run(line)


@pytest.mark.parametrize(
    "options",
    ["--force=false", "--env-add --force", "--force --rollback", "--force --image other:1"],
)
def test_other_updates_reach_docker_unchanged(lab, pushed, options, monkeypatch):
    monkeypatch.setattr(docker_client, "_run_on", client := Mock(return_value=0))
    lab.run(f"docker service update {options} shop_web")
    assert list(client.call_args.args[3]) == f"service update {options} shop_web".split()


def test_a_dry_run_marks_no_build(lab, push, pushed):
    with lab.unchanged():
        assert "stays in use by shop_web" in push("three", "--check")


def test_pushing_the_earlier_build_again_undoes_a_forced_update(lab, push, pushed):
    lab.run(FORCE)
    assert "note" not in push("two")
    push("one")
    lab.run(FORCE)
    assert build_of(lab) == "one"


def test_releases_follow_a_forced_update(lab, push, pushed):
    lab.run(FORCE)
    assert "Updated" not in lab.deploy(web=WEB)
    push("three")
    lab.run(FORCE)
    for build in ("two", "one"):
        lab.run("deploy rollback shop")
        lab.run(FORCE)
        assert build_of(lab) == build


def test_a_forced_update_does_not_undo_the_rollback_of_a_deployment(lab, pushed):
    earlier = lab.running()[0].image
    lab.deploy(web=WEB)
    lab.run(f"docker service update --image={earlier} shop_web")
    lab.run(FORCE)
    assert build_of(lab) == "one"


def test_the_deployment_of_another_stack_leaves_the_push_waiting(lab, push):
    push("one")
    for stack in ("shop", "blog"):
        lab.deploy(stack, web=WEB)
    assert "by blog_web, shop_web;" in push("two")
    lab.deploy("blog", web=WEB)
    lab.run(FORCE)
    assert build_of(lab) == "two"


def test_a_forced_update_does_not_take_the_build_of_another_stack(lab, pushed, monkeypatch):
    lab.push("built", "staging")
    content = content_of(lab[1].image("built"))
    lab.push(version := version_name("web:1", content), "staging")
    source = ImageSource({version: content}, 1, "here", engine=Engine(lab[1].name, None, "1.45"))
    monkeypatch.setattr(builds, "build_images", lambda *_, **__: {"web:1": source})
    Path("Dockerfile").write_text("FROM scratch")
    lab.run(f"{lab.compose('staging', web=WEB | {'build': '.'})} --build")
    assert lab[1].images["web:1"] == "staging"
    lab.run(FORCE)
    assert build_of(lab) == "one"


@pytest.mark.parametrize(("role", "build"), [("worker", "two"), ("manager", "one")])
def test_a_push_to_some_nodes_counts_for_the_services_of_these_nodes(lab, push, role, build):
    push("one")
    lab.deploy(web=WEB | {"deploy": {"placement": {"constraints": [f"node.role=={role}"]}}})
    push("two", "--nodes swarm_workers")
    assert ("do not all have" in lab.run(FORCE)) == (build == "one")
    assert build_of(lab) == build


def test_a_push_names_a_service_that_runs_under_the_plain_tag(lab, push):
    push("one")
    lab.run(f"{lab.compose(web=WEB)} --resolve-image never")
    assert "note" not in push("one", "--force")
    assert "stays in use by shop_web" in push("two")
    lab.run(FORCE)
    assert build_of(lab) == "two"


def test_a_forced_update_names_a_tag_that_has_moved_in_its_registry(lab, push):
    lab.registry["web:1"].append("first")
    lab.deploy(web=WEB)
    assert not lab.run(FORCE)
    lab.registry["web:1"].append("second")
    assert "add `--image web:1`" in lab.run(FORCE)
    assert build_of(lab) == "first"
    push("own")
    lab.run(FORCE)
    assert build_of(lab) == "own"
