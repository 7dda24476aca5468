"""A setting that would do harm is applied safely or refused. Running stacks keep their tasks."""

import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

APP = {"image": "app:1"}
CONFINED = APP | {"network_mode": "none", "security_opt": ["no-new-privileges:true"]}
WITH_PASSWORD = APP | {"environment": {"REQUIRE": "${CACHE_PASSWORD}"}}
MIGRATED = {"condition": "service_completed_successfully"}


def task(lab, name="shop_web"):
    return lab.swarm.find("services", name)["Spec"]["TaskTemplate"]


def environment(lab):
    return lab.running("shop_web")[0].environment


def files(lab, kind):
    return [row["File"]["Name"] for row in task(lab)["ContainerSpec"].get(kind, ())]


@pytest.fixture
def earlier_release(monkeypatch):
    """Return a context in which deployments review nothing."""

    @contextmanager
    def context():
        with monkeypatch.context() as patch:
            patch.setattr("provision.stacks.planning.deployment.reviewed", lambda _, stack: stack)
            patch.setattr("provision.stacks.mounted_files.ignored_by_git", lambda *_: set())
            patch.setattr("provision.stacks.planning.mounts._may_be_written", lambda *_: False)
            yield

    return context


def assert_confined(lab):
    assert task(lab)["ContainerSpec"]["Privileges"] == {"NoNewPrivileges": True}
    (attachment,) = task(lab)["Networks"]
    network = lab.swarm.find("networks", attachment["Target"])
    assert (network["Name"], network["Internal"]) == ("shop_web-none", True)


@pytest.mark.parametrize("is_edit", [False, True])
def test_a_service_is_confined_as_its_file_says(lab, is_edit):
    if is_edit:
        lab.deploy(web=APP, db=APP)
    assert "ignored" not in lab.deploy(web=CONFINED, db=APP)
    assert_confined(lab)
    lab.run("deploy stack shop --exit-on-change")
    lab.deploy(web=APP, db=APP)
    assert task(lab)["Networks"][0]["Target"] == task(lab, "shop_db")["Networks"][0]["Target"]
    lab.run("deploy rollback shop")
    assert_confined(lab)


@pytest.mark.parametrize("edit", [{"user": "1"}, {"deploy": {"labels": {"provision.compose": 1}}}])
def test_a_service_that_runs_unconfined_is_confined_with_its_next_tasks(lab, earlier_release, edit):
    with earlier_release():
        lab.deploy(web=CONFINED)
    assert "runs without its network_mode and security_opt" in lab.run(
        "deploy stack shop --exit-on-change"
    )
    lab.deploy(web=CONFINED | edit)
    assert_confined(lab)


def test_no_new_privileges_is_refused_if_a_node_would_drop_it(lab):
    row = lab.swarm.rows["nodes"][lab[3].node_id]
    row["Description"]["Engine"] = {"EngineVersion": "20.10.24+dfsg1"}
    lab.refuse(lab.compose(web=CONFINED), "lab-node-3 has Docker 20.10", 4)
    row["Description"]["Engine"] = {"EngineVersion": "25.0.0"}
    lab.deploy(web=CONFINED)


@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        ({"network_mode": "service:vpn"}, "would not be confined"),
        ({"network_mode": "none", "ports": ["80:80"]}, "either ports or network_mode"),
        ({"security_opt": ["seccomp=strict.json"]}, "would not be confined"),
        ({"security_opt": ["apparmor:strict"]}, "would not be confined"),
        ({"runtime": "runsc"}, "would not be confined"),
        ({"cgroup_parent": "small.slice"}, "would not be confined"),
        ({"depends_on": {"migrat": MIGRATED}}, "'migrat', which is not in this deployment"),
        ({"depends_on": {"db": {"conditon": "service_healthy"}}}, "no 'conditon'"),
        ({"depends_on": {"db": {"condition": "healthy"}}}, "not one of"),
        ({"depends_on": {"web": MIGRATED}}, "web does not wait for web"),
        ({"shm_size": "plenty"}, "not a size"),
    ],
)
def test_a_setting_that_cannot_be_followed_is_refused_unless_it_runs_unchanged(
    lab, earlier_release, setting, reason
):
    lab.refuse(lab.compose(web=APP | setting, db=APP), reason, 4)
    with earlier_release():
        lab.deploy(web=APP | setting, db=APP)
    assert reason in lab.run("deploy stack shop --exit-on-change")
    lab.refuse(lab.compose(web={"image": "app:2"} | setting, db=APP), reason, 4)
    lab.deploy(web={"image": "app:2"}, db=APP)
    lab.refuse(lab.compose(web={"image": "app:2"} | setting, db=APP), reason, 4)


def test_keys_that_only_grant_or_wait_for_nothing_are_no_reason_to_refuse(lab):
    grants = {"network_mode": "host", "security_opt": ["seccomp:unconfined", "label:disable"]}
    lab.deploy(web=APP | grants | {"runtime": "nvidia", "depends_on": ["elsewhere", "web"]})
    assert "Privileges" not in task(lab)["ContainerSpec"]


def test_dotenv_is_read_for_a_file_that_is_named(lab):
    Path(".env").write_text("CACHE_PASSWORD=made-up")
    lab.deploy(web=WITH_PASSWORD)
    lab.run("deploy stack shop -c compose.yaml --exit-on-change")
    Path(".env").write_text("CACHE_PASSWORD=rotated")
    lab.run("deploy stack shop -c compose.yaml")
    assert environment(lab) == {"REQUIRE": "rotated"}


@pytest.mark.parametrize(
    ("service", "named"),
    [
        ({"environment": {"URL": "${URL:-live}"}}, "variable URL"),
        ({"image": "app:${URL:-1}"}, "image"),
    ],
)
def test_a_stack_that_runs_without_its_dotenv_has_to_choose(lab, earlier_release, service, named):
    Path(".env").write_text("URL=development")
    line = f"{lab.compose(web=APP | service)} -c compose.yaml"
    with earlier_release():
        lab.run(f"{line} --env-file /dev/null")
    lab.refuse(line, f"would change the {named} of service shop_web", 4)
    lab.run(f"{line} --env-file /dev/null --exit-on-change")
    lab.run(f"{line} --env-file .env")
    lab.run(f"{line} --exit-on-change")


@pytest.mark.parametrize(
    "setting",
    [
        {"environment": {"REQUIRE": "${CACHE_PASSWORD}"}},
        {"environment": ["API_KEY=$VALUE"]},
        {"command": "serve --password ${CACHE_PASSWORD}"},
        {"configs": ["settings"]},
    ],
)
def test_an_unset_secret_is_refused_unless_it_may_be_empty(lab, setting):
    top = {"configs": {"settings": {"content": "password=${CACHE_PASSWORD}"}}}
    line = lab.compose(top=top, web=APP | setting)
    lab.refuse(line, ":-} if it may be empty", 4)
    file = Path("compose.yaml")
    file.write_text(file.read_text().replace("D}", "D:-}").replace("$VALUE", "${VALUE:-}"))
    lab.run(line)


@pytest.mark.parametrize(
    ("variable", "setting"),
    [
        ("HOST", {"environment": {"URL": "db://${HOST}/shop"}}),
        ("HOST", {"command": "serve --allow=${HOST}"}),
        ("HOST", {"deploy": {"labels": ["rule=Host(${HOST})"]}}),
        ("DB_PASSWORD", {"environment": ["DB_PASSWORD"]}),
    ],
)
def test_an_unset_variable_does_not_empty_a_running_value(lab, monkeypatch, variable, setting):
    monkeypatch.delenv(variable, raising=False)
    lab.deploy(web=APP | setting)
    lab.deploy(web=APP | setting | {"user": "1"})
    Path(".env").write_text(f"{variable}=made-up")
    line = lab.compose(web=APP | setting)
    lab.run(line)
    Path(".env").unlink()
    lab.refuse(line, f"set {variable}", 4)


def test_a_service_that_runs_with_an_empty_password_can_be_updated(lab, earlier_release):
    with earlier_release():
        lab.deploy(web=WITH_PASSWORD)
    assert "CACHE_PASSWORD has no value" in lab.deploy(web=WITH_PASSWORD | {"image": "app:2"})


def test_an_unset_secret_that_a_later_file_overrides_is_no_reason_to_refuse(lab):
    Path("compose.override.yaml").write_text("services: {web: {environment: [REQUIRE=given]}}")
    lab.deploy(web=WITH_PASSWORD)
    assert environment(lab) == {"REQUIRE": "given"}


@pytest.mark.parametrize("service", [WITH_PASSWORD, APP | {"env_file": ".env"}])
def test_a_password_is_not_cut_off_at_its_dollar_sign(lab, service):
    Path(".env").write_text("CACHE_PASSWORD=open$sesame")
    line = lab.compose(top={"x-provision": {"env_file": "compose"}}, web=service)
    output = lab.run(line, 4)
    assert "single quotes" in output and "sesame" not in output and not lab.running()
    Path(".env").write_text("CACHE_PASSWORD='open$sesame'")
    lab.run(line)
    assert list(environment(lab).values()) == ["open$sesame"]


@pytest.mark.parametrize(("reading", "value"), [("compose", "a b"), ("literal", '"a b"')])
def test_a_value_with_two_readings_needs_a_choice(lab, reading, value):
    Path("app.env").write_text('NAME="a b"')
    web = APP | {"env_file": "app.env"}
    lab.refuse(lab.compose(web=web), "x-provision: {env_file: compose}", 4)
    lab.deploy(top={"x-provision": {"env_file": reading}}, web=web)
    assert environment(lab) == {"NAME": value}


def test_only_a_new_value_with_two_readings_is_refused(lab, earlier_release):
    Path("app.env").write_text('NAME="a b"\nOTHER="c"')
    web = APP | {"env_file": "app.env", "environment": {"OTHER": "1"}}
    with earlier_release():
        lab.deploy(web=web)
    line = lab.compose(web=web | {"environment": {"OTHER": "2"}})
    assert "signs in NAME, which" in lab.run(line)
    Path("app.env").write_text('NAME="c d"')
    lab.refuse(line, "signs in NAME, which", 4)


def test_an_edit_to_restart_no_ends_the_restarts(lab):
    lab.deploy(web=APP)
    lab.deploy(web=APP | {"restart": "no", "ports": ["80:80"]})
    assert task(lab)["RestartPolicy"] == {"Condition": "none"}


@pytest.mark.parametrize("condition", ["none", "any"])
def test_a_service_that_ignores_restart_no_has_to_choose_at_its_next_update(
    lab, earlier_release, condition
):
    web = APP | {"ports": ["80:80"]}
    with earlier_release():
        lab.deploy(web=web)
    web["restart"] = "no"
    assert "keeps restarting" in lab.run(f"{lab.compose(web=web)} --exit-on-change")
    lab.refuse(lab.compose(web=web | {"user": "1"}), "keeps restarting", 4)
    lab.deploy(web=web | {"user": "1", "deploy": {"restart_policy": {"condition": condition}}})
    assert task(lab)["RestartPolicy"] == {"Condition": condition}


def write(name, text="text"):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(text)
    Path(name).chmod(0o644)
    Path(name).parent.chmod(0o755)


@pytest.mark.parametrize("mount", ["./site:/site", "./rows/shop.db:/site", "./rows:/etc/site"])
@pytest.mark.parametrize("is_data", [False, True])
def test_a_writable_mount_that_may_be_data_needs_a_choice(lab, mount, is_data):
    write("site/page")
    write("rows/shop.db")
    target = mount.partition(":")[2]
    web = APP | {"volumes": [mount]}
    lab.refuse(lab.compose(web=web), f"add :ro, or add the label `provision.seed: {target}`", 4)
    choice = {"labels": {"provision.seed": target}} if is_data else {"volumes": [f"{mount}:ro"]}
    lab.run(f"{lab.compose(web=web | choice)} --check")


def test_settings_and_copies_that_already_run_need_no_ro(lab, earlier_release):
    write("site/page")
    with earlier_release():
        lab.deploy(web=APP | {"volumes": ["./site:/site"]})
    mounts = ["./site:/site", "./site:/conf.d", "./site:/etc/app", "./site/page:/page"]
    lab.deploy(web=APP | {"volumes": mounts})
    assert sorted(files(lab, "Configs")) == ["/conf.d/page", "/etc/app/page", "/page", "/site/page"]


@pytest.mark.parametrize("has_repository", [False, True])
def test_a_file_that_git_ignores_is_sent_as_a_secret(lab, has_repository):
    if has_repository:
        subprocess.run(["git", "init", "--quiet"], check=True)
    write(".gitignore", "credentials.json")
    write("conf/credentials.json", "{}")
    write("conf/page")
    lab.deploy(web=APP | {"volumes": ["./conf:/conf:ro"]})
    assert files(lab, "Secrets") == ["/conf/credentials.json"]
    assert files(lab, "Configs") == ["/conf/page"]
    Path(".gitignore").unlink()
    lab.run("deploy stack shop --exit-on-change")


def test_an_ignored_file_that_runs_as_a_config_is_a_secret_once_it_changes(lab, earlier_release):
    write(".gitignore", "conf")
    write("conf/credentials.json", "{}")
    with earlier_release():
        lab.deploy(web=APP | {"volumes": ["./conf:/conf:ro"]})
    assert "git ignores these files" in lab.run("deploy stack shop --exit-on-change")
    write("conf/credentials.json", '{"new": 1}')
    assert "config rm" in lab.run("deploy stack shop")
    assert (files(lab, "Secrets"), files(lab, "Configs")) == (["/conf/credentials.json"], [])
