"""Run provision's command lines against simulated machines, with a simulated clock.

The controller's code is real, and so is the agent's for data, restarts and surveys of the Engine.
SSH, playbooks, health checks and Consul are replaced.
"""

from __future__ import annotations

import ast
import base64
import io
import json
import pkgutil
import re
import shlex
import shutil
import subprocess
import tempfile
import threading
import zlib
from collections import defaultdict
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from dataclasses import replace
from functools import partial
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import parse_qsl, unquote, urlsplit

import pytest

from provision.access.view import Finding
from provision.agent import data, data_packing, data_staging, probe, restart
from provision.agent.engine_api import Engine, EngineError, query_string
from provision.agent.modules import docker_node
from provision.agent.survey.owner import MARK
from provision.cli.app import run
from provision.cluster import ownership
from provision.cluster.cluster import Cluster
from provision.cluster.model.shape import Shape
from provision.cluster.planning.dry_run import _Results
from provision.cluster.swarm.restart import NEEDS_RESTART, Outdated
from provision.errors import MachineError, Unreachable
from provision.machines.store import ClusterStore
from provision.runner.events import HostFinished
from provision.transport.session import Reply
from tests.unit.safeguards.machines import Driver, digest_of
from tests.unit.safeguards.swarm import Swarm, refusal

DB = {"image": "db:1", "volumes": ["data:/data"]}

_REAL_MODULES = ("data", "data_staging", "restart", "swarm_lock")
"""The modules of the agent that are confined to the simulation, so that their real code can run."""

_UNRELATED = """survey.system.refuse survey.system.changes survey.network.refuse
survey.network_check.preflight survey.preflight.warn survey.versions.prepare survey.versions.finish
survey.docker.request survey.docker.refuse survey.docker.changes
commands.bootstrap_steps.copy_to_new_nodes commands.bootstrap_steps.trust_everywhere
commands.bootstrap_steps.reconcile consul.reconcile.reconcile consul.backup.record_issuer
images.push.copy_to_new_nodes"""
"""Functions in ``provision.cluster`` that examine or set up what the machines do not have."""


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
    """

    def __init__(self, folder, tools, monkeypatch):
        self.folder, self.tools, self.store = folder, tools, ClusterStore(folder / "state", "lab")
        self._streams = SimpleNamespace()
        self.reset()
        self._replace_outside(monkeypatch.setattr)

    def reset(self):
        """Forget the cluster and its machines."""
        for name in ("state", "machines"):
            shutil.rmtree(self.folder / name, ignore_errors=True)
        self.machines, self.written, self.now = {}, defaultdict(set), 1.0
        self.starts, self.accidents, self.events, self.failing_checks = [], [], [], []
        self.is_busy, self.outdated, self.consul = False, [], b"snapshot of the first state"
        self.overlaps, self.registry, self.logins = [], defaultdict(list), {}
        self.consul_answers = {"/v1/operator/raft/configuration": {"Servers": []}}
        self._hooks, self._lock, self._current = {}, threading.RLock(), None

    def __getitem__(self, number):
        return self.machines[f"lab-node-{number}"]

    @property
    def swarm(self):
        return self[1].swarm

    def form(self, *, nodes=3, managers=1, consul=False, driver="fake"):
        declaration = Shape(nodes, managers, has_consul=consul).declaration("lab")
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
        self._join(cluster)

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
        with self._lock:
            self.now += seconds and max(seconds, 2)  # Fewer polls save time.
            for container in self.running():
                if container.stops_at <= self.now:
                    container.stop()
            for swarm in {machine.swarm for machine in list(self.machines.values())} - {None}:
                swarm.schedule()

    def _run_program(self, command, **options):
        if command[0] == "sync":
            return self.happen(f"{self._current.name} ran sync")
        if command[0] in ("find", "sort", "comm"):
            return subprocess.run(command, **options)
        result = subprocess.run(command, **options | self._current.process_options)
        self.happen(f"{self._current.name} ran {command[0]}")
        if self.is_busy and command[0] == "tar":
            self.write()
        return result

    def _start_program(self, command, **options):
        self.happen(f"{self._current.name} ran {command[0]}")
        return subprocess.Popen(command, **options | self._current.process_options)

    def _replace_outside(self, patch):
        def bug(error):
            raise error

        def engine_request(method, path, body=None):
            with suppress(EngineError):
                return json.loads(self._request(self._current, method, path, body))

        def fetch(engine, method, path, query=None, body=None, headers=None):
            machine = self.machines.get(engine.host, self._current)
            if path.startswith("/services/") and (login := (headers or {}).get("X-Registry-Auth")):
                self.logins[body["Name"]] = json.loads(base64.urlsafe_b64decode(login))
            return "json", self._request(machine, method, path + query_string(query), body).encode()

        def open_file(path, *arguments, **options):
            root = self._current.root if path.startswith(("/proc/", "/run/provision")) else ""
            return Path(f"{root}{path}").open(*arguments, **options)

        def no_stream(*arguments, **options):
            raise refusal(501, "streams are not simulated")

        locate, drivers = (
            data.locate,
            {name: Driver(self, name) for name in ("fake", "static", "docker")},
        )
        patch("socket.socket.connect", lambda *_: pytest.fail("a connection left the simulation"))
        patch("os.chown", lambda *_: None)
        patch("os.fsync", lambda descriptor: None)
        patch(data, "open", open_file, raising=False)
        replacements = {
            "cli.app._explain_unexpected_error": bug,
            "machines.registry._BUILT_IN": {},
            "machines.registry._third_party": lambda: {
                n: SimpleNamespace(load=lambda d=d: lambda options: d) for n, d in drivers.items()
            },
            "transport.pool.SessionPool.get": lambda pool, target, become=None: SimpleNamespace(
                call=partial(self._call, self._reach(target.name))
            ),
            "transport.pool.SessionPool.has_reached": lambda pool, name: name in self.machines,
            "cluster.gate.lock.RENEWAL": 3600,
            "cluster.connections.node_ssh.stream": self._stream,
            "cluster.connections.node_ssh.start": lambda *_, **__: pytest.fail("ssh was started"),
            "cluster.connections.engines._over_tls": lambda cluster, node: Engine(
                self._reach(node).name, api_version="1.45"
            ),
            "cluster.consul.backup.find": lambda cluster, name: cluster.nodes[0],
            "cluster.act.playbooks.load_playbook": lambda path, *_, **__: Path(path).stem,
            "cluster.act.playbooks.run": self._play,
            "verify.checks.base.Check.findings": lambda check, view: (
                [Finding(check.name, "fails", is_final=True)] * (check.name in self.failing_checks)
            ),
            "stacks.observe.overlay_mtu": lambda *_: None,
            "stacks.observe.lacking_features": lambda *_: {},
            "agent.engine_api.Engine.fetch": fetch,
            "agent.engine_api.Engine.open": no_stream,
            "agent.survey.engine.is_running": lambda: True,
            "agent.restart.RECORD": None,
            "agent.data.FOLDER_MARKS": None,
            "agent.data._engine": engine_request,
            "agent.data.locate": lambda source: locate(
                str(self._current.path(source)) if source[0] == "/" else source
            ),
            "agent.data.sys": SimpleNamespace(
                exit=lambda text: bug(MachineError(text, host=self._current.name))
            ),
            "agent.data_packing.sys": self._streams,
            "agent.data_staging.sys": self._streams,
            "agent.data_packing._RETRY_SECONDS": (0,),
            **{
                f"agent.{module}.subprocess": SimpleNamespace(
                    **vars(subprocess) | {"run": self._run_program, "Popen": self._start_program}
                )
                for module in ("data", "data_packing", "data_extraction", "data_staging")
            },
            **{
                f"{module}.time": self
                for module in (
                    "waiting",
                    "agent.docker.convergence",
                    "agent.docker.stack",
                    "cluster.swarm.restore_steps",
                )
            },
            **{f"cluster.{name}": lambda *_, **__: {} for name in _UNRELATED.split()},
        }
        # A module that is imported after a replacement would keep it, so all are imported first.
        for name in replacements:
            pkgutil.resolve_name(f"provision.{name}")
        for name, replacement in replacements.items():
            patch(f"provision.{name}", replacement)

    def _reach(self, name):
        if name not in self.machines or not self.machines[name].answers:
            raise Unreachable("no route to host", host=name)
        return self.machines[name]

    @contextmanager
    def _on(self, machine):
        """Let the agent's code run on a machine."""
        with self._lock:
            self._current = machine
            data.FOLDER_MARKS, restart.RECORD = f"{machine.root}/marks", f"{machine.root}/restart"
            yield

    def _request(self, machine, method, url, body):
        url = urlsplit(url)
        query = {
            k: json.loads(v) if k in ("filters", "version", "all") else v
            for k, v in parse_qsl(url.query)
        }
        with self._lock:
            self.happen(f"{machine.name} {method} {url.path}")
            answer = machine.answer(
                method, unquote(url.path).split("/")[1:], query, json.loads(json.dumps(body))
            )
            if method != "GET":
                self.sleep(0)
            return json.dumps(answer)

    def _call(self, machine, request):
        with self._on(machine):
            try:
                return Reply(self._module(machine, request.module, request.args))
            except EngineError as error:
                if request.module == "probe":
                    return Reply({"failed": True, "msg": error.reason})
                return Reply({"status": error.status, "content": error.reason})
            except (MachineError, OSError) as error:
                return Reply({"failed": True, "msg": str(error)})

    def _module(self, machine, module, args):
        if module == "uri" and args["unix_socket"]:
            return {
                "status": 200,
                "content": self._request(machine, args["method"], args["url"], args["body"]),
            }
        self.happen(f"{machine.name} {module} {args}")
        result = {"changed": True}
        match module, args:
            case "uri", {"url": url} if answer := self.consul_answers.get(urlsplit(url).path):
                return {"status": 200, "content": json.dumps(answer)}
            case "uri", _:
                return (
                    {"status": 200}
                    if "acl/token/self" in args["url"]
                    else {"msg": "Connection refused"}
                )
            case "probe", {"function": name, "arguments": arguments}:
                return {"answer": self._probe(machine, name, json.loads(json.dumps(arguments)))}
            case "shell" | "command", _:
                ended = machine.shell(
                    args.get("cmd") or shlex.join(args["argv"]), args.get("stdin", "").encode()
                )
                result = {
                    "rc": ended.returncode,
                    "failed": ended.returncode,
                    "stdout": ended.stdout.decode(),
                    "stderr": ended.stderr.decode(),
                }
            case "docker_node", _:
                row = machine.swarm.rows["nodes"][args["hostname"]]
                row["Spec"] = docker_node.changed_spec(row["Spec"], defaultdict(str, args))
                result["node"] = row
            case "docker_swarm", {"state": "absent"}:
                machine.leave()
            case "docker_swarm", {"state": "remove"}:
                del machine.swarm.rows["nodes"][args["node_id"]]
            case "docker_swarm" | "docker_swarm_info", _:
                spec = machine.swarm.spec if machine.swarm else {}
                if "autolock_managers" in args:
                    spec["EncryptionConfig"] = {"AutoLockManagers": args["autolock_managers"]}
                is_locked = spec.get("EncryptionConfig", {}).get("AutoLockManagers")
                result["swarm_unlock_key"] = "SWMKEY-1-simulated" if is_locked else None
            case _:
                raise MachineError(f"{module} is not simulated")
        self.sleep(0)
        return result

    def _probe(self, machine, name, arguments):
        """Run a call of the agent. ``agent_MODULE.py`` beside this file simulates a module."""
        match name, arguments:
            case "data", ["existing", [paths]]:
                return [path for path in paths if machine.path(path).exists()]
            case "data", ["rename_volume", [old, new, labels]]:
                with machine.following(old, new):
                    return data.rename_volume(old, new, labels)
        module, function, values = arguments if name == "call" else (name, None, None)
        with suppress(ModuleNotFoundError):
            stand_ins = import_module(f"tests.unit.safeguards.agent_{module.replace('.', '_')}")
            if hasattr(stand_ins, function or "-"):
                return getattr(stand_ins, function)(self, machine, *values)
        if module not in _REAL_MODULES:
            raise MachineError(f"{module} is not simulated")
        return probe.PROBES[name](*arguments)

    def _stream(self, cluster, node, remote, *, root=False, stdin=None, stdout=None, count=None):
        content = stdin.read() if hasattr(stdin, "read") else stdin or b""
        with self._on(machine := self._reach(node)):
            if remote.startswith("python3"):
                output = self._copy(machine, remote, content)
            elif "$f version" in remote:  # A simulated program contains its own output.
                output = content.removeprefix(b"#!")
            elif "/v1/snapshot" in remote or "snapshot inspect" in remote:
                output = self._snapshot(remote, content)
            else:
                self.happen(f"{node} ssh {remote}")
                ended = machine.shell(remote, content)
                if ended.returncode:
                    raise MachineError((ended.stderr + ended.stdout).decode(), host=node)
                output = ended.stdout
        if stdout:
            stdout.write(output)
            stdout.flush()
        return output

    def _copy(self, machine, remote, content):
        """Call the agent's ``pack`` or ``unpack`` in this process, which is much faster."""
        program = zlib.decompress(base64.b64decode(remote.split()[-1])).decode()
        step, arguments = ast.literal_eval(program.rpartition("\nmain")[2])
        self.happen(f"{machine.name} {step} {list(arguments[0])}")
        with tempfile.TemporaryFile(buffering=0) as file:
            file.write(content)
            file.seek(0)
            self._streams.stdin = self._streams.stdout = SimpleNamespace(buffer=file)
            data.main(data_packing.pack if step == "pack" else data_staging.unpack, arguments)
            file.seek(0)
            return file.read()

    def _snapshot(self, remote, content):
        action = "inspect" if "inspect" in remote else "restore" if "PUT" in remote else "save"
        self.happen(f"consul {action}")
        if action == "inspect" and not content.startswith((b"snapshot", b"\x1f\x8b")):
            raise MachineError("the snapshot is damaged")
        if action == "restore":
            self.consul = content.partition(b"\n")[2]
        return self.consul

    def _play(self, playbooks, inventory, options, subscribers, **_):
        names = options.limit.split(",") if options.limit else list(self.machines)
        for name in names if playbooks[0] in ("reboot", "docker_upgrade") else ():
            self.machines[name].restart_engine()
            self.machines[name].boots += playbooks == ["reboot"]
        has_role = playbooks[0] in ("install", "docker", "tls", "monitoring")
        for name in (name for name in self.outdated if has_role and name in names):
            if options.extra_vars.get("docker_restart", True) and not options.check:
                self.machines[name].restart_engine()
            result = {"ansible_facts": {NEEDS_RESTART: True}}
            for subscriber in (s for s in subscribers if isinstance(s, Outdated | _Results)):
                subscriber(HostFinished(task_id=0, host=name, status="ok", result=result))
        self.happen(f"play {playbooks[0]} {options.limit or 'all'}{' --check' * options.check}")
        if playbooks == ["swarm"] and not options.check:
            self._join(Cluster.open(self.store.root, next(iter(inventory.hosts)).partition("-")[0]))
        return SimpleNamespace(exit_code=0, recap={})

    def _join(self, cluster):
        machines = [self.machines[node.name] for node in cluster.nodes]
        swarm = next((m.swarm for m in machines if m.swarm), None) or Swarm(self.machines)
        for node, machine in zip(cluster.nodes, machines, strict=True):
            if not machine.swarm:
                machine.join(swarm, node.swarm)
            machine.entry["Availability"] = node.availability
            self.sleep(0)
