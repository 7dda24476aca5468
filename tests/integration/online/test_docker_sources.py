"""Run the role docker on servers whose repository fails, or is configured already.

The tests share two nodes, and the first one gets Docker halfway through, the second at the end.
"""

import base64
import json
import shlex
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from provision.resources import resource
from tests.integration.command_line import provision
from tests.integration.conftest import RealNode, new_lab
from tests.integration.http_proxy import default_address
from tests.integration.online.docker_packages import docker_packages
from tests.integration.online.sites import download_sites

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]

SOURCES = "/etc/apt/sources.list.d"
USERS_KEY = "/etc/apt/keyrings/docker.asc"
NO_ANSWER = 0
LOGIN = b"alice:se+cret"
EARLIER_ENTRY = """Types: deb
URIs: {url}/debian
Suites: bookworm
Components: stable
Signed-By: /usr/share/keyrings/docker.asc
"""
SCRIPT_ENTRY = f"deb [arch=amd64 signed-by={USERS_KEY}] {{url}}/debian bookworm stable\n"
DOCUMENTED_ENTRY = EARLIER_ENTRY.replace("/usr/share/keyrings/docker.asc", USERS_KEY)


@dataclass
class Servers:
    """Two nodes without Docker, and a repository.

    Parameters:
        faults: the statuses of the repository's next answers to HEAD requests.
        requests: the paths that the repository was asked for.
    """

    folder: Path
    nodes: list[RealNode]
    url: str
    faults: list[int] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)

    def on(self, command: str, node: int = 0) -> str:
        target = self.nodes[node]
        ssh = ["ssh", "-F", str(target.ssh_config), target.name, command]
        result = subprocess.run(ssh, capture_output=True, text=True, timeout=120)
        assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
        return result.stdout

    def write(self, path: str, text: str) -> None:
        self.on(f"printf %s {shlex.quote(text.format(url=self.url))} > {path}")

    def entries(self, node: int = 0) -> list[str]:
        """Return the names of apt's files that mention the repository."""
        output = self.on(f"cd {SOURCES} && grep -rl /linux/debian . || true", node)
        return sorted(line.removeprefix("./") for line in output.split())

    def play(
        self, *options: str, nodes: tuple[int, ...] = (0,), expect: int = 0, **values: Any
    ) -> str:
        """Run the role, and return its output as one line."""
        hosts = {
            node.name: {
                "ansible_host": node.address,
                "ansible_user": node.user,
                "ansible_ssh_private_key_file": str(node.key_file),
                "ansible_ssh_common_args": f"-o UserKnownHostsFile={node.known_hosts}",
            }
            for node in (self.nodes[number] for number in nodes)
        }
        (self.folder / "hosts.yml").write_text(json.dumps({"all": {"hosts": hosts}}))
        role = str(resource("playbooks", "roles", "docker"))
        play = {"hosts": "all", "gather_subset": ["min"], "roles": [role]}
        (self.folder / "site.yml").write_text(json.dumps([play]))
        variables = {"docker_repository_url": self.url, "docker_start": False, **values}
        arguments = ("-i", "hosts.yml", "site.yml", "-e", json.dumps(variables), *options)
        result = provision("play", *arguments, folder=self.folder, expect=expect)
        return " ".join((result.stdout + result.stderr).split())


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    site = str(download_sites())
    faults: list[int] = []
    requests: list[str] = []

    class Handler(SimpleHTTPRequestHandler):
        def __init__(self, *arguments: Any) -> None:
            super().__init__(*arguments, directory=site)

        def translate_path(self, path: str) -> str:
            """Serve /key-only like a repository that has no packages for the node's release."""
            if self.headers["Authorization"] == f"Basic {base64.b64encode(LOGIN).decode()}":
                path = path.replace("/private/", "/linux/")
            return super().translate_path(path.replace("/key-only/debian/gpg", "/linux/debian/gpg"))

        def send_head(self) -> Any:
            requests.append(self.path)
            if self.path.startswith("/private/") and not self.headers["Authorization"]:
                self.send_response(401)
                self.send_header("WWW-Authenticate", 'Basic realm="mirror"')
                self.send_header("Content-Length", "0")
                self.end_headers()
                return None
            return super().send_head()

        def do_HEAD(self) -> None:
            if not faults:
                super().do_HEAD()
            elif status := faults.pop(0):
                self.send_error(status)

    lab = new_lab(tmp_path_factory.mktemp("lab"))
    with ThreadingHTTPServer((default_address(), 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://{default_address()}:{server.server_port}/linux"
        try:
            yield Servers(tmp_path_factory.mktemp("project"), lab.grow(2), url, faults, requests)
        finally:
            server.shutdown()
            lab.destroy()


def offered_version() -> str:
    return docker_packages()[-1].name.split("_")[1].partition("-")[0]


def test_a_wrong_url_fails_before_anything_changes(servers: Servers) -> None:
    output = servers.play(expect=2, docker_repository_url=f"{servers.url}/typo")
    assert "/typo/debian/gpg answers with HTTP status 404" in output
    assert "changed=0" in output


def test_a_requested_version_prevents_the_fallback(servers: Servers) -> None:
    servers.faults[:] = [NO_ANSWER] * 3
    output = servers.play(expect=2, docker_version="28")
    assert "Docker 28 cannot be installed" in output and "cannot be reached" in output
    assert "changed=0" in output


def test_an_unreachable_mirror_is_not_replaced_by_the_distribution(servers: Servers) -> None:
    servers.faults[:] = [NO_ANSWER] * 3
    output = servers.play(expect=2)
    assert "`-e docker_source=distribution`" in output and "changed=0" in output


def test_a_repository_without_the_release_is_not_left_in_apt(servers: Servers) -> None:
    url = servers.url.replace("/linux", "/key-only")
    output = servers.play(expect=2, docker_repository_url=url)
    assert "cannot be used" in output and "does not have a Release file" in output
    assert "docker" not in servers.on(f"ls {SOURCES}")


def test_only_root_can_read_the_password_of_a_mirror(servers: Servers) -> None:
    url = servers.url.replace("//", f"//{LOGIN.decode()}@").replace("/linux", "/private")
    output = servers.play("--diff", expect=2, docker_repository_url=url, docker_version="1")
    assert f"docker-ce are {offered_version()}" in output and "se+cret" not in output
    files = servers.on("grep -rlF se+cret /etc /var/lib/apt | xargs stat -c '%a %n'")
    assert files == "600 /etc/apt/auth.conf.d/provision-docker.conf\n"
    servers.on(f"rm /etc/apt/auth.conf.d/provision-docker.conf {SOURCES}/provision-docker.sources")


def test_the_probe_is_retried_and_a_version_matches_whole_numbers(servers: Servers) -> None:
    servers.faults[:] = [NO_ANSWER, 503]
    output = servers.play(expect=2, docker_version=offered_version()[0])
    assert f"the newest versions of the package docker-ce are {offered_version()}" in output
    assert servers.entries() == ["provision-docker.sources"]


def test_the_repository_of_dockers_script_is_used_without_a_probe(servers: Servers) -> None:
    servers.on(f"cp /usr/share/keyrings/docker.asc {USERS_KEY}")
    servers.write(f"{SOURCES}/docker.list", SCRIPT_ENTRY)
    servers.faults[:] = [404]
    output = servers.play(docker_version=offered_version().rpartition(".")[0])
    assert f"Docker from the repository in {SOURCES}/docker.list" in output
    assert servers.faults == [404]
    assert servers.entries() == ["docker.list"]
    assert offered_version() in servers.on("dockerd --version")


@pytest.mark.parametrize(
    ("name", "text", "is_used"),
    [
        ("docker.list", SCRIPT_ENTRY, True),
        ("vendors.sources", DOCUMENTED_ENTRY.replace("/debian", "/debian/"), True),
        ("docker.list", f"# {SCRIPT_ENTRY}", False),
        ("vendors.sources", f"{DOCUMENTED_ENTRY}Enabled: no\n", False),
    ],
    ids=["script", "deb822", "comment", "disabled"],
)
def test_an_earlier_entry_is_removed_only_if_apt_has_another(
    servers: Servers, name: str, text: str, is_used: bool
) -> None:
    servers.on(f"cd {SOURCES} && rm {' '.join(servers.entries())}")
    servers.write(f"{SOURCES}/docker.sources", EARLIER_ENTRY)
    servers.write(f"{SOURCES}/{name}", text)
    assert ("Conflicting" in servers.on("apt-get indextargets 2>&1 || true")) is is_used
    # The repair does not depend on the URL, which an earlier command may have passed with -e.
    servers.play(docker_repository_url=f"{servers.url}/another")
    assert ("docker.sources" in servers.entries()) is not is_used
    assert servers.on(f"cat {SOURCES}/{name}") == text.format(url=servers.url)
    servers.on("apt-get indextargets")


def test_the_documented_docker_sources_is_kept(servers: Servers) -> None:
    servers.on(f"cd {SOURCES} && rm {' '.join(servers.entries())}")
    servers.write(f"{SOURCES}/docker.sources", DOCUMENTED_ENTRY)
    output = servers.play(docker_source="docker-ce", docker_version="19.03")
    assert "changed=0" in output
    assert f"keeps Docker {offered_version()}" in output
    assert servers.entries() == ["docker.sources"]


def test_an_installed_docker_is_not_downgraded(servers: Servers) -> None:
    output = servers.play(expect=2, docker_source="distribution")
    assert f"from {offered_version()} to 20.10" in output
    assert offered_version() in servers.on("dockerd --version")


def test_a_new_node_uses_the_source_of_the_others(servers: Servers) -> None:
    servers.faults[:] = [503] * 3
    assert "as on the other nodes" in servers.play("--check", nodes=(0, 1))
    output = servers.play("--check", nodes=(1,), docker_cluster_source="docker-ce")
    assert f"Docker from {servers.url}: as on the other nodes" in output
    assert servers.faults == [503] * 3


def test_a_new_node_gets_the_major_version_of_its_cluster(servers: Servers) -> None:
    newer_package = f"""
        mkdir -p /srv/newer/package/DEBIAN && cd /srv/newer
        printf '%s\\n' 'Package: docker-ce' 'Version: 5:99.0.0' 'Architecture: all' \\
            'Maintainer: tests' 'Description: empty' | tee Packages >package/DEBIAN/control
        dpkg-deb --build package
        printf 'Filename: ./package.deb\\nSize: %s\\n' $(stat -c %s package.deb) >>Packages
        echo 'deb [trusted=yes] file:/srv/newer ./' >{SOURCES}/newer.list
    """
    servers.on(newer_package, 1)
    servers.faults.clear()
    major = offered_version().partition(".")[0]
    servers.play(nodes=(1,), docker_cluster_source="docker-ce", docker_cluster_version=major)
    assert "Candidate: 5:99.0.0" in servers.on("apt-cache policy docker-ce", 1)
    assert offered_version() in servers.on("dockerd --version", 1)


def test_an_installed_docker_needs_the_repository_only_if_its_entry_changes(
    servers: Servers,
) -> None:
    servers.requests.clear()
    assert "changed=0" in servers.play(nodes=(1,), docker_source="docker-ce")
    assert servers.requests == []
    url = servers.url.replace("/linux", "/key-only")
    for _ in range(2):  # The entry stays after the first failure.
        output = servers.play(
            nodes=(1,), expect=2, docker_source="docker-ce", docker_repository_url=url
        )
        assert "does not have a Release file" in output
