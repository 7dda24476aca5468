"""An existing server that cannot become a node is refused before the cluster is saved."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from provision.cluster.machine.create import MachineOptions, create
from provision.cluster.servers import read_servers, require_free
from provision.cluster.shape import Named, Shape
from provision.errors import MachineError, UsageError
from provision.machines.store import ClusterStore
from tests.unit.cluster.static_cluster import static_cluster

SSH = """#!/bin/sh
[ "$1" = -G ] && printf 'hostname 192.0.2.11\\nuser ann\\nport 22\\n' && exit
for command; do :; done
PATH={programs} exec /bin/sh -c "$command"
"""


@pytest.fixture
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install a fake `ssh`, and return the folder with the programs of the simulated server."""
    programs = tmp_path / "server"
    programs.mkdir()
    for name in ("cat", "sh"):
        (programs / name).symlink_to(str(shutil.which(name)))
    install(tmp_path / "ssh", SSH.format(programs=programs))
    monkeypatch.setenv("PATH", str(tmp_path))
    return programs


def install(path: Path, text: str) -> None:
    path.write_text(text)
    path.chmod(0o755)


def test_a_server_needs_python(programs: Path) -> None:
    install(programs / "id", "#!/bin/sh\necho 0\n")
    with pytest.raises(MachineError, match="the server has no Python") as caught:
        read_servers(["ann@192.0.2.11"])
    assert caught.value.host == "192.0.2.11"
    install(programs / "python3", "")
    assert read_servers(["ann@192.0.2.11"])[0].options["user"] == "ann"


def test_a_user_other_than_root_needs_sudo_without_a_password(programs: Path) -> None:
    install(programs / "python3", "")
    install(programs / "id", "#!/bin/sh\necho 1000\n")
    install(programs / "sudo", "#!/bin/sh\nexit 1\n")
    with pytest.raises(MachineError, match="ann cannot use sudo without a password"):
        read_servers(["ann@192.0.2.11"])
    install(programs / "sudo", "#!/bin/sh\n")
    assert read_servers(["ann@192.0.2.11"])


def test_a_server_of_another_cluster_is_refused(tmp_path: Path) -> None:
    """The server's Engine would get certificates that the other cluster does not accept."""
    server = Named("srv1", 1001, "static", options={"address": "192.0.2.11", "port": "22"})
    other = Named("srv2", 1001, "static", options={"address": "192.0.2.12"})
    static_cluster(tmp_path, {}, Shape(nodes=0, managers=1, named=[server]), name="first")
    require_free(ClusterStore(tmp_path, "first"), [server])
    require_free(ClusterStore(tmp_path, "second"), [other])
    with pytest.raises(UsageError, match="srv1 belongs to cluster 'first'"):
        require_free(ClusterStore(tmp_path, "second"), [server])


def test_machine_create_refuses_a_server_of_another_cluster(tmp_path: Path) -> None:
    options = {"address": "192.0.2.11"}
    shape = Shape(nodes=0, managers=1, named=[Named("srv1", 101, "static", options=options)])
    static_cluster(tmp_path, {}, shape, name="first")
    with pytest.raises(UsageError, match="belongs to cluster 'first'"):
        create(
            tmp_path, "machines", MachineOptions("web", "static", options=options), progress=print
        )
