"""Compare the modules for a swarm's objects with community.docker's on generated inputs."""

import base64

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.swarm import DIFFERENCES, service, stored

from .swarms import remove_swarm
from .worlds import TOOLS, ApiWorld, api, flat, some

pytestmark = [pytest.mark.node, pytest.mark.differential]

IMAGE = "127.0.0.1:1/app"


class Swarm(ApiWorld):
    """Services, secrets and configs. A snapshot shows which of the first objects still exist."""

    def __init__(self, machine, request):
        super().__init__(machine, request)
        self.kinds = ("services", "secrets", "configs")
        self._first = set()

    def _objects(self):
        for kind in self.kinds:
            for entry in self.request("GET", f"/{kind}"):
                if not entry["Spec"]["Name"].startswith("shared"):
                    yield kind, entry

    def clear(self):
        for kind, entry in list(self._objects()):
            assert self.request("DELETE", f"/{kind}/{entry['ID']}") is None

    def engine(self, module, args):
        """Create a secret or config as the docker command does."""
        body = {"Name": args["name"], "Data": base64.b64encode(args["data"].encode()).decode()}
        return self.request("POST", f"/{module.removeprefix('docker_')}s/create", body)

    def reset(self, state):
        super().reset(state)
        self._first = {entry["ID"] for _, entry in self._objects()}

    def snapshot(self):
        objects = {}
        for kind, entry in self._objects():
            spec = entry["Spec"]
            if kind == "services":
                spec = normalized(spec)
                # The counter's first value has no effect.
                spec["TaskTemplate"]["ForceUpdate"] &= entry["ID"] in self._first
            elif "Data" in spec:
                spec["Data"] = base64.b64decode(spec["Data"])
            objects[spec["Name"]] = {**spec, "original": entry["ID"] in self._first}
        return flat(objects)


def normalized(spec):
    """Return a service's Spec with one spelling for what the Engine treats alike."""
    task = spec["TaskTemplate"]
    container = task["ContainerSpec"]
    container["Image"] = container["Image"].removesuffix(":latest")
    for key in ("CapabilityAdd", "CapabilityDrop"):
        container[key] = [name.upper().removeprefix("CAP_") for name in container.get(key, ())]
    container.setdefault("StopGracePeriod", 10 * 10**9)
    task["RestartPolicy"] = {
        "Condition": "any",
        "Delay": 5 * 10**9,
        **task.get("RestartPolicy", {}),
    }
    spec["EndpointSpec"] = {"Mode": "vip", **spec.get("EndpointSpec", {})}
    rollout = {
        "Parallelism": 1,
        "FailureAction": "pause",
        "Monitor": 5 * 10**9,
        "Order": "stop-first",
    }
    for key in ("UpdateConfig", "RollbackConfig"):
        spec[key] = {**rollout, **spec.get(key, {})}
    task["ForceUpdate"] = bool(task["ForceUpdate"])
    task["Networks"] = task.get("Networks") or spec.pop("Networks", [])
    for network in task["Networks"]:
        network["Aliases"] = sorted(network.get("Aliases", ()))
    for kind in ("Secret", "Config"):
        for reference in container.get(f"{kind}s", ()):
            del reference[f"{kind}ID"]  # the swarm checks that it belongs to the name
    unordered = ("Env", "Hosts", "Groups", "Mounts", "Secrets", "Configs", "Networks", "Ports")
    for parent in (task, container, task.get("Placement", {}), spec.get("EndpointSpec", {})):
        for key in {*unordered, "CapabilityAdd", "CapabilityDrop", "Constraints"} & set(parent):
            entries = [flat(entry) if isinstance(entry, dict) else entry for entry in parent[key]]
            parent[key] = sorted(entries, key=str)
    ((mode, counts),) = spec["Mode"].items()
    return {**spec, "Mode": {"Name": mode, **counts}}


def returned(result):
    return {"rebuilt": result.get("rebuilt")}


@pytest.fixture(scope="module")
def swarm(docker_nodes, call, machine):
    """Provide a swarm of one drained node, so that no service starts a task."""
    remove_swarm(call, docker_nodes)
    machine.shell(
        "docker swarm init --advertise-addr 127.0.0.1 --availability drain\n"
        "for name in shared-a shared-b; do\n"
        "  docker network create --driver overlay $name\n"
        "  echo 1 | docker secret create $name -; echo 1 | docker config create $name -\n"
        "done\n"
        "printf 'A=file\\n# comment\\n\\nF=a=b\\n' > /tmp/differential.env"
    )
    with api(docker_nodes[0], "/run/docker.sock") as request:
        yield Swarm(machine, request)
    machine.shell("rm /tmp/differential.env")
    remove_swarm(call, docker_nodes[:1])


def run(swarm, case):
    is_service = case.module == "docker_swarm_service"
    swarm.kinds = ("services",) if is_service else ("services", case.module[7:] + "s")
    try:
        return compare(swarm, swarm, case, returned, DIFFERENCES)
    finally:
        swarm.clear()


DATA = [{"data": data} for data in ("one", "two\n", "é", 1, {"a": True}, "{'a': True}")] + [
    {"data": "b25l", "data_is_b64": True},
    {"data": "b25l\nb25l\n", "data_is_b64": True},
    {"data_src": "/tmp/differential.env"},
]
BAD_DATA = [{"data": ""}, {"data": "b25", "data_is_b64": True}, {"data_src": "/tmp/missing"}, {}]
LABELS = [{}, {"a": "1"}, {"a": 1, "b": "é"}, {"a": "2"}]


@st.composite
def stored_examples(draw):
    kind = draw(st.sampled_from(["config", "secret"]))
    module = f"docker_{kind}"
    options = {"labels": LABELS, **({"template_driver": ["golang"]} if kind == "config" else {})}
    rolling = draw(st.booleans())
    fixed = {"name": ["app"], "rolling_versions": [rolling]}
    state = [
        (
            draw(TOOLS),
            module,
            {**draw(some(fixed, options)), **draw(st.sampled_from(DATA)), "force": True},
        )
        for _ in range(draw(st.sampled_from([1, 2, 3, 0] if rolling else [1, 1, 0])))
    ]
    earlier = [{key: args[key] for key in args if key.startswith("data")} for *_, args in state]
    if state and not rolling and draw(st.integers(0, 4)) == 4:
        state = [("engine", module, {"name": "app", "data": "one"})]
    if state and draw(st.integers(0, 3)) == 3:
        user = {f"{kind}s": [{f"{kind}_name": f"app_v{len(state)}" if rolling else "app"}]}
        state.append(("provision", "docker_swarm_service", {**SERVICE, **user}))
    if draw(st.booleans()):
        state.append(("provision", module, {"name": "app-2", "data": "precious"}))
    options |= {"force": [True], "state": ["absent"], "versions_to_keep": [-1, 0, 1, 2]}
    data = draw(st.sampled_from(earlier[-1:] * 6 + DATA + BAD_DATA))
    return Example(module, {**draw(some(fixed, options, 2)), **data}, tuple(state))


@generated(16)
@given(stored_examples())
@example(stored("docker_secret", {"data": {"a": True}}, data={"a": True}))
@example(stored("docker_secret", {"data": "1", "labels": {}}, data="1", labels={"a": "1"}))
@example(stored("docker_config", {"data": "b25l\n", "data_is_b64": True}, data="one"))
def test_configs_and_secrets(swarm, case):
    run(swarm, case)


SERVICE = {"name": "web", "image": IMAGE, "replicas": 0}
ROLLOUT = {"parallelism": 2, "delay": "1m30s", "failure_action": "pause", "order": "start-first"}
SETTINGS = {
    "image": [IMAGE, f"{IMAGE}:2", f"{IMAGE}:2@sha256:{'a' * 64}"],
    "mode": ["replicated", "global", "replicated-job"],
    "replicas": [0, 2, -1],
    "command": ["sleep 1", "sh -c 'a b'", ["a b", "c"], []],
    "args": [["a", "b c"], ["1"], []],
    "env": [{"A": "1", "B": "a=b c"}, ["B=1", "A=", "B=0"], "A=1,B=2", {}],
    "env_files": [["/tmp/differential.env"]],
    "labels": LABELS,
    "container_labels": LABELS,
    "hostname": ["one", ""],
    "hosts": [{"b": "127.0.0.2", "a": "127.0.0.3"}, {}],
    "user": ["root", "1:2", ""],
    "groups": [["b", "a"], [1], []],
    "working_dir": ["/a", ""],
    "tty": [True, False],
    "init": [True, False],
    "read_only": [True, False],
    "stop_signal": ["SIGINT"],
    "stop_grace_period": ["1m30s", "10s", "500ms"],
    "sysctls": [{"net.core.somaxconn": "9"}, {}],
    "cap_add": [["CAP_NET_ADMIN", "CAP_CHOWN"], ["net_admin"], []],
    "cap_drop": [["ALL"], []],
    "dns": [["127.0.0.2", "127.0.0.1"], []],
    "dns_search": [["b.test", "a.test"], []],
    "dns_options": [["ndots:2"], []],
    "healthcheck": [
        {"test": "true", "interval": "5s"},
        {"test": ["CMD", "a"], "retries": 2},
        {"test": ["NONE"]},
    ],
    "limits": [{"cpus": 0.5}, {"memory": "64M"}, {"cpus": 1.1, "memory": "1.5G"}],
    "reservations": [{"cpus": 0.25}, {"memory": "8M"}],
    "restart_config": [{"condition": "any", "delay": "5s"}, {"max_attempts": 3, "window": "1m"}],
    "update_config": [ROLLOUT, {"parallelism": 1}, {"monitor": "5s", "max_failure_ratio": 0.5}],
    "rollback_config": [ROLLOUT, {"parallelism": 0}],
    "placement": [
        {"constraints": ["node.role == worker", "node.labels.a!=b"]},
        {"preferences": [{"spread": "node.labels.b"}, {"spread": "node.labels.a"}]},
        {"constraints": [], "replicas_max_per_node": 2},
    ],
    "logging": [{"driver": "json-file", "options": {"max-file": "3"}}, {"driver": "none"}],
    "endpoint_mode": ["vip", "dnsrr"],
    "publish": [
        [{"published_port": 18081, "target_port": 80, "mode": "host"}],
        [
            {"target_port": 81, "protocol": "udp", "mode": "host"},
            {"target_port": 80, "mode": "host"},
        ],
        [],
    ],
    "mounts": [
        [{"source": "/b", "target": "/b", "readonly": True}, {"source": "/a", "target": "/a"}],
        [{"type": "volume", "source": "v", "target": "/v", "no_copy": True, "labels": {"a": "1"}}],
        [{"type": "tmpfs", "target": "/t", "tmpfs_size": "1M", "tmpfs_mode": 0o700}],
        [],
    ],
    "networks": [["shared-b", "shared-a"], [{"name": "shared-a", "aliases": ["b", "a"]}], []],
    **{
        f"{kind}s": [
            [{f"{kind}_name": "shared-b"}, {f"{kind}_name": "shared-a"}],
            [{f"{kind}_name": "shared-a", "filename": "f", "uid": "1", "mode": 0o400}],
            [],
        ]
        for kind in ("secret", "config")
    },
}
UNUSUAL = {
    "state": ["absent"],
    "force_update": [True],
    "mode": ["global"],
    "image": [None],
    "command": ["a 'b"],
    "networks": [["missing"], ["ingress"]],
    "secrets": [[{"secret_name": "missing"}]],
    "limits": [{"memory": "1K"}, {"memory": "much"}],
    "placement": [{"constraints": ["nonsense"]}],
}


def is_creatable(args):
    return args.get("mode") != "replicated-job" or "update_config" not in args


@st.composite
def service_examples(draw):
    first = {**SERVICE, **draw(some({}, SETTINGS, 6).filter(is_creatable))}
    state = ((draw(TOOLS), "docker_swarm_service", first),) if draw(st.integers(0, 4)) < 4 else ()
    repeated = draw(st.sampled_from([first, first, SERVICE]))
    own_settings = {key: SETTINGS[key] for key in first if key in SETTINGS}
    changes = draw(some({}, own_settings, 2) | some({}, SETTINGS, 3) | some({}, UNUSUAL, 2))
    return Example("docker_swarm_service", {**repeated, **changes}, state)


@generated(20)
@given(service_examples())
@example(service({"image": IMAGE}, image=IMAGE))
@example(service({"update_config": {"parallelism": 1, "delay": "1s"}}))
@example(service({"logging": {"driver": "none"}}, logging=SETTINGS["logging"][0]))
@example(service({"mode": "global", "limits": {"memory": "1K"}}))
@example(service({"mode": "replicated-job"}, update_config=ROLLOUT))
@example(service({"mode": "replicated-job", "update_config": ROLLOUT}, update_config=ROLLOUT))
@example(service({"image": None}, mode="global"))
@example(service({"env": ["B=1", "B=0"]}))
@example(service({"env": "A=1,B=2"}))
@example(service({"mode": "replicated-job", "replicas": -1}, replicas=2))
@example(service({"command": "a 'b"}))
def test_docker_swarm_service(swarm, case):
    run(swarm, case)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_each_listed_difference_exists(swarm, difference):
    assert run(swarm, difference.example) is difference
