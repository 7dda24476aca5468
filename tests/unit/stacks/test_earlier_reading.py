"""A running stack keeps what it has from the earlier reading of its files."""

import copy
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given

from provision.agent.docker.stack_specs import differences
from provision.errors import DataError
from provision.stacks.planning.earlier_releases import spec_settings
from provision.stacks.planning.earlier_releases.carry_over import LABEL, carry_over
from provision.stacks.project import read_stack
from tests.differential import merges
from tests.differential.comparison import generated
from tests.differential.merges import web
from tests.unit.compose.todays_project import read

ADOPTION = "x-provision: {compose: 2}"
MAIN, OVERRIDE = "compose.yaml", "compose.override.yaml"
SHADOWED = {MAIN: web("environment: [URL=main]"), OVERRIDE: web("env_file: e"), "e": "URL=canary"}
LISTED = {
    ".env": "COMPOSE_FILE=compose.yaml:prod.yaml",
    MAIN: web() + "volumes: {dev: , prod: }\nnetworks: {dev: , prod: }",
    OVERRIDE: web("volumes: ['dev:/data']")
    + "  mail: {image: mail, networks: [dev], secrets: [s]}\nsecrets: {s: {file: .env}}",
    "prod.yaml": web("volumes: ['prod:/data']", "depends_on: {db: {condition: service_healthy}}")
    + "  db: {image: db, networks: [prod]}\nnetworks: {default: {internal: true}}",
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def released(files, names=(MAIN, OVERRIDE)):
    """Return the stack as docker_stack reads it, like the earlier releases."""
    read(files)
    return read_stack("st", [name for name in names if Path(name).exists()], {})


def specs(stack):
    return {spec["Name"]: spec for spec in stack.services}


def container(stack):
    return specs(stack)["st_web"]["TaskTemplate"]["ContainerSpec"]


def deploy(files, old, warn=print):
    return carry_over(choosing_earlier(read(files).stack), specs(old) if old else {}, (), warn)


def choosing_earlier(stack):
    readings = stack.readings and replace(stack.readings, is_earlier_chosen=True)
    return replace(stack, readings=readings)


@pytest.mark.parametrize(("choice", "url"), [(1, "URL=canary"), (2, "URL=edited")])
def test_an_edit_that_would_have_no_effect_is_refused_until_the_file_chooses(choice, url):
    running, edited = specs(released(SHADOWED)), web("environment: [URL=edited]")
    with pytest.raises(DataError, match="keeps its variable URL") as caught:
        carry_over(read({MAIN: edited}).stack, running, (), print)
    assert "canary" not in caught.value.render()
    chosen = read({MAIN: f"{edited}\nx-provision: {{compose: {choice}}}"}).stack
    assert container(carry_over(chosen, running, (), print))["Env"] == [url]


@pytest.mark.parametrize(
    ("files", "named"),
    [
        (SHADOWED, "variable URL"),
        ({MAIN: web("entrypoint: []", "command: a")}, "entrypoint"),
        ({MAIN: web("command: canary"), OVERRIDE: web("command: null")}, "command"),
        ({MAIN: web("env_file: e"), "e": "A=1\rB=canary\r"}, "variable A, variable B"),
        ({MAIN: web(), "docker-compose.override.yml": web("ports: [80]")}, "ports"),
        ({MAIN: web(), "docker-compose.override.yml": "services: {b: {image: b}}"}, "st_b is left"),
        (LISTED, "st_mail stays"),
    ],
)
def test_a_difference_is_kept_through_edits_until_it_is_adopted(files, named):
    old, warnings = released(files), []
    stack = deploy({}, old, warnings.append)
    assert stack.data() == old.data() and not stack.dependencies
    assert named in str(warnings) and ADOPTION in warnings[0] and "canary" not in str(warnings)
    for user in ("one", "two"):
        edit = {MAIN: files[MAIN].replace("image: web", f"image: web\n    user: {user}")}
        stack, expected = deploy(edit, stack), released(edit)
        specs(expected)["st_web"]["Labels"][LABEL] = "1"
        assert stack.data() == expected.data()
    fresh = deploy(files, None, pytest.fail)
    assert deploy({MAIN: f"{files[MAIN]}\n{ADOPTION}"}, stack, pytest.fail).data() == fresh.data()
    assert deploy(files, fresh, pytest.fail).data() == fresh.data()


def test_a_kept_variable_follows_its_file_also_beside_newly_accepted_settings():
    edit = {"e": "URL=rotated", OVERRIDE: web("env_file: e", "ports: ['127.0.0.1:1:1']", "user: $")}
    assert container(deploy(edit, released(SHADOWED)))["Env"] == ["URL=rotated"]


def test_a_new_env_file_does_not_replace_a_running_value():
    old = released({MAIN: SHADOWED[MAIN]})
    assert deploy(SHADOWED, old, pytest.fail).data() == old.data()


def test_a_label_adopts_the_reading_for_one_service():
    edit = {OVERRIDE: web("env_file: e", f"deploy: {{labels: {{{LABEL}: 2}}}}")}
    assert container(deploy(edit, released(SHADOWED), pytest.fail))["Env"] == ["URL=main"]


def test_a_stack_that_was_deployed_with_c_has_nothing_to_keep():
    old = released(LISTED, (MAIN, "prod.yaml"))
    assert deploy({}, old, pytest.fail).data() == old.data()


def test_a_renamed_service_gets_todays_reading_with_a_warning():
    old, warnings = released(SHADOWED), []
    deploy(
        {name: text.replace("web:", "app:") for name, text in SHADOWED.items()},
        old,
        warnings.append,
    )
    assert "st_app is new" in warnings[0] and "variable URL" in warnings[0]


def test_a_mistake_in_the_earlier_files_does_not_switch_the_reading():
    old = deploy({}, released(LISTED))
    with pytest.raises(DataError, match="earlier reading"):
        deploy({OVERRIDE: web("usr: a")}, old)
    assert "st_db" in specs(deploy({}, None))


def test_copied_files_and_builds_stay():
    override = web("volumes: ['./site:/site']").replace("image: web", "image: dev:1")
    old = released(LISTED | {OVERRIDE: override})
    container(old).update(
        Image="dev:1-0123456789ab",
        Mounts=[{"Type": "tmpfs", "Target": "/site"}],
        Configs=[{"ConfigName": "st_page", "File": {"Name": "/site/page"}}],
    )
    assert deploy({}, old).data() == replace(old, configs=[{"name": "st_page"}]).data()


@generated(100)
@given(merges.projects())
def test_no_merge_disturbs_a_running_service(files):
    stack = choosing_earlier(read(files).stack)
    running = specs(stack.readings.earlier if stack.readings else stack)
    inputs = copy.deepcopy((stack.services, running))
    for name, spec in specs(carry_over(stack, running, (), print)).items():
        assert not differences(running[name], spec)
    assert (stack.services, running) == inputs


def with_both_readings(earlier, current):
    """Return files with one override for the earlier reading, and one for the current."""
    return {
        ".env": "COMPOSE_FILE=compose.yaml:prod.yaml",
        MAIN: web(),
        OVERRIDE: earlier,
        "prod.yaml": current,
    }


def notes(files, old):
    warnings = []
    stack = deploy(files, old, warnings.append)
    return stack, [warning.partition(", as earlier")[0].partition(";")[0] for warning in warnings]


def test_a_stack_keeps_its_dependencies_and_the_definitions_of_its_networks():
    def override(condition, network):
        settings = web("networks: [n, same]", f"depends_on: {{db: {{condition: {condition}}}}}")
        return settings + f"  db: {{image: db}}\nnetworks: {{n: {network}, same: }}"

    files = with_both_readings(
        override("service_healthy", "{}"), override("service_started", "{internal: true}")
    )
    files[OVERRIDE] = files[OVERRIDE].replace("image: db", "image: db, user: old")
    old = released(files)
    stack, lines = notes({}, old)
    assert stack.data() == old.data() and stack.dependencies == {"st_web": {"st_db": "healthy"}}
    assert lines == [
        "service st_db keeps its user",
        "service st_web keeps its depends_on",
        "network st_n keeps its definition",
    ]


def test_a_service_keeps_only_the_disputed_settings_that_differ_from_what_runs():
    earlier = web("user: old", "hostname: old", "volumes: ['/a:/a']") + "  mail: {image: mail}"
    old = released(with_both_readings(earlier, web("user: new", "hostname: new")))
    container(old)["Hostname"] = "new"
    old.services[:] = [specs(old)["st_web"]]
    stack, lines = notes({MAIN: web("volumes: ['/b:/a/b', '/c:/c']", "command: new")}, old)
    assert lines == ["service st_web keeps its mount /a, user", "service st_mail is not created"]
    assert [mount["Target"] for mount in container(stack)["Mounts"]] == ["/a", "/a/b", "/c"]
    assert (container(stack)["Hostname"], container(stack)["Args"]) == ("new", ["new"])


def test_a_stack_that_runs_with_todays_values_needs_no_warning():
    files = with_both_readings(web("user: old"), web("user: new"))
    assert notes({}, released(files, (MAIN, "prod.yaml")))[1] == []
    assert notes({"prod.yaml": web()}, released({}, (MAIN,)))[1] == []


def test_settings_are_compared_without_the_ids_of_secrets_and_named_as_in_compose():
    secret = {"SecretName": "s", "File": {"Name": "s"}}
    task = {"ContainerSpec": {"Secrets": [secret | {"SecretID": "1"}], "User": "u"}}
    settings = spec_settings.settings_of({"TaskTemplate": task, "Labels": {"l": "1"}})
    assert list(settings.values()) == [secret, "u", "1"]
    assert spec_settings.describe(settings) == ["secret s", "user", "label l"]
