"""Provide three servers with a sudo login, ufw and the containerd image store.

To try them by hand, run this module with an empty folder as its argument. Ctrl-C removes them.
"""

import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.integration.cluster.existing.servers import existing_servers
from tests.integration.conftest import image_with_docker

INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends"
_SET_UP = f"""
set -e
# Swarm tries to pull every image, even one that the node has.
echo '127.0.0.9 registry-1.docker.io' >> /etc/hosts
apt-get update -qq && {INSTALL} sudo ufw
useradd --create-home --shell /bin/bash --password '*' admin
cp -r /root/.ssh /home/admin/ && chown -R admin: /home/admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
ufw logging off; ufw allow 22/tcp; ufw --force enable
echo '{{"features": {{"containerd-snapshotter": true}}}}' > /etc/docker/daemon.json
systemctl restart docker
"""


@contextmanager
def hardened_servers(folder):
    with existing_servers(folder, 3, image_with_docker("trixie")) as servers:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda server: server.run(_SET_UP), servers))
        yield servers


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), hardened_servers(Path(sys.argv[1]).absolute()) as servers:
        print(f"ssh-add {servers[0].node.key_file}")
        print(*(f"admin@{server.address}" for server in servers), flush=True)
        signal.pause()
