"""A cluster that gets a fault, and whose reports are then followed to the letter."""

import json
import shlex
import subprocess
import time
import uuid
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass

from tests.integration.cluster.conftest import CommandLine
from tests.integration.faults import scripts
from tests.waiting import eventually

ROUNDS = 3


@dataclass(frozen=True)
class Case:
    """A row of the fault matrix.

    Parameters:
        cause: a script for the node, or a function that gets the cluster.
        checks: the checks that have to fail, separated by commas.
        decision: what a person does, like ``cause``. Without it, commands have to repair the fault.
        says: a part of the findings.
        verify: selects checks of `verify`, for a fault that `status` does not look for.
        first: a part of the first finding, which has to be the cause.
        blamed: the nodes that findings may be about, if that is not only ``node``.
    """

    cause: str | Callable
    checks: str
    decision: str | Callable | None = None
    node: int = 2
    says: str = ""
    verify: str = ""
    first: str = ""
    blamed: tuple[int, ...] = ()

    @property
    def triggers(self):
        return {name.strip() for name in self.checks.split(",")} - {""}


class Patient(CommandLine):
    def __call__(self, line, **options):
        result = self.run(*shlex.split(line), **options)
        print(f"$ {line}\n{result.stdout}{result.stderr}")
        return result.stdout + result.stderr

    def sh(self, number, script, stdin=""):
        """Run a script on a node without SSH."""
        command = ["docker", "exec", "-i", self.node(number), "sh", "-ec", script]
        result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=300)
        assert result.returncode == 0, f"{script}: {result.stdout}{result.stderr}"
        return result.stdout

    def report(self, keyword=""):
        """Return the names of the failed checks, the findings, and the command to run next."""
        if keyword:
            self.verify("-k", keyword, expect=None)
            findings = json.loads((self.folder / "verify.json").read_text())["findings"]
            commands = [row["repair"]["command"] for row in findings if row["repair"]]
            return {row["check"] for row in findings}, findings, commands and commands[0]
        status = json.loads(self.run("status", "--json", expect=None).stdout)
        failed = {check["name"] for check in status["checks"] if check["findings"]}
        assert status["healthy"] == (not status["findings"]), status
        return failed, status["findings"], shlex.split(status["repair"] or "")

    def execute(self, command):
        if command[0] != "provision":
            subprocess.run(command, check=True)
        else:
            words = command[3:] if command[1:3] == ["--cluster", self.cluster] else command[1:]
            self(shlex.join(words + ["--yes"] * (words[0] == "recover")), expect=None)

    def run_last_line(self):
        # A task that keeps failing counts as running for a moment after each start.
        status = eventually(
            lambda: json.loads(self.run("status", "--json", expect=None).stdout),
            "status reports the fault",
            accept=lambda status: not status["healthy"],
            timeout=30,
            interval=1,
        )
        self.execute(shlex.split(status["next"]))

    def choose(self, purpose):
        """Run the choice of `status` that has these words in its purpose."""
        choices = [choice for row in self.report()[1] for choice in row["choices"]]
        self.execute(next(choice["command"] for choice in choices if purpose in choice["purpose"]))

    def go_through(self, case):
        def act(action):
            self.sh(case.node, action) if isinstance(action, str) else action(self)

        def is_reported(report):
            failed, findings, command = report
            is_named = case.triggers <= failed and case.says in json.dumps(findings)
            is_first = bool(findings) and case.first in "{subject} {problem}: {reason}".format(
                **findings[0]
            )
            # A cause that restarts Docker disturbs the other nodes for some seconds.
            blames_others = not case.verify and self.blames_others(case, findings)
            return is_named and is_first and not blames_others and not (case.decision and command)

        act(case.cause)
        try:
            report = eventually(
                lambda: self.report(case.verify),
                case.checks,
                accept=is_reported,
                timeout=120,
                interval=2,
            )
            assert all(row["repair"] or row["choices"] for row in report[1])
        finally:
            if case.decision:
                act(case.decision)
        self.follow_hints(case.verify, None if case.decision else report)
        self.assert_data()

    def blames_others(self, case, findings):
        at_fault = set(map(self.node, case.blamed or [case.node]))
        innocent = set(self.nodes) - at_fault
        if len(self.nodes) > 2 and len(at_fault) == 1:  # The others have a majority.
            innocent.add("the cluster")
            assert "recover" not in json.dumps(findings)
        return any(row["subject"] in innocent for row in findings)

    def follow_hints(self, keyword="", report=None):
        for round_number in range(ROUNDS + 1):
            began = time.monotonic()
            _, findings, command = report or self.report(keyword)
            # Tasks and gossip need a moment after a repair.
            while findings and time.monotonic() - began < (10 * round_number if command else 120):
                time.sleep(3)
                _, findings, command = self.report(keyword)
            if not findings:
                return
            assert command and round_number < ROUNDS, json.dumps(findings)
            print(*(f"{f['subject']} {f['problem']}: {f['reason']}" for f in findings), sep="\n")
            self.execute(command)
            report = None

    def assert_data(self):
        assert self("consul kv get kept") == "yes\n"
        read = "docker exec $(docker ps -qf name=keeper) /busybox cat /data/file || true"
        eventually(lambda: self.sh(1, read) == "kept\n", "the service has its file", interval=2)


@contextmanager
def patient(folder, nodes):
    """Create a cluster with a key, a service with data, and a task that has finished its work."""
    cluster = Patient(folder, f"h{uuid.uuid4().hex[:6]}")
    try:
        cluster(f"up --nodes {nodes} --cpus 1 --memory 1024 --driver docker")
        cluster("bootstrap")
        cluster("consul kv put kept yes")
        options = f"{scripts.ON_FAILURE} --mount src=kept,dst=/data"
        cluster.sh(
            1,
            f"""
            {scripts.IMAGE}
            docker run --rm -v kept:/data 127.0.0.1:9/box /busybox sh -c 'echo kept >/data/file'
            {scripts.service("keeper", scripts.SERVE, options)}
            {scripts.service("finished", "true", scripts.ON_FAILURE)}
        """,
        )
        cluster.wait_until_healthy()
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)
