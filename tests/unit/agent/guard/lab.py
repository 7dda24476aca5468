"""A rehearsal whose server and machine are listeners on loopback addresses."""

import json
import os
import socket
import subprocess
import threading
from contextlib import ExitStack, suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import paramiko

from provision.cluster.cluster import Cluster
from provision.machines.driver import Endpoint
from tests import forked
from tests.unit.cluster.inventories.project import Project

SERVER, PRIVATE, ABSENT, SHARED, PROXY = (f"127.0.0.{n}" for n in range(11, 16))
MACHINE = "127.0.0.21"
HOSTS = """
[web]
web1.test ansible_host={server} ansible_port={ssh_port} private_ip={private} ansible_user=deploy
[others]
db1.test ansible_host={absent}
a.test ansible_host={shared} ansible_port=2201
b.test ansible_host={shared} ansible_port=2202
"""
USERS_KEYS = (
    "web1.test ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKKtuXBQvH3Qw1S3TRcQ1eDnAfVbuNMZrl9uMHmxM5Vd\n"
)


class _Page(BaseHTTPRequestHandler):
    def do_GET(self):
        body = f"machine for {self.headers['Host'].rpartition(':')[0]}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        pass


class _Login(paramiko.ServerInterface):
    """Accepts the cluster's key, and runs commands with the user's name in $MACHINE_USER.

    Nobody becomes root, so provision does not set up this "machine".
    """

    def __init__(self, lab):
        self._lab, self._user, self._turn = lab, "", threading.Lock()

    def get_allowed_auths(self, username):
        return "publickey"

    def check_auth_publickey(self, username, key):
        self._user = username
        is_known = key.get_base64() in self._lab.public_key and username != "root"
        return paramiko.AUTH_SUCCESSFUL if is_known else paramiko.AUTH_FAILED

    def check_channel_request(self, kind, chanid):
        return paramiko.OPEN_SUCCEEDED

    def check_channel_pty_request(self, *arguments):
        return True

    def check_channel_exec_request(self, channel, command):
        threading.Thread(target=self._run, args=(channel, command), daemon=True).start()
        return True

    def _run(self, channel, command):
        with self._turn:  # After a round trip, Paramiko has confirmed the request.
            channel.transport.global_request("keepalive@openssh.com")
        path = f"{self._lab.home}/bin:{os.defpath}"
        environment = {"PATH": path, "MACHINE_USER": self._user, "HOME": str(self._lab.home)}
        pipes = dict.fromkeys(("stdin", "stdout"), subprocess.PIPE)
        child = subprocess.Popen(["/bin/sh", "-c", command], env=environment, bufsize=0, **pipes)

        def feed():
            with suppress(OSError, ValueError), child.stdin:
                while data := channel.recv(65536):
                    child.stdin.write(data)

        threading.Thread(target=feed, daemon=True).start()
        with suppress(OSError, EOFError), child.stdout:
            while data := child.stdout.read(65536):
                channel.sendall(data)
            channel.send_exit_status(child.wait())
            channel.close()


class Lab:
    """The cluster ``lab`` has a machine for web1.test, and none for the other hosts.

    Attributes:
        port: the port of the web servers, on the machine and on all servers.
        ssh_port: the SSH port of web1.test in the inventory.
        proxy: the URL of a proxy, which counts as a server.
    """

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.project, self.home = Project(folder), folder / "home"
        self.project.write("home/.ssh/known_hosts", USERS_KEYS)
        Path(self.project.write("home/bin/sudo", "#!/bin/sh\nexit 1\n")).chmod(0o755)
        self._stack = stack
        web = ThreadingHTTPServer((MACHINE, 0), _Page)
        threading.Thread(target=web.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(web.server_close)
        stack.callback(web.shutdown)
        self.port = web.server_port
        self._servers = [self._listen(a, self.port) for a in (SERVER, PRIVATE, ABSENT, SHARED)]
        self._servers += [self._listen(SERVER, 0), self._listen(PROXY, 0)]
        self.ssh_port = self._servers[-2].getsockname()[1]
        self.proxy = f"http://{PROXY}:{self._servers[-1].getsockname()[1]}"
        self._host_key = paramiko.ECDSAKey.generate()
        self.host_key = f"{self._host_key.get_name()} {self._host_key.get_base64()}"
        sshd = self._listen(MACHINE, 0)
        threading.Thread(target=self._serve_ssh, args=(sshd,), daemon=True).start()
        self._create(sshd.getsockname()[1])

    def _listen(self, address: str, port: int) -> socket.socket:
        return self._stack.enter_context(socket.create_server((address, port)))

    def _serve_ssh(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                transport = paramiko.Transport(listener.accept()[0])
                transport.set_log_channel("lab")
                transport.add_server_key(self._host_key)
                transport.start_server(threading.Event(), _Login(self))
                self._stack.callback(transport.close)

    def _create(self, port: int) -> None:
        addresses = {"server": SERVER, "private": PRIVATE, "absent": ABSENT, "shared": SHARED}
        hosts = HOSTS.format(ssh_port=self.ssh_port, **addresses)
        self.project.write("production/hosts.ini", hosts)
        inventory = str(self.project.folder / "production")
        cluster = self.project.up(machines=inventory, is_rehearsal=True, limit="web")
        self.public_key = cluster.store.ensure_keypair()
        key, host_keys = cluster.store.private_key, [self.host_key]
        self._endpoint = Endpoint(MACHINE, "root", port, key, MACHINE, host_keys)
        self._save(self._endpoint)

    def _save(self, endpoint: Endpoint) -> None:
        with Cluster.open_for_change(self.project.workspace, "lab") as cluster:
            cluster.plain_endpoints["web1.test"] = endpoint
            cluster.save()

    def forward_only_ssh(self) -> None:
        """Reach the machine as under Docker Desktop."""
        self._save(replace(self._endpoint, published={22: self._endpoint.port}))

    @property
    def environment(self) -> dict[str, str]:
        own = {"PROVISION_DIR": str(self.project.workspace), "PROVISION_CLUSTER": "lab"}
        return {**os.environ, **own, "HOME": str(self.home)}

    def contacted(self) -> list[str]:
        """Return the addresses of the servers that have a connection waiting."""
        addresses = []
        for listener in self._servers:
            listener.setblocking(False)
            address = listener.getsockname()[0]
            with suppress(BlockingIOError), listener.accept()[0] as connection:
                # A proxy contacts no server without a request.
                if address != PROXY or connection.recv(1):
                    addresses.append(address)
        return addresses

    def playbook(self, tasks: dict[str, dict]) -> list[str]:
        """Write tasks for the controller, and return the arguments that record their results."""
        steps = []
        for name, task in tasks.items():
            defaults = {"delegate_to": "localhost", "ignore_errors": True, "timeout": 60}
            step = {"name": name, **defaults, "ignore_unreachable": True, **task, "register": "r"}
            steps.append({key: value for key, value in step.items() if value is not None})
            steps.append({"set_fact": {"results": f"{{{{ dict(results | d({{}}), {name}=r) }}}}"}})
        dest = str(self.project.folder / "results.json")
        save = {"content": "{{ results | to_json }}", "dest": dest}
        steps.append({"copy": save, "delegate_to": "localhost"})
        play = {"hosts": "web", "gather_facts": False, "vars": {"web_port": self.port}}
        return [self.project.write("site.yml", json.dumps([{**play, "tasks": steps}]))]

    def results(self) -> dict[str, dict]:
        return json.loads((self.project.folder / "results.json").read_text())

    def run(self, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = {**self.environment, **variables}
        return forked.run(
            arguments, cwd=self.project.folder, env=environment, timeout=240, merge_output=True
        )

    def play(self, tasks: dict[str, dict], **variables: str) -> dict[str, dict]:
        result = self.run("play", *self.playbook(tasks), **variables)
        assert result.returncode == 0, result.stdout
        return self.results()
