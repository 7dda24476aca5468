"""Give adopted servers back when their cluster is removed. What was there before stays."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from provision import whole_file
from provision.access.swarm import answering_manager, members, swarm_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.credentials.grants import Grants
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.nodes import port_restriction, server_access
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import data_directory
from provision.cluster.survey import owner
from provision.cluster.survey.effects import of_ended_tasks, volume_effect, volumes_on
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.cluster.swarm import autolock
from provision.notices import Notice
from provision.transport.session import Sessions
from provision.verify.checks import consul_api

_LOSSES = {"swarm": "the swarm with its services, secrets and configs", "consul": "Consul's data"}
_LEFTOVERS = {
    "swarm": ("its part of the swarm", "systemctl stop docker.socket docker"),
    "consul": ("Consul", "systemctl disable --now consul"),
}


@dataclass(frozen=True, slots=True)
class Departure:
    """What happens to the servers of a cluster that is removed.

    Parameters:
        servers: the names of all servers.
        leaving: which of ``swarm`` and ``consul`` each server leaves. Only servers that answer
            and have the cluster's mark are listed; the others stay as they are.
        formed: the servers on which the cluster alone has formed ``swarm`` and ``consul``.
        consul_data: the data directories of those that leave Consul, quoted for a shell.
    """

    survey: Survey
    servers: Sequence[str]
    leaving: Mapping[str, Sequence[str]]
    formed: Mapping[str, Collection[str]] = field(default_factory=dict)
    consul_data: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def plan(
        cls, cluster: Cluster, sessions: Sessions, survey: Survey, servers: Collection[str]
    ) -> Departure:
        """Decide what the servers leave. This changes nothing."""
        marks = {
            name: mark
            for name, node in survey.nodes.items()
            if owner.is_own(cluster, node) and (mark := owner.mark_of(node))
        }
        marked = [name for name in sorted(servers) if name in marks]
        formed: dict[str, list[str]] = {}
        for part in owner.PARTS:
            is_found = any(mark.parts.get(part) == owner.FOUND for mark in marks.values())
            is_found |= part == "consul" and any(
                node.consul.get("adopted") for node in survey.nodes.values()
            )
            own = [name for name in marked if marks[name].parts.get(part) == owner.OWN]
            formed[part] = [] if is_found else own
        leaving = leaving_parts(cluster.view(sessions), marked, formed)
        agents = [node for node in cluster.nodes if "consul" in leaving.get(node.name, ())]
        consul_data = {node.name: data_directory(cluster, node) for node in agents}
        return cls(survey, sorted(servers), leaving, formed, consul_data)

    @property
    def commands(self) -> dict[str, list[str]]:
        """Return the commands with which each server leaves."""
        return {
            name: list(commands_to_leave(parts, self.consul_data.get(name, "")))
            for name, parts in self.leaving.items()
        }

    @property
    def losses(self) -> list[str]:
        """Return what is deleted on the servers, as phrases."""
        return [text for part, text in _LOSSES.items() if self._leavers(part)]

    def effects(self) -> Iterator[Effect]:
        """Yield what is deleted and what stays."""
        nodes = [self.survey.nodes[name] for name in self.servers if name in self.survey.nodes]
        reason = "this cluster did not form it alone, or cannot tell"
        if names := self._leavers("swarm"):
            yield Effect(
                Verb.DELETE, Kind.PART, "the swarm", names, "with its services, secrets and configs"
            )
            yield from (
                Effect(Verb.DELETE, Kind.SERVICE, entry.name) for entry in self.survey.services
            )
        if names := ", ".join(node.name for node in nodes if self._stays_in_swarm(node)):
            yield Effect(Verb.KEEP, Kind.PART, "the swarm", names, reason)
        if names := self._leavers("consul"):
            yield Effect(
                Verb.DELETE, Kind.PART, "Consul's data", names, "all keys, services and tokens"
            )
        if names := ", ".join(node.name for node in nodes if self._keeps_consul(node)):
            yield Effect(Verb.KEEP, Kind.PART, "Consul's data", names, reason)
        for node in nodes:
            lost = [] if self._stays_in_swarm(node) else of_ended_tasks(self.survey, node.name)
            yield from lost
            for volume in volumes_on(self.survey, node.name):
                if volume.is_used and volume.name not in [effect.name for effect in lost]:
                    yield volume_effect(Verb.KEEP, volume)
        for name in self.servers:
            if name in self.survey.silent:
                yield Effect(Verb.KEEP, Kind.ALL, "data", name, "the server does not answer")

    def carry_out(self, cluster: Cluster, sessions: Sessions) -> set[str]:
        """Let the servers leave, end the cluster's access to them, and remove their marks.

        A server that fails keeps its mark, and does not stop the others.

        Returns:
            The names of the servers that have left the swarm or Consul.

        Raises:
            MachineError: a person could keep access to a server that answers.
        """
        server_access.remove_granted_keys(cluster, sessions, self.leaving)
        view = cluster.view(sessions)

        def leave(node: Node) -> Iterator[Finding]:
            # One request, because a second run would leave the data of a stopped Consul alone.
            script = " && ".join(self.commands[node.name])
            view.output(node, "sh", "-c", script, action="leave the cluster")
            return iter(())

        failed: dict[str, str] = {}
        # Workers leave first: after an interruption, only a manager can tell whose swarm it is.
        for role in ("worker", "manager"):
            nodes = [n for n in view.nodes if n.swarm == role and self.leaving.get(n.name)]
            failed |= {finding.node: finding.reason for finding in view.for_each(nodes, leave)}
        names = [name for name in self.leaving if name not in failed]
        surveys = [self.survey.nodes[name] for name in names]
        in_swarm = [node.name for node in surveys if self._stays_in_swarm(node)]
        server_access.restore_docker(cluster, sessions, surveys, in_swarm=in_swarm)
        port_restriction.remove(cluster, sessions, names)
        if names:
            failed |= dict.fromkeys(ownership.clear_marks(cluster, sessions, names), "no answer")
        failed |= {name: why for name, why in self.survey.silent.items() if name in self.servers}
        people = ", ".join(grant.name for grant in Grants(cluster.store).all())
        access = f", and may accept {people}" if people else ""
        for name, why in failed.items():
            progress(
                name,
                Notice.warning(
                    f"the server still belongs to the cluster ({why}){access}; `provision "
                    "cluster reclaim` with its address manages it again"
                ),
            )
        if in_swarm or failed:
            _save_unlock_key(cluster)
        for name in names:
            self._note_consuls_keys(self.survey.nodes[name])
        stuck = {name for name in names if self._warn_of_leftovers(name)}
        return {name for name in names if self.leaving[name] and name not in stuck}

    def _warn_of_leftovers(self, name: str) -> bool:
        """Say which parts that the cluster formed stay on a server, and return whether any do."""
        node = self.survey.nodes[name]
        stays = {"swarm": self._stays_in_swarm(node), "consul": self._keeps_consul(node)}
        parts = [part for part in owner.PARTS if stays[part] and name in self.formed.get(part, ())]
        for part in parts:
            title, command = _LEFTOVERS[part]
            progress(
                name,
                Notice.warning(
                    f"{title} was not stopped and keeps its data, because it does not answer "
                    f"or has members outside of this cluster; `{command}` on the server stops it"
                ),
            )
        return bool(parts)

    def _note_consuls_keys(self, node: NodeSurvey) -> None:
        """Say where to find the keys of a Consul that outlasts the cluster's secrets."""
        if self._keeps_consul(node) and node.owner.get("consul"):
            progress(
                node.name,
                Notice.note(
                    "Consul keeps running; its gossip key and tokens are in "
                    "/etc/consul.d/consul.hcl on the Consul servers"
                ),
            )

    def _leavers(self, part: str) -> str:
        """Return the names of the servers that leave the swarm or Consul."""
        return ", ".join(name for name, parts in self.leaving.items() if part in parts)

    def _stays_in_swarm(self, node: NodeSurvey) -> bool:
        is_member = node.is_in_swarm or bool(node.owner.get("swarm"))
        return is_member and "swarm" not in self.leaving.get(node.name, ())

    def _keeps_consul(self, node: NodeSurvey) -> bool:
        has_consul = node.owner.get("consul") or node.consul.get("origin", "none") != "none"
        return bool(has_consul) and "consul" not in self.leaving.get(node.name, ())


def _save_unlock_key(cluster: Cluster) -> None:
    """Keep the key of a swarm that outlasts the cluster. A restart would lock it for good."""
    if key := cluster.store.read_secrets().get(autolock.KEY):
        file = cluster.store.root / f"{cluster.name}.unlock-key"
        has_other_key = file.exists() and file.read_text(encoding="utf-8") != f"{key}\n"
        if has_other_key:  # It belongs to an earlier cluster of this name.
            file = file.with_name(f"{cluster.name}-{cluster.store.ensure_identity()}.unlock-key")
        whole_file.write(file, f"{key}\n", durable=True)
        progress("", Notice.note(f"the swarm has autolock; its unlock key is now in {file}"))


def commands_to_leave(parts: Collection[str], consul_data: str) -> Iterator[str]:
    """Yield the shell commands with which a server leaves the swarm, Consul, or both."""
    if "swarm" in parts:
        yield "docker swarm leave --force"
    if "consul" in parts:
        assert consul_data  # Without a path, find would empty the working directory.
        yield "systemctl disable --now --quiet consul"
        yield f"find {consul_data} -mindepth 1 -delete"
        yield "{ systemctl reset-failed --quiet consul || true; }"  # Consul exits with 1


def leaving_parts(
    view: ClusterView, servers: Collection[str], formed: Mapping[str, Collection[str]]
) -> dict[str, list[str]]:
    """Return ``Departure.leaving``. Nobody leaves a part that has nodes outside of this cluster."""
    nodes = [node for node in view.nodes if node.name in servers]
    names = {node.name for node in view.nodes}
    parts: dict[str, list[str]] = {node.name: [] for node in nodes}
    in_swarm, in_consul = ([n for n in nodes if n.name in formed[part]] for part in owner.PARTS)

    def leave_swarm(node: Node) -> Iterator[Finding]:
        if swarm_of(view, node).get("NodeID") in members_by_id:
            parts[node.name].append("swarm")
        return iter(())

    def leave_consul(node: Node) -> Iterator[Finding]:
        agents = consul_api.json(view, node, "/v1/agent/members", action="list Consul's members")
        if {agent["Name"] for agent in agents} <= names:
            parts[node.name].append("consul")
        return iter(())

    if in_swarm:
        with suppress(NoAnswer):
            members_by_id = {
                member.id: member.name for member in members(view, answering_manager(view))
            }
            if set(members_by_id.values()) <= names:
                view.for_each(in_swarm, leave_swarm)
    view.for_each([node for node in in_consul if node.consul], leave_consul)
    return parts
