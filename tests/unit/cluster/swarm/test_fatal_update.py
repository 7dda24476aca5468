"""Correct services in a Raft log. tests/integration/faults has Docker read the result."""

import pytest
from nacl.secret import SecretBox

from provision.cluster.swarm.fatal_update import corrected
from provision.cluster.swarm.raft_log import decrypted, join, parse, part, with_services

KEY = bytes(range(32))
HOME, ZONE = b"node.labels.provision.home.db==true", b"node.labels.zone==a"


def spec(constraint=None, image=b"db:12", labels=(b"a", b"b")):
    container = join([(1, image), *((2, join([(1, label)])) for label in labels)])
    placement = [] if constraint is None else [(5, constraint and join([(1, constraint)]))]
    return join([(1, join([(1, b"db")])), (2, join([(1, container), *placement]))])


def service(current, previous):
    return join([(1, b"id"), (3, current), (6, previous), (10, b"new"), (11, b"old")])


def test_an_update_that_removed_a_home_is_taken_back():
    result = corrected(service(spec(labels=(b"b", b"a")), spec(HOME)))
    assert (part(result, 3), part(result, 10)) == (spec(HOME), b"old")
    assert corrected(result) == result


@pytest.mark.parametrize("previous", [spec(ZONE), spec(HOME, image=b"db:21")])
def test_other_updates_stay_and_get_an_empty_placement(previous):
    assert corrected(service(spec(), previous)) == service(spec(b""), previous)


def test_a_home_that_was_given_up_without_a_crash_does_not_return():
    assert corrected(stored := service(spec(b""), spec(HOME))) == stored


def crc(data):
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value ^ 0xFFFFFFFF


def sealed(outer, inner):
    box = SecretBox(KEY).encrypt(join([(outer, join([(inner, b"service"), (7, b"secret")]))]))
    return join([(1, 1), (2, box.ciphertext), (3, box.nonce)])


def frame(*fields):
    padding = -len(record := join(fields)) % 8
    header = len(record) | (padding and (0x80 | padding) << 56)
    return header.to_bytes(8, "little") + record + bytes(padding)


@pytest.fixture
def log():
    assert crc(b"123456789") == 0xE3069283
    snapshot = join([(1, sealed(3, 2))])
    files, written = {"1.snap": join([(1, crc(snapshot)), (2, snapshot)])}, b"a deleted segment"
    for index in (1, 2):
        entry = join([(1, 0), (3, index), (4, sealed(2, 3))])
        start = frame((1, 4), (2, crc(written)))
        written += entry
        files[f"{index}.wal"] = start + frame((1, 2), (2, crc(written)), (3, entry))
    return files


def test_services_change_in_snapshots_and_all_segments_and_nothing_else_does(log):
    assert with_services({**log, "2.wal": log["2.wal"] + bytes(99)}, [KEY], bytes) == log
    changed = with_services(log, [bytes(32), KEY], lambda data: data + b" changed")
    for data in changed.values():
        (record,) = decrypted(data, [KEY])
        assert [value for _, value in parse(parse(record)[0][1])] == [b"service changed", b"secret"]
    assert with_services(changed, [KEY], bytes) == changed  # This verifies the new checksums.


@pytest.mark.parametrize("name", ["1.snap", "1.wal", "2.wal"])
@pytest.mark.parametrize("damage", [lambda d: d[:-20], lambda d: d[:-20] + bytes(8) + d[-12:]])
def test_a_damaged_log_gets_no_new_checksums(log, name, damage):
    with pytest.raises(ValueError):
        with_services({**log, name: damage(log[name])}, [KEY], bytes)
