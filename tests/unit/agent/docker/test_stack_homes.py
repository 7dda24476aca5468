"""docker_stack keeps a service at the home that provision has recorded."""

import pytest

from provision.access import homes
from provision.agent.docker.stack_homes import keep_homes, uses_data
from provision.agent.task import ModuleFailed
from tests.unit.compose.support import web

HOME = homes.constraint("st_web")
NODES = [{"Spec": {}}, {"Spec": {"Labels": {homes.label("st_web"): "true"}}}]


def spec(deploy=""):
    return web(f"volumes: ['/srv/db:/data'], deploy: {{{deploy}}}")


def running(*constraints):
    return spec(f"placement: {{constraints: [{', '.join(constraints)}]}}")


def test_a_running_service_keeps_its_home_and_one_writer():
    requested = spec("update_config: {order: start-first}, placement: {constraints: [a==b]}")
    keep_homes(running(HOME, "old==1"), requested, [])
    assert homes.constraints(requested) == ["a==b", HOME]
    assert requested["UpdateConfig"]["Order"] == "stop-first"


def test_a_reader_stays_at_the_home_of_the_data():
    requested, other = spec("replicas: 2"), homes.constraint("st_db")
    keep_homes(running(other), requested, [])
    assert homes.constraints(requested) == [other]


@pytest.mark.parametrize(("nodes", "constraints"), [(NODES, [HOME]), (NODES[:1], [])])
def test_a_service_that_is_created_again_returns_to_its_home(nodes, constraints):
    requested = spec()
    keep_homes({}, requested, nodes)
    assert homes.constraints(requested) == constraints


def test_more_replicas_at_a_home_need_a_label():
    with pytest.raises(ModuleFailed, match=r"provision\.data: shared"):
        keep_homes(running(HOME), spec("replicas: 2"), [])
    keep_homes(running(HOME), spec("replicas: 2, labels: {provision.data: shared}"), [])
    assert uses_data(spec())
    assert not uses_data(spec("labels: {provision.data: disposable}"))
