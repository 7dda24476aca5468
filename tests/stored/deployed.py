"""Record what a release creates for the Compose files in stacks/, and create it again.

    python -m tests.stored.deployed RELEASE PROGRAM

The records in deployments/ belong to those very files. Never edit either; add a folder to stacks/.
"""

import base64
import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from provision.access import homes
from provision.agent.docker.engine_api import Engine, segment
from provision.agent.docker.images import content_of
from provision.agent.docker.networks import in_swarm
from provision.agent.docker.stack_parts import KEEPS_LABEL, stack_objects
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bake import bake
from provision.cluster.connections.engines import manager_of
from provision.cluster.images.names import add_name, is_version_of, version_name
from provision.cluster.placement.updates import set_labels
from tests.software import DEBIAN
from tests.stored.recordings import CREATE_IMAGE, IMAGE

STACKS = Path(__file__).with_name("stacks")
RECORDS = Path(__file__).with_name("deployments")

_REFUSED = (4, 5)
"""The exit codes of the releases for an invalid file."""

_NEVER_READY = "order"
"""A stack with a job that never ends. From 0.5.0 on, a first deployment refuses it or times out."""

Objects = dict[str, list[dict[str, Any]]]


def copy_project(stack: str, folder: Path) -> Path:
    """Copy a stack's files with fixed modes, which reach the swarm. Return its Compose file."""
    project = shutil.copytree(STACKS / stack, folder / stack)
    for path in (project, *project.rglob("*")):
        path.chmod(0o755 if path.is_dir() else 0o644)
    return project / "compose.yaml"


def capture(engine: Engine, stack: str) -> Objects:
    """Return a stack's objects, except its releases, with ``<NAME>`` in place of each ID."""
    networks = stack_objects(engine, "networks", stack)
    names = {row["Id"]: row["Name"] for row in (*networks, in_swarm(engine, "host"))}
    keys = ("Name", "Driver", "Attachable", "Internal", "Labels")
    objects = {"networks": [{key: row[key] for key in keys} for row in networks]}
    for kind in ("secrets", "configs", "services"):
        rows = stack_objects(engine, kind, stack)
        names |= {row["ID"]: row["Spec"]["Name"] for row in rows}
        objects[kind] = [row["Spec"] for row in rows if KEEPS_LABEL not in row["Spec"]["Labels"]]
    for specs in objects.values():
        specs.sort(key=lambda spec: spec["Name"])
    return _replaced(objects, {identity: f"<{name}>" for identity, name in names.items()})


def replay(engine: Engine, objects: Objects) -> None:
    """Create captured objects in a swarm of one node."""
    (node,) = engine.get("/nodes")
    labels = {homes.label(s["Name"]): "true" for s in objects["services"] if homes.has_home(s)}
    set_labels(engine, node["ID"], labels)
    identities = {"<host>": in_swarm(engine, "host")["Id"]} | _builds(engine, objects)
    for kind, specs in objects.items():
        for spec in _replaced(specs, identities):
            if kind == "secrets":
                spec["Data"] = base64.b64encode(b"A swarm never shows this.").decode()
            # Unlike `post`, this adds nothing to the Spec.
            created = json.loads(engine.fetch("POST", f"/{kind}/create", None, spec)[1])
            identities[f"<{spec['Name']}>"] = created.get("ID") or created["Id"]


def _builds(engine: Engine, objects: Objects) -> dict[str, str]:
    """Tag this node's build of the image, and map the recorded build's name to that tag.

    From 0.6.0 on, services run a tag that depends on the content, and so on the times of files.
    """
    images = {spec["TaskTemplate"]["ContainerSpec"]["Image"] for spec in objects["services"]}
    recorded = [image for image in images if is_version_of(image, IMAGE)]
    own = version_name(IMAGE, content_of(engine.get(f"/images/{segment(IMAGE)}/json")))
    if recorded:
        add_name(engine, IMAGE, own)
    return dict.fromkeys(recorded, own)


def _replaced(data: Any, words: dict[str, str]) -> Any:
    text = json.dumps(data)
    for old, new in words.items():
        text = text.replace(old, new)
    return json.loads(text)


def record(program: Path, folder: Path) -> dict[str, Objects]:
    """Let a release deploy the stacks on a node of its own, and return those that it accepts."""
    cluster, state = f"r{secrets.token_hex(3)}", folder / ".provision"
    environment = {**os.environ, "PROVISION_DIR": str(state), "PROVISION_CLUSTER": cluster}

    def run(*arguments: str | Path, check: bool = True) -> int:
        command = [program, *arguments]
        return subprocess.run(command, cwd=folder, env=environment, check=check).returncode

    state.mkdir(mode=0o700)
    image, stacks = bake("bookworm", DEBIAN).image, {}
    try:
        run("up", "--driver", "docker", "--nodes", "1", "--image", image, "-e", json.dumps(DEBIAN))
        run("bootstrap")
        run("ssh", f"{cluster}-node-1", CREATE_IMAGE)
        engine = manager_of(Cluster.open(state, cluster))[1]
        for stack in sorted(path.name for path in STACKS.iterdir()):
            limit = ("--timeout", "30") if stack == _NEVER_READY else ()
            file = copy_project(stack, folder)
            code = run("deploy", "stack", "-c", file, *limit, stack, check=False)
            if code == 0:
                stacks[stack] = capture(engine, stack)
            elif code not in _REFUSED and stack != _NEVER_READY:
                sys.exit(f"error: the deployment of stack {stack} exited with {code}")
        return stacks
    finally:
        run("down", "--yes", check=False)


def main(release: str, program: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        stacks = record(Path(program).absolute(), Path(folder))
    lines = (f"{json.dumps(name)}: {json.dumps(objects)}" for name, objects in stacks.items())
    (RECORDS / f"{release}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
