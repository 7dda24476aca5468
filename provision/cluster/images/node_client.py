"""Build an image with a node's own `docker` command, for machines whose client cannot.

The Engine's API alone is not enough: BuildKit asks its client for secrets, and even for the
anonymous tokens of public registries.
"""

import base64
import json
import shlex
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from provision.agent.docker.build import write_context
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.compose.build import Build
from provision.errors import MachineError

_PROBE = "DOCKER_BUILDKIT=1 docker build --help 2>/dev/null | grep -q -e --secret"
_INSTALL = f"""
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
package=docker-buildx
dpkg -s docker-ce-cli 2>/dev/null | grep -q 'ok installed' && package=docker-buildx-plugin
add() {{ apt-get install -qq --no-install-recommends --no-remove -o DPkg::Lock::Timeout=120 $1; }}
add $package >/dev/null 2>&1 || {{ apt-get update -qq; add $package; }} >/dev/null && {_PROBE}
"""

# The input is a line of JSON and then the context. /run keeps the secrets off the disk.
_BUILD = """
import base64, json, os, subprocess, sys
from tempfile import TemporaryDirectory as Folder
job = json.loads(open(0, "rb", 0, closefd=False).readline())
os.umask(0o22)
with Folder("", "provision-build-", "/run") as private:
    for name, content in job["files"].items():
        with open(os.path.join(private, name), "wb") as file:
            file.write(base64.b64decode(content))
    with Folder("", "provision-build-", "/var/tmp") as folder:
        context = os.path.join(folder, job["folder"])
        os.mkdir(context)
        env = dict(job["environment"], PATH=os.environ["PATH"], DOCKER_CONFIG=private + "/config")
        env["BUILDX_CONFIG"] = os.path.expanduser("~root/.docker/buildx")
        sys.exit(
            subprocess.call(["tar", "-xpf", "-", "--no-same-owner", "--warning=none"], cwd=context)
            or subprocess.call(job["command"] + [context], cwd=private, env=env, stderr=1)
        )
"""


def ensure_buildkit(cluster: Cluster, node: str, progress: Callable[[str], None]) -> None:
    """Install buildx on a node whose client cannot use BuildKit. Raises MachineError."""
    with suppress(MachineError):
        node_ssh.stream(cluster, node, shlex.join(["sh", "-c", _PROBE]), root=True)
        return
    progress(f"installing Docker's buildx package on {node}")
    node_ssh.stream(cluster, node, shlex.join(["sh", "-c", _INSTALL]), root=True)


def run_build(
    cluster: Cluster,
    node: str,
    build: Build,
    command: Sequence[str],
    environment: Mapping[str, str],
) -> None:
    """Send a build's files to a node, and run `docker build` there without registry logins.

    Parameters:
        command: the command, without the Dockerfile, the secrets and the context.

    Raises:
        ModuleFailed: a file cannot be read, or the build failed. Its output is in ``stdout``.
    """
    files = {str(number): content for number, content in enumerate(build.secrets.values())}
    secrets = [f"--secret=id={name},src={number}" for number, name in enumerate(build.secrets)]
    ignore_file = build.own_ignore_file or Path(build.context, ".dockerignore")
    with tempfile.TemporaryFile(buffering=0) as upload, tempfile.TemporaryFile() as output:
        try:
            files["Dockerfile"] = build.dockerfile.read_bytes()
            # BuildKit would take an empty file for none, and then apply .dockerignore as well.
            files["Dockerfile.dockerignore"] = b"# The context is filtered already.\n"
            job = {
                "command": [*command, *secrets, "--file=Dockerfile", "--progress=plain"],
                "environment": dict(environment),
                "files": {name: base64.b64encode(data).decode() for name, data in files.items()},
                "folder": build.context.name or "context",
            }
            upload.write(json.dumps(job).encode() + b"\n")
            write_context(upload, str(build.context), str(ignore_file))
            upload.seek(0)
            remote = shlex.join(["python3", "-I", "-c", _BUILD])
            node_ssh.stream(cluster, node, remote, root=True, stdin=upload, stdout=output)
        except OSError as error:
            raise ModuleFailed(f"cannot pack {build.context}: {error}") from None
        except MachineError as error:
            output.seek(0)
            text = output.read().decode(errors="replace")
            raise ModuleFailed(error.message, stdout=text) from None
