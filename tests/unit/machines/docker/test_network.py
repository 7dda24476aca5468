"""A cluster has one network, although its machines are created side by side."""

import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from provision.machines.docker import network


def test_machines_that_are_restored_at_once_create_one_network(monkeypatch):
    created = []

    def create(engine, cluster, subnet, progress):
        time.sleep(0.05)  # The Engine lists a network only after a while.
        created.append(SimpleNamespace(subnet=subnet))
        return created[-1]

    monkeypatch.setattr(network, "find", lambda engine, cluster: next(iter(created), None))
    monkeypatch.setattr(network, "_create", create)
    cluster = SimpleNamespace(name="shop", subnet="192.168.153.0/24")
    with ThreadPoolExecutor(3) as pool:
        networks = list(pool.map(lambda _: network.ensure(None, cluster, print), range(3)))
    assert networks == created * 3
