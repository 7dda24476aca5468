"""Images that are created from files, and streams with several readers."""

import io
import json
import tarfile
import threading
from pathlib import Path

import pytest

from provision.agent.docker.archive import images_in
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.programs import add_program
from provision.cluster.images.push import Fanout, Pipe
from provision.errors import UsageError


@pytest.fixture
def tree(tmp_path: Path) -> Tree:
    folder = tmp_path / "www"
    (folder / "sub").mkdir(parents=True)
    (folder / "index.html").write_text("hello")
    (folder / "sub" / "run").write_text("#!/bin/sh")
    (folder / "sub" / "run").chmod(0o700)
    (folder / "link").symlink_to("index.html")
    tree = Tree()
    tree.add(folder, "/srv/www")
    tree.links["/bin/sh"] = "busybox"
    return tree


def layer(archive: Path) -> tarfile.TarFile:
    with tarfile.open(archive) as outer:
        file = outer.extractfile("layer/layer.tar")
        assert file is not None
        return tarfile.open(fileobj=io.BytesIO(file.read()))


def test_the_same_files_make_the_same_image(tree: Tree, tmp_path: Path) -> None:
    first, second = tmp_path / "a.tar", tmp_path / "b.tar"
    settings = Settings(entrypoint=["/bin/sh"], ports=["80"])
    identity = pack("web", tree, settings, first)
    for path in tree.files.values():
        path.touch()
    assert pack("web", tree, settings, second) == identity
    assert first.read_bytes() == second.read_bytes()
    (image,) = images_in(str(first)) or []
    assert (image.id, image.tags) == (identity, ["web:latest"])


def test_other_content_or_settings_make_another_image(tree: Tree, tmp_path: Path) -> None:
    archive = tmp_path / "a.tar"
    identities = {
        pack("web", tree, Settings(), archive),
        pack("web", tree, Settings(environment=["A=1"]), archive),
    }
    tree.texts["/note"] = b"new"
    identities.add(pack("web", tree, Settings(), archive))
    assert len(identities) == 3


def test_an_image_has_the_given_files_and_settings(tree: Tree, tmp_path: Path) -> None:
    archive = tmp_path / "a.tar"
    identity = pack("web:1", tree, Settings(["/x"], user="7", ports=["53/udp"]), archive)
    files = layer(archive)
    assert files.getnames()[:3] == ["bin", "srv", "srv/www"]
    assert files.getmember("tmp").mode == 0o1777
    assert files.getmember("srv/www/sub/run").mode == 0o755
    assert files.getmember("srv/www/index.html").mode == 0o644
    assert files.getmember("srv/www/link").linkname == "index.html"
    assert {entry.uid for entry in files} == {0}
    with tarfile.open(archive) as outer:
        config_file = outer.extractfile(f"{identity.removeprefix('sha256:')}.json")
        assert config_file is not None
        config = json.load(config_file)["config"]
    assert config["Entrypoint"] == ["/x"]
    assert config["ExposedPorts"] == {"53/udp": {}}
    assert config["Env"][0].startswith("PATH=")


def test_a_packed_program_includes_its_shared_libraries() -> None:
    tree = Tree()
    add_program(tree, Path("/bin/ls"), "/bin/ls")
    assert any("/libc.so" in name for name in tree.files)


def test_pack_refuses_invalid_input(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="nothing to pack"):
        pack("web", Tree(), Settings(), tmp_path / "a.tar")
    with pytest.raises(UsageError, match="absolute"):
        Tree().add(Path("/bin/ls"), "bin/ls")
    with pytest.raises(UsageError, match="does not exist"):
        Tree().add(tmp_path / "none", "/x")
    assert list(tmp_path.iterdir()) == []


class Reader(threading.Thread):
    def __init__(self, pipe: Pipe, leave_after: int | None = None) -> None:
        super().__init__(daemon=True)
        self.pipe, self.leave_after = pipe, leave_after
        self.got = b""
        self.error: OSError | None = None
        self.start()

    def run(self) -> None:
        try:
            while data := self.pipe.read(1000):
                self.got += data
                if self.leave_after is not None and len(self.got) >= self.leave_after:
                    break
        except OSError as error:
            self.error = error
        self.pipe.close_reader()


def test_all_readers_get_everything_even_if_one_leaves() -> None:
    pipes = [Pipe() for _ in range(3)]
    readers = [Reader(pipes[0]), Reader(pipes[1]), Reader(pipes[2], leave_after=1)]
    chunks = [bytes([n % 256]) * 1537 for n in range(100)]
    fanout = Fanout(pipes)
    fanout.write(chunks)
    for reader in readers:
        reader.join(20)
    assert readers[0].got == readers[1].got == b"".join(chunks)
    assert fanout.sent == 100 * 1537


def test_a_failed_source_is_an_error_for_readers() -> None:
    pipe = Pipe()
    reader = Reader(pipe)
    pipe.write(b"half")
    pipe.fail()
    reader.join(20)
    assert reader.error is not None
