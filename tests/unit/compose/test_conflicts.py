"""Refuse a stack that a swarm would refuse, and no other."""

import pytest

from provision.compose import Stack
from provision.compose.conflicts import SwarmObjects, check_stack
from provision.errors import DataError
from tests.unit.compose.support import load

FILES = {"/srv/app/empty": b"", "/srv/app/big": b"x" * 512000, "/srv/app/huge": b"x" * 1024000}
HOST_PORT = "ports: [{target: 80, published: 81, mode: host}]"


def check(body="", top="", key="b", stack="st", **objects):
    text = f"services:\n  a: {{image: i, ports: ['80:80']}}\n  {key}: {{image: i, {body}}}\n{top}"
    check_stack(load(text, files=FILES, name=stack), SwarmObjects(**objects))


def refusal(*arguments, **options):
    with pytest.raises(DataError) as failure:
        check(*arguments, **options)
    assert failure.value.hint
    return failure.value


def running(name, port=None, mode="ingress"):
    ports = [{"PublishedPort": port, "Protocol": "tcp", "PublishMode": mode}] if port else []
    labels = {"com.docker.stack.namespace": name.partition("_")[0]}
    return {"Spec": {"Name": name, "Labels": labels}, "Endpoint": {"Ports": ports}}


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("ports: ['80:81']", "80/tcp, which service st_a also publishes"),
        ("ports: [{target: 1, published: 80, mode: host}]", "st_a also publishes"),
        ("deploy: {resources: {limits: {memory: 512}}}", "at least 4M"),
        ("deploy: {resources: {reservations: {cpus: '0.0001'}}}", "at least 0.001"),
        ("healthcheck: {interval: 1us}", "at least 1ms"),
        ("deploy: {update_config: {max_failure_ratio: 5}}", "between 0 and 1"),
        ("deploy: {mode: global-job, update_config: {}}", "a job cannot"),
        ("deploy: {placement: {constraints: ['node.role == ']}}", "has no value"),
        ("deploy: {placement: {constraints: ['node.role == a,b']}}", "does not allow"),
        ("deploy: {placement: {constraints: ['a == b']}}", "invalid key"),
        ("hostname: '{{ foo }}'", "Go template"),
    ],
)
def test_a_refused_setting_is_reported_with_its_file_line_and_service(body, message):
    error = refusal(body)
    assert message in str(error)
    assert "services.b" in str(error)
    assert (error.at.file, error.at.line) == ("c1.yml", 3)


@pytest.mark.parametrize(
    "body",
    [
        "ports: ['80:80/udp', '80', '81']",
        "deploy: {resources: {limits: {memory: 4M, cpus: '0'}}}",
        "healthcheck: {interval: 0s, timeout: 1ms}",
        "deploy: {mode: global-job, rollback_config: {max_failure_ratio: 5}}",
        "deploy: {placement: {constraints: ['node.labels.a != x y']}}",
        "labels: {a: '{{ foo }}'}, command: ['{{ foo }}']",
    ],
)
def test_settings_that_a_swarm_accepts_pass(body):
    check(body)


@pytest.mark.parametrize("text", ["{{ foo }}", "{{", "{{}}", "{{ .Foo }}", "{{.Task.Foo}}"])
def test_an_invalid_template_is_refused_without_showing_the_value(text):
    error = refusal(f"environment: {{PASSWORD: 'hunter2{text}'}}")
    assert "PASSWORD" in str(error)
    assert "hunter2" not in str(error)


@pytest.mark.parametrize(
    "text",
    [
        "{{- .Task.Slot -}}",
        '{{"{{"}} foo }}',
        '{{/* " {{ x */}}',
        "{{with .Task}}{{.Slot}}{{end}}",
        '{{index .Service.Labels "a"}}',
        '{"a":{"b":1}}',
    ],
)
def test_a_valid_template_passes(text):
    check(f"environment: {{A: '{text}'}}")


@pytest.mark.parametrize(
    ("key", "message"),
    [("b.c", "not valid"), ("b_", "not valid"), ("b" * 61, "64 characters"), ("A", "only in case")],
)
def test_a_name_that_a_swarm_refuses_is_reported(key, message):
    assert message in str(refusal(key=key))


def test_a_dot_in_the_name_of_the_stack_is_blamed_on_the_stack():
    assert "rename the stack" in refusal(stack="my.shop").hint


def test_a_name_is_taken_by_a_service_of_another_stack_only():
    check(services=[running("st_b")])
    assert "only in case" in str(refusal(services=[running("St_b")]))
    assert "another service" in str(refusal(services=[{"Spec": {"Name": "st_b"}}]))


def test_a_port_of_another_stack_can_be_shared_in_host_mode_only():
    check(HOST_PORT, services=[running("other_web", 81, "host")])
    assert "other_web already" in str(refusal(HOST_PORT, services=[running("other_web", 81)]))


def test_a_port_can_move_only_from_a_service_that_is_updated_earlier():
    check("ports: ['81:80']", services=[running("st_a", 81), running("st_b")])
    assert "once without this port" in refusal(services=[running("st_b", 80)]).hint
    assert "--prune" in refusal(services=[running("st_old", 80)]).hint


@pytest.mark.parametrize(
    ("top", "message"),
    [
        ("secrets: {x: {file: empty}}", "secrets.x is empty"),
        ("secrets: {x: {file: big}}", "less than 500 KiB"),
        ("configs: {x: {file: huge}}", "less than 1000 KiB"),
        ("configs: {'x y': {content: a}}", "not valid"),
        ("networks: {default: {driver: bridge}}", "on one node only"),
        ("networks: {default: {name: n.m}}", "not valid"),
        ("networks: {default: {name: mesh, external: true}}", "routing mesh"),
        ("networks: {default: {ipam: {config: [{subnet: 10.9.0.0/33}]}}}", "not a subnet"),
        (
            "networks: {default: {ipam: {config: [{subnet: 10.9.0.0/24, gateway: 10.8.0.1}]}}}",
            "not an address in 10.9.0.0/24",
        ),
    ],
)
def test_a_refused_network_secret_or_config_is_reported_with_its_line(top, message):
    error = refusal(top=top, networks=[{"Name": "mesh", "Scope": "swarm", "Ingress": True}])
    assert message in str(error)
    assert (error.at.file, error.at.line) == ("c1.yml", 4)


def test_objects_that_exist_or_have_a_driver_need_not_follow_the_rules_for_new_ones():
    check(
        top="secrets: {x: {name: x, file: empty}, y: {driver: vault}}\n"
        "configs: {z: {file: big}}\nnetworks: {default: {driver: bridge}}",
        secrets=[{"Spec": {"Name": "x"}}],
        networks=[{"Name": "st_default", "Scope": "swarm"}],
    )


def test_a_stack_that_a_program_has_built_is_left_to_the_engine():
    loaded = load("services: {a: {image: i, ports: ['80:80']}}", name="st")
    swarm = SwarmObjects(services=[running("other_web", 80)])
    with pytest.raises(DataError, match="already publishes"):
        check_stack(loaded, swarm)
    check_stack(Stack("st", loaded.networks, [], [], loaded.services, []), swarm)
