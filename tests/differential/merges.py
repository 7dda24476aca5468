"""Projects of several files, to compare with the output of `docker compose config`."""

import os
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest
from hypothesis import strategies as st

from provision.agent.docker.stack_specs import differences
from provision.stacks.project import ProjectFiles, find_files, read_project

ANSWERS = Path(__file__).with_name("merges.json")
VALUES = {
    "environment": ["{A: one, B: two}", "[A=three, C]", "{A: null, SET: null}", "[B=, SET=own]"],
    "env_file": ["a.env", "[b.env, a.env]", "[b.env]", "[{path: none.env, required: false}]"],
    "command": ["run 'a b'", "null", "[x, 'y$']", "[]", "''"],
    "entrypoint": ["sh -c", "null", "[]", "''"],
    "healthcheck": [
        "{test: a, retries: 2}",
        "{test: [CMD, b]}",
        "{disable: true}",
        "{timeout: 3s}",
    ],
    "labels": ["{a: b, c: d}", "[a]", "{c: null}", "[e=$COMPOSE_PROJECT_NAME]"],
    "extra_hosts": ["['h:10.0.0.1']", "{h: 10.0.0.2}", "{h: [10.0.0.1, '::2'], i: 10.0.0.3}"],
    "ports": [
        "['80:80']",
        "['80:80/udp', 90]",
        "['127.0.0.1:81:81']",
        "[{target: 80, published: '80', mode: host}]",
    ],
    "volumes": ["['rows:/a']", "['./d:/a:ro', /b]", "[{type: tmpfs, target: /b}]"],
    "secrets": [
        "[s]",
        "[{source: s, target: x}]",
        "[{source: t, target: x}]",
        "[{source: t, target: /run/secrets/s}]",
    ],
    "configs": ["[c]", "[{source: c, target: /x}]", "[{source: d, target: /x}]"],
    "depends_on": [
        "{db: {condition: service_healthy}}",
        "[db]",
        "{db: {condition: service_completed_successfully}}",
    ],
    "networks": ["{net: {aliases: [a]}}", "[net]", "{net: {aliases: [b]}, default: null}"],
    "logging": ["{driver: local, options: {a: b}}", "{driver: syslog}", "{options: {c: d}}"],
    "ulimits": ["{nofile: 5}", "{nofile: {soft: 1, hard: 2}}", "{nproc: 3}"],
    "sysctls": ["{a: 1}", "[a=2, b=3]"],
    "dns": ["10.0.0.1", "[10.0.0.2, 10.0.0.1]"],
    "cap_add": ["[CHOWN]", "[KILL, CHOWN]"],
    "tmpfs": ["/t", "['/u:size=1m']", "['/u:size=2m', /t]"],
    "user": ["a", "${UNSET:-b}"],
    "restart": ["always", "'no'", "on-failure:2"],
    "deploy": [
        "{replicas: 2, labels: [a=b]}",
        "{replicas: 0, labels: {a: c}}",
        "{resources: {limits: {memory: 9M}}}",
    ],
}
DECLARATIONS = """
  db: {image: db}
x-provision: {env_file: compose}
volumes: {rows: }
networks: {net: }
secrets: {s: {file: a.env}, t: {file: b.env}}
configs: {c: {file: a.env}, d: {file: b.env}}
"""


def web(*settings):
    return "services:\n  web:\n" + "".join(f"    {line}\n" for line in ("image: web", *settings))


def layered(base, main, override):
    """Return the files of a service that extends another, and has an override."""
    return {
        ".env": "SET=outer\n",
        "a.env": "A=a\r\nC='a'\r\nD=a\r\n",
        "b.env": "B=b\nD=b\nSET=b\nE=${C:-none}\n",
        "base.yaml": web(*base),
        "compose.yaml": web("extends: {file: base.yaml, service: web}", *main) + DECLARATIONS,
        "compose.override.yaml": web(*override),
    }


@st.composite
def projects(draw):
    layers = [], [], []
    for key in draw(st.lists(st.sampled_from(list(VALUES)), min_size=6, unique=True)):
        for layer in layers:
            value = draw(st.sampled_from([None, *VALUES[key]]))
            can_tag = layer is not layers[0] and value != "null"
            tag = draw(st.sampled_from([""] * 4 + ["!override ", "!reset "] * can_tag))
            layer.extend([f"{key}: {tag}{value}"] if value else [])
    return layered(*layers)


def _all_settings(index):
    return [f"{key}: {values[index % len(values)]}" for key, values in VALUES.items()]


def _choice(names, dotenv="", **variables):
    files = {name: web(f"labels: {{{name}: '${{A:-}}${{B:-}}'}}") for name in names.split()}
    return {".env": f"A=1\n{dotenv}", "sub/.env": "A=2\nB=2\n", **files}, variables


CASES = {
    **{
        f"override {n}": (layered([], _all_settings(n), _all_settings(n + 1)), {}) for n in range(4)
    },
    **{f"extends {n}": (layered(_all_settings(n), _all_settings(n + 1), []), {}) for n in range(4)},
    "reset env_file": (layered([], ["env_file: none"], ["env_file: !override [a.env]"]), {}),
    "other stem": _choice("docker-compose.yml compose.override.yaml docker-compose.override.yml"),
    "two overrides": _choice("compose.yaml compose.override.yaml compose.override.yml"),
    "listed": _choice("compose.yaml compose.override.yaml b", "COMPOSE_FILE=compose.yaml:b"),
    "listed outside": _choice("a b", "COMPOSE_FILE=a", COMPOSE_FILE="b"),
    "separator": _choice("a b", "COMPOSE_FILE=a,b\nCOMPOSE_PATH_SEPARATOR=,"),
    "other folder": _choice("sub/a", "COMPOSE_FILE=sub/a"),
    "env files": _choice("compose.yaml", COMPOSE_ENV_FILES=".env,sub/.env"),
    "no env file": _choice("compose.yaml", COMPOSE_DISABLE_ENV_FILE="true"),
}


@contextmanager
def project(files, variables):
    """Enter a folder with these files, and set these variables."""
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setattr(os, "environ", variables)
        for name, text in files.items():
            Path(name).parent.mkdir(exist_ok=True)
            Path(name).write_text(text)
        yield str(Path.cwd())


def compare(files, variables, answer):
    with project({**files, "answer": answer}, variables):
        ours, theirs = (
            read_project("st", chosen, variables, lambda warning: None).stack
            for chosen in (find_files("st", (), ()), ProjectFiles(["answer"]))
        )
    specs = {spec["Name"]: spec for spec in theirs.services}
    assert len(ours.services) == len(specs)
    for spec in ours.services:
        changes = differences(_comparable(spec), _comparable(specs[spec["Name"]]))
        assert not changes, changes
    assert ours.dependencies == theirs.dependencies, (ours.dependencies, theirs.dependencies)


def _comparable(spec):
    """Even out that the answer has whole paths for secrets, no hashes, and repeated hosts."""
    container = spec["TaskTemplate"]["ContainerSpec"]
    container["Hosts"] = sorted(set(container.get("Hosts", ())))
    for title in ("Secret", "Config"):
        for entry in container.get(f"{title}s", ()):
            entry[f"{title}Name"] = entry[f"{title}Name"].partition("-")[0]
            entry["File"]["Name"] = entry["File"]["Name"].removeprefix("/run/secrets/")
    return spec
