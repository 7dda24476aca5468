"""Existing servers: their host keys are pinned, and they are never destroyed."""

import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import paramiko
import pytest

from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.composite import CompositeDriver
from provision.machines.driver import ClusterSpec, MachineSpec, MachineState
from provision.machines.registry import choose_driver, driver_names, get_driver
from provision.machines.ssh_greeting import fingerprint
from provision.machines.static import StaticDriver
from tests.ssh_home import ssh_home


@pytest.fixture
def server() -> Iterator[tuple[int, str]]:
    """Start an SSH server, and yield its port and host key."""
    key = paramiko.ECDSAKey.generate()
    listener = socket.create_server(("127.0.0.1", 0))
    stop_event = threading.Event()

    def serve() -> None:
        while not stop_event.is_set():
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            transport = paramiko.Transport(connection)
            transport.add_server_key(key)
            try:
                transport.start_server(event=threading.Event(), server=paramiko.ServerInterface())
            except paramiko.SSHException:
                continue

    threading.Thread(target=serve, daemon=True).start()
    yield listener.getsockname()[1], f"{key.get_name()} {key.get_base64()}"
    stop_event.set()
    listener.close()


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    return ClusterSpec("lab", tmp_path, "ssh-ed25519 AAAA lab", tmp_path / "id")


def spec(port: int, **options: str) -> MachineSpec:
    return MachineSpec(
        "db-1", 101, options={"address": "127.0.0.1", "port": str(port), "user": "ops", **options}
    )


@pytest.mark.parametrize("has_ssh", [True, False])
def test_strict_settings_refuse_an_unknown_key(
    cluster: ClusterSpec,
    server: tuple[int, str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    has_ssh: bool,
) -> None:
    monkeypatch.setattr("provision.machines.host_keys.is_installed", lambda: has_ssh)
    with ssh_home(tmp_path / "home") as home:
        home.configure("StrictHostKeyChecking yes")
        with pytest.raises(MachineError, match="StrictHostKeyChecking is yes"):
            StaticDriver().create(cluster, spec(server[0]), print)
        home.trust(f"[127.0.0.1]:{server[0]}", server[1])
        assert not StaticDriver().find(cluster, spec(server[0]), print).has_unknown_key


def test_a_server_is_pinned_on_first_use(cluster: ClusterSpec, server: tuple[int, str]) -> None:
    port, key = server
    driver, lines = StaticDriver(), list[str]()
    endpoint = driver.create(cluster, spec(port), lambda m, line: lines.append(line))
    assert endpoint.host_keys == (key,)
    assert fingerprint(key) in lines[0]
    assert "first use" in lines[0]
    second_endpoint = driver.create(cluster, spec(port), lambda m, line: lines.append(line))
    assert (
        second_endpoint
        == endpoint
        == driver.endpoint(cluster, "db-1")
        == driver.start(cluster, "db-1")
    )
    assert len(lines) == 1
    assert [m.state for m in driver.machines(cluster)] == [MachineState.RUNNING]


def test_another_fingerprint_is_refused(cluster: ClusterSpec, server: tuple[int, str]) -> None:
    port, key = server
    with pytest.raises(
        MachineError, match="another server, or somebody is intercepting the connection"
    ):
        StaticDriver().create(cluster, spec(port, fingerprint="SHA256:x"), lambda m, line: None)
    assert StaticDriver().machines(cluster) == []
    correct_spec = spec(port, fingerprint=fingerprint(key))
    assert StaticDriver().create(cluster, correct_spec, lambda m, line: None).host_keys == (key,)


def test_a_reinstalled_server_is_accepted_with_its_new_fingerprint(
    cluster: ClusterSpec, server: tuple[int, str]
) -> None:
    driver, port = StaticDriver(), server[0]
    driver.create(cluster, spec(port, **{"host-key": "ssh-ed25519 AAAA"}), lambda m, line: None)
    assert driver.create(cluster, spec(port), lambda m, line: None).host_keys[0].endswith("AAAA")
    reinstalled_spec = spec(port, fingerprint=fingerprint(server[1]))
    assert driver.create(cluster, reinstalled_spec, lambda m, line: None).host_keys == (server[1],)


def test_a_server_with_another_address_must_have_the_same_key(
    cluster: ClusterSpec, server: tuple[int, str]
) -> None:
    driver = StaticDriver()
    old_spec = spec(server[0] - 1, **{"host-key": "ssh-ed25519 AAAA"})
    driver.create(cluster, old_spec, lambda m, line: None)
    with pytest.raises(MachineError, match="another server"):
        driver.create(cluster, spec(server[0]), lambda m, line: None)
    new_spec = spec(server[0], fingerprint=fingerprint(server[1]))
    assert driver.create(cluster, new_spec, lambda m, line: None).host_keys == (server[1],)


def test_servers_are_never_powered_off_or_destroyed(
    cluster: ClusterSpec, server: tuple[int, str]
) -> None:
    driver = StaticDriver()
    driver.create(cluster, spec(server[0]), lambda m, line: None)
    for kill in (False, True):
        with pytest.raises(UsageError, match="did not create this server"):
            driver.stop(cluster, "db-1", kill=kill)
    driver.destroy(cluster, "db-1")
    driver.destroy(cluster, "db-1")
    assert driver.machines(cluster) == []


def test_a_server_that_is_off_is_reported(cluster: ClusterSpec, server: tuple[int, str]) -> None:
    driver = StaticDriver()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    with pytest.raises(MachineError, match=f"no SSH server at 127.0.0.1:{port}"):
        driver.create(cluster, spec(port), lambda m, line: None)
    pinned_spec = spec(port, **{"host-key": server[1]})
    driver.create(cluster, pinned_spec, lambda m, line: None)
    assert driver.machines(cluster)[0].state is MachineState.BROKEN
    with pytest.raises(MachineError, match="does not power it on"):
        driver.start(cluster, "db-1")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"address": ""}, "address is missing"),
        ({"adress": "x"}, "no option 'adress'"),
        ({"key": "/nowhere/key"}, "the private key /nowhere/key does not exist"),
    ],
)
def test_invalid_server_options_are_refused(
    cluster: ClusterSpec, options: dict[str, str], message: str
) -> None:
    with pytest.raises(UsageError, match=message):
        StaticDriver().prepare(cluster, [spec(22, **options)], lambda m, line: None)


def test_two_machines_cannot_be_the_same_server(cluster: ClusterSpec) -> None:
    twin = MachineSpec("db-2", 102, options=spec(22).options)
    with pytest.raises(UsageError, match="db-1 and db-2 are the same server"):
        StaticDriver().prepare(cluster, [spec(22), twin], lambda m, line: None)


def test_the_static_driver_is_never_chosen_automatically(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "static" in driver_names()
    assert get_driver("static", {}).name == "static"
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.delenv("DOCKER_MACHINE_NAME", raising=False)
    with pytest.raises(ProvisionError, match="no driver works on this machine"):
        choose_driver()


def test_a_mixed_cluster_uses_the_driver_of_each_machine(
    cluster: ClusterSpec, server: tuple[int, str]
) -> None:
    first, second = StaticDriver(), StaticDriver()
    second.name = "other"
    composite_driver = CompositeDriver(first, {"db-1": second})
    endpoint = composite_driver.create(cluster, spec(server[0]), lambda m, line: None)
    assert composite_driver.of("db-1") is second
    assert composite_driver.of("lab-node-1") is first
    first.remember(cluster, "web", 102, endpoint)
    # Both drivers read the same file, and therefore list both machines.
    machines = [(machine.name, machine.driver) for machine in composite_driver.machines(cluster)]
    assert machines == [("db-1", "other"), ("web", "static")]
