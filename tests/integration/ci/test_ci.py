"""Run the shell commands of ci/ and docs/recipes.md, with provision installed by `uv tool install`.

The tests share one cluster of one node and depend on their order.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

import docker
import pytest
import yaml

from tests.software import SOFTWARE
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]

ROOT = Path(__file__).parents[3]
BUSYBOX = "127.0.0.1:1/busybox:1"
READ_SECRET = "provision deploy exec shop_app busybox cat /run/secrets/db_password"
DECLARATION = """
nodes: 1
cpus: 1
memory: 1024
docker: {log_max_size: 7m}
consul: {datacenter: lab}
networks: [{name: first, subnet: 10.10.1.0/24}]
"""
PLAYBOOK = """
- hosts: all
  tasks:
    - copy: {content: "{{ release }}", dest: /etc/release-of-the-application}
"""


@dataclass(frozen=True)
class Job:
    """A CI job in a repository with a playbook.

    Parameters:
        source: provision's own repository.
        programs: the folder that contains the installed command.
    """

    folder: Path
    source: Path
    programs: Path
    cluster: str

    def run(self, command: str, variables: Mapping[str, str], *, expect: int = 0) -> str:
        """Run a shell command with the variables that the CI system sets; return its output."""
        path = os.pathsep.join([str(self.programs), os.environ["PATH"]])
        result = subprocess.run(
            ["sh", "-ec", command],
            cwd=self.folder,
            env={**os.environ, "PATH": path, "PROVISION_CLUSTER": self.cluster, **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        output = f"{result.stdout[-6000:]}\n{result.stderr[-3000:]}"
        assert result.returncode == expect, f"{command}: exit code {result.returncode}\n{output}"
        return result.stdout


@pytest.fixture(scope="module")
def job(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Job]:
    folder = tmp_path_factory.mktemp("ci")
    uv = [sys.executable, "-m", "uv", "--system-certs"]
    build = [*uv, "build", "--quiet", "--sdist", "--out-dir", str(folder), str(ROOT)]
    subprocess.run(build, check=True)
    (archive,) = folder.glob("*.tar.gz")
    tools = {"UV_TOOL_DIR": str(folder / "tools"), "UV_TOOL_BIN_DIR": str(folder / "bin")}
    install = [*uv, "tool", "install", "--quiet", "--python", sys.executable, str(archive)]
    subprocess.run(install, env={**os.environ, **tools}, check=True)
    subprocess.run(["tar", "--no-same-owner", "-xf", archive], cwd=folder, check=True)
    source = folder / archive.name.removesuffix(".tar.gz")
    git = ["git", "-C", str(source), "-c", "user.name=test", "-c", "user.email=test@example.com"]
    subprocess.run([*git, "init", "--quiet"], check=True)
    subprocess.run([*git, "add", "ci"], check=True)
    subprocess.run([*git, "commit", "--quiet", "--message", "test"], check=True)
    subprocess.run([*git, "tag", "v1"], check=True)
    project = folder / "project"
    project.mkdir()
    cluster = f"t{uuid.uuid4().hex[:6]}"
    (project / "provision.yaml").write_text(
        f"name: {cluster}{DECLARATION}variables: {json.dumps(SOFTWARE)}\n"
    )
    (project / "site.yml").write_text(PLAYBOOK)
    try:
        yield Job(project, source, folder / "bin", cluster)
    finally:
        down = [str(folder / "bin" / "provision"), "--cluster", cluster, "down", "--yes"]
        # After Ctrl-C, pytest captures nothing, and there may be no cluster to remove.
        subprocess.run(down, cwd=project, capture_output=True)


def test_github_action_tests_a_playbook_on_a_new_cluster(job: Job) -> None:
    action = yaml.safe_load((job.source / "ci" / "action.yml").read_text())
    (test,) = (step["run"] for step in action["runs"]["steps"] if step.get("id") == "job")
    inputs = {"COMMAND": "test", "PLAY": "site.yml -e release=1"}
    job.run(test, {"GITHUB_ACTION_PATH": str(job.source / "ci"), **inputs})
    for report in ("play.xml", "verify.xml"):
        suites = list(ET.parse(job.folder / "reports" / report).getroot().iter("testsuite"))
        assert sum(int(suite.get("tests", "0")) for suite in suites) > 1
        assert all(suite.get("failures") == "0" for suite in suites)
    pages = {page.stem for page in (job.folder / "reports").glob("*.html")}
    assert pages == {"test"}


def test_job_fails_for_a_playbook_that_is_not_idempotent_and_for_a_failing_test(job: Job) -> None:
    test = f"{job.source}/ci/provision.sh test -e program=true again.yml"
    (job.folder / "again.yml").write_text("- {hosts: all, tasks: [command: '{{ program }}']}\n")
    job.run(f"{test} 2>errors", {"PROVISION_TEST": "--plain"}, expect=3)
    assert "is not idempotent" in (job.folder / "errors").read_text()
    (problem,) = json.loads((job.folder / "reports" / "code-quality.json").read_text())
    assert problem["location"] == {"path": "again.yml", "lines": {"begin": 1}}
    (job.folder / "tests").mkdir()
    (job.folder / "tests" / "test_own.py").write_text("def test_own(host):\n    assert False\n")
    job.run(test, {"PROVISION_TEST": "--plain --no-idempotence"}, expect=2)
    assert "test_own" in (job.folder / "reports" / "verify.xml").read_text()
    # The installed package's entry point provides the option.
    (python,) = job.programs.parent.glob("tools/*/bin/python")
    job.run(f"{python} -m pytest --provision-cluster {job.cluster} | grep '1 failed'", {})
    job.run(f"{python} -m pytest -p no:pytest11.testinfra | grep \"fixture 'host' not found\"", {})
    shutil.rmtree(job.folder / "tests")


def test_gitlab_job_fails_only_if_the_cluster_has_drifted(job: Job) -> None:
    jobs = yaml.safe_load((job.source / "ci" / "gitlab.yml").read_text())
    commands = "\n".join([*jobs[".provision"]["before_script"], *jobs["provision-drift"]["script"]])
    variables = {"PROVISION_REPOSITORY": job.source.as_uri()}
    job.run(
        commands,
        {**variables, "PROVISION_VERSION": "v1", "PROVISION_PLAY": "site.yml -e release=1"},
    )
    shutil.rmtree(job.folder / "provision-source")
    job.run(commands, {**variables, "PROVISION_PLAY": "site.yml -e release=2"}, expect=3)


def test_one_run_applies_an_edit_of_the_project_file(job: Job) -> None:
    file = job.folder / "provision.yaml"
    file.write_text(file.read_text().replace("log_max_size: 7m", "log_max_file: 9"))
    job.run("provision up && cd .. && provision up && provision plan --exit-on-change", {})
    job.run("provision ssh 1 cat /etc/docker/daemon.json > daemon.json", {})
    options = json.loads((job.folder / "daemon.json").read_text())["log-opts"]
    assert options == {"max-size": "10m", "max-file": "9"}
    file.write_text(file.read_text().replace("networks: [", "networks: [{name: second}, "))
    job.run("provision plan --exit-on-change", {}, expect=3)
    job.run("provision bootstrap && provision plan --exit-on-change", {})


def recipe(title: str) -> list[str]:
    """Return the blocks of code in a section of the recipes, with an image that the node has."""
    page = (ROOT / "docs" / "recipes.md").read_text(encoding="utf-8")
    section = page.split(f"\n## {title}\n")[1].partition("\n## ")[0]
    return re.findall(r"(?s)```\w+\n(.*?)```", re.sub(r"image: \S+", f"image: {BUSYBOX}", section))


@pytest.fixture(scope="module")
def busybox(job: Job) -> None:
    pack = f"provision image pack {BUSYBOX} --deb busybox-static --link /bin/sh:/bin/busybox"
    job.run(f"{pack} -o busybox.tar && provision image push busybox.tar", {})


@pytest.fixture
def password_store(job: Job) -> Iterator[dict[str, str]]:
    """Create an empty store of `pass`, and return the variables that select it."""
    # The path of gpg-agent's socket has to be short.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        variables = {"GNUPGHOME": folder, "PASSWORD_STORE_DIR": f"{folder}/store"}
        try:
            key = "gpg --batch --passphrase '' --quick-generate-key shop future-default"
            job.run(f"{key} && pass init shop", variables)
            yield variables
        finally:
            job.run("gpgconf --kill all", variables)


@pytest.mark.usefixtures("busybox")
def test_the_periodic_job_of_the_recipes_repeats_and_is_healthy_between_runs(job: Job) -> None:
    compose, commands = recipe("Run a periodic job")
    deploy, logs = commands.splitlines()
    file = job.folder / "compose.yaml"
    file.write_text(compose)
    assert job.run(commands, {}).count("report written") == 1
    assert "jobs_report" in job.run("provision status", {})

    file.write_text(compose.replace("1h", "11s").replace("written", "repeated"))
    job.run(deploy, {})
    eventually(lambda: job.run(logs, {}).count("report repeated") > 1, "the job has run again")

    file.write_text(compose.replace("echo report written", "exit 1"))
    job.run(f"{deploy} --timeout 20", {}, expect=2)
    assert re.search("FAIL .*jobs_report", job.run("provision status", {}, expect=2))
    job.run("provision deploy rm --yes jobs", {})


@pytest.mark.usefixtures("busybox")
def test_the_recipes_take_passwords_from_pass(
    job: Job, password_store: dict[str, str], tmp_path: Path
) -> None:
    compose, deploy, backup = recipe("Take secrets from a password manager")
    (job.folder / "compose.yaml").write_text(compose)
    for _ in ("the first password", "a changed one"):
        job.run("pass generate --force --no-symbols shop/db", password_store)
        password = job.run("pass show shop/db", password_store).strip()
        output = job.run(
            f"exec 2>&1\n{deploy}provision docker service inspect shop_app", password_store
        )
        assert password not in output
        assert job.run(READ_SECRET, {}) == password

    job.run("pass rm --force shop/db", password_store)
    assert "empty" in job.run(f"exec 2>&1\n{deploy}", password_store, expect=4)
    assert job.run(READ_SECRET, {}) == password

    variables = {**password_store, "RESTIC_REPOSITORY": str(tmp_path / "backups")}
    job.run(f"pass generate shop/backups\n{backup}", variables)
    assert json.loads(job.run("pass show shop/backups | restic snapshots --json -q", variables))
    job.run("provision deploy rm --yes shop", {})


@pytest.mark.usefixtures("busybox")
def test_the_workflow_of_the_recipes_deploys_from_a_new_workspace(job: Job, tmp_path: Path) -> None:
    grant, workflow = recipe("Deploy from CI")
    secrets = {"PROVISION_PASSPHRASE": uuid.uuid4().hex, "DB_PASSWORD": uuid.uuid4().hex}
    job.run(grant, secrets)
    runner = replace(job, folder=tmp_path / "checkout")
    runner.folder.mkdir()
    for name in ("ci.cluster", "provision.yaml"):
        shutil.copy(job.folder / name, runner.folder)
    (runner.folder / "compose.yaml").write_text(recipe("Take secrets from a password manager")[0])

    workflow = re.sub(r"\$\{\{ secrets\.(\w+) }}", lambda match: repr(secrets[match[1]]), workflow)
    step = yaml.safe_load(workflow)["jobs"]["deploy"]["steps"][-1]
    variables = {**step["env"], "XDG_STATE_HOME": str(tmp_path / "state")}
    runner.run(f"unset PROVISION_CLUSTER\n{step['run']}", variables)
    assert job.run(READ_SECRET, {}) == secrets["DB_PASSWORD"]
    job.run("provision deploy rm --yes shop", {})


def test_jenkins_job_reports_the_line_that_failed_and_removes_the_cluster(job: Job) -> None:
    text = (job.source / "ci" / "Jenkinsfile").read_text()
    test, cleanup, _ = re.findall(r"\bsh '(.+?)'", text)
    job.run(test, {"PROVISION_PLAY": "site.yml"}, expect=2)
    (problem,) = json.loads((job.folder / "reports" / "code-quality.json").read_text())
    assert problem["location"] == {"path": "site.yml", "lines": {"begin": 4}}
    assert "'release' is undefined" in problem["description"]
    job.run(cleanup, {})
    labels: dict[str, Any] = {"label": f"provision.cluster={job.cluster}"}
    assert not docker.from_env().containers.list(all=True, filters=labels)
