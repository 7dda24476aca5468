"""Provide this machine and a folder on it."""

import os

import pytest

from tests.differential.folder import Folder
from tests.differential.machine import this_machine


@pytest.fixture(scope="package")
def machine(tmp_path_factory):
    """Provide both tools on this machine, with the same umask and an empty working folder."""
    folder = tmp_path_factory.mktemp("cwd")
    umask = os.umask(0o022)
    with this_machine(folder) as machine:
        yield machine
    os.umask(umask)


@pytest.fixture
def world(tmp_path):
    return Folder(tmp_path)
