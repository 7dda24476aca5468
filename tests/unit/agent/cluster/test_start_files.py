"""Damaged files are named, and only those that are safe to lose are set aside.

The swarm's files come from a real backup. In samples/, bbolt 1.5.1 wrote a database with branches,
long values and nested buckets, and the library raft-wal wrote a sealed segment.
"""

import errno
import gzip
import json
import random
import tarfile
from functools import cache
from pathlib import Path

import pytest

from provision.access.snapshot import NodeState
from provision.access.view import ClusterView, Node
from provision.agent.cluster import file_formats, health, start_files
from provision.verify.checks import programs
from tests.unit.fake_nodes import FakeNodes

HERE = Path(__file__).parent
SWARM_LOG = f"docker/swarm/raft/wal-v3-encrypted/{0:016}-{0:016}.wal"
KEY, DATABASE = "docker/swarm/certificates/swarm-node.key", "docker/volumes/metadata.db"
BAD_LOG, PANIC, PAGE = "crc mismatch", "panic: invalid page type", 4096
ADDRESSES = {"raft": "10.0.0.1:8300"}


@cache
def originals():
    with tarfile.open(HERE.parents[2] / "stored/data/0.4.0/swarm.tar.gz") as tar:
        files = {f"docker/{m.name}": tar.extractfile(m).read(1 << 18) for m in tar if m.isfile()}
    database = gzip.decompress((HERE / "samples/bolt.db.gz").read_bytes())
    return files | {
        DATABASE: database,
        "docker/io.containerd.metadata.v1.bolt/meta.db": database,
        "etc/docker/tls/key.pem": files[KEY],
        "etc/consul.d/consul.hcl": 'node_name = "café"\n'.encode("latin-1") * 20,
        "consul/raft/raft.db": database,
        "consul/raft/wal/1.wal": gzip.decompress((HERE / "samples/consul.wal.gz").read_bytes()),
        "consul/node-id": b"0a1b2c3d-0000-4000-8000-123456789abc",
        "consul/serf/local.keyring": json.dumps(["A" * 43 + "="]).encode(),
    }


@pytest.fixture
def node(tmp_path, monkeypatch):
    """Return a folder that stands for all of a node's files."""
    for name, content in originals().items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    kind = start_files.File

    def inside(path, *arguments, **options):
        return kind(str(tmp_path) * path.startswith("/etc/") + path, *arguments, **options)

    for name, value in {
        "File": inside,
        "docker_root": lambda line: f"{tmp_path}/docker",
        "consul_data": lambda: f"{tmp_path}/consul",
        "DAEMON_JSON": f"{tmp_path}/daemon.json",
        "_RECORD": f"{tmp_path}/record.json",
        "_ROOT": f"{tmp_path}/docker",
        "_CONTAINERD": f"{tmp_path}/docker/io.containerd",
    }.items():
        monkeypatch.setattr(start_files, name, value)
    monkeypatch.setattr(health, "_run", lambda *argv: "")
    return tmp_path


def faults(node, error):
    named = health.examine("docker", error)["faults"] | health.examine("consul", error)["faults"]
    return {str(Path(path).relative_to(node)): fault for path, fault in named.items()}


def set_aside(node, error):
    for program in ("docker", "consul"):
        health.restart(program, ADDRESSES, list(health.examine(program, error)["files"]), [], error)
    return [str(path.relative_to(node).with_suffix("")) for path in node.rglob("*.damaged-*")]


def finding(program, error):
    member = Node("n1", "", "manager", "server")
    state = NodeState.parse({programs.PARTS[program]: health.examine(program, error)})
    return programs.diagnose(member, program, state).finding(ClusterView([member], FakeNodes()))


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


@pytest.mark.parametrize("error", ["", PANIC, BAD_LOG])
def test_intact_files_stay_whatever_the_error(node, error):
    assert faults(node, error) == {}
    assert set_aside(node, error) == []


@pytest.mark.parametrize("damage", ["garbage", "zeros inside", "garbage inside"])
@pytest.mark.parametrize(
    ("name", "is_dispensable"),
    [
        (DATABASE, True),
        ("docker/io.containerd.metadata.v1.bolt/meta.db", True),
        ("docker/swarm/worker/tasks.db", True),
        ("docker/swarm/state.json", True),
        ("etc/docker/tls/key.pem", True),
        ("consul/node-id", True),
        ("consul/serf/local.keyring", True),
        ("etc/consul.d/consul.hcl", False),
        (KEY, False),
        (SWARM_LOG, False),
        ("consul/raft/raft.db", False),
        ("consul/raft/wal/1.wal", False),
    ],
)
def test_a_damaged_file_is_named(node, name, is_dispensable, damage):
    size = len(originals()[name].rstrip(b"\0"))
    offset, count = (size // 3, size // 2) if "inside" in damage else (0, size)
    fill = bytes if "zeros" in damage else random.Random(0).randbytes
    overwrite(node / name, offset, fill(count))
    assert faults(node, BAD_LOG) == {name: "damaged"}
    assert set_aside(node, BAD_LOG) == [name] * is_dispensable


@pytest.mark.parametrize("name", [SWARM_LOG, "consul/raft/wal/1.wal"])
def test_a_flipped_bit_in_a_log_counts_only_if_the_program_blames_the_log(node, name):
    overwrite(node / name, 950, bytes([originals()[name][950] ^ 1]))
    assert faults(node, "unknown setting") == faults(node, f"{BAD_LOG}: no space") == {}
    assert f"damaged: {node / name};" in str(finding(name.partition("/")[0], BAD_LOG))


@pytest.mark.parametrize("pages", [[0], [1], [0, 1]])
def test_a_database_needs_one_of_its_headers(node, pages):
    for page in pages:
        overwrite(node / DATABASE, page * PAGE + 44, b"\x01")
    assert bool(faults(node, PANIC)) == (len(pages) == 2)


def test_stale_pages_count_only_if_the_program_has_failed(node):
    overwrite(node / DATABASE, 2 * PAGE, originals()[DATABASE][3 * PAGE :])
    assert faults(node, "") == {}
    assert faults(node, PANIC) == {DATABASE: "damaged"}


def test_missing_files_are_named_and_an_intact_key_stays(node):
    error = f"could not load X509 key pair: {node}/etc/docker/tls/key.pem"
    assert faults(node, error) == {"etc/docker/tls/key.pem": "rejected"}
    assert set_aside(node, error) == []
    for name in (missing := [KEY, "etc/docker/tls/key.pem"]):
        (node / name).unlink()
    assert faults(node, error) == dict.fromkeys(missing, "missing")


def test_an_unreadable_file_stays_and_needs_a_person(node, monkeypatch):
    def failing_open(path, mode):
        if path == str(node / DATABASE):
            raise OSError(errno.EIO, "Input/output error")
        return Path(path).open(mode)

    monkeypatch.setattr(file_formats, "open", failing_open, raising=False)
    assert f"unreadable: {node / DATABASE}; you have to decide" in str(finding("docker", PANIC))
    assert set_aside(node, PANIC) == []


def test_a_file_that_is_intact_once_its_program_has_stopped_stays(node, monkeypatch):
    def run(*argv):
        if "stop" in argv:
            (node / DATABASE).write_bytes(originals()[DATABASE])
        return ""

    (node / DATABASE).write_bytes(bytes(PAGE))
    monkeypatch.setattr(health, "_run", run)
    assert set_aside(node, PANIC) == []


@pytest.mark.parametrize(
    ("content", "cure"),
    [(b"\1" * 13, "local"), (b"\1" * 90, "person"), (b'{\n  "a"; 1\n}\n', "person")],
)
def test_settings_are_written_again_only_if_nobody_has_edited_them(node, content, cure):
    (node / "record.json").write_text('{"edits": [{"path": ["a"], "new": 1}]}')
    (node / "daemon.json").write_bytes(content)
    assert list(health.examine("docker")["files"].values()) == [cure]


def test_bootstrap_is_not_advised_for_a_crash_without_a_known_cause(node):
    assert all(finding(program, PANIC).choices for program in programs.PARTS)


@pytest.mark.parametrize("is_put_back", [True, False])
def test_a_servers_state_is_set_aside_only_if_its_log_is_still_damaged(node, is_put_back):
    log = node / "consul/raft/raft.db"
    overwrite(log, 2 * PAGE, bytes(log.stat().st_size - 2 * PAGE))
    facts = health.examine("consul", PANIC)
    if is_put_back:
        log.write_bytes(originals()[DATABASE])
    health.restart("consul", ADDRESSES, list(facts["files"]), [facts["folder"]], PANIC)
    assert log.exists() == is_put_back


@pytest.mark.parametrize(
    "cause", ["input/output error", "disk quota exceeded", "operation not permitted"]
)
def test_an_intact_log_is_not_blamed_for_an_error_of_the_system(node, cause):
    result = finding("consul", f"failed to get last log at index 7: {cause}")
    assert "damaged" not in str(result) and not result.repair
