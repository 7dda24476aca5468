"""Follow the README and the tutorial as a new user does: from a wheel, outside the checkout.

Each indented line of these pages is a command. The tests depend on their order.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests import software
from tests.interruption import RUN

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1800),
]

ROOT = Path(__file__).parents[3]
README = (ROOT / "README.md").read_text(encoding="utf-8")
TUTORIAL = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")
PLAYBOOKS = (ROOT / "docs" / "playbooks.md").read_text(encoding="utf-8")
STEPS = dict(enumerate(re.split(r"(?m)^## \d+\. ", TUTORIAL)))
UV = [sys.executable, "-m", "uv", "--system-certs"]

# The pages call these clusters `swarm` and `lab`, but the Engine may have clusters of those names.
FIRST_CLUSTER = f"{RUN}-first"
PROJECT = f"{RUN}-lab"


def commands(text):
    prose = re.sub(r"(?ms)^```.*?^```", "", text)
    return re.findall(r"(?m)^    (\S.*)", prose)


def code_block(text, language):
    (block,) = re.findall(rf"(?ms)^```{language}\n(.*?)^```", text)
    return block


class Terminal:
    """A shell that keeps its folder between commands, and has nothing of the checkout in PATH."""

    def __init__(self, home, wheel):
        self.home = home
        self.wheel = wheel
        self.folder = home / "empty"
        self.folder.mkdir()
        path = [folder for folder in os.get_exec_path() if not Path(folder).is_relative_to(ROOT)]
        self.variables = os.environ | {
            "PATH": os.pathsep.join([str(home / "bin"), *path]),
            "UV_TOOL_DIR": str(home / "tools"),
            "UV_TOOL_BIN_DIR": str(home / "bin"),
            "UV_PYTHON": sys.executable,
            "PROVISION_CLUSTER": FIRST_CLUSTER,
            "GIT_AUTHOR_NAME": "test",
            "GIT_AUTHOR_EMAIL": "test@example.com",
            "GIT_COMMITTER_NAME": "test",
            "GIT_COMMITTER_EMAIL": "test@example.com",
        }
        self.variables.pop("PYTHONPATH", None)
        self.variables.pop("VIRTUAL_ENV", None)

    def follow(self, text):
        """Run the commands of a part of a page, and return their output."""
        return "".join(self.run(command) for command in commands(text))

    def run(self, line):
        """Run one line, which has to succeed unless its comment promises another exit code."""
        promise = re.search(r"# exits with (\d)", line)
        expected_code = int(promise[1]) if promise else 0
        command = self.adapted(line.partition("  # ")[0].strip())
        last_folder = self.home / "last-folder"
        process = subprocess.run(
            ["bash", "-c", f'{command} && pwd > "$0"', last_folder],
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        print(f"$ {command}\n{process.stdout}")
        assert process.returncode == expected_code, line
        if process.returncode == 0:
            self.folder = Path(last_folder.read_text().strip())
        return process.stdout

    def adapted(self, command):
        """Return the command with this test's wheel, names and software."""
        if command.startswith("uv "):
            arguments = command.removeprefix("uv ").replace("'.[", f"'{self.wheel}[")
            return f"{shlex.join(UV)} {arguments}"
        if command == "provision down":
            return "provision down --yes"  # There is no terminal to answer in.
        if command.startswith("provision up --nodes 3"):
            return f"{command} {shlex.join(software.OPTIONS)}"
        command = command.replace("swarm-node-", f"{FIRST_CLUSTER}-node-")
        return command.replace("~/lab", str(self.home / PROJECT))

    def remove_clusters(self, workspace):
        for cluster in workspace.glob("clusters/*"):
            down = [self.home / "bin" / "provision", "--cluster", cluster.name, "down", "--yes"]
            variables = self.variables | {"PROVISION_DIR": str(workspace)}
            subprocess.run(down, cwd=self.home, env=variables, capture_output=True)


@pytest.fixture(scope="module")
def terminal(tmp_path_factory):
    home = tmp_path_factory.mktemp("home")
    subprocess.run([*UV, "build", "--quiet", "--wheel", "--out-dir", home, ROOT], check=True)
    (wheel,) = home.glob("*.whl")
    terminal = Terminal(home, wheel)
    # The path has the run's name, so that its nodes are removed after Ctrl-C too.
    state = Path(os.environ["XDG_STATE_HOME"], "tutorial")
    terminal.variables["XDG_STATE_HOME"] = str(state)
    terminal.variables["UV_CACHE_DIR"] = subprocess.getoutput(shlex.join([*UV, "cache", "dir"]))
    terminal.variables["XDG_CACHE_HOME"] = str(state / "cache")
    try:
        yield terminal
    finally:
        terminal.remove_clusters(state / "provision")
        terminal.remove_clusters(state / "cache" / "provision" / "since")


def test_the_readme_installs_provision_and_creates_a_cluster(terminal):
    for command in commands(README.partition("\n## ")[0]):
        if not command.startswith("make "):  # The README says that these run in the clone.
            terminal.run(command)
    assert f"folder: {terminal.home}" in terminal.run("provision doc provision.cluster")


def test_the_readme_plays_and_rehearses_a_playbook(terminal):
    rehearse, play = commands(README.partition("\n## ")[2])
    empty_folder = terminal.folder
    terminal.run("mkdir ../shop && cd ../shop")
    playbook = terminal.folder / "site.yml"
    playbook.write_text(
        "- hosts: all\n  become: true\n  tasks:\n"
        "    - copy: {content: workers = 2, dest: /etc/shop.conf, mode: '0644'}\n"
    )
    inventory = terminal.folder / "production"
    inventory.write_text("web1 ansible_host=198.51.100.11 ansible_user=deploy\n")
    terminal.run("git init -b main && git add . && git commit -m first")
    playbook.write_text(playbook.read_text().replace("workers = 2", "workers = 8"))
    assert "+ workers = 8" in terminal.run(rehearse)

    # A node of the first cluster is the server.
    workspace = Path(terminal.variables["XDG_STATE_HOME"], "provision")
    config = workspace / "clusters" / FIRST_CLUSTER / "ssh_config"
    inventory.write_text(f"{FIRST_CLUSTER}-node-1 ansible_ssh_common_args='-F {config}'\n")
    assert "changed=1" in terminal.run(f"env -u PROVISION_CLUSTER {play}")
    terminal.run("provision down --cluster $PROVISION_CLUSTER --yes")
    terminal.folder = empty_folder


@pytest.mark.parametrize("step", [1, 2, 3, 4, 5])
def test_the_first_cluster_of_the_tutorial(terminal, step):
    terminal.follow(STEPS[step])


def test_the_tutorial_creates_a_project(terminal):
    del terminal.variables["PROVISION_CLUSTER"]
    for command in commands(STEPS[6]):
        terminal.run(command)
        if command.startswith("provision init"):
            with (terminal.folder / "provision.yaml").open("a") as file:
                file.write(f"variables: {json.dumps(software.SOFTWARE)}\n")
    hosts = (terminal.folder / "inventory" / "hosts.ini").read_text()
    assert set(code_block(STEPS[6], "ini").splitlines()) <= set(hosts.splitlines())


def test_the_playbook_of_the_tutorial_is_idempotent(terminal):
    with (terminal.folder / "site.yml").open("a") as file:
        file.write(code_block(STEPS[7], "yaml"))
    terminal.follow(STEPS[7])
    assert terminal.run("provision play site.yml").count("changed=0") == 3


def test_the_test_of_the_tutorial_passes(terminal):
    (terminal.folder / "tests").mkdir()
    (terminal.folder / "tests" / "test_databases.py").write_text(code_block(STEPS[8], "python"))
    assert "your tests among them: 1 passed" in terminal.follow(STEPS[8])


def test_the_tutorial_tests_its_project_and_writes_a_job(terminal):
    terminal.follow(STEPS[9])
    assert list(terminal.folder.glob(".github/workflows/*.yml"))


def test_the_rehearsal_of_the_tutorial_reports_the_edit(terminal):
    ignore, commit, rehearse = commands(STEPS[10])
    terminal.run(ignore)
    terminal.run(commit)
    assert not re.search(r"reports/|__pycache__/", terminal.run("git ls-files"))
    for file in (terminal.folder / "site.yml", terminal.folder / "tests" / "test_databases.py"):
        file.write_text(file.read_text().replace("700", "750"))
    (promise,) = re.findall(r"`(~ /srv/.*?)`", STEPS[10])
    assert promise in terminal.run(rehearse)


def test_the_guide_to_playbooks_puts_ansible_galaxy_on_the_path(terminal):
    (install,) = [command for command in commands(PLAYBOOKS) if command.startswith("uv ")]
    terminal.run(install)
    assert str(terminal.home) in terminal.run("ansible-galaxy --version")
