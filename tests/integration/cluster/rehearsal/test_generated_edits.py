"""For any edit in any layout, `rehearse --since` reports what two independent clones do.

``DIFFERENTIAL_SCALE=10`` generates ten times as many projects.
"""

import json
import os
import shutil
import subprocess
import uuid
from contextlib import contextmanager

import pytest

from provision.rehearsal.changes import cache
from tests.compat import ansible_venv
from tests.integration.cluster.rehearsal import random_projects
from tests.integration.cluster.rehearsal.random_projects import STAMP, git
from tests.integration.command_line import provision

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.timeout(900)]

SCALE = max(1, int(os.environ.get("DIFFERENTIAL_SCALE", "1")))
LISTING = r"""
cd /
volatile='\./\(dev\|proc\|run\|sys\|tmp\|var/\(cache\|lib/provision.*\|log\|tmp\)\)'
set -- . -xdev '(' -regex "$volatile" -o -name __pycache__ -o -name .cache ')' -prune -o
find "$@" -printf '/%P\t%M %u:%g %l\n'
find "$@" -type f -path './usr/*' -printf '/%P\t%s\n' -o -type f -exec md5sum {} + |
    sed -E 's#^(\w+)  \.(.*)#\2\t\1#'
"""


class Oracle:
    """Plays clones of a project, each with the roles that ansible-galaxy installs for it."""

    def __init__(self, project, place):
        self.project, self.checkout = project, place / "oracle"
        self.folder = self.checkout / project.subfolder
        self.environment = project.environment(self.checkout)
        self.environment["PROVISION_DIR"] = str(place / "state")
        self.limit = ["--limit", project.limit] if project.limit else []
        self.hosts = ["web1"] if project.limit else ["web1", "db1"]

    def clone(self, revision):
        shutil.rmtree(self.checkout, ignore_errors=True)
        git(self.checkout.parent, "clone", self.project.root, self.checkout)
        git(self.checkout, "checkout", revision)
        git(self.checkout, "submodule", "update", "--init")
        install(self.folder)

    def run(self, cluster, *words):
        return provision("--cluster", cluster, *words, folder=self.folder, env=self.environment)

    @contextmanager
    def machines(self):
        cluster = f"t{uuid.uuid4().hex[:6]}"
        try:
            self.run(cluster, "up", "hosts", "--rehearse", *self.limit)
            yield cluster
        finally:
            self.run(cluster, "down", "--yes")

    def listing(self, cluster):
        properties = {}
        for host in self.hosts:
            for line in self.run(cluster, "ssh", host, LISTING).stdout.splitlines():
                path, _, text = line.partition("\t")
                properties.setdefault((host, path), []).append(text)
        assert len(properties) > 5000
        return properties

    def play(self, cluster):
        self.run(cluster, "play", "site.yml", *self.limit)
        return self.listing(cluster)

    def changes(self):
        """Return the effects and the leftovers."""
        self.clone("HEAD^")
        with self.machines() as first, self.machines() as second:
            identities = {key[1:] for key in differences(self.listing(first), self.listing(second))}
            before = self.play(first)
            self.clone("HEAD")
            after, fresh = self.play(first), self.play(second)
        pairs = (differences(before, after), differences(fresh, after))
        return [
            {key for key in own if key[1:] not in identities and key[2] != STAMP} for own in pairs
        ]


def differences(old, new):
    return {
        ("+" if key not in old else "-" if key not in new else "~", *key)
        for key in old.keys() | new.keys()
        if old.get(key) != new.get(key)
    }


def install(folder):
    command = ["ansible-galaxy", "role", "install", "-r", "requirements.yml", "-p", "installed"]
    subprocess.run(command, cwd=folder, check=True, capture_output=True, stdin=subprocess.DEVNULL)


def reported(report, *parts):
    groups = (group for part in parts for group in report[part])
    return {
        (change["sign"], host, change["name"])
        for group in groups
        for change in group["changes"]
        for host in group["hosts"]
    }


@pytest.fixture(autouse=True)
def own_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(ansible_venv.program("ansible-galaxy").parent), prepend=":")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path / "ansible"))
    yield
    cache.clear()


@pytest.mark.parametrize("seed", range(6 * SCALE))
def test_the_report_has_each_effect_and_nothing_else(seed, tmp_path):
    project = random_projects.generate(seed, tmp_path)
    folder, oracle = project.root / project.subfolder, Oracle(project, tmp_path)
    effects, leftovers = oracle.changes()
    assert effects and leftovers

    def rehearse(*options):
        words = ("rehearse", "site.yml", "-i", "hosts", "--since", "HEAD^", *oracle.limit, *options)
        return provision(*words, folder=folder, env=project.environment(project.root)).stdout

    install(folder)  # The user has the version of the working tree.
    if project.has_full_cache:
        rehearse("--no-leftovers", "--no-idempotence")
    assert ("Building the machines of" not in rehearse()) == project.has_full_cache
    report = json.loads((folder / "reports/changes.json").read_text())
    assert reported(report, "effects") == effects
    assert reported(report, "left_behind", "missing") == leftovers
    assert report["unmeasured_hosts"] == (["db1"] if project.limit else [])
