"""An edit abandons data or gives it a second writer only if the user says so."""

from pathlib import Path

import pytest

from provision.stacks.planning import mounts
from tests.simulator.lab import DB

FOLDER = "/srv/provision-stacks/shop/data"
IN_FOLDER = DB | {"volumes": ["./data:/data"]}
ANONYMOUS = DB | {"volumes": ["/data"]}
SHARED = {"labels": {"provision.data": "shared"}}


@pytest.fixture
def check_out(tmp_path, monkeypatch):
    """Return a function that changes to a new checkout, whose ./data has a sample."""

    def check_out(name="other"):
        (tmp_path / name / "data").mkdir(parents=True)
        (tmp_path / name / "data/sample").write_text(name)
        monkeypatch.chdir(tmp_path / name)

    return check_out


def accept(lab, *arguments, **services):
    """Deploy services that go on without some files, which needs the user's consent."""
    line = lab.compose(*arguments, **services)
    lab.refuse(line, "would go on without some of its files")
    output = lab.run(f"{line} --delete-volumes")
    lab.write()
    return output


def files(lab, service="shop_db", target="/data"):
    (container,) = lab.running(service)
    return {file.name for file in container.folder(target).iterdir()}


@pytest.mark.parametrize("option", ["", "--prune", "--detach"])
def test_a_renamed_service_starts_after_the_old_one_has_stopped(shop, option):
    line = f"{shop.compose(postgres=DB)} {option}"
    with shop.unchanged():
        plan = shop.run(f"{line} --check")
    assert plan.index("Removed service") < plan.index("to stop") < plan.index("Created service")
    shop.run(line)
    assert (shop.place("shop_postgres"), shop.overlaps) == (2, [])
    shop.run("deploy rollback shop --to 1")
    assert (shop.place("shop_db"), shop.overlaps) == (2, [])


def test_a_repeated_rename_still_waits_for_a_slow_predecessor(shop):
    shop.running()[0].stop_seconds = 30
    assert "still use their data" in shop.run(shop.compose(postgres=DB), 2)
    shop.deploy(postgres=DB)
    assert (shop.place("shop_postgres"), shop.overlaps) == (2, [])


def test_nothing_takes_over_from_a_service_whose_node_does_not_answer(shop):
    shop[2].answers = False
    shop.refuse(shop.compose(postgres=DB), "out of reach")
    shop.refuse(shop.compose(db={"image": "db:1"}, postgres=DB), "may still write")


def test_two_services_swap_their_data_without_sharing_it(lab):
    first, second = DB, DB | {"volumes": ["other:/data"]}
    lab.deploy(a=first, b=second)
    places = lab.place("shop_a"), lab.place("shop_b")
    assert "shop_a no longer has data" in accept(lab, a=second, b=first)
    assert ((lab.place("shop_b"), lab.place("shop_a")), lab.overlaps) == (places, [])


def test_a_writer_that_the_files_do_not_name_is_refused_without_a_label(shop):
    tool = {"image": "tool:1", "volumes": ["data:/backup"]}
    shop.refuse(shop.compose(tool=tool | {"volumes": ["data:/data"]}), "not in the files")
    shop.refuse(shop.compose("renamed", db=DB), "beside service shop_db")
    shop.refuse(shop.compose("backups", tool=tool), "beside service shop_db")
    shop.deploy("backups", tool=tool | SHARED)
    shop.deploy(db=DB | {"profiles": ["off"]}, worker=DB)
    assert shop.place("shop_db") == shop.place("shop_worker") == shop.place("backups_tool")


def test_another_program_replaces_a_service_only_on_request(shop):
    line = shop.compose(web=DB | {"image": "shop-web"})
    shop.refuse(line, "add --prune")
    shop.run(f"{line} --prune")
    shop.deploy(app=DB | {"image": "shop-app"})
    assert (shop.place("shop_app"), shop.overlaps) == (2, [])


def test_a_new_name_for_one_of_two_alike_services_is_not_guessed(lab):
    lab.deploy(a=ANONYMOUS, b=ANONYMOUS)
    lab.refuse(lab.compose(c=ANONYMOUS, d=ANONYMOUS), "unclear whether")


def test_more_replicas_stay_with_the_data_until_it_is_disposable(shop):
    scaled = DB | {"deploy": {"replicas": 3}}
    port = {"ports": [{"target": 80, "published": 80, "mode": "host"}]}
    shop.refuse(shop.compose(db=scaled | port), "does not allow")
    shop.deploy(db=scaled | SHARED)
    assert [task.machine.index for task in shop.running()] == [2, 2, 2]
    assert "loses its home" in shop.deploy(db=scaled | {"labels": {"provision.data": "disposable"}})


def test_a_misspelled_label_is_refused_on_any_service(lab):
    lab.refuse(lab.compose(db=ANONYMOUS | {"labels": {"provision.data": "temporary"}}), "unknown")


def test_data_that_an_edit_leaves_is_there_when_it_is_mounted_again(shop):
    accept(shop, db=DB | {"volumes": ["new:/data"]})
    accept(shop, db=DB)
    assert shop.place("shop_db") == 2


def test_a_stack_under_a_new_name_starts_empty_only_beside_the_old_one_or_on_request(lab):
    lab.deploy(db=IN_FOLDER)
    assert f"stays in {FOLDER}" in lab.run(lab.compose("staging", db=IN_FOLDER) + " --check")
    lab.run("deploy rm shop --yes")
    assert f"stays in {FOLDER}" in accept(lab, "renamed", db=IN_FOLDER)


@pytest.mark.parametrize(
    "edit",
    [
        {"db": ANONYMOUS | {"environment": {"A": "b"}}},
        {"db": ANONYMOUS | SHARED | {"deploy": {"replicas": 2}}},
        {"db": DB | SHARED | {"deploy": {"replicas": 2}}},
        {"postgres": ANONYMOUS},
    ],
)
def test_a_running_service_keeps_the_files_of_its_anonymous_volume(lab, edit):
    lab.create_service("shop_db", "")
    (lab.running()[0].folder("/data") / "precious").touch()
    lab[3].answers = False
    lab.refuse(lab.compose(**edit), "does not answer")
    lab[3].answers = True
    lab.deploy(**edit)
    assert {(task.folder("/data") / "precious").exists() for task in lab.running()} == {True}


def test_swarms_own_rollback_finds_the_files_of_a_formerly_anonymous_volume(lab):
    lab.create_service("shop_db", "")
    (lab.running()[0].folder("/data") / "precious").touch()
    undone = {"deploy": {"update_config": {"failure_action": "rollback"}}}
    lab.run(lab.compose(db=ANONYMOUS | undone | {"environment": {"BROKEN": "yes"}}), 2)
    lab.sleep(10)
    assert "precious" in files(lab)


def test_an_anonymous_volume_outlasts_its_mount(lab):
    lab.create_service("shop_db", "")
    (lab.running()[0].folder("/data") / "precious").touch()
    assert "stay behind in volume" in accept(lab, db={"image": "db:1"})
    lab.run("deploy rm shop --yes")
    lab.sleep(10)
    assert list(lab[3].root.rglob("precious"))


@pytest.mark.parametrize("is_nested", [True, False])
def test_the_volume_of_a_removed_service_follows_its_outer_one_or_is_named(lab, is_nested):
    lab.push("db:1", "first /data/inner")
    service = DB | {"volumes": ["data:/data" if is_nested else "/data/inner"]}
    lab.deploy(db=service)
    (lab.running()[0].folder("/data/inner") / "precious").touch()
    lab.run("deploy rm shop --yes")
    if is_nested:
        lab.deploy(postgres=service)
    else:
        assert "in volume shop_db_data-inner" in accept(lab, postgres=service)
    assert ("precious" in files(lab, "shop_postgres", "/data/inner")) == is_nested


def test_an_interrupted_rename_can_be_undone_after_it_has_kept_a_volume(lab):
    lab.create_service("shop_db", "")
    (lab.running()[0].folder("/data") / "precious").touch()
    with lab.at("'mark'"):
        lab.run(lab.compose(postgres=ANONYMOUS), 1)
    lab.deploy(db=ANONYMOUS)
    assert "precious" in files(lab)


def test_the_volumes_of_an_image_are_kept_unless_they_are_scratch(lab):
    lab.registry["db:1"].append("first /data/inner /cache")
    service = DB | {"volumes": ["data:/data", "/app/node_modules"]}
    assert "keeps /cache in volume" in lab.deploy(db=service)
    targets = ("/data/inner", "/cache", "/app/node_modules")
    for target in targets:
        (lab.running()[0].folder(target) / "mark").touch()
    assert "new volume" not in lab.deploy(db=service | {"environment": {"A": "b"}})
    assert ["mark" in files(lab, target=target) for target in targets] == [True, True, False]


@pytest.mark.parametrize("is_earlier", [False, True])
def test_a_folder_of_the_project_is_the_same_from_every_checkout(lab, check_out, is_earlier):
    if is_earlier:  # Up to 0.5.0, it had to exist on a node, with the checkout's own path.
        lab[2].path(f"{Path.cwd()}/data").mkdir(parents=True)
    lab.deploy(db=IN_FOLDER)
    place = lab.place("shop_db")
    check_out()
    lab.run(f"{lab.compose(db=IN_FOLDER)} --exit-on-change")
    lab.deploy(postgres=IN_FOLDER)
    lab.run("deploy rm shop --yes")
    lab.deploy(postgres=IN_FOLDER)
    assert lab.place("shop_postgres") == place
    assert "row-0" in files(lab, "shop_postgres")


def test_first_contents_are_copied_once_and_never_stand_in_for_lost_data(lab, check_out):
    seeded = IN_FOLDER | {"labels": {"provision.seed": "/data"}}
    for name in ("first", "second"):
        check_out(name)
        lab.deploy(db=seeded)
        assert (lab.running()[0].folder("/data") / "sample").read_text() == "first"
    folder = lab.running()[0].folder("/data")
    assert folder.parents[1].stat().st_mode & 0o077 == 0
    lab.deploy(db=seeded | {"deploy": {"replicas": 0}})
    folder.rename(folder.with_name("elsewhere"))
    assert "no longer has it" in lab.run(lab.compose(db=seeded), 2)
    assert not folder.exists()


def test_a_copy_never_takes_the_place_of_data(shop, check_out):
    check_out()
    shop.refuse(shop.compose(db=IN_FOLDER), "in place of its data", 4)


def test_a_deployment_continues_after_it_has_recorded_half_of_a_home(lab):
    with lab.at("POST /nodes"):
        lab.run(lab.compose(db=DB), 1)
    lab.deploy(db=DB)
    assert lab.place("shop_db")


def test_the_clients_of_a_service_with_a_new_address_are_named(lab):
    app, proxy = {"deploy": {"endpoint_mode": "dnsrr"}}, {"image": "nginx", "depends_on": ["app"]}
    lab.deploy(app=app | {"image": "app:1"}, proxy=proxy, db=DB)
    output = lab.deploy(app=app | {"image": "app:2"}, proxy=proxy, db=DB)
    assert "service update --force shop_proxy`" in output


def test_a_service_waits_for_the_data_that_an_earlier_update_gives_up(shop):
    accept(shop, db={"image": "db:1"}, heir=DB)
    assert (shop.place("shop_heir"), shop.overlaps) == (2, [])


def test_the_old_version_does_not_follow_its_home_to_other_data(shop):
    shop[3].put("other", "row")
    shop.running()[0].stop_seconds = 0
    accept(shop, db=DB | {"volumes": ["other:/data"]})
    assert "row" in files(shop)
    assert not shop[3].path("data").exists()


def test_a_service_cannot_join_data_from_two_nodes(shop):
    other = DB | {"volumes": ["other:/data"]}
    shop.deploy(db=DB, other=other)
    both = DB | {"volumes": ["data:/data", "other:/other"]}
    shop.refuse(shop.compose(db=both, other=other), "--move --node")


def test_a_deployment_does_not_reopen_a_home_that_a_move_has_closed(shop):
    shop[2].entry["Labels"].clear()
    shop.run(shop.compose(db=DB), 2)
    assert not shop[2].entry["Labels"]


def test_a_new_service_does_not_get_the_volume_of_one_that_had_its_name(lab):
    lab.deploy(db=ANONYMOUS)
    lab.deploy(old=ANONYMOUS)
    lab.deploy(old=ANONYMOUS, db=ANONYMOUS)
    assert len({source for task in lab.running() for source in task.sources}) == 2


@pytest.mark.parametrize("is_removed", [True, False])
def test_an_anonymous_volume_outlasts_its_service_and_overwrites_nothing(lab, is_removed):
    lab.create_service("shop_db", "")
    (lab.running()[0].folder("/data") / "precious").touch()
    lab[3].put("data", "precious")
    if not is_removed:
        assert "stay behind" in accept(lab, db=DB)
    lab.run("deploy rm shop --yes")
    lab.sleep(10)
    assert not lab[3].containers
    assert len(list(lab[3].root.rglob("precious"))) == 2


def test_a_volume_that_the_image_fills_is_new_for_each_task(lab, monkeypatch):
    monkeypatch.setattr("provision.stacks.observe.has_files", lambda *a: a[-1] == "/vendor")
    lab.push("db:1", "first")
    output = lab.deploy(db=DB | {"volumes": ["/vendor", "/data"]})
    assert "gets /vendor from its image" in output
    assert "keeps /data" in output


def test_the_project_is_still_sent_when_a_node_has_its_data_folder(lab):
    lab[2].path(f"{Path.cwd()}/data").mkdir(parents=True)
    lab.deploy(db=DB | {"volumes": [".:/app:ro", "./data:/data"]})
    assert "/app/compose.yaml" in str(lab.swarm.find("services", "shop_db")["Spec"])


def test_sent_files_that_a_checkout_lacks_do_not_become_empty_data(lab, check_out):
    check_out()
    lab.deploy(db=DB | {"volumes": ["./data:/data:ro"]})
    Path("data").rename("elsewhere")
    lab.refuse(lab.compose(db=IN_FOLDER), "does not exist", 4)


def test_a_folder_that_appears_after_the_plan_keeps_its_files(lab):
    with lab.at("create_folder", lambda: lab[1].put(FOLDER, "precious")):
        lab.deploy(db=IN_FOLDER)
    assert "precious" in files(lab)


def test_a_finished_job_stays_as_it_is_and_runs_beside_its_data_after_an_edit(shop):
    job = DB | {"image": "job:1", "deploy": {"mode": "replicated-job"}}
    shop.deploy(db=DB, migrate=job)
    assert "service shop_migrate" not in shop.deploy(postgres=DB, migrate=job)
    shop.deploy(postgres=DB, migrate=job | {"image": "job:2"})
    assert (shop.starts.count("shop_migrate"), shop.place("shop_postgres")) == (2, 2)
    assert "runs this job again" in shop.run("cluster home shop_postgres --move --node 3 --check")


def test_first_contents_are_refused_around_existing_data(lab):
    app = DB | {"volumes": [".:/app", "./data:/app/data"]}
    assert "provision.seed" not in lab.run(lab.compose(app=app), 4)
    lab.deploy(app=DB | {"volumes": [".:/app:ro", "./data:/app/data"]})
    lab.refuse(lab.compose(app=app | {"labels": {"provision.seed": "/app"}}), "data below", 4)


@pytest.mark.parametrize("volumes", [["/data"], ["data:/data"], []])
def test_a_rollback_finds_the_files_that_its_release_had_in_a_volume_of_the_image(lab, volumes):
    lab.push("db:1", "first /data")
    lab.create_service("shop_db")
    (lab.running()[0].folder("/data") / "precious").touch()
    lab.deploy(db=DB | {"volumes": volumes, "environment": {"A": "b"}})
    assert "precious" in files(lab)
    lab.run("deploy rollback shop")
    assert "precious" in files(lab)


def sources(lab):
    return {task.service: task.mounts[0]["Source"] for task in lab.running()}


def spelled_with_slash():
    def service(name, source):
        return {"image": f"{name}:1", "volumes": [f"{source}:/{name}"]}

    written = {"a": "./data", "b": f"{Path.cwd()}/data/", "c": "./data/logs"}
    return {name: service(name, source) for name, source in written.items()}


def test_a_final_slash_names_the_same_folder(lab):
    lab.deploy(**spelled_with_slash())
    assert sources(lab) == {"shop_a": FOLDER, "shop_b": FOLDER, "shop_c": f"{FOLDER}/logs"}


def test_a_folder_that_a_final_slash_has_misplaced_stays_in_use(lab, monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(
            mounts, "_join", lambda top, outer, path: top + path.removeprefix(outer)
        )
        lab.deploy(**spelled_with_slash())
    before = sources(lab)
    assert before["shop_a"] == f"{FOLDER}{Path.cwd()}/data"
    lab.deploy(**spelled_with_slash())
    assert sources(lab) == before
