"""Create a cluster with nodes that run Debian 11, 12 and 13.

Debian 12 and 13 start with the Docker Engine of the previous release.
"""

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests.integration.cluster.conftest import CommandLine

pytest.register_assert_rewrite("tests.integration.cluster.nodes.answers")

# Add the previous release from the node's own mirror, and install only the Docker Engine from it.
_INSTALL_OLDER_ENGINE = """
set -e
mirror=$(apt-get indextargets --no-release-info --format '$(COMPONENT) $(REPO_URI)' \\
    'Identifier: Packages' | sed -n 's/^main //p' | head -1)
echo "deb $mirror {suite} main" > /etc/apt/sources.list.d/older.list
printf 'Package: *\\nPin: release n={suite}\\nPin-Priority: -1\\n' > /etc/apt/preferences.d/older
apt-get -qq update
version=$(apt-cache madison docker.io | grep ' {suite}/' | head -1 | cut -d'|' -f2 | tr -d ' ')
DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends docker.io=$version
rm /etc/apt/sources.list.d/older.list /etc/apt/preferences.d/older
"""


@pytest.fixture(scope="module")
def older_engines() -> dict[int, str]:
    """Return the Debian release from which each node gets its first Docker Engine."""
    return {2: "bullseye", 3: "bookworm"}


@pytest.fixture(scope="module")
def cluster(
    tmp_path_factory: pytest.TempPathFactory, older_engines: dict[int, str]
) -> Iterator[CommandLine]:
    """Create and bootstrap three managers, and remove them after the tests."""
    cluster = CommandLine(tmp_path_factory.mktemp("workspace"), f"n{uuid.uuid4().hex[:6]}")
    size = ("--cpus", "1", "--memory", "1024", "--driver", "docker")
    # tests/integration/cluster/cluster_store uses the same baked image.
    first = ("--nodes", "1", "--node-release", "1=bullseye", "-e", "docker_source=distribution")
    others = ("--nodes", "3", "--managers", "3", "--node-release", f"{cluster.node(3)}=13")
    try:
        cluster.run("up", *size, *first, timeout=1800)
        cluster.run("up", *others, "--no-install", timeout=1800)
        with ThreadPoolExecutor() as pool:
            scripts = [
                _INSTALL_OLDER_ENGINE.format(suite=suite) for suite in older_engines.values()
            ]
            list(pool.map(partial(cluster.on, timeout=900), older_engines, scripts))
        cluster.run("up", timeout=1800)
        cluster.run("bootstrap", timeout=900)
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)
