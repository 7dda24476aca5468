"""Small repositories, and the choice for their edits."""

import json
from contextlib import chdir
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from provision.commands import worker
from provision.commands.play_request import PlayRequest
from provision.invocation.command_passwords import CommandPasswords
from provision.invocation.invocation import Invocation
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.choosing import planned
from provision.rehearsal.request import RehearsalRequest
from provision.testing.request import TrialOptions
from tests.integration.cluster.rehearsal.random_projects import git

WEB, DB = ([f"{group}{n}" for n in range(1, 16)] for group in ("web", "db"))
HOSTS = "".join(
    f"[{names[0][:-1]}]\n"
    + "".join(f"{name} ansible_host=198.51.100.{first + n}\n" for n, name in enumerate(names))
    for names, first in ((WEB, 1), (DB, 101))
)
PLAYS = [{"hosts": "web", "roles": ["web"]}, {"hosts": "db", "roles": ["db"]}]
FILES = {
    "ansible.cfg": "[defaults]\ninventory = hosts\n",
    "hosts": HOSTS,
    "site.yml": PLAYS,
    "README.md": "The shop\n",
    "roles/web/tasks/main.yml": [{"template": {"src": "web.j2", "dest": "/etc/web"}}],
    "roles/web/templates/web.j2": "{{ workers }}",
    "roles/db/tasks/main.yml": [{"copy": {"content": "{{ cache }}", "dest": "/etc/db"}}],
    "group_vars/all.yml": {"workers": 2, "cache": 1},
}


def write(folder, files):
    """Write texts and data. None deletes a file, and a path makes a link."""
    for name, content in files.items():
        file = folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.unlink(missing_ok=True)
        if isinstance(content, Path):
            file.symlink_to(content)
        elif content is not None:
            file.write_text(content if isinstance(content, str) else json.dumps(content, indent=1))


def commit(folder, files):
    write(folder, FILES | files)
    git(folder, "init", "--quiet")
    git(folder, "add", ".")
    git(folder, "commit", "--quiet", "--message=old")


def _in_this_process(function, request, invocation, *, folder, **options):
    own = replace(invocation, passwords=CommandPasswords())
    with chdir(folder), own.running():
        return worker.Finished(function(request, own))


def request_for(**options):
    play = PlayRequest(playbooks=(Path("site.yml"),), **options)
    return RehearsalRequest(TrialOptions(play=play))


def choose(folder, *, has_revision=True, **options):
    invocation = Invocation(root=folder.parent / "state")
    with chdir(folder), invocation.running(), patch.object(worker, "call", _in_this_process):
        revision = Revision.find("HEAD") if has_revision else None
        return planned(request_for(**options), invocation, revision)
