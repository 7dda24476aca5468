"""The private files of a mounted project travel as secrets, and the others as configs."""

import os
from pathlib import Path

import pytest

from provision.errors import DataError
from provision.stacks.mounted_files import read_paths
from provision.stacks.planning.mounts import Mounts
from provision.stacks.planning.plan import StackPlan
from provision.stacks.project import find_files, read_project
from provision.stacks.request import StackRequest
from tests.unit.stacks.snapshots import snapshot


@pytest.fixture(autouse=True)
def private_project_folder(tmp_path, monkeypatch):
    tmp_path.chmod(0o700)
    monkeypatch.chdir(tmp_path)
    umask = os.umask(0o022)
    write("conf/value", "A=canary")
    yield
    os.umask(umask)


def write(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def send(more="", mount=".:/app:ro", *, env_files=(), stored=(), warn=pytest.fail):
    write("compose.yaml", f"services:\n  a: {{image: a, volumes: ['{mount}']}}\n{more}")
    stack = read_project("st", find_files("st", (), env_files), {}, print).stack
    rows = [{"Spec": {"Name": config["name"], **config["body"]}} for config in stored]
    plan = StackPlan(snapshot(configs=rows, paths={"n1": []}))
    Mounts(plan, StackRequest(stack, paths=read_paths(stack)), stack).resolve()
    for note in plan.notes:
        warn(note)
    return stack


def files(stack, kind):
    spec = next(spec for spec in stack.services if spec["Name"] == "st_a")
    references = spec["TaskTemplate"]["ContainerSpec"].get(kind, ())
    return {row["File"]["Name"].removeprefix("/app/"): row["File"] for row in references}


def test_ordinary_and_empty_files_stay_configs_in_a_private_project_folder():
    write("empty.env", "")
    assert files(send(), "Configs").keys() == {"compose.yaml", "conf/value", "empty.env"}


@pytest.mark.parametrize(
    "more",
    [
        "secrets: {s: {file: conf/value}}",
        "secrets: {s: {file: link}}",
        "  b: {image: b, profiles: [x], secrets: [s]}\nsecrets: {s: {file: conf/value}}",
        "  b: {image: b, build: {secrets: [s]}}\nsecrets: {s: {file: conf/value}}",
        "  b: {image: b, env_file: conf/value}",
        "  b: {image: b, profiles: [x], env_file: [missing, {path: conf/value}]}",
        "  b: {extends: {file: conf/base.yaml, service: c}}",
        "include: [{path: other.yaml, env_file: conf/value}]",
    ],
)
def test_declared_files_and_their_links_and_copies_are_secrets(more):
    write("other.yaml", "services: {c: {image: c}}")
    write("conf/base.yaml", "services: {c: {image: c}, d: {env_file: value}}")
    write("copy", "A=canary")
    Path("link").symlink_to("conf/value")
    stack = send(more)
    assert files(stack, "Secrets").keys() == {"conf/value", "link", "copy"}
    assert len(stack.configs) == 3


@pytest.mark.parametrize("name", [".env", ".env.local", "conf/production.env"])
def test_an_env_file_is_known_by_its_name(name):
    Path(name).symlink_to(Path("conf/value").absolute())
    assert files(send(mount="./conf:/app:ro"), "Configs") == {}


def test_the_file_of_the_option_env_file_is_a_secret():
    assert "conf/value" in files(send(env_files=["conf/value"]), "Secrets")


def test_a_compose_file_with_a_secrets_content_is_a_secret():
    assert "compose.yaml" in files(send("secrets: {s: {content: canary}}"), "Secrets")
    assert "compose.yaml" in files(send("secrets: {s: {content: $A}}"), "Configs")


@pytest.mark.parametrize(
    "mount", [".:/app", "./keys:/app/keys", "./keys/a/b:/app/keys/a/b", "./link:/app/keys/a/b"]
)
def test_a_file_in_a_private_folder_is_a_secret_that_the_container_can_read(mount):
    write("keys/a/b", "canary")
    Path("keys").chmod(0o700)
    Path("link").symlink_to("keys/a/b")
    file = files(send(mount=f"{mount}:ro"), "Secrets")["keys/a/b"]
    assert (file["UID"], file["Mode"]) == ("0", 0o444)


def test_a_private_file_keeps_its_owner_and_mode():
    Path("conf/value").chmod(0o600)
    file = files(send(), "Secrets")["conf/value"]
    assert (file["UID"], file["Mode"]) == (str(os.getuid()), 0o400)


def test_the_keys_of_the_cluster_are_not_sent():
    write(".provision/key", "canary")
    assert ".provision/" not in str(send().services)


def test_a_warning_names_the_configs_that_hold_earlier_versions_of_a_secret():
    write("value", "public")
    earlier, warnings = send().configs, []
    write("conf/value", "A=changed")
    write("value", "still public")
    send("secrets: {s: {file: conf/value}}", stored=earlier, warn=warnings.append)
    (warning,) = warnings
    assert "/app/conf/value" in warning
    assert warning.endswith(f"config rm {earlier[1]['name']}`")


def test_messages_about_a_mount_show_no_variable():
    write(".env", "V=canary")
    with pytest.raises(DataError, match=r"/\$\{V\}, which no node has"):
        send(mount="./$V:/app:ro")
    write("canary", "x")
    warnings = []
    send(mount="./$V:/app", warn=warnings.append)
    assert "/${V}, which no node has" in warnings[0]
