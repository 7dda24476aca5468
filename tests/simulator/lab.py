"""Run provision's command lines against simulated machines, with a simulated clock.

The controller's code is real, and so is the agent's for data, restarts and surveys of the Engine.
SSH, playbooks, health checks and Consul are replaced.
"""

import io
import json
import re
import shlex
import shutil
import threading
from collections import defaultdict
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from dataclasses import replace
from pathlib import Path

from provision.agent.cluster.survey.owner import MARK
from provision.cli.app import run
from provision.cluster.cluster import Cluster
from provision.cluster.steps import ownership
from provision.errors import MachineError
from provision.machines.store import ClusterStore
from tests.declarations import declared
from tests.simulator.agents import Agents
from tests.simulator.driver import Driver
from tests.simulator.images import digest_of
from tests.simulator.replacements import replace_outside
from tests.simulator.swarm import Swarm

DB = {"image": "db:1", "volumes": ["data:/data"]}


class Lab:
    """The cluster ``lab``. ``lab[2]`` is its second machine.

    Attributes:
        written: all rows that containers have written, by volume.
        starts: the service of each task that has started.
        accidents: the tasks that started with other data than was written, or stopped unprepared.
        overlaps: the pairs of containers that could write to the same files at once.
        registry: the contents that each tag has had, the current one last.
        logins: the login that each service was sent last.
        events: a line for each request to a machine.
        failing_checks: the names of the health checks that fail.
        consul_answers: what Consul's agents answer, by path.
        outdated: the names of the nodes whose Docker needs a restart after `up`.
        is_busy: whether containers write whenever the agent has run tar.
        before_finish: called with the container of a job, as its work.
    """

    def __init__(self, folder, tools, monkeypatch):
        self.folder, self.tools, self.store = folder, tools, ClusterStore(folder / "state", "lab")
        self.agents = Agents(self)
        self.reset()
        replace_outside(self, monkeypatch.setattr)

    def reset(self):
        """Forget the cluster and its machines."""
        for name in ("state", "machines"):
            shutil.rmtree(self.folder / name, ignore_errors=True)
        self.machines, self.written, self.now = {}, defaultdict(set), 1.0
        self.starts, self.accidents, self.events, self.failing_checks = [], [], [], []
        self.is_busy, self.outdated, self.consul = False, [], b"snapshot of the first state"
        self.overlaps, self.registry, self.logins = [], defaultdict(list), {}
        self.consul_answers = {"/v1/operator/raft/configuration": {"Servers": []}}
        self.before_finish = lambda container: None
        self._hooks, self.lock = {}, threading.RLock()

    def __getitem__(self, number):
        return self.machines[f"lab-node-{number}"]

    @property
    def swarm(self):
        return self[1].swarm

    def form(self, *, nodes=3, managers=1, consul=False, driver="fake"):
        declaration = declared(nodes, managers, has_consul=consul)
        if driver == "static":
            declaration = declaration.with_nodes(
                replace(n, driver=driver, image=f"root@127.0.0.{n.index}")
                for n in declaration.nodes
            )
        driver = Driver(self, driver)
        endpoints = {spec.name: driver.create(None, spec, None) for spec in declaration.specs()}
        cluster = Cluster(self.store, declaration, driver, {}, None, endpoints)
        with self.store.lock():
            cluster.save()
        for name, machine in self.machines.items():
            machine.write(MARK[1:], ownership.new_mark(cluster, name, {"swarm": "own"}).dump())
        self.join(cluster)

    def attempt(self, line):
        """Run a command line, and return its exit code and output."""
        with redirect_stdout(io.StringIO()) as output, redirect_stderr(output):
            return run(shlex.split(line)), output.getvalue()

    def run(self, line, code=0):
        """Run a command line, require an exit code, and return the output."""
        actual, output = self.attempt(line)
        assert actual == code, output
        return output

    def refuse(self, line, reason, code=2):
        """Require that a command fails for a reason, and changes nothing."""
        with self.unchanged():
            assert reason in self.run(line, code)

    @contextmanager
    def unchanged(self):
        self.sleep(0)

        def state():
            return self.store.state_file.exists() and self.store.state_file.read_text(), [
                (
                    m.swarm and m.swarm.dump(),
                    dict(m.images),
                    m.read(MARK[1:]),
                    sorted(m.root.glob("var/lib/docker/volumes/**/*")),
                    [c.state for c in m.containers.values()],
                )
                for m in self.machines.values()
            ]

        before = state()
        yield
        assert state() == before

    def compose(self, stack="shop", top=(), **services):
        """Write a Compose file, and return the command line that deploys it."""
        sources = [
            text.partition(":")[0] for s in services.values() for text in s.get("volumes", ())
        ]
        volumes = {source: {"name": source} for source in sources if source[0] not in "./"}
        Path("compose.yaml").write_text(
            json.dumps({"services": services, "volumes": volumes, **dict(top)})
        )
        return f"deploy stack {stack} --timeout 20"

    def deploy(self, *arguments, **services):
        output = self.run(self.compose(*arguments, **services))
        self.write()
        return output

    def create_service(self, name, *volumes, replicas=1):
        """Create a service without a home, as `docker` does. It prefers the last node."""
        mounts = [{"Type": "volume", "Source": volume, "Target": "/data"} for volume in volumes]
        spec = {
            "Name": name,
            "Labels": {"com.docker.stack.namespace": name.partition("_")[0]},
            "Mode": {"Replicated": {"Replicas": replicas}},
        }
        self.swarm.add(
            "services",
            spec | {"TaskTemplate": {"ContainerSpec": {"Image": "db:1", "Mounts": mounts}}},
        )
        self.sleep(0)
        self.write()

    def published(self, name):
        """Return the content of an image in the registry, or None."""
        contents = {digest_of(c): c for own in self.registry.values() for c in own}
        return contents.get(name.partition("@")[2]) or self.registry.get(name, [None])[-1]

    def push(self, name, content):
        for machine in self.machines.values():
            machine.images[name] = content
            machine.untagged.append(content)

    def running(self, service=None):
        containers = [c for m in list(self.machines.values()) for c in m.containers.values()]
        return [c for c in containers if c.is_running and service in (None, c.service)]

    def write(self):
        for container in self.running():
            container.write()

    def place(self, service):
        """Return the number of a service's node, and require that it has lost no row."""
        (container,) = self.running(service)
        assert container.state == "running"
        assert all(container.machine.rows(s) == self.written[s] for s in container.sources)
        assert not self.accidents
        return container.machine.index

    @contextmanager
    def at(self, pattern, action=None):
        """Call a function before the events that match. Without one, these events fail."""

        def fail():
            raise MachineError("simulated failure", host="a node")

        self._hooks[pattern], first = action or fail, len(self.events)
        try:
            yield
        finally:
            del self._hooks[pattern]
        assert any(re.search(pattern, event) for event in self.events[first:])

    def happen(self, event):
        self.events.append(event)
        for pattern, action in list(self._hooks.items()):
            if re.search(pattern, event):
                action()

    def seen(self, pattern):
        return [event for event in self.events if re.search(pattern, event)]

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        with self.lock:
            self.now += seconds and max(seconds, 2)  # Fewer polls save time.
            for container in self.running():
                if container.stops_at <= self.now:
                    container.stop()
            for machine in list(self.machines.values()):
                machine.unmount_unused_volumes()
            for swarm in {machine.swarm for machine in list(self.machines.values())} - {None}:
                swarm.schedule()

    def join(self, cluster):
        machines = [self.machines[node.name] for node in cluster.nodes]
        swarm = next((m.swarm for m in machines if m.swarm), None) or Swarm(self.machines)
        for node, machine in zip(cluster.nodes, machines, strict=True):
            if not machine.swarm:
                machine.join(swarm, node.swarm)
            machine.entry["Availability"] = node.availability
            self.sleep(0)
