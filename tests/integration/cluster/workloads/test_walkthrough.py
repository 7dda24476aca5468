"""Follow docs/walkthrough.md on three servers: save its files, and run its commands.

Before the page's last step, the same cluster tries the other forms of the Traefik example.
"""

import json
import os
import re
import shlex
import socket
import ssl
import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPSConnection
from pathlib import Path

import pytest

from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from provision.stacks.example_images import BUILT_TRAEFIK
from tests import software
from tests.waiting import eventually

from .hammer import get
from .hardened import INSTALL, hardened_servers

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(2700),
]

ROOT = Path(__file__).parents[4]
WALK, CLEAN_UP = (ROOT / "docs" / "walkthrough.md").read_text().split("## 7.")
DOMAIN = "shop.example.com"


def checked(line):
    """Return a command that also compares what its comment promises."""
    command, _, promise = line.partition("  # ")
    if promise == "fails":
        return f"if {command} 2>error; then exit 1; fi; grep 'AttributeError.*send_reply' error"
    return f'test "$({command})" = "{promise}"' if promise else line


def commands(text):
    lines = "".join(re.findall(r"(?ms)^```sh\n(.*?)^```", text)).splitlines()
    return "\n".join(map(checked, lines))


def is_open(server, port):
    with socket.socket() as connection:
        connection.settimeout(2)
        return connection.connect_ex((server.address, port)) == 0


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with hardened_servers(tmp_path_factory.mktemp("servers")) as servers:
        yield servers


@pytest.fixture(scope="module")
def shell(tmp_path_factory, files, servers):
    """Install provision with uv, and return a function that runs a script in the app's folder."""
    home = tmp_path_factory.mktemp("home")
    variables = os.environ | {
        "PATH": f"{home}/bin:{os.environ['PATH']}",
        "UV_TOOL_DIR": str(home / "tools"),
        "UV_TOOL_BIN_DIR": str(home / "bin"),
        "PROVISION_DIR": str(home / "state"),
        "XDG_DATA_HOME": str(home / "data"),
        "BASE": NodeImages(Engine()).ensure(None, lambda machine, line: None),
        "TRAEFIK_IMAGE": BUILT_TRAEFIK,  # The servers may reach no registry.
        "no_proxy": f"{DOMAIN},{os.environ.get('no_proxy', '')}",
    }
    install = [sys.executable, "-m", "uv", "tool", "install", "--system-certs", "--reinstall", ROOT]
    subprocess.run([*install, "--python", sys.executable], env=variables, check=True)

    def run(script):
        for number, server in enumerate(servers, 11):
            script = script.replace(f"192.0.2.{number}", server.address)
        script = f"ssh-add {shlex.quote(str(servers[0].node.key_file))}\n{script}"
        subprocess.run(
            ["ssh-agent", "bash", "-o", "pipefail", "-exc", script],
            cwd=files,
            env=variables,
            stdin=subprocess.DEVNULL,
            check=True,
        )

    return run


def test_every_command_does_what_the_page_says(shell, files, servers):
    for name, text in re.findall(r"(?ms)^```\w+\n# (\S+)\n(.*?)^```", WALK):
        (files / name).write_text(text)
    up = f"provision up --yes {shlex.join(software.OPTIONS)}"
    shell(commands(WALK).replace("provision up", up))
    for server in servers:
        assert "io.containerd.snapshotter" in server.run("docker info")
        assert is_open(server, 443) and not is_open(server, 8000)


def test_routes_that_traefik_cannot_load_are_rolled_back(shell):
    shell(f"""sed s/loadBalancer/balancer/ routes.yml > wrong.yml
        export TRAEFIK_ROUTES=wrong.yml TRAEFIK_CERTIFICATE=cert.pem TRAEFIK_KEY=key.pem
        if provision deploy example traefik >error 2>&1; then exit 1; fi
        cat error; grep balancer error; grep -E 'health check|unhealthy' error
        if grep -E 'traefik: [01]/3|port already in use' error; then exit 1; fi
        for address in 192.0.2.11 192.0.2.12 192.0.2.13; do
            curl -fsS --retry 6 --retry-all-errors --cacert cert.pem --connect-to ::$address: \\
                https://{DOMAIN} | grep Hello
        done""")


def start_pebble(server):
    """Start an ACME server whose certificates last ten minutes. Return its own, and its root."""
    settings = {
        "listenAddress": ":14000",
        "managementListenAddress": ":15000",
        "certificate": "/root/cert.pem",
        "privateKey": "/root/key.pem",
        "tlsPort": 443,
        "certificateValidityPeriod": 600,
    }
    server.write("/root/pebble.json", json.dumps({"pebble": settings}))
    server.run(f"""set -e
        {INSTALL} pebble openssl
        ufw allow 14000,15000/tcp
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -keyout key.pem -out cert.pem \\
            -addext subjectAltName=IP:{server.address}
        systemd-run -u acme -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 \\
            pebble -config /root/pebble.json""")
    assert eventually(lambda: is_open(server, 15000))
    own = server.run("cat cert.pem")
    context = ssl.create_default_context(cadata=own)
    with closing(HTTPSConnection(server.address, 15000, context=context)) as connection:
        connection.request("GET", "/roots/0")
        return own, connection.getresponse().read().decode()


def test_acme_certificates_are_issued_renewed_and_kept(shell, files, servers):
    authority = servers[0]
    own, root = start_pebble(authority)
    (files / "pebble.pem").write_text(own)
    authority.run(f"echo 127.0.0.9 {DOMAIN} >> /etc/hosts")
    deploy = (
        "TRAEFIK_ROUTES=routes.yml TRAEFIK_ACME_EMAIL=me@example.com TRAEFIK_ACME_CA=pebble.pem "
        "TRAEFIK_ACME_SERVER=https://192.0.2.11:14000/dir TRAEFIK_ACME_HOURS=1 "
        "provision deploy example traefik"
    )
    shell(f"provision deploy rm --yes traefik; {deploy}")
    (home,) = [server for server in servers if is_open(server, 443)]
    hosts = authority.run("cat /etc/hosts")
    authority.write("/etc/hosts", hosts.replace(f"127.0.0.9 {DOMAIN}", f"{home.address} {DOMAIN}"))
    shell("provision docker service update --force --quiet traefik_traefik")

    def serial():
        context = ssl.create_default_context(cadata=root)
        with (
            suppress(OSError),
            socket.create_connection((home.address, 443), 10) as connection,
            context.wrap_socket(connection, server_hostname=DOMAIN) as secured,
        ):
            return secured.getpeercert()["serialNumber"]

    assert eventually(serial)
    first = serial()
    assert eventually(lambda: serial() not in (None, first))
    authority.run("systemctl stop acme")
    (files / "root.pem").write_text(root)
    shell(f"""provision deploy rm --yes traefik; {deploy}
        curl -fsSL --cacert root.pem --connect-to ::{home.address}: http://{DOMAIN} | grep Hello""")


def test_deploy_names_the_command_that_opens_blocked_ports(shell, files, servers):
    servers[0].run("ufw deny 443/tcp")
    shell("""provision deploy rm --yes traefik
        echo 'consul: {services: true}' >> provision.yaml
        provision bootstrap consul
        provision deploy example web | grep 'publishes 8080/tcp .* ufw'""")
    deploy = "TRAEFIK_CERTIFICATE=cert.pem TRAEFIK_KEY=key.pem provision deploy example traefik"
    shell(f"{deploy} | tee output")
    (command,) = re.findall("ufw blocks 80/tcp, 443/tcp .*`(.*)`", (files / "output").read_text())
    assert is_open(servers[0], 8080) and not is_open(servers[0], 443)
    shell(f"{command}; {deploy} | tee output")
    assert "blocks" not in (files / "output").read_text()
    assert all(is_open(server, 443) for server in servers)
    assert eventually(lambda: get(servers[0].address, "/") == (200, "hello"))
    shell("provision deploy rm --yes web")


def test_the_last_step_cleans_up(shell):
    shell(commands(CLEAN_UP))
