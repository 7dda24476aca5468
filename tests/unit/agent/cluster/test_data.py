"""An archive has the files of one moment, and a restore loses none of the present ones."""

import io
import itertools
import json
import os
import subprocess
import tarfile
import time
from contextlib import nullcontext, suppress
from types import SimpleNamespace

import pytest

from provision.agent.cluster import data, data_packing, data_staging
from provision.cluster.connections import node_ssh
from provision.cluster.nodes.data import archives
from tests.unit.agent.cluster.data_node import STAMP, Node, contents


@pytest.fixture
def node(tmp_path, monkeypatch):
    return Node(tmp_path, monkeypatch)


@pytest.fixture
def top(node):
    node.sh("mkdir -p top/a top/b; cd top; echo first > a/one; echo second > b/one")
    node.sh("cd top; ln a/one same; ln -s ../elsewhere link")
    return node.root / "top"


@pytest.mark.parametrize("moment", ["sync", "pause"])
@pytest.mark.parametrize(
    "script",
    [
        "echo more >> a/one; chmod 700 . b",
        "rm -r a",
        "mv a c; mkdir a",
        "rm same link; mkdir same link; echo > same/new; echo > link/new",
        "rm -r a; echo > a",
        "mv a c; ln -s ../top/c a",
        "rm -r a; ln -s b a",
        "ln -sf ../x same; rm link; echo > link",
        "ln b/one new; mkfifo pipe; ln pipe b/pipe",
    ],
)
def test_changes_during_the_copy_are_in_the_archive(node, top, script, moment):
    node.require_restorable(node.pack(top, **{moment: [f"cd top; {script}"]}), top)


@pytest.mark.parametrize(
    ("away", "back"),
    [
        ("mv top/b c", "mv c top/b; touch top/b/new"),
        ("mv top/b c; cp -r top/a top/b", "rm -r top/b; mv c top/b"),
    ],
)
def test_a_folder_that_is_away_during_the_first_pass_is_copied_again(node, top, away, back):
    (top / "b" / os.fsdecode(b"odd: \\:\n\xff'\"?")).write_text("text")
    node.require_restorable(node.pack(top, sync=[away], pause=[back]), top)


def test_a_folder_loses_the_attributes_that_were_removed_during_the_copy(node, top):
    os.setxattr(top, "user.note", b"text")
    node.require_restorable(node.pack(top, pause=[lambda: os.removexattr(top, "user.note")]), top)


def test_sources_overlap_again_on_a_new_node_and_are_stored_once(node, top):
    data.create("volume", {})
    data.create("bound", {}, str(top / "b"))
    node.sh("mkdir far volumes/volume/_data/in; ln -s top/a alias; ln -s ../far top/out")
    node.sh("ln top/same far/file; ln top/same volumes/volume/_data/in/file")
    names = ("top", "top/a", "top/same", "alias", "top/out", "volumes/volume/_data/in")
    sources = ["volume", "bound", *(node.root / name for name in names)]
    archive = node.pack(*sources)
    assert (archive.count(b"first\n"), archive.count(b"second\n")) == (1, 1)
    node.require_restorable(archive, *sources)
    assert {source: data.locate(source).path for source in node.origins} == node.origins
    node.switch(*sources, empty=True)
    assert data.existing(list(node.origins.values())) == list(node.origins.values())
    assert [path.read_text() for path in top.rglob("*") if path.is_file()] == [""]


def test_separate_sources_do_not_replace_each_other(node, top):
    archive = node.pack(top / "a", top / "b")
    node.sh("rm -r top/b; ln -s a top/b")
    with pytest.raises(OSError, match="overlap on this node"):
        node.unpack(archive, top / "a", top / "b")


def test_only_a_whole_archive_replaces_a_file_which_is_kept(node):
    (file := node.root / "acme.json").write_text("saved")
    archive = node.pack(file)
    file.write_text("present")
    node.unpack(archive, file)
    for broken in (archive[:1200], archive[: archive.rindex(data.REMOVED.encode())], b"x" * 999):
        with pytest.raises(OSError, match=r"incomplete|damaged"):
            node.unpack(broken, file)
        with pytest.raises(OSError, match="have not been unpacked"):
            node.switch(file)
        assert list(node.root.iterdir()) == [file]
    kept = [*node.restore(archive, file), *node.restore(archive, file)]
    assert [path.read_text() for path in (*kept, file)] == ["present", "saved", "saved"]


def test_no_archive_is_made_of_files_that_cannot_be_restored(node, top, monkeypatch):
    with pytest.raises(OSError, match="not all of"):
        node.pack(top / "missing")
    with pytest.raises(OSError, match="was removed"):
        node.pack(top, top / "a", pause=["rm -r top/a; ln -s b top/a"])
    for script in ("echo tar: a: Read error >&2", "exit 2"):
        monkeypatch.setattr(data, "TAR", ("sh", "-c", script))
        with pytest.raises(OSError, match=r"Read error|exit code 2"):
            node.pack(top)


@pytest.mark.parametrize("program", ["find", "comm"])
def test_a_write_during_the_pause_repeats_it_a_few_times(node, top, program):
    write = "echo >> top/b/one"
    with pytest.raises(OSError, match=r"something else wrote to .*b/one"):
        node.pack(top, pause=[write], **{program: [write] * 4})
    node.require_restorable(node.pack(top, pause=[write], **{program: [write] * 2}), top)


def test_time_stamps_from_before_the_clock_was_set_back_are_no_writes(node, top, monkeypatch):
    clock = SimpleNamespace(time=lambda: 1.0, time_ns=lambda: 10**9, sleep=time.sleep)
    monkeypatch.setattr(data_packing, "time", clock)
    monkeypatch.setattr(data_packing, "_CLOCK_TICK", 1)
    archive = node.pack(top, pause=["echo >> top/same"])
    assert archive.count(b"second\n") == 1
    node.require_restorable(archive, top)


def test_the_pause_repeats_files_whose_time_stamp_may_hide_a_write(node, top, monkeypatch):
    monkeypatch.setattr(data_packing, "_CLOCK_TICK", 3600)
    assert node.pack(top).count(b"second\n") == 2


def test_plain_tar_reads_an_archive(node, top, tmp_path):
    archive = node.pack(top, pause=["echo new > top/same; rm -r top/b"])
    (folder := tmp_path / "plain").mkdir()
    result = subprocess.run(["tar", "-xi"], input=archive, cwd=folder, capture_output=True)
    assert (result.returncode, result.stderr) == (0, b"")
    name = str(top)[1:]
    assert (folder / name / "a/one").read_text() == "new\n"
    assert json.loads((folder / data.REMOVED).read_text()) == [f"{name}/b", f"{name}/b/one"]


def unlabeled(*passes, removed=()):
    """Return an archive in the form of 0.5.0, from the name, type and link of each entry."""
    archive, text = io.BytesIO(), json.dumps(removed).encode()
    for entries in (*passes, [(data.REMOVED, tarfile.REGTYPE, "")]):
        with tarfile.open(fileobj=archive, mode="w") as tar:
            for name, kind, link in entries:
                member = tarfile.TarInfo(name)
                member.type, member.mode, member.linkname = kind, 0o700, str(link)
                member.size = len(text) * member.isreg()
                tar.addfile(member, io.BytesIO(text))
    return archive.getvalue()


def test_an_archive_without_labels_is_restored(node):
    a, b = node.root / "a", node.root / "b"
    node.origins = {str(a): "/a", str(b): "/b"}
    files = [(f"a/{name}", tarfile.REGTYPE, "") for name in ("file", "gone")]
    folders = [(name, tarfile.DIRTYPE, "") for name in "ab"]
    archive = unlabeled(
        [*files, ("b/link", tarfile.LNKTYPE, "a/file")], folders, removed=["a/gone"]
    )
    with pytest.raises(OSError, match="restore all data of the service"):
        node.unpack(archive, b)
    node.restore(archive, a, b)
    assert (list(a.iterdir()), a.stat().st_mtime) == ([a / "file"], 0)
    assert (b / "link").samefile(a / "file")


def test_an_archive_changes_nothing_outside_its_own_files(node, top):
    target, before = node.root / "target", contents(top)
    node.origins = {str(target): "/x"}
    link = ("x/link", tarfile.SYMTYPE, top)
    node.unpack(unlabeled([link], removed=["../../top/same", "x/link/same"]), target)
    for reason, passes in {
        "behind a link": ([link], [("x/link/same", tarfile.REGTYPE, "")]),
        "has the path": ([link], [("x/../../../top/same", tarfile.REGTYPE, "")]),
        "link in place": ([("x", tarfile.SYMTYPE, top)],),
        "lacks /x": (),
    }.items():
        with pytest.raises(OSError, match=reason):
            node.unpack(unlabeled(*passes), target)
    assert contents(top) == before


def test_leftovers_are_saved_only_if_they_are_mounted(node, top):
    old = top / f"a.provision-before-{STAMP}"
    node.sh(f"cd top; mv a {old.name}; mv b b.provision-new; mv same .provision-own")
    archive = node.pack(top)
    names = (b"provision-before", b"provision-new", b"provision-own")
    assert [name in archive for name in names] == [False, False, True]
    assert f"{old.name}/one".encode() in node.pack(top, old)


def test_mounts_in_a_source_stay_and_only_disks_get_the_saved_files(node, top):
    node.sh("cd top; mkdir -p deep/disk proc; echo saved > deep/disk/.provision-x; echo > proc/pid")
    node.mounts |= {f"{top}/deep/disk": "xfs", f"{top}/b": "nfs4", f"{top}/proc": "proc"}
    inode, archive = (top / "deep/disk").stat().st_ino, node.pack(top)
    assert b"proc/pid" not in archive
    node.sh("cd top; echo present | tee same b/one > deep/disk/.provision-x")
    on_disk, beside = node.restore(archive, top)
    assert (top / "deep/disk").stat().st_ino == inode
    files = [top / "deep/disk/.provision-x", top / "same", beside / "b/one"]
    assert [file.read_text() for file in files] == ["saved\n", "first\n", "second\n"]
    files = [on_disk / ".provision-x", beside / "same", top / "b/one"]
    assert {file.read_text() for file in files} == {"present\n"}


def test_a_file_does_not_replace_a_mount(node, top):
    archive = node.pack(top)
    node.sh("rm top/link; mkdir -p top/link/disk")
    node.mounts[f"{top}/link/disk"] = "xfs"
    with pytest.raises(OSError, match="a file cannot replace"):
        node.unpack(archive, top)


class Killed(BaseException):
    pass


@pytest.mark.parametrize("is_mounted", [False, True])
def test_a_restore_can_be_killed_at_any_point_and_run_again(node, top, monkeypatch, is_mounted):
    node.sh("ln -s top/a alias")
    node.mounts |= {str(top): "xfs"} if is_mounted else {}
    sources = (top, node.root / "alias")
    archive, expected = node.pack(*sources), contents(*sources)

    def mortal(function, calls):
        def call(*arguments, **options):
            if next(calls) >= 0:
                raise Killed
            return function(*arguments, **options)

        return call

    for limit in itertools.count():
        node.wipe()
        node.sh("mkdir top alias; touch top/old1 top/old2 alias/old3")
        calls = itertools.count(-limit)
        with monkeypatch.context() as patch, suppress(Killed):
            for name in ("rename", "mkdir", "rmdir", "remove", "symlink"):
                patch.setattr(os, name, mortal(getattr(os, name), calls))
            patch.setattr(data, "remove", mortal(data.remove, calls))
            node.restore(archive, *sources)
            break
        node.restore(archive, *sources)
        assert {k: v for k, v in contents(*sources).items() if "before-" not in k} == expected
        assert len(list(node.root.rglob("old?"))) == 3
    assert limit > 10


def test_users_include_readers_and_the_writers_of_a_parent(node, top, monkeypatch):
    mounts = {
        "reader": (top, False),
        "inner": (top / "a", True),
        "parent": (node.root, True),
        "viewer": (node.root, False),
        "system": ("/", True),
        "sibling": (f"{top}2", True),
    }
    for name, (path, writes) in mounts.items():
        own = [{"Type": "bind", "Source": str(path), "RW": writes}]
        own += [{"Type": "volume", "Name": "dead", "Driver": "plugin", "Source": "", "RW": True}]
        node.containers += [{"Id": name, "Names": [f"/{name}"], "State": "running", "Mounts": own}]
    node.volumes["dead"], paused = OSError("no plugin"), []
    users = {user["name"]: user["writes"] for user in data.users([str(top)])}
    assert users == {"reader": False, "inner": True, "parent": True}
    assert data.writers([str(top)]) == ["inner"]
    monkeypatch.setattr(data_packing, "_paused", lambda names: nullcontext(paused.extend(names)))
    node.pack(top)
    assert paused == ["inner", "parent"]


def test_examine_says_why_a_source_is_not_local(node, top):
    node.sh("mkfifo top/pipe; ln -s loop top/loop")
    node.mounts[f"{top}/b"] = "nfs4"
    node.volumes |= {"dead": OSError("no plugin"), "cloud": {"Driver": "ebs", "Mountpoint": ""}}
    sources = ["dead", "cloud", *(f"{top}/{name}" for name in ("pipe", "loop", "b", "a", "none"))]
    *others, local = data.examine(sources, True).values()
    reasons = [copy["path"].partition(":")[0] for copy in others if not copy["is_local"]]
    assert reasons == ["unreadable", "ebs", "special file", "unreadable", "nfs4"]
    assert local["size"] == 6
    node.volumes["info"] = OSError("no Engine")
    with pytest.raises(OSError, match="no Engine"):
        data.examine(sources, False)


@pytest.mark.parametrize("seconds", [0, 3600])
def test_the_programs_for_nodes_run_alone_and_long_copies_show_progress(
    node, top, tmp_path, monkeypatch, seconds
):
    def start(cluster, name, remote, **streams):
        return subprocess.Popen(["sh", "-c", remote], **streams)

    (sync := tmp_path / "sync").write_text("#!/bin/sh\n")
    sync.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    setup = f"""
package.data.FOLDER_MARKS, package.data._engine = {data.FOLDER_MARKS!r}, lambda *_: []
package.data.main = lambda step, arguments: step(*arguments)
main("""
    monkeypatch.setattr(archives, "_PROGRAM", archives._PROGRAM.replace("\nmain(", setup))
    monkeypatch.setattr(archives, "_PROGRESS_SECONDS", seconds)
    monkeypatch.setattr(node_ssh, "start", start)
    monkeypatch.setattr(node_ssh, "as_root", lambda cluster, name, remote: (remote, b""))
    (top / "large").write_bytes(os.urandom(3 << 20))
    target, sent, received = f"{top}2", [], []
    archives.pipe(
        lambda file: archives.pack(None, "a", [str(top)], file, sent.append),
        lambda file: archives.unpack_all(None, "b", {target: str(top)}, {}, file, received.append),
    )
    node.switch(target)
    assert contents(target) == contents(top)
    assert ("2 MiB copied" in sent, "2 MiB copied" in received) == (not seconds, not seconds)


def test_a_link_from_another_node_replaces_no_system_folder(node, monkeypatch):
    node.sh("mkdir top system; echo planted > system/job; ln -s ../system top/inner")
    sources, system = (node.root / "top", node.root / "top/inner"), node.root / "system"
    monkeypatch.setattr(data_staging, "is_of_the_host", lambda path: path == str(system))
    archive = node.pack(*sources)
    node.restore(archive, *sources)
    node.wipe()
    node.sh("mkdir system; echo own > system/job")
    for claimed in (system, node.root / "top"):
        node.origins[str(sources[1])] = str(claimed)
        with pytest.raises(OSError, match="create that link"):
            node.restore(archive, *sources)
        assert (system / "job").read_text() == "own\n"


def test_nothing_is_unpacked_below_the_mount_point_of_a_device(node):
    data.create("volume", {})
    archive = node.pack("volume")
    node.volumes["volume"]["Options"] = {"type": "ext4", "device": "/dev/sdb1"}
    with pytest.raises(OSError, match="on a device"):
        node.unpack(archive, "volume")
