"""After any history of deployments on a real node, a good version deploys and a rollback works."""

import json
import os
import subprocess
import sys
import uuid

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from tests.integration.cluster.existing.servers import created_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(2400)]

IMAGE = "127.0.0.1:1/release:1"
JOBS = {
    "once": {"restart": "no"},
    "implied": {},
    "retried": {"restart": "on-failure:1"},
    "job": {"deploy": {"mode": "replicated-job", "endpoint_mode": "dnsrr"}},
}
SHAPES = st.fixed_dictionaries(
    {
        "job": st.sampled_from(list(JOBS)),
        "order": st.sampled_from(["stop-first", "start-first"]),
        "action": st.sampled_from(["pause", "rollback"]),
        "port": st.sampled_from([0, 8101, 8102]),
    }
)
FAULTS = ("crash", "image", "migration")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with created_cluster(
        tmp_path_factory.mktemp("workspace"), "--nodes", "1", "--no-consul"
    ) as lab:
        lab.run(
            "image",
            "pack",
            IMAGE,
            "--deb",
            "busybox-static",
            "--link",
            "/bin/sh:/bin/busybox",
            "-o",
            "i.tar",
        )
        lab.run("image", "push", "i.tar")
        yield lab


class App:
    """A web service with a migration, whose version is in a variable, a secret and a folder."""

    def __init__(self, lab):
        self.lab, self.name, self.version = lab, f"s{uuid.uuid4().hex[:6]}", 0

    def write(self, fault="", job="once", order="stop-first", action="pause", port=0):
        self.version += 1
        (site := self.lab.folder / "site").mkdir(exist_ok=True)
        (site / "page").write_text(f"{self.version} ")
        (site / "empty").touch()

        def service(script, is_broken):
            return {
                "image": IMAGE,
                "command": ["sh", "-c", "echo it broke; exit 1" if is_broken else script],
                "environment": {"V": self.version},
                "stop_signal": "SIGKILL",
                "deploy": {"endpoint_mode": "dnsrr"},
            }

        web = service("exec busybox httpd -f -h /site", fault == "crash") | {
            "image": IMAGE + "-missing" * (fault == "image"),
            "volumes": ["./site:/site:ro"],
            "secrets": ["key"],
            "ports": [{"target": 80, "published": port, "mode": "host"}] * bool(port),
            "depends_on": {job: {"condition": "service_completed_successfully"}},
        }
        web["deploy"] |= {
            "replicas": 1 if port else 2,
            "update_config": {"order": order, "failure_action": action},
        }
        services = {job: service("true", fault == "migration") | JOBS[job], "web": web}
        file = {"services": services, "secrets": {"key": {"content": f"{self.version} "}}}
        (self.lab.folder / "compose.yaml").write_text(json.dumps(file))

    def run(self, verb, *options, expect=0):
        result = self.lab.run("deploy", verb, self.name, *options, expect=expect)
        print(verb, self.version, result.stdout, result.stderr)
        return result.stdout + result.stderr

    def start(self, until):
        """Start a deployment, and return its process once it has printed a text or ended."""
        process = subprocess.Popen(
            [
                sys.executable,
                "-m",
                "provision",
                "--cluster",
                self.lab.cluster,
                "deploy",
                "stack",
                self.name,
            ],
            cwd=self.lab.folder,
            env=os.environ | {"PROVISION_DIR": str(self.lab.folder / ".provision")},
            stdout=subprocess.PIPE,
            text=True,
        )
        any(until in line for line in process.stdout)
        return process

    def assert_serves(self, version):
        read = "busybox cat /site/empty /site/page /run/secrets/key; echo $V"
        script = f"docker ps -qf name={self.name}_web | xargs -I C docker exec C sh -c '{read}'"
        assert set(self.lab.on(1, script).splitlines()) == {f"{version} {version} {version}"}


@pytest.fixture
def app(lab):
    app = App(lab)
    app.write()
    yield app
    app.run("rm", "--yes")
    assert app.name not in lab.on(1, "docker config ls --format {{.Labels}}; docker secret ls")


def test_a_rollback_after_two_failures_returns_to_what_worked(app):
    app.run("stack", "--detach")  # It records no release, like earlier versions of provision.
    app.lab.on(1, f"until docker service ls | grep '{app.name}_web.* 2/2'; do sleep 1; done")
    app.write("migration")
    assert "| it broke" in app.run("stack", expect=2)
    assert "Retried service" in app.run("stack", "--check")
    app.assert_serves(1)
    for _ in range(2):
        app.write("crash")
        assert "returns to release 1" in app.run("stack", expect=2)
    assert "does not run again" in app.run("rollback")
    app.assert_serves(1)
    assert "no release before release 1" in app.run("rollback", expect=2)
    assert (
        "Read-only"
        in app.lab.run("deploy", "exec", "web", "busybox", "mkdir", "/site/x", expect=1).stderr
    )


def test_the_oldest_release_leaves_with_its_secret(app):
    for version in range(6):
        web = {"image": IMAGE, "secrets": ["key"], "deploy": {"replicas": 0}}
        file = {"services": {"web": web}, "secrets": {"key": {"content": f"v{version}"}}}
        (app.lab.folder / "compose.yaml").write_text(json.dumps(file))
        assert ("Removed secret" in app.run("stack")) == (version == 5)
    assert [row["release"] for row in json.loads(app.run("releases", "--json"))] == [2, 3, 4, 5, 6]
    app.run("stack", "--exit-on-change")


def test_an_ordinary_file_runs_and_a_rollback_outlasts_the_next_deployment(app):
    web = {
        "build": ".",
        "image": f"127.0.0.1:1/{app.name}",
        "ports": ["8103:80"],
        "container_name": "front",
        "stop_signal": "SIGKILL",
    }
    client = {
        "image": IMAGE,
        "command": "busybox wget -O- front/etc/hostname",
        "restart": "no",
        "depends_on": {"web": {"condition": "service_healthy"}},
    }
    (app.lab.folder / "compose.yaml").write_text(
        json.dumps({"services": {"web": web, "client": client}})
    )
    for command, code in (("busybox httpd -f", 0), ("exit 1", 2)):
        (app.lab.folder / "Dockerfile").write_text(f"FROM {IMAGE}\nCMD {command}")
        app.run("stack", "--build-on-manager", expect=code)
    app.run("rollback")
    assert "removed 1 image" in app.run("prune")
    app.run("stack", "--exit-on-change")


def test_a_second_deployment_is_refused_while_the_first_one_runs(app):
    file = app.lab.folder / "compose.yaml"
    file.write_text(file.read_text().replace('"true"', '"busybox sleep 20"'))
    with app.start("Created service") as first:
        app.write()
        assert "is changing stack" in app.run("stack", expect=2)
        first.communicate()
    assert first.returncode == 0
    app.assert_serves(1)


def test_all_missing_mounts_are_named_before_anything_is_created(app):
    (app.lab.folder / "data").mkdir()
    file = app.lab.folder / "compose.yaml"
    mounts = '"./data:/a", "./none:/b:ro", "./app.conf:/e", "/srv/none:/c", "/etc/hostname:/d:ro"'
    file.write_text(file.read_text().replace('"./site:/site:ro"', mounts))
    output = app.run("stack", expect=4)
    assert output.count("which no node has") == 3
    assert "Created" not in output


def test_a_good_version_deploys_after_any_history(lab):
    class Deployments(RuleBasedStateMachine):
        def __init__(self):
            super().__init__()
            self.app, self.good, self.is_settled = App(lab), [], False

        @initialize(shape=SHAPES)
        def begin(self, shape):
            self.deploy_good(shape)

        # Hypothesis leaves out some rules in each run, and there are only few runs.
        @rule(
            actions=st.permutations(["good", "bad", "kill", "roll back"]),
            shape=SHAPES,
            fault=st.sampled_from(FAULTS),
            moment=st.sampled_from(["_web:", "ed service", "Created"]),
            kills_bad=st.booleans(),
        )
        def act(self, actions, shape, fault, moment, kills_bad):
            for action in actions:
                {
                    "good": lambda: self.deploy_good(shape),
                    "bad": lambda: self.deploy_bad(shape, fault),
                    "kill": lambda: self.kill(shape, fault * kills_bad, moment),
                    "roll back": self.roll_back,
                }[action]()

        def deploy_good(self, shape):
            self.app.write(**shape)
            self.app.run("stack", "--timeout=120")
            self.app.assert_serves(self.app.version)
            assert "nothing to change" in self.app.run("stack", "--exit-on-change")
            self.good, self.is_settled = [*self.good, self.app.version], True

        def deploy_bad(self, shape, fault):
            self.app.write(fault, **shape)
            assert "did not converge" not in self.app.run("stack", "--timeout=120", expect=2)
            if fault == "migration" and self.is_settled:
                self.app.assert_serves(self.good[-1])
            self.is_settled = False

        def kill(self, shape, fault, moment):
            self.app.write(fault, **shape)
            with self.app.start(moment) as process:
                process.kill()
            print("killed", shape, fault, moment)
            self.is_settled = False

        def roll_back(self):
            is_refused = self.is_settled and len(self.good) == 1
            self.app.run("rollback", "--timeout=120", expect=2 if is_refused else 0)
            if self.is_settled and not is_refused:
                self.good.pop()
            self.app.assert_serves(self.good[-1])
            self.is_settled = True

        def teardown(self):
            try:
                if self.good:
                    self.deploy_good({})
            finally:
                self.app.run("rm", "--yes")

    examples = 3 * int(os.environ.get("DIFFERENTIAL_SCALE", "1"))
    run_state_machine_as_test(
        Deployments,
        settings=settings(
            max_examples=examples,
            stateful_step_count=3,
            deadline=None,
            phases=[Phase.generate],
            suppress_health_check=list(HealthCheck),
        ),
    )
