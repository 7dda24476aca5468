"""Test modules for policies, roles, tokens, sessions, services and checks with a real Consul."""

import pytest

from tests.waiting import eventually

from . import consul

pytestmark = pytest.mark.node

UNIT = "provision-test-acl"
PORT = 19500
RULES = 'key_prefix "app/" { policy = "write" }'
ACCESSOR = "11111111-2222-3333-4444-555555555555"
SECRET = "99999999-2222-3333-4444-555555555555"


@pytest.fixture(scope="module")
def acl(docker_nodes, call):
    """Provide a function that runs a Consul module with the bootstrap token and expects success."""
    node = docker_nodes[0]
    options = (
        "-server -bootstrap-expect 1 -hcl 'performance { raft_multiplier = 1 }' "
        """-hcl 'acl { enabled = true default_policy = "deny" }'"""
    )
    consul.start(call, node, UNIT, PORT, options)
    bootstrap = eventually(
        lambda: call(node, "consul_acl_bootstrap", port=PORT),
        accept=lambda result: "failed" not in result,
    )
    assert bootstrap["changed"]
    token = bootstrap["result"]["SecretID"]

    def run_module(module, **args):
        result = call(
            node, f"consul_{module}".rstrip("_"), **{"port": PORT, "token": token, **args}
        )
        assert "failed" not in result, result
        return result

    yield consul.ConsulModules(run_module, node, token)
    consul.stop(call, node, UNIT)


def apply_twice(run_module, module, **args):
    """Run a task in check mode, then twice, and return the result of the first real run.

    Fail if the second run changes something.
    """
    assert run_module(module, check=True, **args)["changed"]
    first = run_module(module, diff=True, **args)
    assert first["changed"]
    unchanged = run_module(module, diff=True, **args)
    assert not unchanged["changed"]
    if "diff" in unchanged:
        assert not any(unchanged["diff"].values())
    return first


def test_acls_are_bootstrapped_only_once(acl, call):
    assert call(acl.node, "consul_acl_bootstrap", port=PORT) == {"changed": False}


def test_policies_roles_and_tokens_are_created_changed_and_removed(acl, call):
    policy = apply_twice(acl, "policy", name="app", rules=RULES, valid_datacenters=["dc1"])
    assert policy["operation"] == "create"
    assert policy["policy"]["Rules"] == RULES
    changed = apply_twice(acl, "policy", name="app", rules=RULES, description="of the app")
    assert changed["operation"] == "update"
    assert changed["policy"]["Datacenters"] == ["dc1"]

    identities = {
        "service_identities": [{"service_name": "web", "datacenters": ["dc1"]}],
        "node_identities": [{"name": "n1", "datacenter": "dc1"}],
    }
    role = apply_twice(acl, "role", name="app", policies=[{"name": "app"}], **identities)
    assert role["role"]["Policies"][0]["ID"] == policy["policy"]["ID"]
    changed_role = apply_twice(acl, "role", name="app", service_identities=[])
    assert "ServiceIdentities" not in changed_role["role"]
    assert len(changed_role["role"]["NodeIdentities"]) == 1

    token = apply_twice(
        acl, "token", accessor_id=ACCESSOR, roles=[{"name": "app"}], description="x"
    )
    assert token["token"]["SecretID"] not in str(token["diff"])
    apply_twice(
        acl, "token", accessor_id=ACCESSOR, policies=[{"id": policy["policy"]["ID"]}], roles=[]
    )
    apply_twice(acl, "token", secret_id=SECRET, policies=[{"name": "app"}], local=True)

    write = {"key": "app/one", "value": "1", "port": PORT}
    assert call(acl.node, "consul_kv", token=SECRET, **write)["changed"]
    denied = call(acl.node, "consul_kv", **write)
    assert "403" in denied["msg"]
    unknown = call(acl.node, "consul_policy", name="x", state="absent", port=PORT, token=ACCESSOR)
    assert "ACL not found" in unknown["msg"]

    apply_twice(acl, "token", accessor_id=ACCESSOR, state="absent")
    apply_twice(acl, "role", name="app", state="absent")
    assert apply_twice(acl, "policy", name="app", state="absent")["operation"] == "remove"


def test_auth_methods_and_binding_rules_support_check_mode(acl):
    result = acl(
        "auth_method",
        name="kube",
        type="kubernetes",
        config={"Host": "https://10.0.0.1", "CACert": "", "ServiceAccountJWT": "x"},
        check=True,
    )
    assert result["auth_method"]["Type"] == "kubernetes"
    assert not acl("auth_method", name="kube", state="absent")["changed"]
    assert not acl("binding_rule", name="r", auth_method="kube", state="absent")["changed"]


def test_sessions_are_created_listed_and_removed(acl):
    created = apply_twice(acl, "session", name="lock", ttl=600, delay=1)
    session_id = (
        created["session_id"] or acl("session", name="lock", ttl=600, delay=1)["session_id"]
    )
    assert [session["ID"] for session in acl("session", state="list")["sessions"]] == [session_id]
    assert acl("session", state="node", name=UNIT)["sessions"][0]["TTL"] == "600s"
    assert acl("session", state="info", id=session_id)["sessions"][0]["Name"] == "lock"
    apply_twice(acl, "session", id=session_id, state="absent")


def test_services_and_checks_are_registered_and_removed(acl, call):
    service = {"name": "web", "service_port": 80, "tags": ["a"], "meta": {"x.y": 1}}
    registered = apply_twice(acl, "agent_service", **service)
    assert registered["service"]["Meta"] == {"x_y": "1"}
    changed = apply_twice(acl, "agent_service", name="web", service_port=81)
    assert changed["service"]["Tags"] == ["a"]

    check = {"name": "alive", "tcp": "127.0.0.1:81", "interval": "10", "service_id": "web"}
    apply_twice(acl, "agent_check", **check)
    apply_twice(acl, "agent_check", **dict(check, interval="1m"))
    apply_twice(acl, "agent_check", name="alive", state="absent")
    missing = call(acl.node, "consul_agent_check", port=PORT, name="x", tcp="a:1")
    assert "interval" in missing["msg"]
    script = {"port": PORT, "token": acl.token, "name": "x", "args": ["true"], "interval": "1s"}
    assert "Scripts are disabled" in call(acl.node, "consul_agent_check", **script)["msg"]
    apply_twice(acl, "agent_service", name="web", state="absent")


def test_the_old_consul_module_registers_services_and_checks(acl):
    service = {"service_name": "old", "service_port": 80, "ttl": "1m"}
    assert apply_twice(acl, "", **service)["checks"][0]["ServiceID"] == "old"
    apply_twice(acl, "", **dict(service, ttl="2m"))
    apply_twice(acl, "", service_id="old", state="absent")
    apply_twice(acl, "", check_name="own", ttl="1m")
    apply_twice(acl, "", check_name="own", state="absent")
