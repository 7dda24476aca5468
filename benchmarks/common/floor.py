"""The least work that forms the same cluster as `up` and `bootstrap`.

``record`` copies the containers' settings, the final configuration and Consul's tokens from a
cluster that provision has formed. ``form`` boots new containers that have all of that from the
start. Like `bootstrap`, it ends when all Consul servers accept a token.
It uses no SSH, examines nothing, and handles no error. All nodes have to be managers.
"""

import json
import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import docker
from docker.models.containers import Container

from common.measure import Failed

CONFIGURATION = ("etc/docker", "etc/consul.d", "etc/systemd/system", "var/lib/consul")
CONSUL = "http://127.0.0.1:8500/v1"
TIMEOUT = 120


@dataclass(frozen=True)
class Node:
    """A node's address, the result of ``docker inspect``, and an archive of its configuration."""

    address: str
    container: dict[str, Any]
    files: bytes


@dataclass(frozen=True)
class Recording:
    """A formed cluster.

    Parameters:
        token: Consul's management token.
        acl_requests: the requests that create its other tokens, and their policies.
    """

    network: dict[str, Any]
    nodes: Sequence[Node]
    token: str
    acl_requests: Sequence[str]


def record(names: Sequence[str]) -> Recording:
    """Read a running cluster, given the names of its containers."""
    client = docker.from_env()
    containers = [client.containers.get(name) for name in names]
    nodes = []
    for container in containers:
        (endpoint,) = container.attrs["NetworkSettings"]["Networks"].values()
        files = _run(container, f"tar -cC / --exclude='var/lib/consul/*' {' '.join(CONFIGURATION)}")
        nodes.append(Node(endpoint["IPAddress"], container.attrs, files))
    first = containers[0]
    network = client.networks.get(first.attrs["HostConfig"]["NetworkMode"]).attrs
    settings = _run(first, "cat /etc/consul.d/consul.hcl").decode()
    (token,) = re.findall(r'(?:master|initial_management) = "(.+)"', settings)
    return Recording(network, nodes, token, _acl_requests(first, token))


def form(recording: Recording, cleanup: ExitStack) -> None:
    """Boot the nodes, and form the swarm and Consul. The recorded cluster must be gone."""
    client = docker.from_env()
    network = client.networks.create(
        recording.network["Name"],
        ipam=recording.network["IPAM"],
        options=recording.network["Options"],
    )
    cleanup.callback(network.remove)
    with ThreadPoolExecutor() as pool:
        containers = list(pool.map(lambda node: _boot(client, node, cleanup), recording.nodes))
        addresses = [node.address for node in recording.nodes]
        by_address = dict(zip(addresses, containers, strict=True))
        swarm = pool.submit(_form_swarm, by_address)
        _form_consul(by_address, recording)
        swarm.result()


def _boot(client: docker.DockerClient, node: Node, cleanup: ExitStack) -> Container:
    host = node.container["HostConfig"]
    endpoint = {"IPAMConfig": {"IPv4Address": node.address}}
    folders = [bind for bind in host["Binds"] if bind.startswith("/")]
    volumes = [bind.split(":")[1] for bind in host["Binds"] if bind not in folders]
    settings = node.container["Config"] | {
        "Labels": {},
        "Volumes": {path: {} for path in volumes},
        "HostConfig": host | {"Binds": folders},
        "NetworkingConfig": {"EndpointsConfig": {host["NetworkMode"]: endpoint}},
    }
    container = client.containers.get(client.api.create_container_from_config(settings)["Id"])
    cleanup.callback(container.remove, force=True, v=True)
    container.put_archive("/", node.files)
    container.start()
    return container


def _form_swarm(containers: dict[str, Container]) -> None:
    leader_address, *other_addresses = containers
    leader = containers[leader_address]

    def enter(address: str, action: str, **settings: object) -> None:
        body = {"ListenAddr": address, "AdvertiseAddr": address, **settings}
        _wait(containers[address], _to_docker("/_ping"), "OK")
        _send(containers[address], _to_docker(f"/swarm/{action}", body))

    def all_are_ready() -> bool:
        members = json.loads(_send(leader, _to_docker("/nodes")))
        return [member["Status"]["State"] for member in members] == ["ready"] * len(containers)

    enter(leader_address, "init")
    token = json.loads(_send(leader, _to_docker("/swarm")))["JoinTokens"]["Manager"]
    for address in other_addresses:
        enter(address, "join", JoinToken=token, RemoteAddrs=[leader_address])
    _repeat_until(all_are_ready)


def _form_consul(containers: dict[str, Container], recording: Recording) -> None:
    first, token = next(iter(containers.values())), recording.token
    answer = _wait(first, _to_consul("/status/leader", token), ":8300")
    leader = containers[json.loads(answer).partition(":")[0]]
    _wait(leader, _to_consul("/acl/token/self", token), "AccessorID")
    _send(leader, *recording.acl_requests)

    def all_are_registered() -> bool:
        catalog = json.loads(_send(leader, _to_consul("/catalog/nodes", token)))
        return len(catalog) == len(containers)

    _repeat_until(all_are_registered)
    # Followers of Consul 1.8 accept tokens only some seconds after the leader does.
    for container in containers.values():
        _wait(container, _to_consul("/acl/token/self", token), "AccessorID")


def _acl_requests(container: Container, token: str) -> list[str]:
    def read(path: str) -> Any:
        return json.loads(_send(container, _to_consul(f"/acl/{path}", token)))

    requests = []
    for entry in read("policies"):
        if entry["Name"].startswith("provision-"):
            body = {"Name": entry["Name"], "Rules": read(f"policy/{entry['ID']}")["Rules"]}
            requests.append(_to_consul("/acl/policy", token, body))
    for entry in read("tokens"):
        secret = read(f"token/{entry['AccessorID']}")["SecretID"]
        if secret not in (token, "anonymous"):
            body = {
                "SecretID": secret,
                "Policies": [{"Name": policy["Name"]} for policy in entry.get("Policies") or ()],
                "NodeIdentities": entry.get("NodeIdentities"),
            }
            requests.append(_to_consul("/acl/token", token, body))
    return requests


def _to_docker(path: str, body: object = None) -> str:
    options = {"url": f"http://localhost{path}", "unix-socket": "/run/docker.sock"}
    if body:
        options |= {"header": "Content-Type: application/json", "data": json.dumps(body)}
    return _request(options)


def _to_consul(path: str, token: str, body: object = None) -> str:
    options = {"url": f"{CONSUL}{path}", "header": f"X-Consul-Token: {token}"}
    if body:
        options |= {"request": "PUT", "data": json.dumps(body)}
    return _request(options)


def _request(options: dict[str, str]) -> str:
    """Return a request as a configuration file of curl, which keeps tokens out of arguments."""
    return "fail\n" + "".join(f"{name} = {json.dumps(value)}\n" for name, value in options.items())


def _send(container: Container, *requests: str) -> bytes:
    script = "printenv REQUESTS | curl -sS --fail-early -K -"
    return _run(container, script, REQUESTS="next\n".join(requests))


def _wait(container: Container, request: str, text: str) -> bytes:
    """Repeat a request until its answer contains a text, and return that answer."""
    script = 'until printenv REQUEST | curl -s -K - | grep -F "$TEXT"; do sleep 0.1; done'
    return _run(container, script, REQUEST=request, TEXT=text)


def _repeat_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise Failed(f"the floor timed out in {condition.__name__}")
        time.sleep(0.1)


def _run(container: Container, script: str, **variables: str) -> bytes:
    command = ["timeout", str(TIMEOUT), "sh", "-c", script]
    code, (output, errors) = container.exec_run(command, environment=variables, demux=True)
    if code:
        raise Failed(f"the floor's `{script}` ended with exit code {code}: {errors or ''}")
    return output or b""
