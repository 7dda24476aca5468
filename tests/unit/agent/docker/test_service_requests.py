"""No request of an Engine's client leaves a service without a placement."""

import copy
import json

import pytest

from provision.agent.docker.engine_api import Engine, EngineError

HOME = {"Constraints": ["node.labels.home==true"]}


def spec(mode="Replicated", image="a", **task):
    return {"Mode": {mode: {}}, "TaskTemplate": {"ContainerSpec": {"Image": image}, **task}}


class Swarm(Engine):
    """Store one service as swarmkit does."""

    def __init__(self, current=None, **more):
        super().__init__("none://")
        self.service = {"Spec": current, "Version": {"Index": 0}, **more}
        self.queries = []

    def fetch(self, method, path, query=None, body=None, headers=None):
        if method == "POST":
            if query.get("version", 0) != self.service["Version"]["Index"]:
                raise EngineError("", 500, "update out of sequence")
            self.queries.append(query)
            self.store(self.service["PreviousSpec"] if query.get("rollback") else body)
        return "application/json", json.dumps(self.service).encode()

    def store(self, new):
        self.service.update(PreviousSpec=self.service["Spec"], Spec=new)
        self.service["Version"]["Index"] += 1

    def update(self, new, **query):
        return self.post("/services/web/update", new, {"version": 0, **query})


def test_a_new_service_gets_the_structures_of_dockers_client():
    requested = spec()
    created = Swarm().post("/services/create", requested)["Spec"]
    assert created == {**spec(Placement={}, Resources={}), "EndpointSpec": {}}
    assert requested == spec()


@pytest.mark.parametrize("task", [{}, {"Placement": None}])
def test_an_update_empties_a_placement_instead_of_removing_it(task):
    assert Swarm(spec(Placement=HOME)).update(spec(**task))["Spec"] == spec(Placement={})


@pytest.mark.parametrize("task", [{}, {"Resources": {}}, {"Resources": {"Limits": {}}}])
def test_empty_structures_keep_their_spelling_so_that_no_task_is_replaced(task):
    current = spec(Placement={}, **task)
    assert Swarm(copy.deepcopy(current)).update(spec())["Spec"] == current


def test_removed_limits_do_not_return():
    swarm = Swarm(spec(Resources={"Limits": {"Pids": 5}}))
    assert swarm.update(spec())["Spec"]["TaskTemplate"]["Resources"] == {}


@pytest.mark.parametrize("previous", [spec(), spec(Placement={})])
def test_a_rollback_restores_a_placement_and_the_previous_login(previous):
    swarm = Swarm(spec(Placement=HOME), PreviousSpec=previous)
    assert swarm.update(spec(Placement=HOME), rollback="previous")["Spec"] == spec(Placement={})
    (query,) = swarm.queries
    assert query["rollback"] or query["registryAuthFrom"] == "previous-spec"


def test_swarms_own_rollback_of_an_old_service_finds_a_placement():
    service = Swarm(spec()).update(spec(Placement=HOME))
    assert (service["PreviousSpec"], service["Spec"]) == (spec(Placement={}), spec(Placement=HOME))


@pytest.mark.parametrize(
    ("mode", "image", "state"),
    [("ReplicatedJob", "a", ""), ("Replicated", "b", ""), ("Replicated", "a", "paused")],
)
def test_jobs_new_images_and_paused_rollouts_get_only_one_update(mode, image, state):
    swarm = Swarm(spec(mode), UpdateStatus={"State": state})
    swarm.update(spec(mode, image))
    assert len(swarm.queries) == 1


def test_another_clients_update_between_the_two_is_not_overwritten():
    class Shared(Swarm):
        def store(self, new):
            super().store(new)
            super().store(spec(image="theirs"))

    with pytest.raises(EngineError):
        Shared(spec()).update(spec(Placement=HOME))
