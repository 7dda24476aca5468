"""The part of a rebuild that concerns services: their data, their images and their start."""

from __future__ import annotations

import copy
import re
from collections.abc import Collection, Iterator, Mapping

from provision.access import homes
from provision.access.homes import Home, Homes, find_copies
from provision.access.view import Node
from provision.agent.cluster.data_staging import create_folder
from provision.agent.docker.convergence import STABLE_SECONDS
from provision.agent.docker.service_state import is_job, is_periodic
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.model.declaration import Declaration
from provision.cluster.operation import SwarmOperation
from provision.cluster.placement import returning, rules
from provision.cluster.placement.updates import update
from provision.cluster.survey.changes import Effect
from provision.cluster.swarm import restore as swarm_restore
from provision.cluster.swarm.drain import DRAIN_TIMEOUT, latest_error
from provision.cluster.swarm.recovery_steps import LeadAlone, PinToData
from provision.cluster.swarm.restore_steps import EndRestore
from provision.data.contents import Backup
from provision.data.observe import observe, observe_swarm
from provision.data.planning.placement import data_effect
from provision.data.snapshot import Snapshot
from provision.data.steps.images import LoadImages, use_saved_images
from provision.data.steps.placing import SetHomes, Switch, Tie, Unpack, add_mounts
from provision.data.steps.waiting import SWAP_HINT, swapped_replicas
from provision.errors import MachineError
from provision.stacks.releases import History
from provision.stacks.specs import Row, Spec
from provision.terminal import clean
from provision.waiting import attempts

_HOST_NAME = re.compile(r"(\s*node\.hostname\s*[=!]=\s*)(\S+)\s*")


class Workloads:
    """The services of a backup. ``names`` maps its nodes to their successors."""

    def __init__(self, backup: Backup, old: Declaration, names: Mapping[str, str]) -> None:
        self._backup, self._manifest, self._old, self._names = backup, backup.manifest, old, names

    def effects(self, existing: Collection[str]) -> Iterator[Effect]:
        for part in self._backup.parts("data"):
            if (node := self._names[part.node]) in existing:
                for source in (source for source in part.paths if source not in part.read_only):
                    yield data_effect("keep", source, node, "renamed, if it has files")

    def restore(self, operation: SwarmOperation) -> None:
        """Put the data and the images on the nodes, which are in no swarm yet."""
        backup, names, parts = self._backup, self._names, self._backup.parts("data")
        present = find_copies(operation.view, {s for part in parts for s in part.read_only})
        for part in parts:
            node = names[part.node]
            # A new machine may have its own, newer certificates.
            own = [s for s, c in present.get(node, {}).items() if not (c.is_empty and c.is_local)]
            for source in (own := [source for source in own if source in part.read_only]):
                operation.progress(clean(f"note: {node} keeps its own {source}"))
            if sources := [source for source in part.paths if source not in own]:
                Unpack(backup, part, node, sources).run(operation)
                Switch(node, sources).run(operation)
        for old, folders in self._manifest.get("folders", {}).items():
            for path, owner in folders.items():
                target = operation.cluster.node(names[old])
                operation.view.call(
                    target, create_folder, path, False, owner, action=f"create {path}"
                )
        for part in backup.parts("images"):
            # A worker's images stay on its successor, because workers are not trusted.
            is_trusted = self._old.node(part.node).is_manager
            for node in operation.cluster.endpoints if is_trusted else [names[part.node]]:
                LoadImages(backup, part, node).run(operation)
        # The swarm gets the homes and the labels as soon as it runs.
        new = [Home(s, names[p.node], "", data) for p in parts for s, data in p.homes.items()]
        SetHomes(new, {}).run(operation)
        labels = self._manifest["labels"]
        returning.save_labels(operation, {new: labels.get(old, {}) for old, new in names.items()})

    def restore_swarm(
        self, operation: SwarmOperation, archive: bytes, manager: Node | None
    ) -> None:
        """Plan and run these steps now, because the machines did not exist at the approval."""
        is_pinned = False
        for step in swarm_restore.plan_restore(operation, archive, manager):
            if isinstance(step, EndRestore):
                use_saved_images(operation, self._backup, DRAIN_TIMEOUT)
            if not (is_pinned and isinstance(step, PinToData)):
                step.run(operation)
            if isinstance(step, LeadAlone):
                is_pinned = self._place(operation)

    def _place(self, operation: SwarmOperation) -> bool:
        """Send each service to the successors of its nodes. Return False for format 1."""
        swarm, nodes = Homes.read(operation.view), operation.cluster.declaration
        hosts = {
            old.host_name or old.name: new.host_name or new.name
            for old in self._old.nodes
            for new in [nodes.node(self._names[old.name])]
        }
        # A name that is still in use keeps its meaning, so this can be repeated.
        hosts = {old: new for old, new in hosts.items() if old not in hosts.values()}

        def renamed(spec: Spec) -> Spec:
            spec = copy.deepcopy(rules.unpinned(spec))
            for index, text in enumerate(homes.constraints(spec)):
                if (match := _HOST_NAME.fullmatch(text)) and match[2] in hosts:
                    spec["TaskTemplate"]["Placement"]["Constraints"][index] = (
                        match[1] + hosts[match[2]]
                    )
            return spec

        for name, spec in swarm.specs.items():
            matches = filter(None, map(_HOST_NAME.fullmatch, homes.constraints(spec)))
            if (old := [match[2] for match in matches if match[2] in hosts]) and not is_job(spec):
                update(swarm.engine, "services", name, renamed)
                line = f"the constraints of service {name} now name {hosts[old[0]]} for {old[0]}"
                operation.progress(clean(f"note: {line}; change them in its file too"))
        with engine_errors():
            History(manager_of(operation.cluster)[1], "").change(renamed)
        replicas = {
            name: {self._names[node]: counts[node] for node in counts if node in self._names}
            for name, counts in self._manifest.get("replicas", {}).items()
            if counts and name in swarm.specs
            if not any(map(homes.is_constraint, homes.constraints(swarm.specs[name])))
        }
        Tie([], replicas, {}).run(operation)
        for name, mounts in self._manifest.get("mounts", {}).items():
            if name in swarm.specs:
                add_mounts(swarm.engine, name, mounts)
        return "replicas" in self._manifest

    def start(
        self, operation: SwarmOperation, timeout: float = DRAIN_TIMEOUT, *, is_strict: bool = True
    ) -> list[str]:
        """Wait until the services that ran at the backup keep running, and return their names.

        Parameters:
            is_strict: also fail for a service that is only slow, or that may never have run.

        Raises:
            MachineError: some cannot start.
        """
        since, seen = dict[str, float](), dict[str, set[str]]()
        early_tasks = set[str]()
        operation.progress("waiting for the services")
        returning.reschedule(Homes.read(operation.view).engine, self._due(observe_swarm(operation)))
        for elapsed in attempts(timeout + STABLE_SECONDS, 1):
            use_saved_images(operation, self._backup, 0)
            swarm = observe_swarm(operation)
            due, failing = self._due(swarm), []
            if elapsed <= timeout / 2:
                early_tasks = {task["ID"] for task in swarm.tasks}
            for name in due:
                health = swarm.health[name]
                tasks = {
                    task["ID"] for task in health.running if not is_periodic(swarm.specs[name])
                }
                if health.missing or not health.count or seen.get(name) != tasks:
                    since[name], seen[name] = elapsed, tasks
                if elapsed - since[name] < STABLE_SECONDS:
                    failing.append(name)
            if not failing:
                break
        excuses = {} if is_strict else self._excuses(swarm, failing, early_tasks)
        for line in excuses.values():
            operation.progress(clean(f"warning: service {line}"))
        if failing := [name for name in failing if name not in excuses]:
            lines = "".join(f"\n  {clean(self._reason(swarm, name))}" for name in failing)
            raise MachineError(
                f"the cluster is rebuilt, but these services do not run:{lines}",
                hint=f"run `provision docker service logs {failing[0]}`, and correct the cause",
            )
        for name in (n for n, health in swarm.health.items() if health.missing and n not in due):
            operation.progress(clean(f"warning: service {name} does not run, as at the backup"))
        for line in swapped_replicas(observe(operation), due):
            operation.progress(clean(f"warning: {line}; {SWAP_HINT}"))
        return [name for name in due if name not in excuses]

    def _excuses(
        self, swarm: Snapshot, services: Collection[str], early_tasks: Collection[str]
    ) -> dict[str, str]:
        """Return a warning for each service that the rebuild is not known to have harmed."""
        excuses = {}
        for name in services:
            if _is_starting(swarm, name, early_tasks):
                excuses[name] = f"{name} is still starting; `provision status` shows when it runs"
            elif "healthy" not in self._manifest:
                excuses[name] = f"{self._reason(swarm, name)}; it may not have run at the backup"
        return excuses

    def _due(self, swarm: Snapshot) -> list[str]:
        return [
            name
            for name, spec in sorted(swarm.specs.items())
            if name in self._manifest.get("healthy", swarm.specs)
            and homes.replicas(spec) != 0
            and not is_job(spec)
        ]

    def _reason(self, swarm: Snapshot, service: str) -> str:
        tasks = _tasks_of(swarm, service)
        error = latest_error(sorted(tasks, key=lambda task: task["CreatedAt"]))
        if not swarm.health[service].count:
            error = "no node meets its constraints"
        lacking = {
            f"; the backup lacks {item['name']} ({item['reason']})"
            for item in self._manifest.get("items", ())
            if service in item["users"] and item["result"] in ("not saved", "missing")
        }
        return f"{service}: {error or 'it does not become healthy'}{''.join(sorted(lacking))}"


def _is_starting(swarm: Snapshot, service: str, early_tasks: Collection[str]) -> bool:
    """Return whether each replica has a task on a node, and has not got another one lately.

    ``Health.failed`` cannot tell, because the tasks on the old nodes have all ended.
    """
    tasks = [task for task in _tasks_of(swarm, service) if task["DesiredState"] == "running"]
    for task in tasks:
        has_restarted = task["ID"] not in early_tasks
        if has_restarted or task["Status"].get("Err") or not task.get("NodeID"):
            return False
    return 0 < swarm.health[service].count <= len(tasks)


def _tasks_of(swarm: Snapshot, service: str) -> list[Row]:
    (identity,) = (row["ID"] for row in swarm.services if row["Spec"]["Name"] == service)
    return [task for task in swarm.tasks if task["ServiceID"] == identity]
