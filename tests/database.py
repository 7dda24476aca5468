"""A real PostgreSQL, and a client that knows which rows it has acknowledged."""

import socket
import struct
import threading
from contextlib import contextmanager, suppress

from provision.cluster.cluster import Cluster
from provision.errors import ProvisionError
from tests.waiting import eventually

IMAGE = "127.0.0.1:1/postgres:1"
PORT = 5432

BUILD_IMAGE = f"""
set -e
cd "$(mktemp -d -p /var/tmp)"
apt-get update -qq
package=$(apt-cache depends postgresql | grep -om1 'postgresql-[0-9][0-9]')
libraries=$(apt-cache depends "$package" | grep -oP 'Depends: \\Klib(?!llvm)\\S+')
apt-get install -qq -y --no-install-recommends $libraries tzdata >/dev/null
apt-get download -qq "$package"
dpkg -x *.deb root
rm -r root/usr/lib/postgresql/*/lib/bitcode root/usr/share/locale
ldd root/usr/lib/postgresql/*/bin/postgres root/usr/lib/postgresql/*/bin/initdb |
    grep -oP '\\s\\K/\\S+' | sort -u | xargs cp -L --parents -t root
cp -rL --parents /bin/busybox /etc/passwd /usr/share/zoneinfo/Etc root
chroot root /bin/busybox --install -s /bin
install -d -o nobody -m 700 root/data
tar -C root -c . | docker import - {IMAGE}
rm -r "$PWD"
"""
"""Build the image on a node, from Debian's packages."""

# Like the official image, this creates a database in an empty volume without a word.
_START = """
PATH=$$PATH:$$(echo /usr/lib/postgresql/*/bin)
if [ ! -e /data/PG_VERSION ]; then
    initdb --no-sync -U shop /data
    echo 'host all all all trust' > /data/pg_hba.conf
fi
exec postgres -D /data -h 0.0.0.0 -k '' -c jit=off -c shared_buffers=16MB
"""


def compose(**deploy):
    """Return a Compose file with the service db, which has no constraints."""
    service = {
        "image": IMAGE,
        "user": "nobody",
        "command": ["sh", "-ec", _START],
        "stop_signal": "SIGINT",
        "volumes": ["rows:/data"],
        "healthcheck": {
            "test": "grep -q ready /data/postmaster.pid",
            "interval": "3s",
            "retries": 30,
        },
        "ports": [{"target": PORT, "published": PORT, "mode": "host"}],
        "deploy": {"endpoint_mode": "dnsrr", "restart_policy": {"delay": "1s"}, **deploy},
    }
    return {"services": {"db": service}, "volumes": {"rows": {}}}


@contextmanager
def _connect(address):
    """Yield a function that runs SQL and returns the first column. It raises OSError."""
    with socket.create_connection((address, PORT), 1) as server, server.makefile("rb") as replies:
        server.settimeout(15)

        def send(kind, body):
            server.sendall(kind + struct.pack("!I", len(body) + 4) + body)
            values = []
            while len(header := replies.read(5)) == 5 and header[:1] != b"E":
                content = replies.read(struct.unpack("!I", header[1:])[0] - 4)
                if header[:1] == b"Z":
                    return values
                if header[:1] == b"D":
                    values.append(content[6:])
            raise OSError("the server refused the request")

        send(b"", b"\0\3\0\0user\0shop\0database\0postgres\0\0")
        yield lambda sql: send(b"Q", sql.encode() + b"\0")


class Customer:
    """Insert rows on whichever node answers, and look for all earlier ones in each connection."""

    def __init__(self, addresses):
        self._addresses, self._number = addresses, 0
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)
        self.acknowledged, self.losses, self.node = set(), [], ""

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *error):
        self._stopped.set()
        self._thread.join()

    def _write(self):
        while not self._stopped.wait(0.5):
            for node, address in self._addresses().items():
                with suppress(OSError), _connect(address) as query:
                    query("create table if not exists orders (id int primary key)")
                    present = set(map(int, query("select id from orders")))
                    self._number = max([self._number, *present])
                    if missing := self.acknowledged - present:
                        self.losses.append(f"{node} answered without {len(missing)} rows")
                    while not self._stopped.wait(0.05):
                        self._number += 1
                        query(f"insert into orders values ({self._number})")
                        self.node = node
                        self.acknowledged.add(self._number)

    def check(self, timeout=180):
        """Wait for new rows, fail if any were ever missing, and return the database's node."""
        count = len(self.acknowledged)
        eventually(lambda: len(self.acknowledged) > count + 3, "rows are written", timeout=timeout)
        assert not self.losses, self.losses
        return self.node


def addresses(workspace, name):
    """Return the addresses of a cluster's nodes, or none while it does not exist."""
    with suppress(ProvisionError, OSError):
        return {node.name: node.address for node in Cluster.open(workspace, name).nodes}
    return {}
