"""Compare the consul_* modules with community.general's on generated inputs."""

import base64
import json

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.consul import DIFFERENCES
from tests.differential.machine import ON_NODE
from tests.waiting import eventually

from . import consul
from .worlds import TOOLS, ApiWorld, api, flat, some

pytestmark = [pytest.mark.node, pytest.mark.differential]

UNIT = "provision-test-differential"
PORT = 20500
MASTER, ACCESSOR, OTHER_ACCESSOR, SECRET, UNKNOWN = (
    f"{digit * 8}-2222-3333-4444-555555555555" for digit in "12345"
)
OLD_NAMES = """
import consul.api.agent, consul.base, consul.callback
Consul.Agent = consul.api.agent.Agent
consul.base.CB = consul.callback.CB
consul.base.CB.bool = consul.base.CB.boolean
"""
"""Names that the reference's module consul imports, and that py-consul has since moved."""


class Agent(ApiWorld):
    """A Consul agent. The arguments ``session`` and ``id`` can name a session of `sessions`."""

    def __init__(self, machine, request):
        super().__init__(machine, request)
        self.sessions = {}

    def complete(self, args):
        ids = {"unknown": UNKNOWN, **self.sessions}
        named = {key: ids[args[key]] for key in ("session", "id") if args.get(key) in ids}
        return {**args, **named, "host": "127.0.0.1", "port": PORT, "token": MASTER}

    def create_sessions(self):
        for session in self.request("GET", "/session/list"):
            self.request("PUT", f"/session/destroy/{session['ID']}")
        for name in ("mine", "other"):
            body = {"Name": name, "LockDelay": "0s", "Checks": []}
            self.sessions[name] = self.request("PUT", "/session/create", body)["ID"]

    def returned(self, result):
        return {"operation": result.get("operation")}


class Keys(Agent):
    """Keys. A state maps each key to its value, flags and session. ``cas`` can be "current"."""

    def __init__(self, machine, request):
        super().__init__(machine, request)
        self.create_sessions()

    def reset(self, state):
        self.request("DELETE", "/kv/?recurse")  # Consul 2 refuses the empty key in a transaction.
        steps = []
        for key, (value, flags, session) in state.items():
            entry = {"Key": key, "Value": base64.b64encode(value.encode()).decode(), "Flags": flags}
            lock = {"Verb": "lock", "Session": self.sessions[session]} if session else {}
            steps.append({"Verb": "set", **entry, **lock})
        results = steps and self.request("PUT", "/txn", [{"KV": s} for s in steps])["Results"]
        self._index = results[0]["KV"]["ModifyIndex"] if results else 0

    def complete(self, args):
        current = {"cas": str(self._index)} if args.get("cas") == "current" else {}
        return super().complete({**args, **current})

    def snapshot(self):
        names = {identity: name for name, identity in self.sessions.items()}
        return {
            entry["Key"]: (
                base64.b64decode(entry["Value"] or "").decode(),
                entry["Flags"],
                names.get(entry.get("Session")),
            )
            for entry in self.request("GET", "/kv/?recurse") or ()
        }

    def returned(self, result):
        data = result.get("data")
        if isinstance(data, list):
            return {"data": [(entry["Key"], entry["Value"]) for entry in data]}
        return {"data": data and (data["Key"], data["Value"])}


class Acls(Agent):
    """Policies, roles and tokens. Those that others refer to, "one" and "two", always exist."""

    def __init__(self, machine, request):
        super().__init__(machine, request)
        for name in ("one", "two"):
            self.provision("consul_policy", {"name": name})
            self.provision("consul_role", {"name": name})

    def _objects(self):
        for kind, plural in (("token", "tokens"), ("role", "roles"), ("policy", "policies")):
            for entry in self.request("GET", f"/acl/{plural}"):
                name = entry.get("Name") or entry["AccessorID"]
                if name.lower().startswith("app") or name in (ACCESSOR, OTHER_ACCESSOR):
                    yield name, f"/acl/{kind}/{entry.get('AccessorID') or entry['ID']}"

    def clear(self):
        for _, path in list(self._objects()):
            self.request("DELETE", path)

    def snapshot(self):
        objects = {}
        for name, path in self._objects():
            entry = self.request("GET", path)
            entry["SecretID"] = entry.get("SecretID") == SECRET
            entry["ExpirationTime"] = "ExpirationTime" in entry
            entry["Datacenters"] = sorted(entry.get("Datacenters") or ())
            for key in ("Policies", "Roles"):
                entry[key] = sorted(link["Name"] for link in entry.get(key) or ())
            for key in ("ServiceIdentities", "NodeIdentities"):
                entry[key] = sorted(map(json.dumps, entry.get(key) or ()))
            for key in ("ID", "Hash", "CreateIndex", "ModifyIndex", "CreateTime"):
                entry.pop(key, None)
            objects[name] = entry
        return flat(objects)


class Registrations(Agent):
    """The agent's services and checks. Only its files contain the definitions of checks."""

    def clear(self):
        for kind in ("service", "check"):
            for identity in self.request("GET", f"/agent/{kind}s"):
                self.request("PUT", f"/agent/{kind}/deregister/{identity.replace(' ', '%20')}")

    def snapshot(self):
        objects = self.request("GET", "/agent/services")
        for service in objects.values():
            service.pop("TaggedAddresses", None)  # Consul derives them from the address
            service["Tags"] = sorted(service["Tags"] or ())
        script = f"find /tmp/{UNIT} -path '*/checks/*' -maxdepth 2 -type f -exec awk 1 {{}} +"
        for stored in map(json.loads, self.machine.shell(script).splitlines()):
            check, definition = stored["Check"], stored["ChkType"]
            objects[f"check {check['CheckID']}"] = {
                **{key: check[key] for key in ("Name", "Notes", "ServiceID")},
                **{key: definition[key] for key in ("HTTP", "TCP", "TTL", "Interval", "Timeout")},
            }
        return flat(objects)


class Sessions(Agent):
    """Sessions, of which "mine" and "other" exist at the start."""

    def clear(self):
        self.create_sessions()

    def snapshot(self):
        return sorted(
            (
                entry["Name"],
                entry["Behavior"],
                entry["LockDelay"],
                entry["TTL"],
                entry["NodeChecks"] or [],
            )
            for entry in self.request("GET", "/session/list")
        )

    def returned(self, result):
        sessions = result.get("sessions") or []
        names = sorted(entry["Name"] for entry in sessions) if isinstance(sessions, list) else "one"
        return {"sessions": names, **{key: result.get(key) for key in ("name", "behavior")}}


@pytest.fixture(scope="module")
def agent(docker_nodes, call, machine):
    """Start a Consul agent with ACLs, and wait until it knows its own node's health."""
    options = (
        "-server -bootstrap-expect 1 -hcl 'performance { raft_multiplier = 1 }' "
        f"""-hcl 'acl {{ enabled = true tokens {{ master = "{MASTER}" }} }}'"""
    )
    machine.shell(f"echo '{OLD_NAMES}' >> {ON_NODE}/consul/__init__.py")
    consul.start(call, docker_nodes[0], UNIT, PORT, options)
    for path, text in (("acl/policies", "global-management"), (f"health/node/{UNIT}", "passing")):
        command = f"curl -s -H X-Consul-Token:{MASTER} 127.0.0.1:{PORT}/v1/{path} || true"
        eventually(lambda c=command: machine.shell(c), accept=lambda answer, t=text: t in answer)
    with api(docker_nodes[0], f"127.0.0.1:{PORT}", "/v1", **{"X-Consul-Token": MASTER}) as request:
        yield machine, request
    consul.stop(call, docker_nodes[0], UNIT)


@pytest.fixture
def run(agent):
    """Provide a function that compares an example in the world of its module."""
    worlds = {}

    def run(case):
        kind = WORLDS[case.module]
        world = worlds[kind] = worlds.get(kind) or kind(*agent)
        return compare(world, world, case, world.returned, DIFFERENCES)

    return run


WORLDS = {
    "consul_kv": Keys,
    "consul_session": Sessions,
    **dict.fromkeys(("consul_policy", "consul_role", "consul_token"), Acls),
    **dict.fromkeys(("consul", "consul_agent_service", "consul_agent_check"), Registrations),
}

KEYS = ["db", "db/", "db/a", "dbx/a", "db?x", "db#x", "db x", "d%62", "dé", "db/..a", "db+x"]
ODD_KEYS = ["/db", "db//", "db//a", "db/../dbx/a", "db/.", "", "/", "."]
TEXTS = ["1", "", "naïve\n", " a b ", '{"a": true}', "{'a': True}"]
VALUES = [*TEXTS, 1, 1.5, True, {"a": True}, ["é", None]]
ENTRIES = st.tuples(
    st.sampled_from(TEXTS),
    st.sampled_from([0, 0, 7]),
    st.sampled_from([None, None, "mine", "other"]),
)


@st.composite
def key_examples(draw):
    state = draw(st.dictionaries(st.sampled_from(KEYS), ENTRIES, min_size=1, max_size=6))
    key = draw(st.sampled_from(draw(st.sampled_from([[*state]] * 3 + [KEYS] * 2 + [ODD_KEYS]))))
    recurse, flags = [True, False], [0, 7, "9", "x"]
    cas = ["current", "current", 0, "1"]
    options = {"recurse": recurse, "retrieve": [True, False], "flags": flags, "cas": cas}
    lock = {"state": ["acquire", "release"], "session": ["mine", "mine", "unknown"]}
    args = st.one_of(
        some({"value": VALUES}, options, 2),
        some({"state": ["absent"]}, {"recurse": recurse, "cas": cas}),
        some({**lock, "value": VALUES}, {"flags": flags, "cas": cas}, 1),
        some({}, {"recurse": recurse, "retrieve": [True, False]}),
    )
    return Example("consul_kv", {"key": key, **draw(args)}, state)


DATABASES = {"db/a": ("1", 7, None), "dbx/a": ("1", 0, None)}


@generated(30)
@given(key_examples())
@example(Example("consul_kv", {"key": "/db", "value": "x"}, DATABASES))
@example(Example("consul_kv", {"key": "/db", "state": "absent", "recurse": True}, DATABASES))
@example(Example("consul_kv", {"key": "db/a", "value": "2", "recurse": True}, DATABASES))
@example(Example("consul_kv", {"key": "db/a", "value": "2", "retrieve": False}, DATABASES))
@example(
    Example(
        "consul_kv",
        {"key": "db/a", "value": "1", "state": "acquire", "session": "mine", "cas": "current"},
        DATABASES,
    )
)
def test_consul_kv(run, case):
    run(case)


def is_creatable(call):
    """Return whether the tool can create this starting state. The reference refuses some."""
    tool, module, args = call
    if args.get("local") and any(
        "datacenters" in entry for entry in args.get("service_identities", ())
    ):
        return False  # Consul refuses this
    lacks_unit = module == "consul_agent_check" and "90" in (args.get("ttl"), args.get("interval"))
    return tool == "provision" or not (
        lacks_unit or {"valid_datacenters", "check_name"} & set(args)
    )


def updates(module, identity, options, first=None, start=()):
    """Generate a call of a module on objects that either tool has created with that module."""
    earlier = st.tuples(
        TOOLS, st.just(module), some({**identity, **(first or {})}, options)
    ).filter(is_creatable)
    state = st.lists(
        earlier, max_size=2, unique_by=lambda call: str([call[2][k] for k in identity])
    )
    args = some({**identity, **(first or {}), "state": ["present"] * 3 + ["absent"]}, options, 3)
    return st.builds(Example, st.just(module), args, state.map(lambda calls: (*start, *calls)))


NAMES = {"name": ["app", "app", "app-2"]}
DESCRIPTION = {"description": ["", "one", "naïve"]}
LINKS = [[], [{"name": "one"}], [{"name": "two"}, {"name": "one"}]]
GRANTS = {
    **DESCRIPTION,
    "policies": LINKS,
    "service_identities": [
        [],
        [{"service_name": "web"}],
        [{"service_name": "web", "datacenters": ["dc1"]}, {"service_name": "db"}],
    ],
    "node_identities": [[], [{"node_name": "n1", "datacenter": "dc1"}]],
}
POLICY = {
    **DESCRIPTION,
    "rules": ["", 'key "a" { policy = "read" }', 'node_prefix "" {\n  policy = "write"\n}\n'],
    "valid_datacenters": [[], ["dc1"], ["dc2", "dc1"]],
}


@generated(12)
@given(
    updates("consul_policy", NAMES, POLICY)
    | updates("consul_role", NAMES, GRANTS)
    | updates(
        "consul_token",
        {"accessor_id": [ACCESSOR, ACCESSOR, OTHER_ACCESSOR]},
        {**GRANTS, "roles": LINKS, "local": [True, False], "expiration_ttl": ["1h"]},
    )
)
def test_acls(run, case):
    run(case)


TAGS = [[], ["a"], ["b", "a"]]
SERVICE = {
    "service_port": [80, 81],
    "address": ["127.0.0.1", "127.0.0.2"],
    "tags": TAGS,
    "meta": [{}, {"a": "1"}, {"b": "é"}],
    "enable_tag_override": [True, False],
    "weights": [{"passing": 3}, {"passing": 2, "warning": 2}],
}
OLD_SERVICE = {"service_port": [80, 81], "service_address": ["127.0.0.2"], "tags": TAGS}
CHECK = {"notes": ["one", "two"], "timeout": ["5s", "7s"]}
CHECK_TYPES = [
    {"ttl": ["1m", "90"]},
    {"tcp": ["127.0.0.1:1"], "interval": ["1m", "90"]},
    {"http": ["http://127.0.0.1:1/"], "interval": ["1m"]},
]
WEB = (
    (
        "provision",
        "consul_agent_service",
        {"name": "web", "meta": {"a": "1"}, "enable_tag_override": True},
    ),
)
SERVICES = ["web", "web", "web-2"]


@generated(14)
@example(
    Example(
        "consul_agent_check",
        {"name": "up", "id": "up", "ttl": "2m"},
        (
            *WEB,
            (
                "reference",
                "consul_agent_check",
                {"name": "up", "id": "up", "ttl": "1m", "notes": "one", "service_id": "web"},
            ),
        ),
    )
)
@example(Example("consul", {"service_name": "web", "service_port": 81, "tcp": "127.0.0.1:1"}, WEB))
@example(Example("consul", {"service_name": "web", "ttl": "1m", "timeout": "5s"}, ()))
@given(
    updates("consul_agent_service", {"name": SERVICES, "id": SERVICES}, SERVICE)
    | updates("consul", {"service_name": SERVICES}, OLD_SERVICE, start=WEB)
    | st.sampled_from(CHECK_TYPES).flatmap(
        lambda kind: st.one_of(
            updates(
                "consul_agent_check",
                {"name": ["up"], "id": ["up", "up-2"]},
                {**CHECK, "service_id": ["web"]},
                kind,
                WEB,
            ),
            updates("consul", {"service_name": SERVICES}, {**OLD_SERVICE, **CHECK}, kind),
            updates("consul", {"check_name": ["up", "up-2"]}, CHECK, kind, WEB),
        )
    )
)
def test_services_and_checks(run, case):
    run(case)


SESSION = {
    "name": ["new", "mine"],
    "behavior": ["delete", "release"],
    "delay": [0, 5],
    "ttl": [3600, 5],
    "checks": [[], ["serfHealth"], ["missing"]],
}


@generated(6)
@given(
    some({}, SESSION)
    | some({"state": ["absent", "info", "list"], "id": ["mine", "unknown"]}, {"name": ["other"]})
    | some({"state": ["node"], "name": [UNIT]}, {"node": [UNIT, "other"]})
)
@example({"name": "mine", "delay": 0})
def test_consul_session(run, args):
    run(Example("consul_session", args))


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_each_listed_difference_exists(run, difference):
    assert run(difference.example) is difference
