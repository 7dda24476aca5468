"""Only a deployment changes the image that runs."""

import base64
import json

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.images.push import push
from provision.cluster.images.source import source_on_managers

WEB = {"image": "web:1"}
EDITED = WEB | {"environment": {"A": "b"}}


def after_a_crash(lab):
    """Return the content of the image with which the task starts again."""
    for container in lab.running():
        container.stop()
    lab.sleep(10)
    (container,) = lab.running()
    return container.build


@pytest.fixture
def tag(lab):
    lab.registry["web:1"].append("first")
    return lab.registry["web:1"]


@pytest.mark.parametrize(
    ("option", "versions"),
    [
        ("auto", ["first", "second"]),
        ("always", ["second", "second"]),
        ("changed", ["first", "first"]),
        ("never", ["second", "third"]),
    ],
)
def test_a_moved_tag_is_followed_as_the_option_says(lab, tag, option, versions):
    lab.run(line := f"{lab.compose(web=WEB)} --resolve-image {option}")
    tag.append("second")
    lab.run(line)
    unchanged = after_a_crash(lab)
    lab.compose(web=EDITED)
    lab.run(line)
    tag.append("third")
    assert [unchanged, after_a_crash(lab)] == versions


@pytest.mark.parametrize("option", ["auto", "never"])
def test_a_rollback_runs_the_same_bytes_even_if_the_release_had_a_plain_tag(lab, tag, option):
    lab.run(f"{lab.compose(web=WEB)} --resolve-image {option}")
    tag.append("second")
    lab.run(f"{lab.compose(web=WEB)} --exit-on-change")
    lab.deploy(web=EDITED)
    assert after_a_crash(lab) == "second"
    lab.run("deploy rollback shop")
    assert after_a_crash(lab) == "first"


def test_a_pushed_image_is_not_replaced_by_that_of_a_registry(lab, tag):
    lab.push("web:1", "own")
    for service in (WEB, EDITED):
        lab.deploy(web=service)
        assert after_a_crash(lab) == "own"


def test_a_push_gives_a_node_the_tag_under_which_a_service_runs_the_build(lab):
    lab.push("web:1", "own")
    lab.deploy(web=WEB)
    del lab[3].images[version := lab.running()[0].image]
    cluster = Cluster.open(lab.store.root, "lab")
    push(cluster, source_on_managers(cluster, "web:1"), [lab[3].name])
    assert lab[3].images[version] == "own"


def test_a_registry_that_does_not_answer_leaves_the_digest(lab, tag):
    lab.deploy(web=WEB)
    lab.registry.clear()
    lab.deploy(web=EDITED)
    assert "@sha256:" in lab.running()[0].image
    assert "cannot pin web:2" in lab.deploy(web={"image": "web:2"})


def test_a_renewed_login_reaches_unchanged_services_and_rollbacks(lab, tag, tmp_path):
    lab.deploy(web=WEB, migrate={"image": "job:1", "restart": "no"})
    (tmp_path / "home").mkdir(exist_ok=True)
    for password, line in (("a", "deploy stack shop"), ("b", "deploy rollback shop --to 1")):
        login = {"auth": base64.b64encode(f"ci:{password}".encode()).decode()}
        (tmp_path / "home/config.json").write_text(json.dumps({"auths": {"docker.io": login}}))
        lab.run(line)
        assert not lab.logins
        lab.run(f"{line} --with-registry-auth")
        assert lab.logins.pop("shop_web")["password"] == password
    assert lab.starts == ["shop_web", "shop_migrate"]


def test_a_cleared_entrypoint_runs_the_command_of_the_pinned_image(lab, tag):
    for service, command in ((WEB, "first"), (WEB, "first"), (EDITED, "second")):
        lab.deploy(web=service | {"entrypoint": []})
        task = lab.swarm.find("services", "shop_web")["Spec"]["TaskTemplate"]
        assert task["ContainerSpec"]["Args"] == [command]
        tag.append("second")


def test_a_dry_run_pulls_nothing(lab, tag):
    with lab.unchanged():
        lab.run(f"{lab.compose(web=WEB | {'volumes': ['data:/data']})} --check")


def test_only_a_new_push_replaces_an_image_from_a_registry(lab, tag):
    lab.push("web:1", "own")
    lab.deploy(web=WEB)
    lab.run(f"{lab.compose(web=WEB)} --resolve-image always")
    for pushed, running in (("own", "first"), ("newer", "newer")):
        lab.push("web:1", pushed)
        lab.deploy(web=WEB)
        assert after_a_crash(lab) == running


def test_a_digest_from_the_containerd_store_does_not_make_an_image_a_pulled_one(lab, tag):
    lab.push("web:1", "loaded")
    for machine in lab.machines.values():
        machine.store, machine.digests["loaded"] = "io.containerd", f"web@sha256:{'0' * 64}"
    lab.deploy(web=WEB)
    assert after_a_crash(lab) == "loaded"
