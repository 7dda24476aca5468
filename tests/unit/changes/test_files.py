"""The agent lists files, and keeps the content of those that not everybody can read."""

import os
import time

import pytest

from provision.agent.record import files
from provision.rehearsal.changes.record import network_values


@pytest.fixture
def read(tmp_path):
    def read(texts, replacements=()):
        for name, text in texts.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
            (tmp_path / name).parent.chmod(0o700 if name.startswith("root/") else 0o755)
            (tmp_path / name).chmod(0o640 if name.endswith(".key") else 0o644)
        return files.read(replacements, str(tmp_path))

    return read


def test_only_the_content_of_public_files_leaves_the_machine(read):
    listing = read({"etc/a.conf": "public", "etc/a.key": "secret", "root/a.conf": "secret"})
    assert listing["/etc/a.conf"].text == "public"
    assert listing["/etc/a.key"].content and listing["/root/a.conf"].is_private
    assert "secret" not in repr(listing)


def test_the_machines_own_address_is_replaced_but_not_a_longer_one(read):
    listing = read({"etc/a": "10.0.0.1 10.0.0.11"}, [("10.0.0.1", "<own>")])
    assert listing["/etc/a"].text == "<own> 10.0.0.11"


def test_two_clusters_differ_in_no_value_of_their_subnets(read):
    first, second = (
        read({"etc/a": f"allow {net}.0/24\nbind {net}.255"}, network_values(f"{net}.0/24"))
        for net in ("172.30.65", "172.30.239")
    )
    assert first["/etc/a"].content == second["/etc/a"].content


@pytest.mark.parametrize(
    ("first", "second", "is_generated"),
    [
        ("id = 4f1c2a9be0d14c77", "id = 90aa31cc07e54b12", True),
        ("written at 10:15:01", "written at 10:16:47", True),
        (":INPUT DROP [0:0]\n", ":INPUT DROP [12:840]\n", True),
        ("counter packets 0 bytes 0 drop", "counter packets 2 bytes 96 drop", True),
        (":INPUT DROP [0:0]\n", ":INPUT ACCEPT [0:0]\n", False),
        ("workers = 2", "workers = 8", False),
        ("server 198.51.100.11:8080", "server 198.51.100.12:8080", False),
        (
            "root /srv/www/shop/releases/version-1/public",
            "root /srv/www/shop/releases/version-2/public",
            False,
        ),
    ],
)
def test_the_outline_lacks_only_what_looks_generated(read, first, second, is_generated):
    listing = read({"etc/a": first, "etc/b": second})
    assert (listing["/etc/a"].outline == listing["/etc/b"].outline) is is_generated


def test_a_file_is_dpkgs_only_if_it_has_changed_while_dpkg_ran(read, tmp_path):
    read({"etc/early": ""})
    changed = os.stat(tmp_path / "etc/early").st_ctime  # noqa: PTH116
    time.sleep(0.05)
    listing = read({"etc/late": "", files.DPKG_RUNS[1:]: f"begin {changed}\nend {changed}\n"})
    assert listing["/etc/early"].by_dpkg and not listing["/etc/late"].by_dpkg
