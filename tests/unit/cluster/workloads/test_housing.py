"""Which data needs a home, and which node becomes it."""

from __future__ import annotations

import pytest

from provision.access.homes import Copy, Home, data_of
from provision.cluster.workloads.housing import choose, needs_home
from provision.errors import UsageError
from tests.unit.compose.support import load

VOLUMES = """
  data: {}
  cache: {labels: {provision.data: disposable}}
  shared: {driver_opts: {type: nfs, device: ':/x'}}
  bound: {driver_opts: {type: none, o: bind, device: /srv/db}}
  remote: {driver: rclone}
"""
FULL, EMPTY, SMALL = Copy(is_empty=False), Copy(), Copy(is_empty=False, digest="same")


def service(volumes="data:/d", deploy=""):
    text = f"{{image: i, volumes: {volumes.split()}, deploy: {{{deploy}}}}}"
    return load(f"services: {{db: {text}}}\nvolumes: {VOLUMES}", name="st").services[0]


def test_only_local_writable_data_counts():
    ignored = (
        "cache:/1 shared:/2 remote:/3 /etc/app:/4:ro /var/run/docker.sock:/5 /srv/db/wal:/6 /7"
    )
    assert list(data_of(service(f"data:/a bound:/b {ignored}"))) == ["/srv/db", "st_data"]


def test_only_single_replicas_that_are_not_disposable_need_a_home():
    assert needs_home(service()) and needs_home(service(deploy="replicas: 0"))
    for deploy in ("mode: global", "replicas: 2", "labels: {provision.data: disposable}"):
        assert not needs_home(service(deploy=deploy))
    with pytest.raises(UsageError, match="unknown value"):
        needs_home(service(deploy="labels: {provision.data: disposible}"))


@pytest.mark.parametrize(
    ("copies", "home"),
    [
        ({}, "a"),
        ({"b": {"v": EMPTY}}, "b"),
        ({"a": {"v": EMPTY}, "b": {"v": FULL}}, "b"),
        ({"a": {"/conf": SMALL}, "b": {"/conf": SMALL, "v": FULL}}, "b"),
        ({"excluded": {"v": FULL}, "b": {"v": FULL}}, "b"),
    ],
)
def test_the_home_is_the_node_with_the_data(copies, home):
    assert choose("db", copies, ["a", "b"], ["a", "b"]) == home


@pytest.mark.parametrize("other", ["v", "w"])
def test_different_or_scattered_data_is_refused(other):
    with pytest.raises(UsageError, match=f"{other} on b: 0 bytes"):
        choose("db", {"a": {"v": FULL}, "b": {other: FULL}}, ["a", "b"], ["a"])


def test_an_outdated_copy_is_no_home():
    copies = {"a": {"v": Copy(tokens=["old"])}, "b": {"v": Copy(tokens=["new"])}, "c": {}}
    assert [node for node in copies if Home("db", "a", "new", ["v"]).is_on(node, copies)] == ["b"]
