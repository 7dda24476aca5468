"""The fields that deb822_repository writes, as check mode reports them."""

import pytest

from provision.agent.modules import deb822_repository

REPOSITORY = {"name": "provision-test", "uris": "http://127.0.0.1:1/", "suites": "stable"}


@pytest.mark.parametrize(("value", "text"), [(True, "yes"), ("off", "no"), ("force", "force")])
def test_by_hash_is_written_like_the_other_booleans(call, value, text):
    result = call("deb822_repository", check=True, by_hash=value, **REPOSITORY)
    assert f"By-Hash: {text}\n" in result["repo"]


def test_a_type_that_would_break_apt_is_refused(call):
    result = call("deb822_repository", check=True, types="dep", **REPOSITORY)
    assert "types must be deb, deb-src or both" in result["msg"]
    assert call("deb822_repository", check=True, types="deb deb-src", **REPOSITORY)["changed"]


@pytest.mark.parametrize("file_name", ["shop-v1.0", "shop-v10", "Shop_v1.0"])
def test_a_file_that_ansible_wrote_stays_as_it_is(call, tmp_path, monkeypatch, file_name):
    monkeypatch.setattr(deb822_repository, "_SOURCES_FOLDER", str(tmp_path))
    file = tmp_path / f"{file_name}.sources"
    file.write_text("X-Repolib-Name: Shop_v1.0\nSuites: stable\nTypes: deb\nURIs: file:/a\n")
    args = {"name": "Shop_v1.0", "suites": "stable"}
    assert not call("deb822_repository", uris="file:/a", **args)["changed"]
    assert call("deb822_repository", uris="file:/b", **args)["changed"]
    assert list(tmp_path.iterdir()) == [file] and "file:/b" in file.read_text()


def test_the_file_of_a_repository_with_a_similar_name_is_not_taken(call, tmp_path, monkeypatch):
    monkeypatch.setattr(deb822_repository, "_SOURCES_FOLDER", str(tmp_path))
    for name in ("v10", "v1.0"):
        call("deb822_repository", name=name, uris="file:/a", suites="stable")
    assert len(list(tmp_path.iterdir())) == 2
