"""A revision is unpacked beside the checkout, which stays as it is."""

import signal
import subprocess
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.rehearsal import since
from provision.rehearsal.changes.revision import Revision


def git(*arguments):
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
    return subprocess.check_output(["git", *identity, *arguments], text=True)


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    (tmp_path / "work/shop").mkdir(parents=True)
    (tmp_path / "work/shared").write_text("beside")
    monkeypatch.chdir(tmp_path / "work/shop")
    files = {"site.yml": "old", ".gitignore": "password", ".gitattributes": "* export-ignore"}
    for name, text in files.items():
        Path(name).write_text(text)
    git("init", "--quiet")
    git("add", ".")
    git("commit", "--quiet", "--message=first")
    for name in ("site.yml", "password", "untracked"):
        Path(name).write_text("new")


def test_the_revision_has_its_own_files_and_the_ignored_ones_of_the_checkout(tmp_path):
    before = git("status", "--porcelain"), Path(".git/index").read_bytes()
    tree = tmp_path / "unpacked/shop"
    Revision.find("HEAD").unpack(tree)
    texts = [(tree / name).read_text() for name in ("site.yml", "password", "../shared")]
    assert texts == ["old", "new", "beside"]
    assert not (tree / "untracked").exists()
    Revision.find("HEAD").unpack(tree)
    assert (git("status", "--porcelain"), Path(".git/index").read_bytes()) == before
    assert Path("password").exists() and Path("../shared").exists()


@pytest.mark.parametrize("name", ["vault-substitutes.yml", "staging/vault-substitutes.yml"])
def test_a_revision_without_substitutes_gets_those_of_the_checkout(tmp_path, name):
    tree, without = tmp_path / "unpacked/shop", Revision.find("HEAD").fingerprint([])
    Path("staging").mkdir()
    Path(name).write_text("first")
    assert Revision.find("HEAD").fingerprint([]) != without
    git("add", name)
    git("commit", "--quiet", "--message=second")
    Path(name).write_text("edited")
    for revision, text in (("HEAD^", "edited"), ("HEAD", "first")):
        Revision.find(revision).unpack(tree)
        assert (tree / name).read_text() == text


def test_the_fingerprint_follows_ignored_files_but_not_edits():
    first = Revision.find("HEAD").fingerprint([])
    Path("site.yml").write_text("newer")
    assert Revision.find("HEAD").fingerprint([]) == first
    Path("password").write_text("another")
    assert Revision.find("HEAD").fingerprint([]) != first


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ("--since mian", "no revision 'mian'"),
        ("--since=--all", "no revision '--all'"),
        ("--since HEAD --check", "omit --check"),
        ("--since HEAD", "there is no inventory"),
        ("--no-leftovers", "needs --since"),
    ],
)
def test_bad_input_is_refused_before_a_machine_exists(options, reason, capsys):
    assert run(["rehearse", "site.yml", *options.split()]) == 2
    assert reason in capsys.readouterr().err


def test_sigterm_during_a_build_ends_like_ctrl_c(monkeypatch):
    def build(*arguments, **options):
        assert signal.getsignal(signal.SIGTERM) != signal.SIG_DFL
        signal.raise_signal(signal.SIGTERM)

    monkeypatch.setattr(since.worker, "call", build)
    Path("site.yml").write_text("- hosts: all")
    Path("hosts").write_text("web")
    assert run(["rehearse", "site.yml", "-i", "hosts", "--since", "HEAD"]) == 99
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
