"""Run a small service in the swarm. Its tasks return the names of their nodes over HTTP.

Checks and drills use this service. Its image contains only busybox and is built on each node, so no
registry is needed. Tasks find each other through DNS round robin, because virtual IPs need a kernel
with IPVS.
"""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.engine_api import segment
from provision.verify.checks.swarm import LABEL, SERVICES

IMAGE = "provision/probe:1"
"""The image that playbooks/verify.yml builds on each node."""

LOCAL_IMAGE = f"127.0.0.1:0/{IMAGE}"
"""The name under which the service runs the image.

A swarm pulls a task's image even if the node has it, and prefers what the registry sends. No
registry can listen on port 0, so the pull fails at once, without contacting Docker Hub.
"""

NO_TASK = "runs no task of the test service"

UNREACHED = "does not answer the test service"

_UNREACHED_HINT = (
    "open ports 7946 (TCP and UDP) and 4789 (UDP) between the nodes, or restart Docker on the node "
    "that reaches no other"
)
"""An Engine that has left one swarm and joined another may fail to listen on port 7946 again."""


@dataclass(frozen=True, slots=True)
class Workload:
    """A service that runs the test image.

    Parameters:
        replicas: number of tasks; None for one on each node.
        label: marks the service, so that leftovers can be found and removed.
    """

    name: str
    replicas: int | None = None
    label: str = LABEL

    @classmethod
    def named(cls, purpose: str, *, replicas: int | None = None, label: str = LABEL) -> Workload:
        """Return a workload with a unique name."""
        return cls(f"provision-{purpose}-{secrets.token_hex(4)}", replicas, label)

    def create(self, view: ClusterView, manager: Node) -> None:
        """Create the service. Raises NoAnswer if the swarm refuses it."""
        # A node that cannot name the image reports that later, as the error of its task.
        view.for_each(view.working, lambda node: _add_local_name(view, node))
        template: dict[str, Any] = {
            "ContainerSpec": {
                "Image": LOCAL_IMAGE,
                "Args": ["sh", "-c", SERVER_SCRIPT],
                "Hostname": "{{.Node.Hostname}}",
                "StopGracePeriod": 10**9,
            },
            "Networks": [{"Target": SERVICES}],
        }
        mode: dict[str, Any] = {"Global": {}}
        if self.replicas is not None:
            mode = {"Replicated": {"Replicas": self.replicas}}
            # Drills measure how fast the swarm is, so turn off the 5 s restart delay.
            template["RestartPolicy"] = {"Condition": "any", "Delay": 0}
        service = {
            "Name": self.name,
            "Labels": {self.label: "1"},
            "TaskTemplate": template,
            "Mode": mode,
            "EndpointSpec": {"Mode": "dnsrr"},
        }
        view.engine(manager, "create a test service").post("/services/create", service)

    def remove(self, view: ClusterView, manager: Node) -> None:
        """Remove the service. Failures are ignored."""
        _remove(view, manager, self.name)

    def running(self, view: ClusterView, manager: Node) -> Counter[str]:
        """Return how many tasks run according to the managers, by node ID. Raises NoAnswer."""
        query = {"filters": {"service": [self.name], "desired-state": ["running"]}}
        tasks = view.engine(manager, "list the service's tasks").get("/tasks", query)
        return Counter(task["NodeID"] for task in tasks if task["Status"]["State"] == "running")

    def errors(self, view: ClusterView, manager: Node) -> dict[str, str]:
        """Return why tasks do not run, by node name. Unassigned tasks use the key "".

        The swarm replaces a failed task at once, so the latest error takes precedence over the
        progress of the latest task.
        """
        try:
            nodes = view.engine(manager, "list the swarm's nodes").get("/nodes")
            query = {"filters": {"service": [self.name]}}
            tasks = view.engine(manager, "list the service's tasks").get("/tasks", query)
        except NoAnswer:
            return {}
        names = {node["ID"]: node["Description"]["Hostname"] for node in nodes}
        errors: dict[str, str] = {}
        tasks.sort(key=lambda task: (bool(task["Status"].get("Err")), str(task["CreatedAt"])))
        for task in reversed(tasks):
            status = task["Status"]
            if status["State"] != "running":
                error = status.get("Err") or status.get("Message") or status["State"]
                errors.setdefault(names.get(task.get("NodeID"), ""), error)
        return errors

    def containers(self, view: ClusterView, node: Node) -> list[str]:
        """Return the IDs of the service's containers that run on a node. Raises NoAnswer."""
        query = {"filters": {"label": [f"com.docker.swarm.service.name={self.name}"]}}
        containers = view.engine(node, "list its containers").get("/containers/json", query)
        return [container["Id"] for container in containers]

    def unreached(self, view: ClusterView, node: Node) -> list[Finding]:
        """Return findings if a node has no task, or if its task cannot reach all the others."""
        try:
            containers = self.containers(view, node)
        except NoAnswer as no_answer:
            return [no_answer.finding]
        if not containers:
            return [Finding(node.name, NO_TASK)]
        expected = {other.name for other in view.working}
        names, error = self._reached_from(view, node, containers[0], len(expected))
        unreached = sorted(expected - set(names))
        return [Finding(name, UNREACHED, error, _UNREACHED_HINT) for name in unreached]

    def unanswered(self, view: ClusterView) -> list[Finding]:
        """Return a finding per node whose task reaches more or fewer replicas than declared."""

        def check_node(node: Node) -> Iterator[Finding]:
            for container in self.containers(view, node)[:1]:
                names, error = self._reached_from(view, node, container, self.replicas or 0)
                if len(names) != self.replicas:
                    names_text = f" ({', '.join(sorted(names))})" if names else ""
                    problem = (
                        f"reaches {len(names)} replicas{names_text} instead of {self.replicas}"
                    )
                    yield Finding(node.name, problem, error)

        return view.for_each(view.nodes, check_node)

    def _reached_from(
        self, view: ClusterView, node: Node, container: str, expected: int
    ) -> tuple[list[str], str]:
        """Return the node of each task that answers a container, and the last error.

        Parameters:
            expected: the number of tasks. The container waits up to two seconds for them.
        """
        action = "run a command in a container"
        command = {
            "Cmd": ["sh", "-c", _CLIENT_SCRIPT, "sh", self.name, str(expected)],
            "AttachStdout": True,
            "Tty": True,
        }
        path = f"/containers/{segment(container)}/exec"
        try:
            exec_id = view.engine(node, action).post(path, command)["Id"]
            # The answer is the command's output, which ``post`` would decode as JSON.
            _, output = view.engine(node, action, timeout=60).fetch(
                "POST", f"/exec/{segment(exec_id)}/start", body={"Detach": False, "Tty": True}
            )
            lines = output.decode().splitlines()
        except NoAnswer as error:
            return [], error.finding.reason
        names = [
            line.removeprefix(_REACHED_PREFIX) for line in lines if line.startswith(_REACHED_PREFIX)
        ]
        errors = [line for line in lines if line.strip() and not line.startswith(_REACHED_PREFIX)]
        return names, errors[-1] if errors else ""


def remove_labelled(view: ClusterView, manager: Node, label: str) -> None:
    """Remove every service with a label. Raises NoAnswer if they cannot be listed."""
    query = {"filters": {"label": [label]}}
    for service in view.engine(manager, "list the swarm's services").get("/services", query):
        _remove(view, manager, service["ID"])


def _add_local_name(view: ClusterView, node: Node) -> list[Finding]:
    repository, _, tag = LOCAL_IMAGE.rpartition(":")
    engine = view.engine(node, "name the test service's image")
    engine.post(f"/images/{IMAGE}/tag", query={"repo": repository, "tag": tag})
    return []


def _remove(view: ClusterView, manager: Node, service: str) -> None:
    try:
        view.engine(manager, "remove a service").delete(f"/services/{segment(service)}")
    except NoAnswer:
        return


SERVER_SCRIPT = "hostname > /tmp/index.html; exec busybox httpd -f -p 8080 -h /tmp"

_REACHED_PREFIX = "reached "

# It takes a fraction of a second until other nodes can resolve a new task's name.
_CLIENT_SCRIPT = """
ask_all() {
  addresses=$(nslookup "tasks.$1" 127.0.0.11 | awk '/^Name:/ {on=1} on && /^Address/ {print $NF}')
  for address in $addresses; do
    # busybox's own -T crashes in static builds.
    name=$(timeout 3 wget -q -O - "http://$address:8080/") && echo "reached $name"
  done
}
end=$(($(date +%s) + 1))
while :; do
  output=$(ask_all "$1" 2>&1)
  [ "$(echo "$output" | grep -c "^reached ")" -ge "$2" ] && break
  [ "$(date +%s)" -gt "$end" ] && break
  sleep 0.1
done
echo "$output"
"""
