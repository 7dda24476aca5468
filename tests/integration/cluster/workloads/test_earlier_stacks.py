"""The stacks that each release has deployed are deployed again, and keep their tasks."""

import json

import pytest

from provision.agent.docker.convergence import Watch
from provision.agent.docker.stack import StackChange
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.modules.docker_stack import SPEC
from provision.agent.system import kernel
from provision.agent.task import ModuleTask
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import manager_of
from provision.stacks.planning.earlier_releases.carry_over import is_carried_over
from provision.stacks.steps.objects import REMOVAL_TIMEOUT
from tests.integration.cluster.existing.servers import created_cluster
from tests.stored import deployed
from tests.stored.recordings import CREATE_IMAGE, version_of

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]


def fits_this_kernel(spec):
    """Return whether a release that adapts to IPVS would have chosen this endpoint mode here."""
    has_ipvs = "IPVS" not in kernel.survey().lacking
    if spec["EndpointSpec"]["Mode"] == "dnsrr":
        return not has_ipvs
    return has_ipvs or is_carried_over(spec)


def recorded_stacks():
    """Return each stack once, although several releases may have created the same objects."""
    unique = {}
    for file in sorted(deployed.RECORDS.glob("*.json")):
        for name, objects in json.loads(file.read_text()).items():
            if name != "mesh" or fits_this_kernel(*objects["services"]):
                unique.setdefault(
                    str(objects), pytest.param(name, objects, id=f"{version_of(file.stem)}-{name}")
                )
    return list(unique.values())


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with created_cluster(tmp_path_factory.mktemp("stacks"), "--nodes", "1", "--no-consul") as lab:
        lab.on(1, CREATE_IMAGE)
        yield lab


@pytest.fixture
def engine(lab, name):
    engine = manager_of(Cluster.open(lab.folder / ".provision", lab.cluster))[1]
    yield engine
    arguments = {"name": name, "state": "absent", "absent_retries": REMOVAL_TIMEOUT}
    StackChange(ModuleTask(SPEC.validate(arguments)), engine).absent()


@pytest.mark.parametrize(("name", "objects"), recorded_stacks())
def test_an_unchanged_file_is_accepted_and_replaces_no_task(lab, engine, name, objects, tmp_path):
    def tasks():
        return {task["ID"]: task["Status"]["State"] for task in engine.get("/tasks")}

    deployed.replay(engine, objects)
    once = [spec["Name"] for spec in objects["services"] if spec["Name"].endswith("_once")]
    Watch(engine, name, {"label": [f"{STACK_LABEL}={name}"]}, (), must_finish=once).wait(200, print)
    before = tasks()
    assert len(before) >= len(objects["services"])
    command = ("deploy", "stack", "-c", str(deployed.copy_project(name, tmp_path)), name)
    result = lab.run(*command, "--diff")
    lab.run(*command, "--check", "--exit-on-change")
    assert tasks() == before, result.stdout + result.stderr
