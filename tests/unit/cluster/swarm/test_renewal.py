"""Only certificates that the swarm's authority has issued are signed again."""

from datetime import UTC, datetime, timedelta

from cryptography.hazmat.primitives.serialization import load_pem_private_key

from provision.cluster.credentials.certificates import Pair, new_authority, new_client
from provision.cluster.swarm.renewal import signed_again


def test_a_certificate_keeps_its_issuer_and_lifetime_and_a_foreign_one_is_refused():
    ours, other = new_authority("swarm"), new_authority("swarm")
    keys, start = [load_pem_private_key(ours.key.encode(), None)], datetime.now(UTC) + timedelta(10)
    renewed = Pair(signed_again(new_client(ours, "n1", 90).certificate, keys, start), "")
    assert renewed.issued_by(ours) and round(renewed.days_left()) == 100
    assert signed_again(new_client(other, "n1").certificate, keys, start) is None
