"""Invalid compose files are refused with the line and column, and never with a traceback."""

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from provision.compose import Source, load_stack
from provision.errors import ProvisionError

from .support import load

WEB = "services:\n  web:\n    image: i\n"


@pytest.mark.parametrize(
    ("text", "location", "message"),
    [
        ("", "c1.yml", "empty"),
        ("- a", "c1.yml:1:1", "not a mapping"),
        ("services: [", "c1.yml:2:1", "YAML parsing failed"),
        ("services: {}", "c1.yml", "no services"),
        ("version: '2'\n" + WEB, "c1.yml:1:10", "version"),
        ("sevices: {}", "c1.yml:1:1", "has no 'sevices'"),
        ("services:\n  web:\n    imagine: i", "c1.yml:3:5", "has no 'imagine'"),
        ("services:\n  web: {build: .}", "c1.yml:2:8", "has no image"),
        (WEB + "    extends: x", "c1.yml:4:14", "extends"),
        (WEB + "    mem_limit: 1M", "c1.yml:4:16", "mem_limit"),
        (WEB + "    ports: [http]", "c1.yml:4:13", "is not a port"),
        (WEB + "    ports: ['70000:80']", "c1.yml:4:13", "70000"),
        (WEB + "    ports: ['127.0.0.1:80:80']", "c1.yml:4:13", "all addresses"),
        (WEB + "    ports: ['1-2:1-3']", "c1.yml:4:13", "differ in length"),
        (WEB + "    ports: [{published: 1}]", "c1.yml:4:13", "no target"),
        (WEB + "    ports: ['1:2', '1:3']", "c1.yml:4:20", "port 1/tcp twice"),
        (WEB + "    volumes: [/a, '/b:/a']", "c1.yml:4:19", "two volumes at /a"),
        (WEB + "    stop_grace_period: '10'", "c1.yml:4:24", "not a duration"),
        (WEB + "    secrets: [a, a]\nsecrets: {a: {content: x}}", "c1.yml:4:18", "two secrets at"),
        (WEB + "    ports: 80", "c1.yml:4:5", "not a list"),
        (WEB + "    volumes: ['a:b:c:d']", "c1.yml:4:15", "is not a volume"),
        (WEB + "    volumes: ['nope:/d']", "c1.yml:4:15", "not declared under volumes"),
        (WEB + "    volumes: ['~/x:/d']", "c1.yml:4:15", "not an absolute path"),
        (WEB + "    volumes: [{type: nfs, target: /x}]", "c1.yml:4:22", "not one of"),
        (
            WEB + "    volumes: [{type: bind, source: /a, target: /x, tmpfs: {size: 1}}]",
            "c1.yml:4:59",
            "options of a tmpfs",
        ),
        (WEB + "    networks: [nope]", "c1.yml:4:15", "not declared under networks"),
        (WEB + "    secrets: [nope]", "c1.yml:4:15", "not declared under secrets"),
        (WEB + "secrets: {a: {}}", "c1.yml:4:14", "has neither file"),
        (WEB + "secrets: {a: {file: f, external: true}}", "c1.yml:4:24", "both file and external"),
        (WEB + "secrets: {a: {file: gone}}", "c1.yml:4:21", "/srv/app/gone does not exist"),
        (WEB + "secrets: {a: {environment: PW}}", "c1.yml:4:28", "PW is not set"),
        (WEB + "    env_file: gone", "c1.yml:4:15", "/srv/app/gone does not exist"),
        (WEB + "    healthcheck: {interval: 5}", "c1.yml:4:19", "not a duration"),
        (WEB + "    healthcheck: {test: [true]}", "c1.yml:4:25", "begins with"),
        (WEB + "    deploy: {replicas: many}", "c1.yml:4:24", "whole number"),
        (WEB + "    deploy: {replicas: -1}", "c1.yml:4:14", "at least 0"),
        (WEB + "    deploy: {mode: globl}", "c1.yml:4:20", "not one of"),
        (WEB + "    deploy: {mode: global, replicas: 2}", "c1.yml:4:28", "one task per node"),
        (WEB + "    deploy: {resources: {limits: {memory: lots}}}", "c1.yml:4:43", "not a size"),
        (WEB + "    deploy: {placement: {constraints: [manager]}}", "c1.yml:4:39", "node.role =="),
        (WEB + "    init: perhaps", "c1.yml:4:11", "true or false"),
        (WEB + "    environment: {A: [1]}", "c1.yml:4:18", "mapping of strings"),
        (WEB + '    command: "sh -c \'x"', "c1.yml:4:14", "command line"),
        (WEB + "    ulimits: {nofile: {soft: 1}}", "c1.yml:4:23", "soft and hard"),
        (WEB + "    extra_hosts: [lonely]", "c1.yml:4:18", "name:address"),
        (WEB + "    hostname: ${HOST:?say which}", "c1.yml:4:15", "say which"),
        (
            WEB + "    ports: ['80:80']\n    deploy: {endpoint_mode: dnsrr}",
            "c1.yml:4:12",
            "routing mesh",
        ),
        ("services: &a {web: {image: i, x-a: *a}}", "c1.yml:1:11", "recursive"),
    ],
)
def test_invalid_files_are_refused_with_a_location(text, location, message):
    with pytest.raises(ProvisionError) as caught:
        load(text)
    assert message in caught.value.message
    assert str(caught.value.at) == location


def test_a_misspelled_name_has_a_suggestion():
    with pytest.raises(ProvisionError) as caught:
        load("services: {web: {image: i, configs: [indx]}}\nconfigs: {index: {content: x}}")
    assert caught.value.hint == "did you mean 'index'?"


def test_an_invalid_line_of_an_env_file_has_a_location():
    with pytest.raises(ProvisionError) as caught:
        load(WEB + "    env_file: e", files={"/srv/app/e": b"A=1\nb c=2\n"})
    assert str(caught.value.at) == "e:2:1"


@pytest.mark.parametrize("name", ["", "a b", "-a", "../x"])
def test_invalid_names_of_stacks_are_refused(name):
    with pytest.raises(ProvisionError, match="not a valid name for a stack"):
        load(WEB, name=name)


KEYS = st.sampled_from(
    [
        "services", "web", "image", "ports", "volumes", "networks", "secrets", "configs", "deploy",
        "resources", "limits", "memory", "replicas", "healthcheck", "test", "command", "source",
        "target", "type", "external", "file", "content", "name", "environment", "labels", "ipam",
        "config", "update_config", "placement", "preferences", "ulimits", "logging", "version",
        "extra_hosts", "env_file", "driver_opts", "tmpfs", "bind", "volume", "mode", "default",
    ]
)  # fmt: skip
LEAVES = st.one_of(
    st.none(), st.booleans(), st.integers(), st.floats(), st.text(max_size=8),
    st.binary(max_size=3),
    st.sampled_from(["i", "80:80", "a:/b", "1s", "1M", "${A}", "$", "host", "0444"]),
)  # fmt: skip
TREES = st.recursive(
    LEAVES,
    lambda inner: st.one_of(
        st.lists(inner, max_size=4), st.dictionaries(st.one_of(KEYS, LEAVES), inner, max_size=5)
    ),
    max_leaves=25,
)


def _load_without_traceback(content):
    try:
        load_stack("st", [Source(content, "c.yml", "/", lambda path, at: b"A=1\n")], {})
    except ProvisionError as error:
        assert error.message


@given(TREES)
def test_any_data_is_accepted_or_refused(tree):
    _load_without_traceback(tree)


@given(st.dictionaries(KEYS, TREES, max_size=6))
def test_any_service_is_accepted_or_refused(body):
    tree = {"services": {"web": {"image": "i", **body}}, "volumes": body, "secrets": body}
    _load_without_traceback(tree)
    try:
        text = yaml.safe_dump(tree, allow_unicode=True)
    except yaml.YAMLError, UnicodeEncodeError:
        return
    _load_without_traceback(text)


@given(st.text())
def test_any_text_is_accepted_or_refused(text):
    _load_without_traceback(text)


def test_a_duration_in_nanoseconds_works_as_in_earlier_releases():
    (spec,) = load(WEB + "    stop_grace_period: 5000000000").services
    assert spec["TaskTemplate"]["ContainerSpec"]["StopGracePeriod"] == 5 * 10**9
