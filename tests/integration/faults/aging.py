"""Imitate the passing of time. Containers share their host's clock, so certificates move."""

from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from provision.cluster.steps.operation import Operation
from provision.cluster.swarm import renewal

SWARM_CERTIFICATE = "/var/lib/docker/swarm/certificates/swarm-node.crt"


def lifetime(pem):
    certificate = x509.load_pem_x509_certificate(pem.encode())
    return certificate.not_valid_after_utc - certificate.not_valid_before_utc


def aged(pem, keys, days_left):
    return renewal.signed_again(pem, keys, datetime.now(UTC) + timedelta(days_left) - lifetime(pem))


def age_swarm(cluster, numbers, days_left=-10):
    with Operation.open(cluster.state.parents[1], cluster.cluster) as operation:
        keys = renewal.signing_keys(operation, operation.view.managers[0])
    for number in numbers:
        text = aged(cluster.sh(number, f"cat {SWARM_CERTIFICATE}"), keys, days_left)
        cluster.sh(number, f"cat >{SWARM_CERTIFICATE}", text)


def age_files(cluster, program, numbers, days_left, *, authority=False):
    """Age the certificates that provision issued, here and on nodes, and restart the program."""
    folder = cluster.state / {"consul": "consul", "docker": "tls"}[program]
    keys = [load_pem_private_key((folder / "ca-key.pem").read_bytes(), None)]
    target = {"consul": "/etc/consul.d/tls", "docker": "/etc/docker/tls"}[program]
    for number in numbers:
        file = folder / ("ca.pem" if authority else f"servers/{cluster.node(number)}.pem")
        file.write_text(aged(file.read_text(), keys, days_left))
        script = f"cat >{target}/{'ca' if authority else 'cert'}.pem; systemctl reset-failed"
        cluster.sh(number, f"{script}; systemctl restart --no-block {program}", file.read_text())
