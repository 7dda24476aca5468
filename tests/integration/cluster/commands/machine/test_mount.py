"""Mount a folder of a node. Without udev, only root may open /dev/fuse."""

import pytest

from tests.integration.cluster.existing.servers import SMALL, command_line

pytestmark = [pytest.mark.cluster, pytest.mark.root]


def test_mount_shows_a_folder_of_a_machine(tmp_path):
    lab, folder = command_line(tmp_path), tmp_path / "mounted"
    folder.mkdir()
    places = (f"{lab.node(1)}:/root", str(folder))
    try:
        lab.run("up", *SMALL, "--nodes", "1", "--no-install")
        lab.run("machine", "mount", *places)
        try:
            (folder / "note").write_text("from here\n")
            assert lab.on(1, "cat /root/note").strip() == "from here"
        finally:
            lab.run("machine", "mount", "-u", *places)
        assert not list(folder.iterdir())
    finally:
        lab.run("down", "--yes", expect=None)
