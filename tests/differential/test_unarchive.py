"""unarchive agrees with the reference for archives that tar and zip made."""

import subprocess
from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.archive_inputs import Unpacking, trees
from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.unarchive import DIFFERENCES, keeps_promise
from tests.differential.folder import FUTURE, OWNERS, PAST, Entry, Folder, file, folder, link

pytestmark = [pytest.mark.differential, pytest.mark.owners]

COMMANDS = {
    "tar": "tar --sort=name -cf",
    "tgz": "tar --sort=name --format=posix -czf",
    "tar.bz2": "tar --sort=name -cjf",
    "tar.xz": "tar --sort=name -cJf",
    "zip": "zip -qy",
}
PATTERNS = ("conf", "a.ini", "*.ini", "app/conf", "app/conf/*", "*/conf", "./conf", "my file", "c*")


@st.composite
def unpackings(draw):
    packed = draw(trees(times=(PAST,)).filter(bool))
    kind = draw(st.sampled_from([*COMMANDS, "zip"]))
    layout = draw(st.sampled_from(["names", "names", "dot", "no folders"]))
    times = (PAST - 100, PAST, FUTURE)
    if draw(st.booleans()):
        present = draw(trees(times))
    else:  # an earlier unpacking, with a change to a file or link that no other name shares
        present = dict(packed)
        name = draw(st.sampled_from(list(packed)))
        if packed[name].kind != "folder" and Entry("hard", name) not in packed.values():
            time = draw(st.sampled_from(times))
            present[name] = draw(st.sampled_from([packed[name], file(b"own"), link("nowhere")]))
            present[name] = present[name]._replace(mtime=time)
    if draw(st.integers(0, 3)):  # a new member, so that both tools decide to unpack
        packed = {**packed, "version": file(b"2")}
    prefix = "./" if layout == "dot" and kind != "zip" else ""
    args = draw(
        st.fixed_dictionaries(
            {},
            optional={
                "keep_newer": st.booleans(),
                "list_files": st.just(True),
                "mode": st.sampled_from(["0750", 0o700, "u+x,go-r", "a=rX"]),
                "owner": st.sampled_from([str(owner[0]) for owner in OWNERS if owner] or [None]),
            },
        )
    )
    selection = draw(st.sampled_from(["", "", "include", "exclude", "exclude"]))
    if selection == "include":
        names = st.sampled_from([prefix + name for name in packed] + ["*.ini"])
        args["include"] = draw(st.lists(names, min_size=1, max_size=2, unique=True))
    elif selection == "exclude":
        args["exclude"] = draw(st.lists(st.sampled_from(PATTERNS), min_size=1, max_size=2))
    if kind != "zip":
        options = [["--strip-components=1"], ["--strip-components", "2"], ["--no-same-owner"]]
        options += [["--exclude=my file"], ["--no-same-permissions"]]
        args["extra_opts"] = draw(st.sampled_from([[], [], [], *options]))
    return Unpacking(kind, packed, present, args, layout)


class Destination(Folder):
    """Has the folder ``out``, and an archive outside the observed folder."""

    def __init__(self, parent):
        super().__init__(parent)
        self._source = Folder(parent / "source")
        self._packed = None

    def archive(self, case):
        return self._source.root.parent / f"archive.{case.kind}"

    def reset(self, state):
        if self._packed is not state:
            self._pack(state)
        present = {
            f"out/{name}": entry._replace(content=f"out/{entry.content}")
            if entry.kind == "hard"
            else entry
            for name, entry in state.present.items()
        }
        super().reset({"out": folder(), "mine": file(b"mine"), **present})

    def _pack(self, case):
        self._source.reset(case.packed)
        self._source.root.chmod(case.top_mode)
        command = [*COMMANDS[case.kind].split(), self.archive(case)]
        if case.layout == "dot" and case.kind != "zip":
            command.append(".")
        else:
            command += [*(["--no-recursion"] if case.kind != "zip" else []), *case.names]
        subprocess.run(command, cwd=self._source.root, check=True)
        self._packed = case


class Tools:
    """The reference skips tar archives in check mode, so provision's answer stands in for it."""

    def __init__(self, machine):
        self._machine = machine
        self.provision = machine.provision

    def reference(self, module, args, check=False):
        return (self.provision if check else self._machine.reference)(module, args, check)


def returned(result):
    return {key: result.get(key) for key in ("files", "handler")}


def run(machine, tmp_path, case):
    world = Destination(tmp_path)
    args = {"src": str(world.archive(case)), "dest": world.path("out"), "remote_src": True}
    args.update((key, value) for key, value in case.args.items() if value is not None)
    task = Example("unarchive", args, case)
    difference = compare(Tools(machine), world, task, returned, DIFFERENCES)
    world.reset(case)
    before = world.snapshot()
    predicted, actual = (machine.provision("unarchive", task.args, check) for check in (1, 0))
    assert keeps_promise(case, before, actual, world.snapshot()), f"the model differs: {task}"
    # Hard links between users are only examined when their mode or owner is set.
    for key in () if "is a hard link in a" in actual.get("msg", "") else ("failed", "changed"):
        assert predicted.get(key) == actual.get(key), f"check mode is wrong about {key}: {task}"
    return difference


APP = {"app": folder(0o750), "app/conf": folder(0o700), "app/conf/a.ini": file(b"default")}
LINKED = {"app/conf": folder(0o777), "app/conf/a.ini": link("../../../mine", mtime=FUTURE)}
HARD = {"run": file(b"1"), "conf": Entry("hard", "run")}
BASE = Unpacking("tgz", APP, {}, {})


@generated(60)
@given(unpackings())
@example(replace(BASE, present=LINKED, args={"keep_newer": True}))
@example(replace(BASE, present={"app/conf": folder(0o777)}))
@example(replace(BASE, args={"mode": "0700", "extra_opts": ["--strip=1"], "list_files": True}))
@example(replace(BASE, layout="dot", args={"exclude": ["./conf"]}))
@example(Unpacking("tar", HARD, {"run": file(b"2"), "conf": Entry("hard", "run")}, {}))
@example(Unpacking("tar", {"run": file(b"1"), "new": file()}, HARD, {"mode": "0700"}))
@example(
    Unpacking("tar", {"conf": folder(), "run": file()}, {"conf": link("run"), "run": folder()}, {})
)
@example(Unpacking("zip", {"café.txt": file(b"text", 0o4755)}, {}, {"list_files": True}))
@example(Unpacking("zip", {**APP, "conf": file()}, {}, {"exclude": ["conf"]}))
@example(
    Unpacking(
        "tar",
        {"conf": folder(), "run": file()},
        {"conf": folder(owner=OWNERS[-1])},
        {"keep_newer": True, "extra_opts": ["--no-same-owner"]},
    )
)
def test_unarchive_agrees(machine, tmp_path, case):
    run(machine, tmp_path, case)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_a_listed_difference_still_exists(machine, tmp_path, difference):
    assert run(machine, tmp_path, difference.example) is difference
