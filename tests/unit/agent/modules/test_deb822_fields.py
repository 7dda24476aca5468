"""The fields that deb822_repository writes, as check mode reports them."""

from __future__ import annotations

import pytest

REPOSITORY = {"name": "provision-test", "uris": "http://127.0.0.1:1/", "suites": "stable"}


@pytest.mark.parametrize(("value", "text"), [(True, "yes"), ("off", "no"), ("force", "force")])
def test_by_hash_is_written_like_the_other_booleans(call, value, text):
    result = call("deb822_repository", check=True, by_hash=value, **REPOSITORY)
    assert f"By-Hash: {text}\n" in result["repo"]


def test_a_type_that_would_break_apt_is_refused(call):
    result = call("deb822_repository", check=True, types="dep", **REPOSITORY)
    assert "types must be deb, deb-src or both" in result["msg"]
    assert call("deb822_repository", check=True, types="deb deb-src", **REPOSITORY)["changed"]
