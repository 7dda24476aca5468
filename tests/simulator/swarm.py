"""A swarm in memory: its objects, its part of the Engine's API, and the placement of tasks."""

import json
import secrets
from datetime import UTC, datetime

from provision.agent.docker.engine_api import EngineError
from provision.agent.docker.service_state import is_current, is_job
from provision.cluster.survey.answers import meets

KINDS = ("nodes", "services", "tasks", "configs", "secrets", "networks")


def refusal(status, reason):
    return EngineError(reason, status, reason)


class Swarm:
    """The image ``broken`` never starts, and jobs and the image ``job`` complete at once.

    A task with the variable BROKEN fails, so that its update is paused or rolled back. Those whose
    IDs are in ``forgotten`` get no node. It keeps its quorum until a test clears ``has_leader``.
    """

    def __init__(self, machines, saved=None):
        self.machines, self.spec, self.forgotten = machines, {}, set()
        self.has_leader = True
        self.id, self.rows = json.loads(saved or "0") or (
            secrets.token_hex(6),
            {k: {} for k in KINDS},
        )

    def dump(self):
        return json.dumps([self.id, self.rows])

    def add(self, kind, spec, **fields):
        identity, now = secrets.token_hex(6), datetime.now(UTC).isoformat(timespec="microseconds")
        row = {
            "ID": identity,
            "CreatedAt": now,
            "UpdatedAt": now,
            "Version": {"Index": 1},
            "Spec": spec,
            **fields,
        }
        if kind == "networks":
            row |= {**spec, "Id": identity, "Scope": "swarm"}
        if kind == "services":
            _begin_iteration(row)
        self.rows[kind][identity] = row
        return row

    def find(self, kind, name):
        rows = self.rows[kind].values()
        return next((row for row in rows if name in (row["ID"], row["Spec"].get("Name"))), None)

    def names(self, kind):
        return sorted(row["Spec"]["Name"] for row in self.rows[kind].values())

    def answer(self, method, parts, query, body):
        if not self.has_leader:
            raise refusal(503, "The swarm does not have a leader.")
        kind, *rest = parts
        if not rest:
            filters = query.get("filters", {}).items()
            return [
                row
                for row in self.rows[kind].values()
                if all(self._matches(row, *pair) for pair in filters)
            ]
        if rest == ["create"]:
            if self.find(kind, body["Name"]) or " " in body["Name"]:
                raise refusal(409, "the name is taken or invalid")
            return self.add(kind, body)
        if not (row := self.find(kind, rest[0])):
            raise refusal(404, f"{rest[0]} not found")
        if method == "DELETE":
            del self.rows[kind][row["ID"]]
        elif method == "POST":
            if query["version"] != row["Version"]["Index"]:
                raise refusal(500, "update out of sequence")
            body = row["PreviousSpec"] if query.get("rollback") == "previous" else body
            row.update(PreviousSpec=row["Spec"], Spec=body, Version={"Index": query["version"] + 1})
            row.pop("UpdateStatus", None)
            _begin_iteration(row)
            row["UpdatedAt"] = datetime.now(UTC).isoformat(timespec="microseconds")
        return row

    def _matches(self, row, key, values):
        if key == "label":
            labels = row["Spec"].get("Labels") or {}
            return set(values) <= {*labels, *map("=".join, labels.items())}
        if key == "service":
            return any(
                (self.find("services", v) or {}).get("ID") == row["ServiceID"] for v in values
            )
        if key == "name":
            return row["Spec"].get("Name", "").startswith(tuple(values))
        field = {"id": "ID", "node": "NodeID", "desired-state": "DesiredState"}[key]
        return (row["Spec"] | row).get(field) in values

    def schedule(self):
        """Stop the tasks that must not run where they are, and start the missing ones."""
        if not self.has_leader:
            return
        members = {m.node_id: m for m in self.machines.values() if m.swarm is self and m.is_on}
        for identity, node in self.rows["nodes"].items():
            node["Status"] = {"State": "ready" if identity in members else "down"}
            status = {
                "Reachability": "reachable" if identity in members else "unreachable",
                "Leader": identity == next(iter(members), ""),
            }
            node["ManagerStatus"] = (
                node["ManagerStatus"] | status if node["Spec"]["Role"] == "manager" else {}
            )
        for task in list(self.rows["tasks"].values()):
            if task["Status"]["State"] in ("shutdown", "complete", "failed"):
                self._reap(task, members)
                continue
            machine, service = (
                members.get(task.get("NodeID")),
                self.rows["services"].get(task["ServiceID"]),
            )
            container = machine and machine.containers.get(task["ID"])
            is_running = container and container.is_running
            is_wanted = service and _is_current(task, service)
            if not is_wanted or (
                "NodeID" in task
                and not (is_running and task["NodeID"] in self._nodes(service, "active", "pause"))
            ):
                task["DesiredState"] = "shutdown"
                if is_running:
                    container.signal()
                else:
                    task["Status"]["State"] = "shutdown"
                    self._reap(task, members)
        for service in self.rows["services"].values():
            slots = [(slot + 1, None) for slot in range(_count(service["Spec"]))]
            if service["Spec"]["Mode"].keys() & {"Global", "GlobalJob"}:
                slots = [(0, node) for node in self._nodes(service, "active")]
            states = [self._fill(service, *slot, members)["Status"]["State"] for slot in slots]
            service["ServiceStatus"] = {
                "DesiredTasks": len(slots),
                "RunningTasks": states.count("running"),
            }

    def _reap(self, task, members):
        """Remove what is left of an ended task, except the last few of a service."""
        if machine := members.get(task.get("NodeID")):
            own = [t for t in self.rows["tasks"].values() if t["ServiceID"] == task["ServiceID"]]
            if task["ServiceID"] not in self.rows["services"] or task in own[:-5]:
                machine.remove_task(self.rows["tasks"].pop(task["ID"])["ID"])

    def _nodes(self, service, *availabilities):
        placement = service["Spec"]["TaskTemplate"].get("Placement") or {}
        return [
            identity
            for identity, node in self.rows["nodes"].items()
            if node["Spec"]["Availability"] in availabilities
            and node["Status"]["State"] == "ready"
            and all(meets(node, text) for text in placement.get("Constraints") or ())
        ]

    def _free(self, service):
        limit = (service["Spec"]["TaskTemplate"].get("Placement") or {}).get("MaxReplicas")
        own = (t for t in self.rows["tasks"].values() if t["ServiceID"] == service["ID"])
        used = [task.get("NodeID") for task in own if task["DesiredState"] == "running"]
        return [n for n in self._nodes(service, "active") if not limit or used.count(n) < limit]

    def _fill(self, service, slot, node, members):
        """Return the newest task of a slot, after starting it if possible."""
        spec = service["Spec"]
        tasks = [
            t
            for t in self.rows["tasks"].values()
            if (t["ServiceID"], t["Slot"], t.get("For")) == (service["ID"], slot, node)
        ]
        is_done = (
            tasks
            and tasks[-1]["Status"]["State"] in ("complete", "failed")
            and _is_current(tasks[-1], service)
        )
        if not (is_done or any(task["DesiredState"] == "running" for task in tasks)):
            fields = {
                "ServiceID": service["ID"],
                "Slot": slot,
                "For": node,
                "DesiredState": "running",
                **service.get("JobStatus", {}),
            }
            tasks.append(
                self.add("tasks", spec["TaskTemplate"], Status={"State": "pending"}, **fields)
            )
        task, image = tasks[-1], spec["TaskTemplate"]["ContainerSpec"]["Image"]
        waits = (spec.get("UpdateConfig") or {}).get("Order") != "start-first" and any(
            old["Status"]["State"] == "running" and not _is_current(old, service) for old in tasks
        )
        waits |= task["ID"] in self.forgotten
        if not ("NodeID" in task or waits or "broken" in image) and (nodes := self._free(service)):
            task["NodeID"] = node or nodes[-slot % len(nodes)]
            task["Status"] = {
                "State": "running",
                "Timestamp": task["CreatedAt"],
                "ContainerStatus": {"ContainerID": task["ID"]},
            }
            container = members[task["NodeID"]].start_task(spec, task)
            if "job" in image or (is_job(spec) and "BROKEN" not in container.environment):
                container.machine.lab.before_finish(container)
                container.stop()
                task["Status"]["State"], task["DesiredState"] = "complete", "shutdown"
            elif "BROKEN" in container.environment:
                container.is_running = False
                task["Status"]["State"], task["DesiredState"] = "failed", "shutdown"
                service["UpdateStatus"] = {"State": "paused"}
                if (spec.get("UpdateConfig") or {}).get("FailureAction") == "rollback":
                    service["Spec"] = service.pop("PreviousSpec", spec)
                    service["UpdateStatus"] = {"State": "rollback_completed"}
        return task


def _begin_iteration(row):
    """Let a job run again, as each update does."""
    if is_job(row["Spec"]):
        row["JobStatus"] = {"JobIteration": dict(row["Version"])}


def _count(spec):
    (mode,) = spec["Mode"].values()
    return mode.get("Replicas", mode.get("TotalCompletions", 1))


def _is_current(task, service):
    return task["Slot"] <= _count(service["Spec"]) and is_current(service, task)
