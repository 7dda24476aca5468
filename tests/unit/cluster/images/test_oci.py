"""Write archives in the OCI layout, and notice missing layers while they pass."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from provision.cluster.images import oci
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.source import ImageSource
from provision.errors import TaskFailed


def download(archive: Path) -> bytes:
    engine = Mock()
    with archive.open("rb") as file:
        engine.waiting().open.return_value = (file, file)
        with ImageSource({"web:1": "digest"}, 0, "node-1", engine=engine).chunks() as chunks:
            return b"".join(chunks)


def test_an_archive_passes_unchanged_unless_it_lacks_a_layer(tmp_path: Path) -> None:
    whole, part = tmp_path / "whole", tmp_path / "part"
    pack("web:1", Tree(texts={"/big": bytes(600_000)}), Settings(), whole)
    blobs = oci.blobs_in(whole)
    oci.write_layout(whole, part, "web:1", blobs, ())
    assert [download(whole), download(part)] == [whole.read_bytes(), part.read_bytes()]
    oci.write_layout(whole, part, "web:1", blobs, {blobs[1].digest})
    with pytest.raises(TaskFailed, match="node-1 cannot send web:1"):
        download(part)
