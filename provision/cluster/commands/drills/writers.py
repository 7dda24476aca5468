"""Write keys to Consul during a fault, and check afterwards that no acknowledged write is lost.

The check ignores refused and unanswered writes, because Consul may or may not have stored them.
"""

import json
import secrets
import subprocess
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import quote

from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills.drill import DrillRun
from provision.cluster.connections import node_ssh
from provision.verify.checks import consul_api

PREFIX = "provision/drill/"
"""The prefix of the keys that drills write."""

START_TIMEOUT = 60.0
"""Seconds to wait for the first acknowledged writes."""

WRITE_INTERVAL = 0.1
"""Seconds between two writes."""

# The program ends when nothing reads its output anymore.
_PROGRAM = """
import http.client, sys, time
prefix, token, pause = {prefix!r}, {token!r}, {pause!r}
headers = {{"X-Consul-Token": token}} if token else {{}}
n = 0
while True:
    n += 1
    began = time.monotonic()
    try:
        connection = http.client.HTTPConnection("127.0.0.1", 8500, timeout=10)
        connection.request("PUT", "/v1/kv/%s%d" % (prefix, n), str(n), headers)
        response = connection.getresponse()
        stored = response.status == 200 and response.read().strip() == b"true"
        connection.close()
    except (OSError, http.client.HTTPException):
        stored = False
    print("%s %d %.4f" % ("ok" if stored else "no", n, time.monotonic() - began), flush=True)
    time.sleep(pause)
"""


class Writers:
    """One writer per Consul server, and one for the node that the user selected.

    A cluster without Consul has no writers.
    """

    def __init__(self, run: DrillRun) -> None:
        self._run = run
        self.by_node: dict[Node, KvWriter] = {}
        if not run.view.has_consul:
            return
        nodes = [n for n in run.view.nodes if n.consul == "server" or n == run.target]
        remove_keys(run.view, run.view.servers[0], PREFIX)  # Leftovers of a killed drill
        self.by_node = {node: KvWriter(run.cluster, node) for node in nodes}
        for writer in self.by_node.values():
            run.cleanup.callback(writer.remove, run.view, run.view.servers[0])
            run.cleanup.callback(writer.stop)
        run.wait(
            "writes are acknowledged",
            START_TIMEOUT,
            lambda: all(writer.acknowledged > 5 for writer in self.by_node.values()),
        )
        run.note(f"writes are acknowledged on {_names(nodes)}")

    def wait_for_writes(self, nodes: Sequence[Node], timeout: float) -> float:
        """Wait for new acknowledged writes on nodes, and return the seconds since the start.

        Raises:
            MachineError: no write was acknowledged in time.
        """
        if not self.by_node:
            return self._run.elapsed
        writes_before = {n: self.by_node[n].acknowledged for n in nodes if n in self.by_node}
        seconds = self._run.wait(
            "writes are acknowledged",
            timeout,
            lambda: all(self.by_node[node].acknowledged > n for node, n in writes_before.items()),
        )
        self._run.note(f"writes are acknowledged on {_names(list(writes_before))}")
        return seconds

    def check(self, *, unaffected: Sequence[Node]) -> float:
        """Stop the writers, and check that no acknowledged write is lost.

        Parameters:
            unaffected: the nodes without a fault.

        Returns:
            The longest pause between acknowledged writes on an unaffected node, in seconds.
        """
        if not self.by_node:
            return 0.0
        view = self._run.view
        results = {node: writer.stop() for node, writer in self.by_node.items()}
        lost = [
            finding
            for node, writer in self.by_node.items()
            for finding in writer.lost(view, next((s for s in view.servers if s != node), node))
        ]
        acknowledged = sum(result.acknowledged for result in results.values())
        failed = sum(result.failed for result in results.values())
        self._run.record_check(
            f"no acknowledged write is lost ({acknowledged} acknowledged, {failed} failed)", lost
        )
        return max(results[node].longest_pause for node in unaffected if node in results)


@dataclass(frozen=True, slots=True)
class WriterResult:
    """The result of a writer.

    Parameters:
        acknowledged: the number of keys that Consul stored.
        failed: the number of writes that Consul refused or did not answer.
        longest_pause: the longest time between two acknowledged writes, in seconds.
    """

    acknowledged: int
    failed: int
    longest_pause: float


class KvWriter:
    """Write one key after another to the Consul agent of a node, until ``stop`` is called.

    Parameters:
        prefix: the prefix of the keys.
        pause: seconds between two writes.
    """

    def __init__(
        self, cluster: Cluster, node: Node, *, prefix: str = PREFIX, pause: float = WRITE_INTERVAL
    ) -> None:
        self.node = node
        self._prefix = f"{prefix}{time.time():.0f}-{secrets.token_hex(4)}/"
        self._acknowledged: set[int] = set()
        self._failed = 0
        self._longest_pause = 0.0
        self._began = time.monotonic()
        self._last_write: float | None = None
        token = cluster.consul.operator if cluster.consul else ""
        self._client = node_ssh.start(
            cluster,
            node.name,
            node_ssh.marked("python3 -"),
            "-oServerAliveInterval=0",  # The connection has to outlast a fault of the node.
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        assert self._client.stdin is not None
        # Pass the program through the standard input, so that no command line shows its token.
        program = _PROGRAM.format(prefix=self._prefix, token=token, pause=pause)
        self._client.stdin.write(program.encode())
        self._client.stdin.close()
        self._reader = threading.Thread(target=self._read_output, daemon=True)
        self._reader.start()

    @property
    def acknowledged(self) -> int:
        """Return the number of acknowledged writes so far."""
        return len(self._acknowledged)

    @property
    def current_pause(self) -> float:
        """Return the seconds since the last acknowledged write, or since the start."""
        return time.monotonic() - (self._last_write or self._began)

    @property
    def has_ended(self) -> bool:
        """Return whether the program ended by itself, for example because the node went down."""
        return self._client.poll() is not None

    def stop(self) -> WriterResult:
        """Stop writing and return the result. This may be called several times."""
        self._client.kill()  # OpenSSH 9.2 can miss SIGTERM.
        self._client.wait()
        self._reader.join()
        if self._last_write is not None:
            self._longest_pause = max(self._longest_pause, time.monotonic() - self._last_write)
            self._last_write = None
        return WriterResult(len(self._acknowledged), self._failed, self._longest_pause)

    def lost(self, view: ClusterView, reader: Node) -> list[Finding]:
        """Return a finding if a consistent read through another node lacks acknowledged keys.

        Raises:
            NoAnswer: the node does not answer.
        """
        action = "list the written keys"
        acknowledged = set(self._acknowledged)  # The writer may still be running.
        path = f"/v1/kv/{quote(self._prefix)}?keys&consistent"
        text = consul_api.text(view, reader, path, action=action, any_status=True)
        try:
            keys = json.loads(text) if text.strip() else []  # Without keys, Consul returns 404.
        except ValueError:
            raise NoAnswer.for_action(action, reader, text.strip()[:200]) from None
        stored = {int(key.rsplit("/", 1)[1]) for key in keys}
        missing = sorted(acknowledged - stored)
        if not missing:
            return []
        numbers = ", ".join(map(str, missing[:10])) + (", ..." if len(missing) > 10 else "")
        return [Finding(self.node.name, f"lost {len(missing)} acknowledged writes", numbers)]

    def remove(self, view: ClusterView, reader: Node) -> None:
        """Remove all keys that this writer wrote."""
        remove_keys(view, reader, self._prefix)

    def _read_output(self) -> None:
        assert self._client.stdout is not None
        node_ssh.skip_login_output(self._client.stdout.read)
        for line in self._client.stdout:
            status, number, _ = line.split()
            if status != b"ok":
                self._failed += 1
                continue
            now = time.monotonic()
            if self._last_write is not None:
                self._longest_pause = max(self._longest_pause, now - self._last_write)
            self._last_write = now
            self._acknowledged.add(int(number))


def remove_keys(view: ClusterView, server: Node, prefix: str) -> None:
    """Remove all keys with a prefix."""
    consul_api.request(view, server, f"/v1/kv/{quote(prefix)}?recurse", method="DELETE")


def _names(nodes: Sequence[Node]) -> str:
    return ", ".join(node.name for node in nodes)
