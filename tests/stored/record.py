"""Let a release write every kind of stored file, and keep the files as test data.

    python -m tests.stored.record RELEASE [PROGRAM]

PROGRAM is the release's ``provision``; the default is the one next to this Python. The recording
needs a Docker Engine, Vagrant and restic, and runs up to two nodes.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from provision.access.consul_tokens import ConsulTokens
from provision.data.restic import Repository
from provision.located import plain_yaml
from provision.machines import ssh_files
from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from tests.stored.recordings import (
    BACKUP,
    CLUSTER,
    CREATE_IMAGE,
    DATA,
    IMAGE,
    INVENTORY,
    KEY,
    NETWORK,
    PASSPHRASE,
    REHEARSED,
    REPLACEMENT,
    ROOT,
    STACK,
    STORE_DATA,
    SWARM_RECORD,
    UNUSED,
    USAGE,
    VALUE,
    VERSIONS,
    WORKER,
    WORKER_STACK,
)

NODE = f"{CLUSTER}-node-1"
SHAPE = ("--nodes", "1", "--cpus", "1", "--memory", "1024", "--subnet", f"{NETWORK}0/24")
SOURCES = ("-e", "consul_source=distribution", "-e", "docker_source=distribution")
_NOT_RECORDED = re.compile(r"(lock|\.log|\.console|/proxies\.yml|/Vagrantfile)$|/\.vagrant/")
"""Files that describe this machine, or that hold no data."""

PROJECT = f"""\
name: {CLUSTER}
networks: [{{name: backend, attachable: true}}]
variables: {{team: blue, consul_source: distribution, docker_source: distribution}}
"""

COMPOSE = """\
services:
  db:
    image: $IMAGE
    command:
      - sh
      - -c
      - >-
        echo $VERSION | tee -a /rows/log /files/log /anonymous/log /state/log;
        trap exit TERM; sleep 9d& wait
    volumes:
      - /usr:/usr:ro
      - rows:/rows
      - /srv/files:/files
      - /anonymous
      - ./state:/state
      - ./page:/page:ro
    secrets: [password]
    deploy: {endpoint_mode: dnsrr, labels: {provision.dump: cat /rows/log}}
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: $IMAGE
    command: ["true"]
    volumes: ["/usr:/usr:ro"]
    deploy: {endpoint_mode: dnsrr}
  agent:
    image: $IMAGE
    command: [sh, -c, "echo $VERSION >>/metrics/log; trap exit TERM; sleep 9d& wait"]
    volumes: ["/usr:/usr:ro", "metrics:/metrics"]
    deploy: {endpoint_mode: dnsrr, mode: global}
volumes: {rows: {}, metrics: {}}
secrets: {password: {environment: VERSION}}
"""

ON_WORKER = f"""\
services:
  db:
    image: {IMAGE}
    command: [sh, -c, "echo {VALUE} | tee /rows/log /files/log; trap exit TERM; sleep 9d& wait"]
    volumes: ["/usr:/usr:ro", "rows:/rows", "/srv/files:/files"]
    deploy: {{endpoint_mode: dnsrr, placement: {{constraints: [node.role==worker]}}}}
volumes: {{rows: {{}}}}
"""


class Release:
    """The program of a release, and the folder for its recorded files."""

    def __init__(self, program: Path, output: Path) -> None:
        self.program = program
        self.output = output

    def run(self, workspace: str, *arguments: str | Path, check: bool = True, **env: str) -> None:
        environment = self.environment(workspace) | env
        subprocess.run([self.program, *arguments], cwd=ROOT, env=environment, check=check)

    def interrupt(self, workspace: str, *arguments: str, at: str) -> None:
        """Run a command, and kill it when it prints a text."""
        with subprocess.Popen(
            [self.program, *arguments],
            cwd=ROOT,
            env=self.environment(workspace) | {"PYTHONUNBUFFERED": "1"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            for line in process.stdout:
                print(line, end="")
                if at in line:
                    process.kill()
                    return
        sys.exit(f"error: `provision {' '.join(arguments)}` ended before it printed {at!r}")

    def environment(self, workspace: str) -> dict[str, str]:
        return {
            **os.environ,
            "LOGNAME": "user",
            "PROVISION_CLUSTER": CLUSTER,
            "PROVISION_DIR": str(ROOT / workspace),
            "PROVISION_PASSPHRASE": PASSPHRASE,
        }

    def keep(self, workspace: str) -> None:
        """Record the files of the cluster in a workspace."""
        folder = cluster_folder(workspace)
        contents = {
            file.relative_to(folder).as_posix(): without_host_settings(file.read_text())
            for file in sorted(folder.rglob("*"))
            if file.is_file() and not _NOT_RECORDED.search(file.as_posix())
        }
        (self.output / f"{workspace}.json").write_text(json.dumps(contents, indent=1) + "\n")


def without_host_settings(text: str) -> str:
    """Replace this machine's name servers, installation folder and unreachable package source."""
    text = text.replace("download.docker.com", "packages.example")
    text = re.sub(r'"nameservers": "[^"]*"', '"nameservers": "192.0.2.53"', text)
    return re.sub(r'seccomp=[^"]*', "seccomp=/opt/provision/images/seccomp.json", text)


def cluster_folder(workspace: str) -> Path:
    return ROOT / workspace / "clusters" / CLUSTER


def on_node(command: str, node: str = NODE, workspace: str = "docker") -> bytes:
    config = cluster_folder(workspace) / "ssh_config"
    return subprocess.check_output(
        ["ssh", "-F", config, node, "sudo sh -e"], input=command.encode()
    )


def create_node(release: Release, *options: str) -> None:
    # With an image, a release does not bake one and evict the images of other releases.
    image = NodeImages(Engine({}), "auto").ensure("bookworm", print)
    release.run("docker", "up", "--driver", "docker", "--image", image, *SHAPE, *options)


def record_cluster(release: Release) -> None:
    """Create a cluster with data, and record its state and its backups."""
    create_node(release, *SOURCES)
    release.run("docker", "bootstrap")
    release.run("docker", "node", "label", "1", "disk=ssd")
    secrets = cluster_folder("docker") / "group_vars" / "all" / "secrets.yml"
    token = ConsulTokens(plain_yaml(secrets.read_text(), "")["consul_acl_seed"]).management
    on_node(f"CONSUL_HTTP_TOKEN={token} consul kv put {KEY} {VALUE}; {STORE_DATA}")
    # A manager's certificate is valid for 90 days by default, and a restore needs it.
    on_node("docker swarm ca --rotate --quiet --cert-expiry 170000h >/dev/null")
    # Both commands encrypt their files with PROVISION_PASSPHRASE.
    release.run("docker", "consul", "backup", release.output / "consul.snap")
    release.run("docker", "swarm", "backup", release.output / "swarm.tar.gz")


def record_stack(release: Release) -> None:
    """Deploy two releases of a stack with a home, and record a backup of the whole cluster."""
    on_node(f"mkdir /srv/files; {CREATE_IMAGE}")
    (ROOT / "compose.yaml").write_text(COMPOSE)
    for version in VERSIONS:
        (ROOT / "page").write_text(f"{version}\n")
        release.run("docker", "deploy", "stack", STACK, IMAGE=IMAGE, VERSION=version)
    records = "docker config ls -q --filter label=provision.usage"
    if configs := on_node(f"{records} | xargs -r docker config inspect"):
        (release.output / USAGE).write_bytes(configs)
    on_node(f"docker volume create --label com.docker.stack.namespace={STACK} {UNUSED}")
    on_node(f"docker run --rm -v /usr:/usr:ro -v {UNUSED}:/a {IMAGE} sh -c 'echo {VALUE} >/a/note'")
    (cluster_folder("docker") / "group_vars" / "all" / "proxies.yml").unlink(missing_ok=True)
    folder, password = ROOT / "repository", ROOT / "password"
    password.touch(mode=0o600)
    password.write_text(PASSPHRASE)
    release.run("docker", "cluster", "backup", "-r", folder, "--password-file", password)
    # restic's first key has the names of this machine and its user.
    (first_key,) = (folder / "keys").iterdir()
    options = (f"--host={CLUSTER}", "--user=user", f"--new-password-file={password}")
    Repository(str(folder), PASSPHRASE).run("key", "add", *options)
    first_key.unlink()
    command = ["tar", "--owner=0", "--group=0", "-czf", release.output / BACKUP, folder.name]
    subprocess.run(command, cwd=ROOT, check=True)


def record_exports(release: Release) -> None:
    """Record an export of each kind, the home workspace, and an imported cluster."""
    public_key = ROOT / "bob.pub"
    public_key.write_text(ssh_files.public_key_line(ssh_files.new_private_key(), "bob") + "\n")
    release.run("docker", "cluster", "grant", "ann")
    release.run("docker", "cluster", "grant", "bob", "--ssh-key", public_key)
    release.run("docker", "cluster", "export", release.output / "whole.cluster")
    for person in ("ann", "bob"):
        file = release.output / f"{person}.cluster"
        release.run("docker", "cluster", "export", "--for", person, file)
    release.keep("docker")
    release.run("imported", "cluster", "import", release.output / "ann.cluster")
    release.keep("imported")


def record_replacement(release: Release) -> None:
    """Record the copy of a worker's data that remains if its replacement is interrupted."""
    release.run("docker", "up", "--nodes", "2")
    release.run("docker", "bootstrap")
    on_node(f"mkdir /srv/files; {CREATE_IMAGE}", WORKER)
    (ROOT / "worker.yaml").write_text(ON_WORKER)
    release.run("docker", "deploy", "stack", "-c", "worker.yaml", WORKER_STACK)
    release.interrupt("docker", "node", "replace", WORKER, "--yes", at=": destroyed")
    command = ["tar", "--owner=0", "--group=0", "-czf", release.output / REPLACEMENT, "replacing"]
    subprocess.run(command, cwd=cluster_folder("docker"), check=True)
    shutil.rmtree(cluster_folder("docker") / "replacing")


def record_server(release: Release) -> None:
    """Adopt a new node as an existing server. The first one belongs to its cluster."""
    release.run("docker", "down", "--yes")
    create_node(release, "--no-install")
    state = json.loads((cluster_folder("docker") / "state.json").read_text())
    endpoint = state["machines"][NODE]["endpoint"]
    key = shutil.copy(endpoint["key_file"], ROOT / "server-key")
    login = ("--ip", endpoint["address"], "--ssh-user", endpoint["user"], "--ssh-key", key)
    settings = ("--engine-label", "tier=db", "--tls-san", "db.example", "--keep-hostname", "--yes")
    release.run("static", "machine", "create", "--driver", "static", *login, *settings, "db")
    release.keep("static")


def record_inventory(release: Release) -> None:
    """Create the machine of an inventory, and record its state and what the node has stored."""
    (ROOT / "hosts.ini").write_text(INVENTORY)
    image = NodeImages(Engine({}), "auto").ensure("bookworm", print)
    choices = ("--limit", "swarm_managers", "-e", "machine_memory=1G", "-e", "machine_cpus=1")
    options = ("--driver", "docker", "--image", image, "--subnet", f"{NETWORK}0/24", *choices)
    release.run("inventory", "up", "hosts.ini", "--create", *options, *SOURCES)
    release.run("inventory", "bootstrap")
    release.keep("inventory")
    record = on_node(f"cat /var/lib/provision/{SWARM_RECORD}", "web.example.org", "inventory")
    (release.output / SWARM_RECORD).write_bytes(record)
    release.run("inventory", "down", "--yes")


def record_rehearsal(release: Release) -> None:
    """Record the state of a rehearsal with a node and a plain machine."""
    (ROOT / "servers.ini").write_text(REHEARSED)
    image = NodeImages(Engine({}), "auto").ensure("bookworm", print)
    options = ("--driver", "docker", "--image", image, *SHAPE[2:], "--no-install")
    release.run("rehearsal", "up", "servers.ini", "--rehearse", *options)
    release.keep("rehearsal")
    release.run("rehearsal", "down", "--yes")


def record_vagrant(release: Release) -> None:
    """Declare a machine for Vagrant's provider docker, which needs no hypervisor.

    Debian's Vagrant 2.3 may fail to create that provider's network. The state is then the one of
    an interrupted `up`.
    """
    driver = ("--driver", "vagrant", "--driver-option", "provider=docker")
    release.run("vagrant", "up", *driver, *SHAPE, "--no-install", check=False)
    release.keep("vagrant")


def main(name: str, program: str = str(Path(sys.executable).with_name("provision"))) -> None:
    if (DATA / name).exists():
        sys.exit(f"{DATA / name} exists, and the files of a release never change")
    ROOT.mkdir(mode=0o700)
    release = Release(Path(program).absolute(), ROOT / "output")
    try:
        release.output.mkdir()
        (ROOT / "provision.yaml").write_text(PROJECT)
        record_cluster(release)
        record_stack(release)
        record_exports(release)
        record_replacement(release)
        record_server(release)
        release.run("docker", "down", "--yes")
        record_inventory(release)
        record_rehearsal(release)
        record_vagrant(release)
        shutil.copytree(release.output, DATA / name)
    finally:
        for workspace in ("docker", "inventory", "rehearsal", "vagrant"):
            if cluster_folder(workspace).exists():
                release.run(workspace, "down", "--yes", check=False)
        shutil.rmtree(ROOT)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
