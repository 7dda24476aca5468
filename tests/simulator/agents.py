"""Answer what the controller sends to simulated machines: modules, calls and streams."""

import ast
import base64
import io
import json
import shlex
import subprocess
import tempfile
import zlib
from collections import defaultdict
from contextlib import contextmanager, suppress
from importlib import import_module
from types import SimpleNamespace
from urllib.parse import parse_qsl, unquote, urlsplit

from provision.agent import probe
from provision.agent.cluster import data, data_packing, data_staging, restart
from provision.agent.docker.engine_api import EngineError
from provision.agent.modules import docker_node
from provision.cluster.connections.node_ssh import ProgramFailed
from provision.errors import MachineError, Unreachable
from provision.transport.session import Reply
from tests.simulator import engine

_REAL_MODULES = ("data", "data_staging", "restart", "swarm_lock")
"""The modules of the agent that are confined to the simulation, so that their real code can run."""


class Agents:
    """The agents of all machines. One runs at a time, on the machine ``current``."""

    def __init__(self, lab):
        self.lab, self.current, self.streams = lab, None, SimpleNamespace()

    def reach(self, name):
        if name not in self.lab.machines or not self.lab.machines[name].answers:
            raise Unreachable("no route to host", host=name)
        return self.lab.machines[name]

    @contextmanager
    def _on(self, machine):
        """Let the agent's code run on a machine."""
        with self.lab.lock:
            self.current = machine
            data.FOLDER_MARKS, restart.RECORD = f"{machine.root}/marks", f"{machine.root}/restart"
            yield

    def request(self, machine, method, url, body):
        url = urlsplit(url)
        query = {
            k: json.loads(v) if k in ("filters", "version", "all") else v
            for k, v in parse_qsl(url.query)
        }
        with self.lab.lock:
            self.lab.happen(f"{machine.name} {method} {url.path}")
            answer = engine.answer(
                machine,
                method,
                unquote(url.path).split("/")[1:],
                query,
                json.loads(json.dumps(body)),
            )
            if method != "GET":
                self.lab.sleep(0)
            return json.dumps(answer)

    def call(self, machine, request):
        with self._on(machine):
            try:
                return Reply(self.module(machine, request.module, request.args))
            except EngineError as error:
                if request.module == "probe":
                    return Reply({"failed": True, "msg": error.reason})
                return Reply({"status": error.status, "content": error.reason})
            except (MachineError, OSError) as error:
                return Reply({"failed": True, "msg": str(error)})

    def module(self, machine, module, args):
        if module == "uri" and args["unix_socket"]:
            return {
                "status": 200,
                "content": self.request(machine, args["method"], args["url"], args["body"]),
            }
        self.lab.happen(f"{machine.name} {module} {args}")
        result = {"changed": True}
        match module, args:
            case "uri", {"url": url} if answer := self.lab.consul_answers.get(urlsplit(url).path):
                return {"status": 200, "content": json.dumps(answer)}
            case "uri", _:
                return (
                    {"status": 200}
                    if "acl/token/self" in args["url"]
                    else {"cause": "connection refused"}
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
                result["swarm_facts"] = {"JoinTokens": {"Manager": "manager", "Worker": "worker"}}
            case _:
                raise MachineError(f"{module} is not simulated")
        self.lab.sleep(0)
        return result

    def _probe(self, machine, name, arguments):
        """Run a call of the agent. ``agent_MODULE.py`` beside this file simulates a module."""
        module, function, values = arguments if name == "call" else (name, None, None)
        module = module.removeprefix("cluster.")
        with suppress(ModuleNotFoundError):
            stand_ins = import_module(f"tests.simulator.agent_{module.replace('.', '_')}")
            if hasattr(stand_ins, function or "-"):
                return getattr(stand_ins, function)(self.lab, machine, *values)
        if module not in _REAL_MODULES:
            raise MachineError(f"{module} is not simulated")
        return probe.PROBES[name](*arguments)

    def stream(self, cluster, node, remote, *, root=False, stdin=None, stdout=None, count=None):
        content = stdin.read() if hasattr(stdin, "read") else stdin or b""
        with self._on(machine := self.reach(node)):
            if remote.startswith("python3"):
                output = self._copy(machine, remote, content)
            elif "$f version" in remote:  # A simulated program contains its own output.
                output = content.removeprefix(b"#!")
            elif "/v1/snapshot" in remote or "snapshot inspect" in remote:
                output = self._snapshot(remote, content)
            else:
                self.lab.happen(f"{node} ssh {remote}")
                ended = machine.shell(remote, content)
                if ended.returncode:
                    raise MachineError((ended.stderr + ended.stdout).decode(), host=node)
                output = ended.stdout
        if stdout:
            stdout.write(output)
            stdout.flush()
            if count:
                count(len(output))
        return output

    def _copy(self, machine, remote, content):
        """Call the agent's ``pack`` or ``unpack`` in this process, which is much faster."""
        program = zlib.decompress(base64.b64decode(remote.split()[-1])).decode()
        step, arguments = ast.literal_eval(program.rpartition("\nmain")[2])
        self.lab.happen(f"{machine.name} {step} {list(arguments[0])}")
        with tempfile.TemporaryFile(buffering=0) as file:
            file.write(content)
            file.seek(0)
            self.streams.stdin = self.streams.stdout = SimpleNamespace(buffer=file)
            self.streams.stderr, self.streams.exit = io.StringIO(), self._exit
            data.main(data_packing.pack if step == "pack" else data_staging.unpack, arguments)
            file.seek(0)
            return file.read()

    def _exit(self, code):
        raise ProgramFailed(
            self.streams.stderr.getvalue().strip(), host=self.current.name, code=code
        )

    def _snapshot(self, remote, content):
        action = "inspect" if "inspect" in remote else "restore" if "PUT" in remote else "save"
        self.lab.happen(f"consul {action}")
        if action == "inspect" and not content.startswith((b"snapshot", b"\x1f\x8b")):
            raise MachineError("the snapshot is damaged")
        if action == "restore":
            self.lab.consul = content.partition(b"\n")[2]
        return self.lab.consul

    def run_program(self, command, **options):
        if command[0] == "sync":
            return self.lab.happen(f"{self.current.name} ran sync")
        if command[0] in ("find", "sort", "comm"):
            return subprocess.run(command, **options)
        result = subprocess.run(command, **options | self.current.process_options)
        self.lab.happen(f"{self.current.name} ran {command[0]}")
        if self.lab.is_busy and command[0] == "tar":
            self.lab.write()
        return result

    def start_program(self, command, **options):
        self.lab.happen(f"{self.current.name} ran {command[0]}")
        return subprocess.Popen(command, **options | self.current.process_options)
