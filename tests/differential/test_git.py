"""git agrees with the reference about what happens to a checkout that holds local work."""

import os
import shutil
import subprocess

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.git import DIFFERENCES

pytestmark = pytest.mark.differential

ENVIRONMENT = {
    f"GIT_{role}_{key}": value
    for role in ("AUTHOR", "COMMITTER")
    for key, value in (("NAME", "n"), ("EMAIL", "n@localhost"), ("DATE", "1600000000 +0000"))
}
SOURCE = """
git init -qb main .; echo 1 > file; git add .; git commit -qm 1; git tag v1
git checkout -qb next; echo next > added; git add .; git commit -qm next; git checkout -q main
git clone -q "file://$PWD" ../clone
echo 2 > file; echo main > added; git add .; git commit -qm 2; git tag v2
"""
WORK = {
    "absent": "cd ..; rm -rf dest",
    "not a repository": "rm -rf .git",
    "clean": "true",
    "modified": "echo mine > file",
    "staged": "echo mine > own; git add own",
    "untracked": "echo mine > own",
    "in the way": "echo mine > added",
    "committed": "echo mine > own; git add own; git commit -qm own",
    "other branch": "echo mine > own; git add own; git commit -qm own; git checkout -q next",
    "detached": "git checkout -q v1",
}
"""What has happened in a clone that is one commit behind."""


def shell(script, folder):
    options = {"env": {**os.environ, **ENVIRONMENT}, "stdout": subprocess.PIPE, "text": True}
    return subprocess.run(["sh", "-ec", script], cwd=folder, check=True, **options).stdout


class Checkout:
    def __init__(self, folder):
        self.source, self.dest = folder / "source", folder / "dest"
        self.source.mkdir()
        shell(SOURCE, self.source)

    def reset(self, state):
        shutil.rmtree(self.dest, ignore_errors=True)
        shutil.copytree(self.source.with_name("clone"), self.dest)
        shell(f"git reset -q; {WORK[state]}", self.dest)

    def snapshot(self):
        state = {path.name: path.read_text() for path in self.dest.glob("[!.]*")}
        if (self.dest / ".git").exists():
            script = "git log -1 --format=%s; git log --branches --format=%s --grep=own"
            state[".git"] = shell(script, self.dest).split()
        return state


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    return Checkout(tmp_path_factory.mktemp("git"))


@st.composite
def updates(draw):
    args = {
        "version": draw(st.sampled_from(["HEAD", "HEAD", "main", "next", "v1", "v2", "missing"])),
        "force": draw(st.booleans()),
        **draw(st.sampled_from([{}, {}, {}, {}, {"update": False}, {"archive": "out.rar"}])),
    }
    return Example("git", args, draw(st.sampled_from(list(WORK))))


def run(machine, checkout, case):
    args = {"repo": f"file://{checkout.source}", "dest": str(checkout.dest), **case.args}
    if "archive" in args:
        args["archive"] = str(checkout.dest / args["archive"])
    task = Example("git", args, case.state)
    return compare(
        machine, checkout, task, lambda result: {"after": result.get("after")}, DIFFERENCES
    )


@generated(6)
@given(updates())
@example(Example("git", {"version": "next"}, "in the way"))
@example(Example("git", {"version": "next", "force": True}, "in the way"))
@example(Example("git", {"version": "HEAD"}, "other branch"))
def test_git_agrees(machine, checkout, case):
    run(machine, checkout, case)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_a_listed_difference_still_exists(machine, checkout, difference):
    assert run(machine, checkout, difference.example) is difference
