"""A renamed service gets all that its former self has stored, also by way of a hint."""

import re
import shlex
from pathlib import Path

import pytest

from provision.stacks.planning import writers
from provision.stacks.specs import add_started_beside
from tests.simulator.containers import Container

REDIS = {"image": "redis:7", "volumes": ["data:/data"], "environment": {"CLOSES_FILES": "yes"}}
CHANGED = REDIS | {"command": "redis-server --maxmemory 64mb"}
PRUNE = "deploy stack shop --prune --delete-volumes"
RENAME = "if this is a rename, add --prune"


@pytest.fixture
def memory(lab, monkeypatch):
    """Let containers load a file at their start and save it at their end. Return their keys."""
    keys, mount, stop = {}, Container.mount, Container.stop

    def load(container):
        mount(container)
        dump = container.folder("/data") / "dump"
        keys[container.service] = set(dump.read_text().split() if dump.exists() else ())

    def save(container):
        stop(container)
        (container.folder("/data") / "dump").write_text(" ".join(keys[container.service]))

    monkeypatch.setattr(Container, "mount", load)
    monkeypatch.setattr(Container, "stop", save)
    return keys


def start_beside(lab, **services):
    """Start a service beside shop_redis as 0.8.0 does, which labels it and warns."""

    def label(plan, spec, *_):
        add_started_beside(spec, [plan.snapshot.services["shop_redis"]["ID"]])
        return []

    with pytest.MonkeyPatch.context() as earlier_release:
        earlier_release.setattr(writers, "in_the_way", label)
        lab.deploy(**services)


@pytest.fixture
def both(lab, memory):
    """Return a swarm in which shop_sessions has started beside shop_redis. Each has one key."""
    lab.deploy(redis=REDIS)
    memory["shop_redis"].add("old")
    start_beside(lab, sessions=CHANGED)
    memory["shop_sessions"].add("new")
    return lab


def from_file(lab, file, **services):
    line = lab.compose(**services)
    Path("compose.yaml").rename(file)
    return f"{line} -c {file}"


def test_a_renamed_and_changed_service_starts_only_after_the_old_one(lab, memory):
    lab.deploy(redis=REDIS)
    memory["shop_redis"].add("old")
    lab.refuse(lab.compose(sessions=CHANGED), RENAME)
    lab.run("deploy stack shop --prune")
    assert (memory["shop_sessions"], lab.overlaps) == ({"old"}, [])


def test_prune_gives_the_new_service_what_the_old_one_saves_and_keeps_a_copy(both, memory):
    both.run("deploy stack shop --exit-on-change")
    both.refuse("deploy stack shop --prune", "replaces what service shop_sessions has saved")
    output = both.run(PRUNE)
    assert (both.swarm.names("services"), memory["shop_sessions"]) == (["shop_sessions"], {"old"})
    folder = re.search(r"has saved last on lab-node-1 to (\S+)", output)[1]
    assert Path(folder, "dump").read_text() == "new"
    both.run("deploy stack shop --prune --exit-on-change")


@pytest.mark.parametrize("event", ["GET /services/shop_sessions", "set_aside", "DELETE /services"])
def test_an_interrupted_prune_keeps_the_order(both, memory, event):
    with both.at(event):
        assert both.attempt(PRUNE)[0]
    both.run(PRUNE)
    assert (len(both.running()), memory["shop_sessions"]) == (1, {"old"})
    assert "dump" in both[1].renamed_rows("data")


def test_the_order_outlasts_updates_of_the_new_service(both, memory):
    both.deploy(sessions=CHANGED | {"hostname": "other"})
    both.run(PRUNE)
    assert memory["shop_sessions"] == {"old"}


def test_removing_the_stack_keeps_what_the_old_service_saves(lab, memory):
    lab.deploy(redis=REDIS)
    memory["shop_redis"].add("old")
    start_beside(lab, cache=CHANGED | {"stop_grace_period": "20s"})
    lab.running("shop_cache")[0].stop_seconds = 15
    lab.run("deploy rm shop --yes --delete-volumes")
    lab.deploy(cache=CHANGED)
    assert memory["shop_cache"] == {"old"}


def test_prune_waits_for_the_node_of_both_services(both):
    both.run("cluster home shop_redis --move --node 2")
    both[2].answers = False
    both.refuse("deploy stack shop --prune", "shop_redis may still write to data")


@pytest.mark.parametrize("is_labeled", [False, True], ids=["one file", "label"])
def test_prune_restarts_no_service_that_was_meant_to_share_the_data(lab, is_labeled):
    label = {"deploy": {"labels": {"provision.data": "shared"}}}
    worker = CHANGED | label if is_labeled else CHANGED
    lab.deploy(web=REDIS)
    lab.deploy(worker=worker, **{} if is_labeled else {"web": REDIS})
    tasks = lab.running("shop_worker")
    lab.run(f"{lab.compose(worker=worker)} --prune")
    lab.sleep(10)
    assert lab.running() == tasks


def follow(lab, output):
    """Do what a hint's `provision docker service` commands do."""
    for line in re.findall(r"`provision --cluster lab docker service (.*?)`", output):
        verb, argument = shlex.split(line)
        row = lab.swarm.find("services", argument.removesuffix("=0"))
        if verb == "rm":
            del lab.swarm.rows["services"][row["ID"]]
        else:
            row["Spec"]["Mode"] = {"Replicated": {"Replicas": 0}}
        lab.sleep(0)
        lab.sleep(10)


def test_the_hint_for_a_renamed_stack_keeps_what_the_old_service_saves(lab, memory):
    lab.deploy(redis=REDIS)
    memory["shop_redis"].add("old")
    follow(lab, lab.run(lab.compose("store", redis=REDIS), 2))
    lab.deploy("store", redis=REDIS)
    assert memory["store_redis"] == {"old"}


def test_the_hint_gives_the_new_service_the_anonymous_volumes_too(lab):
    volumes = {"volumes": ["data:/data", "/state"]}
    lab.deploy(redis=REDIS | volumes)
    (lab.running()[0].folder("/state") / "precious").touch()
    lab.refuse(lab.compose(sessions=CHANGED | volumes), RENAME)
    lab.run("deploy stack shop --prune")
    (task,) = lab.running()
    assert (task.folder("/state") / "precious").exists()


@pytest.mark.parametrize("edit", [{}, {"stop_grace_period": "20s"}])
def test_a_service_that_is_renamed_with_its_file_replaces_the_old_one(lab, memory, edit):
    lab.run(from_file(lab, "before.yml", redis=REDIS))
    memory["shop_redis"].add("old")
    Path("before.yml").unlink()
    lab.run(from_file(lab, "after.yml", cache=REDIS | edit))
    assert (lab.swarm.names("services"), lab.overlaps) == (["shop_cache"], [])
    assert memory["shop_cache"] == {"old"}


@pytest.mark.parametrize(
    ("name", "content", "is_replaced"),
    [
        ("lock", "", True),
        ("db.lock", "17", True),
        ("postmaster.pid", "1\n/data\n", True),
        ("yarn.lock", "# yarn lockfile v1\n", False),
        ("unlock", "", False),
    ],
)
def test_a_copy_of_a_file_replaces_only_a_service_with_a_lock_file(lab, name, content, is_replaced):
    lab.run(from_file(lab, "before.yml", redis=REDIS))
    (task,) = lab.running()
    (task.folder("/data") / name).write_text(content)
    output = lab.run(from_file(lab, "after.yml", cache=REDIS), 0 if is_replaced else 2)
    assert ("shop_redis" not in lab.swarm.names("services")) == is_replaced
    assert ("if this is a rename" not in output) == is_replaced


def test_a_folder_that_cannot_be_searched_for_lock_files_proves_no_rename(lab, monkeypatch):
    def refuse(lab, machine, sources):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr("tests.simulator.agent_lock_files.find", refuse)
    lab.run(from_file(lab, "before.yml", redis=REDIS))
    lab.refuse(from_file(lab, "after.yml", cache=REDIS), RENAME)


def test_a_service_stays_while_one_of_its_files_exists(lab):
    Path("extra.yml").write_text("services: {}")
    lab.run(from_file(lab, "before.yml", redis=REDIS) + " -c extra.yml")
    Path("extra.yml").unlink()
    lab.refuse(from_file(lab, "after.yml", cache=REDIS), RENAME)


@pytest.mark.parametrize(
    "difference",
    [
        {"image": "redis:8"},
        {"ports": ["81:80"]},
        {"deploy": {"labels": {"route": "green"}}},
        {"environment": REDIS["environment"] | {"ROLE": "green"}},
        {"volumes": ["data:/data", "more:/more"]},
    ],
    ids=str,
)
def test_a_second_file_with_another_purpose_removes_nothing(lab, difference):
    lab.run(from_file(lab, "blue.yml", blue=REDIS))
    Path("blue.yml").unlink()
    lab.refuse(from_file(lab, "green.yml", green=REDIS | difference), RENAME)
    shared = {"labels": {"provision.data": "shared"}}
    lab.run(from_file(lab, "green.yml", green=REDIS | difference | shared))
    assert lab.swarm.names("services") == ["shop_blue", "shop_green"]


@pytest.mark.parametrize("replicas", [0, 2])
def test_a_second_file_replaces_only_a_single_running_replica(lab, replicas):
    service = REDIS | {"deploy": {"replicas": replicas}}
    lab.run(from_file(lab, "blue.yml", blue=service))
    Path("blue.yml").unlink()
    lab.run(from_file(lab, "green.yml", green=service), 2 if replicas else 0)
    assert "shop_blue" in lab.swarm.names("services")


@pytest.mark.parametrize("name", ["redis", "cache"])
def test_an_anonymous_volume_keeps_a_first_file_that_is_saved_at_the_stop(lab, memory, name):
    service = REDIS | {"volumes": ["/data"]}
    lab.run(lab.compose(redis=service | {"labels": {"provision.data": "disposable"}}))
    memory["shop_redis"].add("old")
    lab.run(lab.compose(**{name: service}))
    assert memory[f"shop_{name}"] == {"old"}


def test_a_first_file_stays_behind_if_a_folder_replaces_the_anonymous_volume(lab, memory):
    disposable = {"volumes": ["/data"], "labels": {"provision.data": "disposable"}}
    lab.run(lab.compose(redis=REDIS | disposable))
    memory["shop_redis"].add("old")
    (task,) = lab.running()
    output = lab.run(lab.compose(redis=REDIS | {"volumes": ["./data:/data"]}))
    volume = re.search(r"stay behind in volume (\S+)", output)[1]
    assert (task.machine.path(volume) / "dump").read_text() == "old"


def test_the_hint_also_covers_a_volume_of_the_image_that_has_no_name_yet(lab):
    lab.push("redis:7", "first /data/inner")
    lab.deploy(redis=REDIS | {"labels": {"provision.data": "disposable"}})
    (lab.running()[0].folder("/data/inner") / "precious").touch()
    lab.refuse(lab.compose(sessions=CHANGED), RENAME)
    lab.run("deploy stack shop --prune")
    (task,) = lab.running()
    assert (task.folder("/data/inner") / "precious").exists()


def test_a_new_service_with_a_further_volume_joins_the_home_of_moved_data(lab):
    lab.deploy(redis=REDIS)
    lab.run("cluster home shop_redis --move --node 2")
    lab.write()
    lab.deploy(redis=REDIS, sessions=CHANGED | {"volumes": ["data:/data", "/a"]})
    assert [task.machine.index for task in lab.running()] == [2, 2]


def test_no_hint_advises_a_named_volume_that_the_file_already_has(lab):
    replicas = {"deploy": {"replicas": 2}}
    lab.deploy(redis=REDIS | replicas | {"volumes": ["/data"]})
    output = lab.run(lab.compose(redis=REDIS | replicas), 2)
    assert "in /data are lost" in output
    assert "mount a named volume" not in output


def test_the_hint_to_choose_among_the_copies_of_replicas_stops_them_first(lab):
    lab.deploy(redis=REDIS | {"deploy": {"replicas": 2}})
    for task in lab.running():
        (task.folder("/data") / task.machine.name).touch()
    node = lab.running()[0].machine
    follow(lab, lab.run(lab.compose(redis=REDIS), code=2))
    lab.run(f"cluster home shop_redis --node {node.name} --yes")
    lab.deploy(redis=REDIS)
    assert [task.machine for task in lab.running()] == [node]


def test_a_rollback_to_an_unfinished_rename_is_refused(both):
    both.run(PRUNE)
    both.refuse("deploy rollback shop", "shop_redis would come back beside service shop_sessions")
    both.run("deploy rollback shop --to 1")
    assert both.swarm.names("services") == ["shop_redis"]


def bring_back_new_name(lab, code=0):
    """Remove shop_sessions, and return the output of a rollback to the release with both names."""
    follow(lab, "`provision --cluster lab docker service rm shop_sessions`")
    return lab.run("deploy rollback shop --to 2", code)


def test_a_rollback_that_brings_back_the_new_name_is_refused(both):
    assert "shop_sessions would come back beside service shop_redis" in bring_back_new_name(both, 2)
    assert both.swarm.names("services") == ["shop_redis"]


def test_only_the_release_of_an_unfinished_rename_has_the_second_format(both):
    labels = [row["Spec"]["Labels"] for row in both.swarm.rows["configs"].values()]
    formats = [row["provision.release"] for row in labels if "provision.release" in row]
    assert sorted(formats) == ["1", "2"]


def test_a_rollback_brings_back_a_worker_that_was_added_later(lab):
    lab.deploy(redis=REDIS)
    lab.deploy(redis=REDIS, sessions=CHANGED)
    assert "Created service shop_sessions" in bring_back_new_name(lab)


def test_a_rollback_brings_back_a_second_service_of_the_files(lab):
    lab.deploy(redis=REDIS, sessions=CHANGED)
    lab.run(f"{lab.compose(sessions=CHANGED)} --prune")
    assert "Created service shop_redis" in lab.run("deploy rollback shop")


def test_the_copy_that_is_chosen_for_the_new_name_of_a_global_service_counts(lab):
    lab.deploy(redis=REDIS | {"deploy": {"mode": "global"}})
    for task in lab.running():
        (task.folder("/data") / task.machine.name).touch()
    line = f"{lab.compose(sessions=REDIS)} --prune"
    assert "cluster home shop_sessions --node NODE" in lab.run(line, code=2)
    lab.run("cluster home shop_sessions --node lab-node-2 --yes")
    lab.run(line)
    assert [task.machine.index for task in lab.running()] == [2]
