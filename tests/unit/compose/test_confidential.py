"""No message shows a value of a variable, an env file or a secret."""

import ast
import re
import traceback
from pathlib import Path

import pytest

import provision.compose
from provision.agent.docker.stack_specs import differences
from provision.compose.confidential import Confidential, GuardedLocation
from provision.compose.conflicts import SwarmObjects, check_stack
from provision.compose.objections import Update
from provision.compose.review import review
from provision.errors import DataError
from provision.stacks.project import find_files, read_project

from .support import container, load

MARK = re.compile("(?i)canary|54321")
FULL = """
x-provision: {env_file: "literal"}
include: [{path: "other.yaml", project_directory: ".", env_file: "app.env"}]
services:
  web:
    extends: {file: "other.yaml", service: "other"}
    image: "web"
    build: {context: ".", dockerfile: "Dockerfile", secrets: [{source: "a", target: "b"}]}
    command: "run"
    hostname: "web"
    container_name: "front"
    environment: ["A=1"]
    env_file: [{path: "app.env", required: "true", format: "raw"}]
    extra_hosts: ["db:10.0.0.1"]
    depends_on: {other: {condition: "service_healthy"}}
    healthcheck: {test: ["CMD"], interval: "1s", disable: "false"}
    mem_limit: "64m"
    shm_size: "1m"
    tmpfs: "/run"
    security_opt: ["no-new-privileges"]
    ulimits: {nofile: "1"}
    networks: ["net"]
    ports: ["80:80", {target: "81", published: "81", host_ip: "::", protocol: "tcp"}]
    secrets: ["a", {source: "b", target: "c", mode: "0444"}]
    volumes: ["rows:/a", {type: "bind", source: "/b", target: "/b"}]
    deploy:
      mode: "replicated"
      replicas: "1"
      placement: {constraints: ["node.role == worker"]}
      update_config: {max_failure_ratio: "0"}
networks:
  net:
    name: "net"
    driver: "overlay"
    ipam: {config: [{subnet: "10.9.0.0/24", gateway: "10.9.0.1"}]}
volumes: {rows: {external: "false"}}
secrets: {a: {file: "app.env", name: "a"}, b: {environment: "V"}}
"""
VALUES = (
    "canary",
    "Canary 'canary2\n\\",
    "canary1:/canary2:canary3,ro",
    "canary1:/canary2",
    "/x:size=canary1",
    "/x:canary1=1,canary2",
    "~canary1/../canary2:/x",
    "canary1={{canary2",
    "node.canary == canary,",
    "10.0.0.1:54321:1",
    "127.0.0.1:54321:54321",
    "54321-1:1",
)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("Dockerfile").touch()
    Path("app.env").write_text("PASSWORD=canary-of-file\n")
    Path("other.yaml").write_text("services: {other: {image: other}}")


def attempt(text, value="1"):
    """Return the errors of a project and its output, after checking that no mark is in them."""
    Path("compose.yaml").write_text(text)
    output, errors = [], []
    try:
        files = find_files("st", (), ())
        project = read_project("st", files, {"V": value}, output.append, build="build" in text)
        check_stack(project.stack, SwarmObjects())
        updates = {spec["Name"]: Update(spec, None) for spec in project.stack.services}
        review(project.stack, updates, output.append)
    except DataError as error:
        errors = [error, *getattr(error, "others", ())]
        output += [error.render(), repr(error), str(error.args), *traceback.format_exception(error)]
    assert not MARK.search("\n".join(output))
    return errors, "\n".join(output)


def test_the_full_file_is_valid():
    assert attempt(FULL) == ([], "")


@pytest.mark.parametrize("value", VALUES)
def test_no_setting_shows_the_value_of_its_variable(value):
    places = [*re.finditer(r'"[^"]*"', FULL), *re.finditer(r"\[[^][]*\]|\{[^{}]*\}", FULL)]
    texts = [f'{FULL[: place.start()]}"${{V}}"{FULL[place.end() :]}' for place in places]
    errors = [error for text in texts for error in attempt(text, value)[0]]
    assert len(errors) > len(places) / 2
    assert [error for error in errors if not isinstance(error.at, GuardedLocation)] == []


@pytest.mark.parametrize(
    ("settings", "value", "message"),
    [
        ("command: 'run ${V}'", "'canary", "services.a.command is 'run ${V}', not a command"),
        ("init: $V", "x", "services.a.init is '$V', not true or false"),
        ("volumes: [$V]", "x!:/a", "a part of '$V' is not declared"),
        ("volumes: ['/x$V', '/b:/x$V']", "canary", "two volumes at /${V}"),
        ("ports: ['$V:1', '$V:2']", "54321", "the port ${V}/tcp twice"),
        ("ports: ['$V:1']}, b: {image: b, ports: ['$V:1']", "54321", "${V}/tcp, which service"),
        ("user: '${U:?not ${V}}'", "canary", "U is required: not ${V}"),
        ("user: $V, init: 2", "services", "services.a.init is '2'"),
        ("user: $V, deploy: {replicas: -1}", "0", "not at least 0"),
    ],
)
def test_an_error_keeps_its_place_its_key_and_the_variables_name(settings, value, message):
    (error, *_), output = attempt(f"\nservices: {{a: {{image: a, {settings}}}}}", value)
    assert message in error.message
    assert "compose.yaml:2:" in output and "2 | services" in output


def test_every_error_takes_its_location_from_the_document():
    """Only such a location hides values. The exceptions quote none, and are tested below."""
    unguarded = set()
    for path in Path(provision.compose.__file__).parent.glob("*.py"):
        for node in ast.walk(ast.parse(path.read_bytes())):
            if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("Error"):
                at = next((ast.unparse(k.value) for k in node.keywords if k.arg == "at"), "")
                if not re.search(r"\bat$|\.location\(|'at'", at):
                    fields = (n for n in ast.walk(node) if isinstance(n, ast.FormattedValue))
                    unguarded |= {f"{path.stem}: {ast.unparse(field.value)}" for field in fields}
    assert unguarded == {"dotenv: at.line", "dotenv: name", "dotenv: subject", "stack: name"}


@pytest.mark.parametrize(
    "line", [b"canary two", b"=canary", b'B = "canary', b"B = ${canary", b"B=canary\xe4"]
)
@pytest.mark.parametrize(
    "text",
    [
        "services: {a: {image: a, env_file: app.env}}",
        "services: {a: {image: a, env_file: [{path: app.env, format: raw}]}}",
        "services: {a: {image: a, env_file: app.env}}\nx-provision: {env_file: compose}",
        "include: [{path: other.yaml, env_file: app.env}]",
        "include: [app.env]",
    ],
)
def test_an_invalid_env_file_is_named_and_not_shown(text, line):
    Path("app.env").write_bytes(b"A=canary\n%s\nC=canary\n" % line)
    assert "app.env" in attempt(text)[0][0].render().splitlines()[0]


@pytest.mark.parametrize(
    "rest", [", file: x}", "$, file: x}", "", ", content: x}", ", labels: [!reset a]}"]
)
def test_a_secret_in_the_compose_file_is_not_shown(rest):
    errors, _ = attempt(f"services: {{a: {{image: a}}}}\nsecrets:\n  a: {{content: canary{rest}")
    assert errors[0].at.line >= 3


def test_a_warning_shows_no_value():
    Path("canary").write_text('A="1"')
    assert (
        "env_file ${V} has quotes"
        in attempt("services: {a: {image: a, env_file: $V}}", "canary")[1]
    )


def test_a_value_does_not_make_an_optional_env_file_required():
    text = "services: {a: {image: $V, env_file: [{path: none, required: false}]}}"
    assert attempt(text, "such") == ([], "")


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("B = 4 # workers", "4"),
        ("  export B: x=y", "x=y"),
        ('B="--BEGIN KEY--\r\nabc=\r\n--END KEY--"', "--BEGIN KEY--\nabc=\n--END KEY--"),
        ("B='one\n\ntwo $three'", "one\n\ntwo $three"),
        ("B # inherited", "outer"),
        ('B="open', '"open'),
        ('B="one\ntwo"', '"one'),
    ],
)
def test_a_line_for_docker_compose_leaves_the_other_lines_literal(line, value):
    files = {"/srv/app/e": f'A="a" # a\n{line}\nC="$c"'.encode()}
    spec = container("env_file: e", files=files, variables={"B": "outer"})
    assert spec["Env"] == ['A="a" # a', f"B={value}", 'C="$c"']


@pytest.mark.parametrize("later", ["$V", "plain"])
def test_a_result_shows_neither_old_nor_new_values(later):
    text = """
    secrets: {s: {file: s}}
    volumes: {v: {driver_opts: {o: PLACE}}}
    services:
      a: {image: IMAGE, env_file: e, command: run PLACE, labels: [a=PLACE], volumes: ['v:/v']}
    """
    old, new = (
        load(
            text.replace("PLACE", place).replace("IMAGE", f"web{n}"),
            files={"/srv/app/e": b"A=1\nB=canary-e%d" % n, "/srv/app/s": b"x\ncanary-s\n"},
            variables={"V": f"canary{n} canary"},
        )
        for n, place in enumerate(("$V", later))
    )
    changes = {"a": differences(old.services[0], new.services[0])}
    result = {"stack_spec_diff": changes, "diff": changes, "msg": "log: canary-e1 canary-s"}
    shown = new.confidential.hide_result(result)
    assert not MARK.search(str(shown))
    assert shown["msg"] == "log: ${B} ********"
    assert shown["diff"]["before"]["a"]["TaskTemplate.ContainerSpec.Image"] == "web0"
    environment = shown["diff"]["after"]["a"]["TaskTemplate.ContainerSpec.Env"]
    assert environment == ["A=********", "B=******** (new)"]


@pytest.mark.parametrize("line", ['OPEN="canary', "OPEN=${canary"])
def test_a_line_that_compose_refuses_hides_no_other_variable(line):
    Path("app.env").write_text(f"FIRST='canary'\n{line}\nLAST=canary # comment\n")
    errors, output = attempt("services: {a: {image: a, env_file: app.env}}")
    assert len(errors) == 1
    assert all(name in output for name in ("FIRST", "OPEN", "LAST"))


def test_an_open_quote_is_reported_with_its_variable():
    text = "services: {a: {image: a, command: run $V}}"
    assert "the value of V has a quote" in attempt(text, "canary'")[1]
    Path(".env").write_text("TOKEN='canary\n")
    assert "close the quote of TOKEN" in attempt(text)[1]


def test_a_path_that_contains_a_value_by_chance_stays_whole():
    text = "services: {a: {image: a, user: $V, hostname: $W, volumes: [/lib/postgresql, '$D:/d']}}"
    variables = {"V": "postgres", "W": "srv/app", "D": "./volumes/rows"}
    hide = load(text, variables=variables).confidential.hide
    assert (
        hide("/srv/app/x at /lib/postgresql: -Upostgres") == "/srv/app/x at /lib/postgresql: -U${V}"
    )
    assert hide("/srv/app/volumes/rows", parts=True) == "/srv/app/${D}"


def test_a_value_that_begins_with_another_is_hidden_whole_and_a_public_word_is_not():
    confidential = Confidential()
    for name, value in {"SHORT": "canary", "LONG": "canary-54321", "WORD": "postgres"}.items():
        confidential.add_value(value, name)
    confidential.add_public("image: postgres")
    assert confidential.hide("canary-54321 canary postgres") == "${LONG} ${SHORT} postgres"
    assert confidential.values() == ["canary", "canary-54321"]
