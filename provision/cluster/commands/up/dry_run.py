"""Find out what the playbooks would change on the nodes of an existing cluster."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from provision.access.view import Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan, role_arguments
from provision.cluster.commands.up.changes import UpPlan, with_changes
from provision.cluster.commands.up.pending_repairs import pending_repairs
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.inventories.merged import encrypted_names
from provision.cluster.inventories.source import LostInventory
from provision.cluster.model.changes import Change
from provision.cluster.model.declaration import Declaration
from provision.cluster.node_variables import written_variables
from provision.cluster.project.project_file import role_variables
from provision.cluster.steps.playbooks import PlaybookFailed, run_playbooks
from provision.cluster.survey import versions
from provision.cluster.survey.software import Software
from provision.runner.events import Event, HostFinished, Status, TaskStarted
from provision.terminal import quantity
from provision.transport.session import Sessions

_SHOWN_TASKS = 3
_ROLES = ("docker", "consul", "swarm", "monitoring")
_HIDDEN = "(hidden)"

_Facts = dict[str, dict[str, Any]]

_RESTART_FACTS = {"docker_needs_restart": "docker", "consul_needs_restart": "consul"}
"""The roles set these facts if a running program is older than its configuration."""


def with_dry_run(proposal: UpProposal, sessions: Sessions) -> UpPlan:
    """Return the plan with the changes that the playbooks report in check mode.

    This takes about as long as the playbooks themselves, and never leads to a refusal.
    """
    result, present = proposal.plan, proposal.present
    if present is None or not present.nodes or not result.new.nodes:
        return result
    has_consul = result.new.has_consul
    is_imported = present.store.imported.exists()
    verbs = ("create", "adopt", "start", "remove")
    busy_nodes = {name for verb in verbs for name in result.nodes(verb)}
    nodes = [node.name for node in present.nodes if node.name not in busy_nodes]
    # The stored inventory describes the present declaration, so the playbooks run on that.
    cluster = inventory_plan.carry(present, proposal.cluster)
    cluster.use_settings(
        proposal.cluster.project, {**proposal.cluster.variables, "consul_enabled": has_consul}
    )
    software = versions.installed(cluster, nodes)
    differences = [Change("version", *pair) for pair in versions.differences(cluster, software)]
    changes: list[Change] = []
    facts: _Facts = {}
    if nodes:
        changes += playbook_changes(cluster, sessions, nodes, ["install"], "configure", facts)
    changes_members = bool(busy_nodes or result.nodes("promote") or result.nodes("demote"))
    keeps_consul_as_it_is = has_consul == present.has_consul
    if nodes and keeps_consul_as_it_is and not changes_members:
        # Skip Consul on an imported cluster: it lacks the server keys that the playbook copies.
        checks_consul = has_consul and not is_imported
        parts = ["consul", "swarm"] if checks_consul else ["swarm"]
        changes += playbook_changes(cluster, sessions, nodes, parts, "update", facts)
        changes += pending_repairs(cluster, sessions)
    changes += [*_switches(cluster, result.new), *differences]
    result = with_changes(result, changes, proposal.survey)
    if is_imported:  # An export omits the inventory that its nodes follow.
        present = inventory_plan.carry(present, proposal.cluster)
    variables = changed_variables(present, proposal.cluster) if result.changes else {}
    warnings = [*result.warnings, *_failures_of_bootstrap(facts), *_vulnerable(cluster, software)]
    return replace(result, variables=variables, warnings=warnings)


def _vulnerable(cluster: Cluster, software: Mapping[Node, Software]) -> list[str]:
    consul = {
        n.name: s.consul.version for n, s in software.items() if n.consul and s.consul.version
    }
    docker = {n.name: s.docker.version for n, s in software.items() if s.docker.version}
    return versions.vulnerable(cluster, consul, docker)


def _failures_of_bootstrap(facts: _Facts) -> Iterator[str]:
    for values in facts.values():
        if refusal := values.get("swarm_record_refusal"):
            yield f"`bootstrap` would fail: {refusal}"


def _switches(cluster: Cluster, after: Declaration) -> Iterator[Change]:
    """Yield the switches that `up` stores and `bootstrap` applies.

    A dry run does not find them, because its inventory still has the old values.
    """
    before = cluster.declaration
    turned: dict[str, bool] = {}
    if bool(before.autolock) != bool(after.autolock):
        turned["autolock"] = bool(after.autolock)
    if before.drain_managers != after.drain_managers:
        turned["draining of managers"] = after.drain_managers
    if after.has_consul and bool(before.insecure_consul) != bool(after.insecure_consul):
        turned["Consul's TLS and ACLs"] = not after.insecure_consul
    texts = [f"turn {name} {'on' if is_on else 'off'}" for name, is_on in turned.items()]
    for node in cluster.nodes:
        if texts and node.swarm == "manager":
            yield Change("configure", node.name, "store the new settings")
            yield Change("update", node.name, ", ".join(texts))


def playbook_changes(
    cluster: Cluster,
    sessions: Sessions,
    nodes: Sequence[str],
    playbooks: Sequence[str],
    verb: str,
    facts_by_node: _Facts | None = None,
) -> Iterator[Change]:
    """Run playbooks in check mode on running nodes, and yield the changes of each node.

    Parameters:
        facts_by_node: receives the facts that the roles set.
    """
    results = _Results()
    failed_nodes: set[str] = set()
    results.facts = {} if facts_by_node is None else facts_by_node
    variables = role_arguments.set_by_up(cluster, nodes)
    try:
        run_playbooks(
            cluster,
            playbooks,
            sessions=sessions,
            subscribers=[results],
            check=True,
            variables=variables,
            limit=nodes,
        )
    except PlaybookFailed as error:
        recap = error.run.recap.items()
        failed_nodes = {name for name, tally in recap if tally.failed or tally.unreachable}
    for node in nodes:
        titles = _shown_titles(results.titles.get(node, ()), has_failed=node in failed_nodes)
        if titles:
            yield Change(verb, node, ", ".join(titles))
        for details in _label_changes(results.facts.get(node, {})):
            yield Change(verb, node, details)
        if (node, "docker") in results.restarts:
            yield Change("restart", node, "restart Docker", program="docker")
        if (node, "consul") in results.restarts:
            yield Change("update", node, "restart Consul", program="consul")


def _shown_titles(all_titles: Sequence[str], *, has_failed: bool) -> list[str]:
    """Return the first titles of a node's changed tasks, and what is known about the others."""
    titles = list(dict.fromkeys(all_titles))
    shown, hidden = titles[:_SHOWN_TASKS], titles[_SHOWN_TASKS:]
    if hidden:
        shown.append(quantity(len(hidden), "other task"))
    if has_failed:
        shown.append("more" if titles else "unknown; run `provision status` to see why")
    return shown


def _label_changes(facts: Mapping[str, Any]) -> Iterator[str]:
    if labels := facts.get("swarm_new_labels"):
        yield f"set label {', '.join(labels)}"
    for label in facts.get("swarm_lost_labels", ()):
        is_held = label in facts.get("swarm_held_labels", ())
        reason = "; it stays while a service with mounts needs it" if is_held else ""
        yield f"no longer in the inventory: label {label}{reason}"


class _Results:
    """Collect the titles of the tasks that would change something, and the pending restarts."""

    def __init__(self) -> None:
        self.titles: dict[str, list[str]] = {}
        self.restarts: set[tuple[str, str]] = set()
        self.facts: _Facts = {}
        self._paths: dict[int, str] = {}

    def __call__(self, event: Event) -> None:
        if isinstance(event, TaskStarted):
            self._paths[event.task_id] = event.path
        elif isinstance(event, HostFinished):
            facts = event.result.get("ansible_facts") or {}
            programs = [program for fact, program in _RESTART_FACTS.items() if facts.get(fact)]
            self.restarts.update((event.host, program) for program in programs)
            self.facts.setdefault(event.host, {}).update(facts)
            if event.status is Status.CHANGED and not programs:
                title = self._paths[event.task_id].rpartition(" : ")[2]
                self.titles.setdefault(event.host, []).append(title)


def changed_variables(before: Cluster, after: Cluster) -> dict[str, tuple[Any, Any]]:
    """Return the old and new value of each variable that the command changes.

    None stands for a variable that is not set. Values that may be secret are hidden.
    """
    node = next(iter(before.endpoints), "")
    try:
        old, new = written_variables(before, node), written_variables(after, node)
    except LostInventory:  # The old values are unknown.
        return {}
    may_be_secret = {
        name
        for cluster in (before, after)
        for name in encrypted_names(cluster.store, cluster.declaration)
    }
    settings = (old.keys() | new.keys()) - {versions.CONSUL, "provision_inventory_settings"}
    names = sorted(name for name in settings if old.get(name) != new.get(name))
    if not names:
        return {}
    specs = {name: spec for role in _ROLES for name, spec in role_variables(role).items()}
    specs = {name: spec for name, spec in specs.items() if name not in may_be_secret}
    return {
        name: (_shown(old.get(name), specs.get(name)), _shown(new.get(name), specs.get(name)))
        for name in names
    }


def _shown(value: Any, spec: Mapping[str, Any] | None) -> Any:
    """Return a value only if a role declares that it is no secret, and it cannot contain one."""
    if value is None or isinstance(value, bool):
        return value
    is_declared_public = spec is not None and not spec.get("no_log")
    parts = value if isinstance(value, list) else [value]
    may_contain_secret = any(_may_contain_secret(part) for part in parts)
    return value if is_declared_public and not may_contain_secret else _HIDDEN


def _may_contain_secret(part: Any) -> bool:
    """Return whether a value is nested, or could be a URL or an assignment with a password."""
    if not isinstance(part, str | int | float):
        return True
    return any(character in str(part) for character in "@?=")
