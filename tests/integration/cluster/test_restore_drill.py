"""A restore drill runs the services of existing servers, and they reach nothing outside it."""

import gzip
import hashlib
import json
import socket
import subprocess
import sys
import threading
from base64 import b64decode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.down import down
from provision.machines.docker.isolation import Isolation
from provision.machines.store import ClusterStore
from tests.data_keepers import IMAGE
from tests.integration.cluster.existing.servers import PACKAGES, command_line, existing_servers
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

SERVERS = 2
SERVICES = ["caller-bridge", "caller-host", "db", "public"]
MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"


class Outside(BaseHTTPRequestHandler):
    """A public registry with one image. It also records the calls of services."""

    # containerd tries TLS first, and falls back only if the refusal has a status line.
    default_request_version = "HTTP/1.0"

    def do_GET(self):
        if not self.path.startswith("/v2/"):
            self.server.calls.add(self.path)
        content = self.server.files.get(self.path.rpartition("/")[2], b"{}")
        self.send_response(200)
        self.send_header("Content-Type", MANIFEST)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("Docker-Content-Digest", digest(content))
        self.end_headers()
        self.wfile.write(content if self.command == "GET" else b"")

    def do_HEAD(self):
        self.do_GET()

    def log_message(self, *arguments):
        pass


def digest(content):
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def image_files(server):
    def entry(kind, content):
        return {
            "mediaType": f"application/vnd.docker.{kind}",
            "size": len(content),
            "digest": digest(content),
        }

    root = b64decode(server.run("tar -C /bin -c busybox | base64"))
    config = {
        "os": "linux",
        "architecture": server.run("dpkg --print-architecture").strip(),
        "config": {},
    }
    config = json.dumps(
        config | {"rootfs": {"type": "layers", "diff_ids": [digest(root)]}}
    ).encode()
    layer = gzip.compress(root)
    manifest = json.dumps(
        {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": entry("container.image.v1+json", config),
            "layers": [entry("image.rootfs.diff.tar.gzip", layer)],
        }
    ).encode()
    return {"1": manifest} | {digest(content): content for content in (manifest, config, layer)}


def docker(*arguments):
    return subprocess.check_output(["docker", *arguments], text=True).strip()


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    cli = command_line(tmp_path_factory.mktemp("workspace"))
    drills = cli.folder / ".provision" / "drills"
    with (
        pytest.MonkeyPatch.context() as environment,
        existing_servers(tmp_path_factory.mktemp("servers"), SERVERS) as servers,
        ThreadingHTTPServer(
            (servers[0].run("ip route show default").split()[2], 0), Outside
        ) as outside,
    ):
        environment.setenv("RESTIC_PASSWORD", "only for this scenario")
        environment.setenv("RESTIC_REPOSITORY", str(cli.folder / "backups"))
        environment.setenv("RESTIC_CACHE_DIR", str(cli.folder / "cache"))
        outside.calls, outside.files = set(), image_files(servers[0])
        threading.Thread(target=outside.serve_forever, daemon=True).start()
        try:
            yield SimpleNamespace(cli=cli, servers=servers, outside=outside, drills=drills)
        finally:
            outside.shutdown()
            for name in ClusterStore.names(drills):
                down(drills, name)


def test_the_originals_services_reach_this_machine(site):
    cli, first, last = site.cli, site.servers[0], site.servers[-1]
    address = "{}:{}".format(*site.outside.server_address)
    variables = {"docker_insecure_registries": [address], "consul_dns": True}
    (cli.folder / "provision.yaml").write_text(
        json.dumps({"name": cli.cluster, "variables": variables})
    )
    cli.run(
        "up", "--yes", *PACKAGES, *(s.inventory(cli.folder / f"{s.name}.ini") for s in site.servers)
    )
    (cli.state / "host_vars").mkdir(exist_ok=True)
    (cli.state / "host_vars" / f"{first.name}.yml").write_text(
        f"swarm_advertise_address: {first.address}\n"
    )
    cli.run("bootstrap")
    create = "timeout 120 docker service create --quiet --stop-grace-period 1s --name"
    last.run(f"docker run --rm -v rows:/rows {IMAGE} touch /rows/kept")
    first.run(
        f"{create} db --constraint node.hostname=={last.name} --mount src=rows,dst=/rows "
        "--network services --endpoint-mode dnsrr "
        f"--health-cmd 'test -e /rows/kept' --health-interval 2s {IMAGE} sleep 1d"
    )
    first.run(f"{create} public {address}/public:1 /busybox sleep 1d")
    for network in ("bridge", "host"):
        call = f"while :; do timeout 2 wget -qO- http://{address}/{network}; sleep 1; done"
        first.run(f"{create} caller-{network} --network {network} {IMAGE} sh -c '{call}'")
    eventually(lambda: site.outside.calls == {"/bridge", "/host"}, "both services call")
    last.run(f"docker create --name plain -v own:/files {IMAGE} true")
    last.run(f"docker run --rm -v own:/files {IMAGE} touch /files/row")
    assert f"saving own on {last.name}" in cli.run("cluster", "backup").stdout
    first.run("docker service rm caller-bridge caller-host")
    eventually(
        lambda: not any(s.run("docker ps -qf name=caller") for s in site.servers),
        "the callers stop",
    )
    site.outside.calls.clear()
    assert "last restore drill: none" in cli.run("status", expect=None).stdout


def test_the_copy_of_a_killed_drill_stays_isolated(site):
    words = [sys.executable, "-m", "provision", "--cluster", site.cli.cluster, "drill", "restore"]
    with subprocess.Popen(words, cwd=site.cli.folder, stdout=subprocess.PIPE, text=True) as process:
        lines = []
        for line in process.stdout:
            lines.append(line)
            if line.endswith("wait for the services\n"):
                process.kill()
                break
    assert process.returncode == -9, "".join(lines)
    (name,) = ClusterStore.names(site.drills)
    copy, node = Cluster.open(site.drills, name), f"{name}-node-1"
    assert docker("inspect", "-f", "{{.HostConfig.RestartPolicy.Name}}", node) == "no"
    assert docker("network", "inspect", "-f", "{{.Internal}}", f"provision-{name}") == "true"
    assert docker("exec", node, "hostname") == site.servers[0].name
    copy.driver.stop(copy.spec, node, kill=True)
    copy.driver.start(copy.spec, node)
    isolation = Isolation(copy.spec, copy.endpoints)
    assert not list(isolation.leaks())

    def run(script):
        return docker("exec", node, "sh", "-c", script)

    gateway = run("ip route show default").split()[2]

    def open_ways():
        with (
            socket.create_server((gateway, 0)) as tcp,
            socket.socket(type=socket.SOCK_DGRAM) as udp,
        ):
            udp.bind((gateway, 0))
            connect = f"timeout 3 nc {gateway} {tcp.getsockname()[1]} -e echo"
            ways = {
                "container": f"docker run --rm --init {IMAGE} {connect}",
                "host": f"docker run --rm --init --network host {IMAGE} {connect}",
                "udp": f"bash -c 'echo > /dev/udp/{gateway}/{udp.getsockname()[1]}'",
                "dns": f"timeout 3 busybox nslookup -type=a {node}. 127.0.0.11",
            }
            return {way for way in ways if run(f"{ways[way]} >/dev/null 2>&1; echo $?") == "0"}

    assert open_ways() == set()
    run("iptables -F PROVISION-ISOLATION")  # A VPN's container may clear this table.
    assert open_ways() == set()
    assert not site.outside.calls

    run("docker swarm leave --force; iptables -t mangle -F")
    assert open_ways() == {"container", "host", "udp", "dns"}
    assert list(isolation.leaks()) == [
        f"the firewall of {node} has changed",
        f"{node} reaches this machine",
    ]
    site.outside.calls.clear()


def test_the_next_drill_removes_that_copy_passes_and_changes_nothing(site):
    def files():
        paths = (path for path in site.cli.folder.rglob("*") if path.is_file())
        return {p: p.read_bytes() for p in paths if not {"drills", "cache"} & set(p.parts)}

    (abandoned,) = ClusterStore.names(site.drills)
    before = files()
    report = json.loads(site.cli.run("drill", "restore", "--json", "-").stdout)
    assert (report["passed"], report["services"]) == (True, SERVICES)
    assert "pull images" in [measurement["name"] for measurement in report["measurements"]]
    assert not site.outside.calls
    assert files() == before
    remains = "".join(docker(*line.split()) for line in ("ps -a", "volume ls", "network ls"))
    assert abandoned not in remains and report["moments"][-1]["text"].split()[-1] not in remains
    last_drill = site.cli.wait_until_healthy()["last_restore_drill"]
    assert (last_drill["backup"], last_drill["not_saved"]) == (
        report["backup"],
        report["not_saved"],
    )
    assert not any(line.startswith("volume ") for line in report["not_saved"])
