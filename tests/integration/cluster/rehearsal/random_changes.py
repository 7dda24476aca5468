"""Generate shell commands that change a machine, each with the changes that a report must have."""

import random
from dataclasses import dataclass

NAMES = [f"item{number}" for number in range(40)]
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"

PREPARATION = f"""
for name in {" ".join(NAMES)}; do
    echo old > /etc/$name.conf
    useradd --system --no-user-group --home-dir /srv/$name old$name
    install -d /srv/$name/.ssh
    cat > /etc/systemd/system/$name.service <<END
[Service]
ExecStart=/bin/sleep infinity
ExecReload=/bin/true
[Install]
WantedBy=multi-user.target
END
done
systemctl daemon-reload
systemctl start {" ".join(NAMES)}
"""

_KINDS = [
    ("echo new > /opt/{name}", "+ file /opt/{name}"),
    ("echo new >> /etc/{name}.conf", "~ file /etc/{name}.conf"),
    (
        "f=/etc/{name}.conf; cp -p $f /tmp/a; sed -i s/old/new/ $f; touch -r /tmp/a $f",
        "~ file /etc/{name}.conf",
    ),
    ("chmod 600 /etc/{name}.conf", "~ file /etc/{name}.conf"),
    ("chown nobody /etc/{name}.conf", "~ file /etc/{name}.conf"),
    ("rm /etc/{name}.conf", "- file /etc/{name}.conf"),
    ("mv /etc/{name}.conf /etc/{name}.bak", "- file /etc/{name}.conf", "+ file /etc/{name}.bak"),
    ("ln -s /etc /opt/{name}", "+ file /opt/{name}"),
    ("mkdir /var/log/{name}; date > /var/log/{name}/started", "+ file /var/log/{name}"),
    ("mkdir /opt/{name}; cd /opt/{name}; touch a b c d e f g", "+ file /opt/{name}"),
    ("head -c 99 /dev/zero > '/usr/local/bin/{name} x'", "+ file /usr/local/bin/{name} x"),
    ("useradd --create-home {name}", "+ user {name}"),
    ("usermod --append --groups adm old{name}", "~ user old{name}"),
    ("echo old{name}:password | chpasswd", "~ user old{name}"),
    ("userdel old{name}", "- user old{name}"),
    ("groupadd {name}", "+ group {name}"),
    (f"echo {KEY} > /srv/{{name}}/.ssh/authorized_keys", "+ key {fingerprint} of old{name}"),
    ("systemctl restart {name}", "! unit {name}.service"),
    ("systemctl reload {name}", "! unit {name}.service"),
    ("systemctl stop {name}", "! unit {name}.service"),
    ("systemctl enable {name}", "! unit {name}.service"),
    ("systemd-run systemd-socket-activate -l {port} true", "+ port {port}/tcp"),
    (
        "iptables -A INPUT -p tcp --dport {port} -j DROP",
        "+ firewall rule iptables -A INPUT -p tcp -m tcp --dport {port} -j DROP",
    ),
    (
        "mkdir /mnt/{name}; mount -t tmpfs -o mode=755 tmpfs /mnt/{name}",
        "+ file /mnt/{name}",
        "+ mount /mnt/{name}",
    ),
    ("touch /etc/{name}.conf; echo a > /tmp/{name}; logger {name}; cat /etc/{name}.conf",),
]
_ONCE = [
    ("sysctl -w vm.swappiness=7", "~ kernel setting vm.swappiness"),
    ("sysctl -w net.core.somaxconn={port}", "~ kernel setting net.core.somaxconn"),
    ("echo '# note' >> /usr/share/base-files/motd", "~ file /usr/share/base-files/motd"),
    ("apt-get update; apt-get install -y --no-install-recommends jq", "+ package jq"),
]
_FINGERPRINT = "SHA256:ZkAslGjFiUHd"


@dataclass(frozen=True)
class Script:
    text: str
    changes: set[str]


def generate(seed: int) -> Script:
    """Return each kind of change at least once, in a random order and with random names."""
    chance = random.Random(seed)
    kinds = [*_KINDS, *_ONCE, *chance.choices(_KINDS, k=len(NAMES) - len(_KINDS) - len(_ONCE))]
    chance.shuffle(kinds)
    ports = chance.sample(range(1100, 9000), len(kinds))
    lines, changes = [], set()
    for (command, *expected), name, port in zip(kinds, NAMES, ports, strict=True):
        values = {"name": name, "port": port, "fingerprint": _FINGERPRINT}
        lines.append(command.format(**values))
        changes |= {change.format(**values) for change in expected}
    return Script("\n".join(lines), changes)
