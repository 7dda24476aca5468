"""Record the provision that this interpreter imports. scripts/record-release runs this.

Usage: python -m tests.contract RELEASE FILE
"""

import os
import subprocess
import sys
import tempfile
import uuid
from functools import partial
from pathlib import Path

from tests.contract import outputs, record, surface


def run(
    folder: Path, cluster: str, *arguments: str, check: bool = True
) -> subprocess.CompletedProcess[str]:
    """Run a command of the release, which keeps its clusters in ``folder``."""
    print("provision", *arguments, flush=True)
    state = folder / ".provision"
    state.mkdir(mode=0o700, parents=True, exist_ok=True)
    result = subprocess.run(
        [Path(sys.executable).with_name("provision"), *arguments],
        cwd=folder,
        env={**os.environ, "PROVISION_DIR": str(state), "PROVISION_CLUSTER": cluster},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    if check and result.returncode:
        sys.exit(
            f"{result.stdout}{result.stderr}error: the command exited with {result.returncode}"
        )
    return result


def cluster_outputs(folder: Path, cluster: str) -> dict[str, str]:
    """Create a cluster, return its outputs by command, and remove it."""
    lab = partial(run, folder, cluster)
    try:
        sources = ("-e", "consul_source=distribution", "-e", "docker_source=distribution")
        lab("up", "--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker", *sources)
        lab("bootstrap")
        lab("verify", "--json", "verify.json", "--junit", "verify.xml")
        texts = outputs.printed(lab, cluster, outputs.OF_CLUSTER)
        texts[outputs.VERIFY_JSON] = (folder / "verify.json").read_text()
        texts[outputs.VERIFY_JUNIT] = (folder / "verify.xml").read_text()
        variables = folder / ".provision" / "clusters" / cluster / "group_vars" / "all"
        (variables / "drills.yml").write_text("drills: allowed\n")
        texts |= outputs.printed(lab, cluster, (outputs.DRILL,))
        lab("monitoring", "install", "1")
        return texts | outputs.printed(lab, cluster, (outputs.MONITORING,))
    finally:
        lab("down", "--yes")


def main(release: str, file: str) -> None:
    promises = surface.commands() | surface.python_names()
    cluster = f"r{uuid.uuid4().hex[:6]}"
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        promises |= outputs.of_local_commands(partial(run, folder, cluster, check=False), folder)
        texts = cluster_outputs(folder / "lab", cluster)
    promises |= outputs.describe("cluster output", texts, cluster)
    Path(file).write_text(record.dump(release, promises))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
