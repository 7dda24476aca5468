"""Configure all tests."""

import gc
import os
import shutil
import signal
import tempfile
import urllib.request
from pathlib import Path

import pytest

from provision.installed_ansible import installed_ansible
from provision.inventory.vault import Vault
from provision.playbook import collections
from provision.runner import private_values
from provision.templating.values import USED_PASSWORDS
from tests.examples import register_profiles
from tests.interruption import RUN

pytest_plugins = [
    "tests.containment",
    "tests.interruption",
    "tests.lazy_imports",
    "tests.progress",
    "tests.suites.scheduling",
]
collect_ignore = ["defaults"]  # They need the internet, so they run only if they are named.

register_profiles()

# Tests must not use the user's own clusters.
STATE = tempfile.mkdtemp(prefix=f"{RUN}-")
os.environ["XDG_STATE_HOME"] = STATE
os.environ["PROVISION_TEMPLATE_CACHE"] = f"{STATE}/templates"  # Each run starts with an empty one.
os.environ.pop("PROVISION_CLUSTER", None)
os.environ.pop("PROVISION_DIR", None)
os.environ.pop("GITHUB_ACTIONS", None)
# Scenarios name public images. Tests of pulling start their own registry.
os.environ["PROVISION_PULL"] = "never"
# These options are meant for this run, and not for the pytest inside `provision verify`.
os.environ.pop("PYTEST_ADDOPTS", None)
# Users' output is buffered, which changes its order and its errors.
os.environ.pop("PYTHONUNBUFFERED", None)
# `make test &` in a script ignores SIGINT, nohup ignores SIGHUP, and child processes inherit both.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)
if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda number, frame: None)

_failed_steps: dict[Path, str] = {}
_USUAL_ANSIBLE = installed_ansible.__wrapped__()


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "root: only root can run the test; `make test-root` does, and other users skip it",
        "owners: as root, the inputs also have files of other users; `make test-root` runs it",
    ):
        config.addinivalue_line("markers", marker)


def pytest_collection_finish() -> None:
    gc.freeze()  # Otherwise, every full collection of garbage walks through all tests.


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    if report.failed and item.get_closest_marker("scenario"):
        _failed_steps.setdefault(item.path, item.name)
    return report


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("only root can run this; see `make test-root`")
    if step := _failed_steps.get(item.path):
        pytest.skip(f"the scenario has failed at {step}")
    # urlopen keeps the proxies of its first call, which may be those of an earlier test.
    urllib.request.install_opener(None)
    # A run hides what its process has decrypted or asked for, also in an earlier test.
    Vault.plaintexts.clear()
    USED_PASSWORDS.clear()
    private_values._answers.clear()
    # An earlier test may have found an Ansible on its own PATH.
    if installed_ansible.cache_info().currsize and installed_ansible() != _USUAL_ANSIBLE:
        installed_ansible.cache_clear()
        collections._builtin_sections.cache_clear()


def pytest_unconfigure() -> None:
    shutil.rmtree(STATE, ignore_errors=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--ansible",
        choices=("verify", "record"),
        help="run the compatibility cases with ansible-playbook too: 'verify' compares its results "
        "with the recorded ones, 'record' replaces them",
    )
