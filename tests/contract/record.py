"""Write the record of the provision that this interpreter imports. scripts/record-release runs it.

Usage: python -m tests.contract.record FILE
"""

import os
import subprocess
import sys
import tempfile
import uuid
from functools import partial
from pathlib import Path

from tests.contract import cluster_outputs, facts, local_outputs, reports, surface
from tests.contract.promises import OF_CLUSTER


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


def main(file: Path) -> None:
    found = surface.describe()
    assert found.items() <= facts.load(facts.dump(found)).items(), "a fact does not fit in a line"
    cluster = f"r{uuid.uuid4().hex[:6]}"
    with tempfile.TemporaryDirectory() as name:
        local, lab = Path(name), Path(name, "lab")
        found |= local_outputs.collect(partial(run, local, cluster, check=False), local)
        outputs = cluster_outputs.collect(
            partial(run, lab, cluster),
            lab,
            cluster,
            has=lambda line: ("command", *line.split()[:2]) in found,
        )
    file.write_text(facts.dump(found | reports.describe(OF_CLUSTER, outputs, cluster)))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
