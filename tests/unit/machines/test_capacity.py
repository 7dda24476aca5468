"""A host that is too small gets advice that works."""

import re
from types import SimpleNamespace

import pytest

from provision.cluster.commands.up.smaller import hint_at_smaller_machines
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.machines import host
from provision.machines.docker.engine_host import check_shape
from provision.machines.driver import DoesNotFit

WSL = {"KernelVersion": "5.15.167.4-microsoft-standard-WSL2"}
HOSTS = [(2, 1958), (1, 1958), (2, 3935), (1, 960), (2, 1100), (8, 5900), (1, 16000)]
"""CPUs and MiB. The first host is Colima's default VM."""


def info(cpus: int = 2, memory: int = 1958, **names: str) -> dict:
    return {"NCPU": cpus, "MemTotal": memory << 20, **names}


def up_hint(engine: dict, declaration: Declaration, *, has_machines: bool = False) -> str:
    with (
        pytest.raises(DoesNotFit) as caught,
        hint_at_smaller_machines(declaration, has_machines=has_machines),
    ):
        check_shape(engine, declaration.specs())
    return caught.value.hint


def doctor(engine: dict) -> host.Diagnosis:
    return host.resources(SimpleNamespace(info=engine))


def options_in(hint: str) -> dict[str, int]:
    options = re.findall(r"--(\w+) (\d+)", hint.split("`; or ", maxsplit=1)[0])
    assert options, hint
    return {name: int(value) for name, value in options}


@pytest.mark.parametrize("size", HOSTS)
@pytest.mark.parametrize("first", [{}, {"nodes": 5, "managers": 5, "cpus": 4}])
def test_up_accepts_the_options_in_its_hint(size, first):
    hint = up_hint(info(*size), apply(ClusterRequest(**first), "lab"))
    check_shape(info(*size), apply(ClusterRequest(**first | options_in(hint)), "lab").specs())


@pytest.mark.parametrize("size", HOSTS)
def test_up_accepts_the_command_that_doctor_suggests(size):
    diagnosis = doctor(info(*size))
    assert diagnosis.status == "warn"
    check_shape(info(*size), apply(ClusterRequest(**options_in(diagnosis.fix)), "lab").specs())


def test_doctor_is_content_exactly_if_the_default_cluster_fits():
    specs = apply(ClusterRequest(), "lab").specs()
    cpus, memory = specs[0].cpus, sum(spec.memory for spec in specs)
    assert doctor(info(cpus, memory)).status == "ok"
    assert doctor(info(cpus, memory - 1)).status == "warn"
    assert doctor(info(cpus - 1, memory)).status == "warn"


@pytest.mark.parametrize(
    ("names", "advice"),
    [
        ({"Name": "colima"}, "`colima stop && colima start --cpu 2 --memory 7`"),
        ({"Name": "colima-work"}, "colima start --profile work --cpu 2"),
        ({"OperatingSystem": "Docker Desktop"}, "7 GB of memory and 2 CPUs under Settings"),
        ({"OperatingSystem": "OrbStack"}, "orb config set memory_mib 7168"),
        ({"Name": "lima-rancher-desktop"}, "rdctl set --virtual-machine.memory-in-gb 7"),
        (WSL, "memory=7GB and processors=2"),
        ({"OperatingSystem": "Docker Desktop", **WSL}, ".wslconfig"),
        ({"OperatingSystem": "Rancher Desktop WSL Distribution", **WSL}, ".wslconfig"),
    ],
)
def test_up_and_doctor_say_how_to_enlarge_the_engines_vm(names, advice):
    assert advice in up_hint(info(**names), apply(ClusterRequest(), "lab"))
    assert advice in doctor(info(**names)).fix


@pytest.mark.parametrize("name", ["build-server", "colima-$(reboot)"])
def test_another_host_is_not_taken_for_a_vm(name):
    assert "enlarge" not in up_hint(info(Name=name), apply(ClusterRequest(), "lab"))


def test_a_vm_that_lacks_only_cpus_keeps_its_memory():
    hint = up_hint(info(1, 15900, Name="colima"), apply(ClusterRequest(), "lab"))
    assert "--cpu 2 --memory 16`" in hint


def test_no_command_is_suggested_that_would_remove_nodes_or_cannot_work():
    declaration = apply(ClusterRequest(nodes=5), "lab")
    assert "--nodes" not in up_hint(info(), declaration, has_machines=True)
    assert up_hint(info(memory=400), declaration).startswith("use a host with more memory")
    assert doctor(info(memory=400)).fix.startswith("use a host with more memory")


@pytest.mark.parametrize(("count", "ending"), [(3, "machine_cpus=2`"), (4, "selects at most 3")])
def test_the_machines_of_an_inventory_get_variables_that_fit(count, ending):
    named = [DeclaredNode(f"web{n}", 0, is_inventory_machine=True) for n in range(count)]
    hint = up_hint(info(), apply(ClusterRequest(named=named), "lab"))
    assert hint.startswith("add `-e machine_memory=640 ")
    assert hint.endswith(ending)
