"""Fixtures with a simulated cluster and a real restic repository."""

import base64
import hashlib
import json
import os

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

from provision.data.restic import Repository
from provision.machines import registry
from tests.simulator.driver import Driver
from tests.simulator.lab import DB, Lab
from tests.simulator.machines import install_tools

_INSTALLED_DRIVERS = registry._third_party


@pytest.fixture(scope="session")
def tools(tmp_path_factory):
    install_tools(folder := tmp_path_factory.mktemp("tools"))
    return folder


@pytest.fixture
def unformed(tmp_path, tools, monkeypatch):
    """Return a lab without a cluster."""
    for name in [name for name in os.environ if name.startswith(("PROVISION_", "RESTIC_"))]:
        monkeypatch.delenv(name)
    for name in ("HOME", "XDG_DATA_HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path / "home"))
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("PROVISION_CLUSTER", "lab")
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    return Lab(tmp_path, tools, monkeypatch)


@pytest.fixture
def third_driver(unformed, tmp_path, monkeypatch):
    """Install a package whose entry point offers the driver ``third``, and return that driver."""
    metadata = tmp_path / "packages" / "third-1.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "METADATA").write_text("Name: third\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text(f"[provision.drivers]\nthird = {__name__}:offer\n")
    driver = Driver(unformed, "third")
    monkeypatch.setitem(globals(), "offer", lambda options: driver)
    monkeypatch.syspath_prepend(metadata.parent)
    monkeypatch.setattr(registry, "_third_party", _INSTALLED_DRIVERS)
    return driver


@pytest.fixture
def lab(unformed):
    """Return a swarm with one manager and two workers."""
    unformed.form()
    return unformed


@pytest.fixture
def shop(lab):
    """Return that swarm with the service shop_db, whose volume ``data`` is on node 2."""
    lab[2].path("data").mkdir(parents=True)
    lab.deploy(db=DB)
    assert lab.place("shop_db") == 2
    return lab


@pytest.fixture
def repository(unformed, tmp_path, monkeypatch):
    """Return the empty repository of backups. One of `restic init` takes 0.5 s to open.

    The format is in doc/design.rst of https://github.com/restic/restic.
    """
    folder, salt, nonce = tmp_path / "backups", bytes(64), b"n" * 16
    key = hashlib.scrypt(b"password", salt=salt, n=2, r=1, p=1, dklen=64)

    def dumped(fields):
        return json.dumps(fields, default=lambda data: base64.b64encode(data).decode()).encode()

    def encrypted(key, data):
        return Cipher(algorithms.AES(key), modes.CTR(nonce)).encryptor().update(data)

    def sealed(fields):
        text = encrypted(key[:32], dumped(fields))
        return (
            nonce + text + Poly1305.generate_tag(key[48:] + encrypted(key[32:48], bytes(16)), text)
        )

    for name in ("data", "index", "keys", "locks", "snapshots"):
        (folder / name).mkdir(parents=True)
    master = sealed({"encrypt": key[:32], "mac": {"k": key[32:48], "r": key[48:]}})
    file = dumped({"kdf": "scrypt", "N": 2, "r": 1, "p": 1, "salt": salt, "data": master})
    (folder / "keys" / hashlib.sha256(file).hexdigest()).write_bytes(file)
    (folder / "config").write_bytes(
        sealed({"version": 1, "id": "1" * 64, "chunker_polynomial": "25b468838dcb75"})
    )
    monkeypatch.setenv("RESTIC_REPOSITORY", str(folder))
    monkeypatch.setenv("RESTIC_PASSWORD", "password")
    return Repository(str(folder), "password")
