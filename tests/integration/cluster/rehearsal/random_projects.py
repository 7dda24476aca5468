"""Generate a repository with an edit, in which each role is reached in another way."""

import json
import random
import subprocess
from dataclasses import dataclass
from pathlib import Path

HOSTS = "[web]\nweb1 ansible_host=198.51.100.11\n[db]\ndb1 ansible_host=198.51.100.21\n"
ROLES = ("own", "by_environment", "required", "submodule")
_SLOW = {"shell": "sleep 6; touch /etc/slow", "args": {"creates": "/etc/slow"}}
_EACH_RUN = {"shell": "date +%s%N > /etc/stamp"}
STAMP = "/etc/stamp"


def git(folder, *arguments):
    settings = ("user.name=test", "user.email=test@example.com", "protocol.file.allow=always")
    options = [word for setting in settings for word in ("-c", setting)]
    subprocess.run(["git", *options, *arguments], cwd=folder, check=True, capture_output=True)


def _commit(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text if isinstance(text, str) else json.dumps(text, indent=1))
    git(folder, "init", "--quiet")
    git(folder, "add", ".")
    git(folder, "commit", "--quiet", "--allow-empty", "--message=a step")


def _copy(path, content="workers 2\n", **more):
    return {"copy": {"dest": path, "content": content, "mode": "0644", **more}}


def _edits(path):
    """Return pairs of the old and the new tasks for a path."""
    old = [_copy(path)]
    return [
        (old, old),
        ([], old),
        (old, []),
        (old, [_copy(path, "workers 8\n")]),
        (old, [_copy(path, mode="0600")]),
        (old, [_copy(path, owner="nobody")]),
        (old, [_copy(f"{path}.renamed")]),
        (old, [_copy(path, "workers 8\n", force=False)]),
        (old, [{"file": {"path": path, "state": "absent"}}]),
        (old, [*old, {"file": {"path": f"{path}.link", "src": path, "state": "link"}}]),
        (old, [_copy(path, "{{ inventory_hostname }}\n") | {"when": "'db' in group_names"}]),
    ]


@dataclass(frozen=True)
class Project:
    """A repository whose last commit is the edit.

    Parameters:
        subfolder: has the Ansible project.
        names_pwd: ansible.cfg finds a role through $PWD, and not the environment by its path.
    """

    root: Path
    subfolder: str
    limit: str | None
    has_full_cache: bool
    names_pwd: bool

    def environment(self, checkout):
        folder = checkout / self.subfolder
        roles = {"ANSIBLE_ROLES_PATH": f"{folder}/installed:{folder}/elsewhere"}
        return {"PWD": str(folder)} | ({} if self.names_pwd else roles)


def generate(seed, place):
    """Each pair of the layouts' switches has all four combinations within six seeds."""
    switches = ["0000", "1110", "1001", "0101", "0011", "1111"][seed % 6]
    in_subfolder, is_limited, has_full_cache, names_pwd = (switch == "1" for switch in switches)
    root, chance = place / "shop", random.Random(seed)
    project = Project(
        root, "ops" * in_subfolder, "web" * is_limited or None, has_full_cache, names_pwd
    )
    kinds = len(_edits(""))
    edits = {
        role: [
            _edits(f"/etc/{role}{n}")[kind] for n, kind in enumerate(chance.sample(range(kinds), 5))
        ]
        for role in ROLES
    }
    play = {"hosts": "all", "become": True, "gather_facts": False, "roles": ROLES}
    play["tasks"] = [*[_SLOW] * has_full_cache, *[_EACH_RUN] * chance.randrange(2)]
    folder = Path(project.subfolder)
    for version in (0, 1):
        tasks = {role: [task for edit in edits[role] for task in edit[version]] for role in ROLES}
        for role in ("required", "submodule"):
            _commit(
                place / role, {"tasks/main.yml": tasks[role], "meta/main.yml": "dependencies: []"}
            )
            git(place / role, "tag", f"v{version}")
        required = {
            "name": "required",
            "src": f"git+file://{place}/required",
            "version": f"v{version}",
        }
        files = {
            ".gitignore": "installed\nreports\n.provision\n",
            "ansible.cfg": "[defaults]\nroles_path = installed:$PWD/elsewhere\n",
            "hosts": HOSTS,
            "site.yml": [play],
            "requirements.yml": [required],
            "roles/own/tasks/main.yml": tasks["own"],
            "elsewhere/by_environment/tasks/main.yml": tasks["by_environment"],
        }
        if version:
            git(root, "submodule", "update", "--remote")
        else:
            root.mkdir()
            git(root, "init", "--quiet")
            git(root, "submodule", "add", place / "submodule", folder / "roles/submodule")
        _commit(root, {folder / name: content for name, content in files.items()})
    return project
