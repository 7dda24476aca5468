"""Scripts for 0.6.0 that plan and update a cluster still work, and so do those for 0.7.0.

The dry runs consist of the real tasks of the role consul, on a node whose answers are given.
"""

from dataclasses import dataclass, field

import pytest
import yaml

from provision.cluster.commands.up import role_arguments
from provision.cluster.project.project_file import read_project_file, role_variables
from provision.cluster.steps import playbooks
from provision.errors import UsageError
from provision.runner.actions.validate_argument_spec import find_errors
from provision.runner.events import HostFinished
from tests.simulator.fixtures import lab, tools, unformed  # noqa: F401 - fixtures
from tests.unit.cluster.inventories.conftest import project  # noqa: F401 - a fixture
from tests.unit.roles.selection import named_tasks, run_in_role
from tests.unit.roles.test_consul import SEED, rendered, value
from tests.unit.runner.local_sessions import LocalSessions

# ruff: noqa: F811 - the tests' arguments name these fixtures

DROP_IN = "/etc/systemd/system/dnsmasq.service.d/"
MARK = "/var/lib/provision/dnsmasq-restarts"
TOKENS = ("management", "operator", "dns", "services", "monitoring", "agent a")
RESTART, TOKEN_FILE, MISSING_TOKENS = (
    "Let systemd restart dnsmasq",
    "Write the token for services and checks in files",
    "Create the missing tokens",
)


@dataclass(frozen=True)
class Node:
    """A Consul server as 0.6.0 leaves it. It lacks each file that a task copies."""

    paths: tuple[str, ...] = ()
    policies: tuple[str, ...] = ("provision-dns",)
    tokens: tuple[str, ...] = TOKENS
    variables: dict = field(default_factory=dict)

    def answer(self, target, request):
        url, argv = request.args.get("url", ""), request.args.get("argv")
        if url.endswith("/policies"):
            return {"status": 200, "json": [{"Name": name} for name in self.policies]}
        if url.endswith("/tokens"):
            seed = value("consul_seed_id")
            tokens = [{"Description": f"provision: {name} ({seed})"} for name in self.tokens]
            return {"status": 200, "json": tokens}
        if argv:
            return {"rc": int(not {path.rstrip("/") for path in self.paths} & set(argv))}
        return {"rc": 1} if request.module == "command" else {"changed": True}

    def dry_run(self, folder, *, is_plan=True):
        """Return the names of the tasks that report a change, and the facts that are true."""
        search = "Find the improvements that the nodes have never had"
        traces = "Find out whether systemd has ever restarted dnsmasq"
        tasks = [
            *named_tasks("consul", "cluster.yml", search),
            *named_tasks("consul", "stage.yml", TOKEN_FILE, MISSING_TOKENS),
            *named_tasks("consul", "dns.yml", traces, RESTART),
        ]
        variables = {
            "provision_notes_improvements": is_plan,
            "provision_consul_servers": ["a"],
            "consul_acl_seed": SEED,
            "consul_installed_version": "2.0.4",
            "consul_stage": 3,
            "consul_stages": [3],
            "consul_status": {"leader": "a"},
            "consul_dnsmasq_package": {"stdout": "Status: install ok installed"},
        } | self.variables
        sessions = LocalSessions(self.answer)
        run = run_in_role(
            folder, "consul", tasks, sessions=sessions, extra_vars=variables, check=True
        )
        assert run.exit_code == 0, run.results("a")[-1]
        results = dict(zip(run.titles(), run.results("a"), strict=True))
        changes = {title.rpartition(" : ")[2] for title in results if results[title].get("changed")}
        facts = (result.get("ansible_facts", {}) for result in results.values())
        return changes, {name for values in facts for name in values if values[name]}


def test_a_node_of_0_6_0_has_no_drift(tmp_path):
    changes, facts = Node().dry_run(tmp_path)
    assert changes == set()
    assert facts == {f"consul_predates_{p}" for p in ("dns_restart", "registration", "timeout")}


def test_other_commands_still_bring_the_improvements(tmp_path):
    assert Node().dry_run(tmp_path, is_plan=False) == ({RESTART, TOKEN_FILE, MISSING_TOKENS}, set())


@pytest.mark.parametrize(
    ("node", "drift"),
    [
        (Node(paths=(DROP_IN,)), {RESTART}),
        (Node(paths=(MARK,)), {RESTART}),
        (Node(variables={"consul_dnsmasq_package": {"stdout": ""}}), {RESTART}),
        (Node(policies=("provision-registration",)), {TOKEN_FILE, MISSING_TOKENS}),
        (Node(tokens=TOKENS[:-1]), {MISSING_TOKENS}),
    ],
)
def test_what_a_node_has_lost_is_drift(tmp_path, node, drift):
    assert node.dry_run(tmp_path)[0] == drift


def test_only_a_server_that_never_had_it_may_lack_the_timeout(tmp_path):
    facts = Node(policies=("provision-registration",)).dry_run(tmp_path)[1]
    assert "consul_predates_timeout" not in facts
    assert "rpc_handshake_timeout" in rendered("2.0.4", 3)
    assert "rpc_handshake_timeout" not in rendered("2.0.4", 3, consul_predates_timeout=True)


def plan_with_facts(lab, monkeypatch, facts):
    """Return the output of `plan` on simulated nodes, of which one gets these facts."""
    simulated_run, host = playbooks.run, next(iter(lab.machines))

    def run(books, inventory, options, subscribers, **arguments):
        assert options.extra_vars["provision_notes_improvements"]
        result = {"ansible_facts": facts}
        subscribers[0](HostFinished(task_id=0, host=host, status="ok", result=result))
        return simulated_run(books, inventory, options, subscribers=subscribers, **arguments)

    monkeypatch.setattr(playbooks, "run", run)
    return " ".join(lab.run("plan --exit-on-change").split())


def test_plan_names_improvements_in_a_note_and_exits_with_0(lab, monkeypatch):
    output = plan_with_facts(lab, monkeypatch, {"consul_predates_registration": True})
    assert "nothing would change" in output
    assert "set up 1 node: `provision bootstrap` would create Consul's tokens" in output


def test_plan_says_why_a_record_of_a_later_release_is_refused(lab, monkeypatch):
    output = plan_with_facts(lab, monkeypatch, {"swarm_record_refusal": "it has format 2"})
    assert "warning: `bootstrap` would fail: it has format 2" in output


OWN_VALUES = {
    "docker_restart": "unless-stopped",
    "consul_containers": ["web", "db"],
    "docker_image": {"name": "web"},
}


def with_variables(project, source, variables):
    text = yaml.safe_dump(variables)
    project.write("group_vars/all.yml", text if source == "inventory" else "")
    cluster = project.propose(project.write("hosts.ini", "a"))
    if source == "provision.yaml":
        project.write("provision.yaml", yaml.safe_dump({"variables": variables}))
    cluster.use_settings(read_project_file(project.folder), variables if source == "-e" else None)
    return cluster


@pytest.mark.parametrize("source", ["-e", "provision.yaml", "inventory"])
def test_a_project_keeps_its_own_variables(project, source):
    cluster = with_variables(project, source, OWN_VALUES)
    (warning,) = role_arguments.check(cluster, install=True)
    assert "consul_containers" in warning
    in_dry_run = OWN_VALUES | role_arguments.set_by_up(cluster, ["a"])
    for specs in map(role_variables, ("docker", "consul")):
        assert not find_errors(
            specs, {name: in_dry_run[name] for name in in_dry_run.keys() & specs}
        )


def test_the_variables_keep_their_meaning_for_the_roles(project):
    cluster = with_variables(project, "-e", {"docker_restart": "false", "docker_start": "later"})
    assert role_arguments.set_by_up(cluster, ["a"])["docker_restart"] is False
    with pytest.raises(UsageError, match="needs docker_start"):
        role_arguments.check(cluster, install=True)


@pytest.mark.parametrize("has_proxy", [True, False])
@pytest.mark.parametrize(
    ("setting", "wanted"),
    [(True, True), ("yes", True), ("false", False), (["web"], None), (3, None)],
)
def test_only_a_boolean_switches_consuls_proxy(setting, wanted, has_proxy):
    unit = {"stat": {"exists": has_proxy}}
    result = value("consul_wants_proxy", consul_containers=setting, consul_proxy_unit=unit)
    assert result is (has_proxy if wanted is None else wanted)
