"""provision and `docker stack deploy` create the same objects from generated Compose files."""

import base64
import io
import json
import re
import shlex
import tarfile
from pathlib import Path

import pytest
from hypothesis import example, given

from provision.errors import DataError
from provision.stacks.project import read_stack
from tests.differential.comparison import generated
from tests.differential.compose_files import VARIABLES, Files, stacks
from tests.differential.differences.compose import DIFFERENCES, IN_DEPLOYMENTS
from tests.differential.stack_settings import REFUSED, compare_settings, settings_of

from .conftest import RECENT
from .swarms import remove_swarm

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.differential]

_EXTERNAL_OBJECTS = """
docker network create --driver overlay outside
echo two | docker secret create two -
echo two | docker config create two -
"""
_SNAPSHOT = """
import http.client, json, socket
engine = http.client.HTTPConnection("localhost")
engine.sock = socket.socket(socket.AF_UNIX)
engine.sock.connect("/var/run/docker.sock")
objects = {}
for kind in ("services", "networks", "secrets", "configs"):
    engine.request("GET", "/" + kind)
    objects[kind] = json.load(engine.getresponse())
print(json.dumps(objects))
"""
_NETWORK_KEYS = ("Driver", "Attachable", "Internal", "EnableIPv6", "Labels", "Options")


class Swarm:
    """A swarm of one node, which has copies of the files at the same paths as this machine."""

    def __init__(self, call, node, folder):
        self.call, self.node, self.folder = call, node, folder

    def shell(self, script):
        result = self.call(self.node, "shell", cmd=f"set -e\n{script}")
        assert not result.get("failed"), result
        return result["stdout"]

    def docker(self, paths):
        """Deploy with Docker's client, and return its message if it fails."""
        with io.BytesIO() as buffer:
            with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
                archive.add(self.folder, ".")
            packed = base64.b64encode(buffer.getvalue()).decode()
        variables = [f"{name}={value}" for name, value in VARIABLES.items()]
        options = ["--detach", "--resolve-image=never", *(f"-c{path}" for path in paths)]
        deploy = shlex.join(["env", *variables, "docker", "stack", "deploy", *options, "st"])
        return self.shell(
            f"mkdir -p {self.folder}; echo {packed} | base64 -d | tar -xz -C {self.folder}\n"
            f'output=$({deploy} 2>&1) || echo "$output"'
        )

    def provision(self, paths, check=False, **args):
        try:
            stack = read_stack("st", paths, VARIABLES)
        except DataError as error:
            return {"failed": True, "msg": error.message}
        return self.call(self.node, "docker_stack", check, name="st", **stack.data(), **args)

    def remove(self):
        options = {"state": "absent", "absent_retries": 600, "absent_retries_interval": 0}
        result = self.call(self.node, "docker_stack", name="st", **options)
        assert not result.get("failed"), result

    def settings(self):
        """Return the settings of the stack's objects, with names instead of IDs and hashes."""
        text = self.shell(f"python3 -IS -c {shlex.quote(_SNAPSHOT)}")
        for network in json.loads(text)["networks"]:
            text = text.replace(network["Id"], network["Name"])
        text = re.sub(r'"(Secret|Config)ID": "\w+", |(?<=st_one|st_two)-[0-9a-f]{10}', "", text)
        objects = json.loads(text)
        specs = {
            kind: {entry["Spec"]["Name"]: entry["Spec"] for entry in objects[kind]}
            for kind in ("secrets", "configs")
        }
        specs["networks"] = {entry["Name"]: _network(entry) for entry in objects["networks"]}
        for service in objects["services"]:
            specs[service["Spec"]["Name"].removeprefix("st_")] = _service(service["Spec"])
        return settings_of(specs)


def _network(network):
    """Return the settings of a network, without those that the swarm chooses."""
    (network["Options"] or {}).pop("com.docker.network.driver.overlay.vxlanid_list", None)
    subnets = [entry["Subnet"] for entry in network["IPAM"]["Config"] or ()]
    chosen = [{"Subnet": subnet} for subnet in subnets if subnet.startswith("10.77.")]
    return {**{key: network[key] for key in _NETWORK_KEYS}, "IPAM": {"Config": chosen}}


def _service(spec):
    """Return a Spec with one spelling of the settings that mean the same to the Engine."""
    container = spec["TaskTemplate"]["ContainerSpec"]
    container["Image"] = container["Image"].removesuffix(":latest")
    for config in container.get("Configs", ()):
        config["File"]["Name"] = str(Path("/", config["File"]["Name"]))
    added, dropped = (set(container.get(key, ())) for key in ("CapabilityAdd", "CapabilityDrop"))
    added, dropped = ({"ALL"} if "ALL" in names else names for names in (added, dropped))
    container.update(CapabilityAdd=sorted(added), CapabilityDrop=sorted(dropped - added))
    for network in spec["TaskTemplate"]["Networks"]:
        network["Aliases"] = list(set(network["Aliases"]))
    policy = spec["TaskTemplate"].get("RestartPolicy", {})
    if policy.get("Condition") == "any":
        del policy["Condition"]
    return spec


@pytest.fixture(scope="module")
def swarm(docker_nodes, call, tmp_path_factory):
    node = docker_nodes[RECENT]
    remove_swarm(call, [node])
    created = call(node, "docker_swarm", advertise_addr=node.address)
    assert not created.get("failed"), created
    swarm = Swarm(call, node, tmp_path_factory.mktemp("stack"))
    swarm.shell(_EXTERNAL_OBJECTS)
    yield swarm
    swarm.shell(f"rm -rf {swarm.folder}")
    remove_swarm(call, [node])


def compare(swarm, files):
    paths = files.write(swarm.folder)
    swarm.remove()
    refusal = swarm.docker(paths)
    theirs = {REFUSED: refusal} if refusal else swarm.settings()
    takeover = swarm.provision(paths, check=True)
    swarm.remove()
    first = swarm.provision(paths)
    ours = {REFUSED: first["msg"]} if first.get("failed") else swarm.settings()
    shown = compare_settings(files, ours, theirs, DIFFERENCES)
    if not first.get("failed"):
        assert swarm.provision(paths)["actions"] == []
        has_hashes = any(re.match("(secrets|configs)/st_", path) for path in ours)
        if not has_hashes and all(difference is IN_DEPLOYMENTS[0] for difference in shown):
            assert takeover.get("actions") == [], takeover
    return shown


@generated(14)
@given(stacks(files=1, settings=6) | stacks(files=2, settings=3))
@example(Files(({"restart": "on-failure:3", "configs": ["one"], "environment": ["UNSET"]},)))
@example(Files(({"deploy": {"update_config": {"monitor": "0s"}}, "cap_add": ["ALL", "KILL"]},)))
@example(Files(({"deploy": {"resources": {"limits": {"pids": -1}}}},)))
def test_deployments_agree(swarm, files):
    compare(swarm, files)


@pytest.mark.parametrize("difference", IN_DEPLOYMENTS, ids=lambda difference: difference.subject)
def test_each_listed_difference_exists(swarm, difference):
    assert difference in compare(swarm, difference.example)


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        (Files(({"deploy": {"mode": "global"}},)), "cannot change the mode"),
        (
            Files(({},), ({"configs": {"one": {"file": "two.txt", "name": "named-one"}}},)),
            "other content",
        ),
    ],
)
def test_a_change_that_docker_refuses_changes_nothing(swarm, changed, message):
    swarm.remove()
    assert not swarm.docker(Files(({},)).write(swarm.folder))
    before, paths = swarm.settings(), changed.write(swarm.folder)
    assert message in swarm.provision(paths, prune=True)["msg"]
    assert swarm.settings() == before
    assert swarm.docker(paths)


def test_an_unused_secret_with_a_name_of_its_own_is_kept(swarm):
    swarm.remove()
    swarm.provision(Files(({},)).write(swarm.folder))
    external = {"secrets": {"one": {"external": True, "name": "two"}}}
    assert swarm.provision(Files(({},), (external,)).write(swarm.folder))["actions"] == []


def test_the_folder_that_an_earlier_release_mounted_is_kept(swarm):
    swarm.remove()
    swarm.provision(Files(({}, {"volumes": [f"{swarm.folder}/prod/d:/d"]})).write(swarm.folder))
    result = swarm.provision(Files(({}, {"volumes": ["./d:/d"]})).write(swarm.folder))
    assert result["actions"] == []
    assert f"keeps its mount of {swarm.folder}/prod/d" in result["warnings"][0]
