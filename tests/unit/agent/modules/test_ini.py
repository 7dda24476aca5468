"""The module ini_file and its parser."""

from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.agent.filesystem import editing, ini_document

TEXT = "top = 1\n[a]\n# x = 0\nx = 1\n\n[b]\n;y = 2\nm = 1\nm = 2\n"
STYLE = ini_document.Style(tight=False, lenient=False)


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ({"section": "a", "option": "x", "value": "1"}, TEXT),
        ({"section": "a", "option": "x", "value": "2"}, TEXT.replace("\nx = 1", "\nx = 2")),
        ({"section": "a", "option": "n", "value": "3"}, TEXT.replace("x = 1\n", "x = 1\nn = 3\n")),
        ({"section": "b", "option": "y", "value": "5"}, TEXT.replace(";y = 2", "y = 5")),
        (
            {"section": "b", "option": "y", "value": "5", "modify_inactive_option": False},
            TEXT + "y = 5\n",
        ),
        ({"section": "b", "option": "m", "value": "2"}, TEXT.replace("m = 1\n", "")),
        ({"section": "b", "option": "m", "values": ["3"], "exclusive": False}, TEXT + "m = 3\n"),
        ({"section": "b", "option": "m", "state": "absent"}, TEXT.replace("m = 1\nm = 2\n", "")),
        (
            {"section": "b", "option": "m", "value": "1", "state": "absent", "exclusive": False},
            TEXT.replace("m = 1\n", ""),
        ),
        ({"section": "b", "state": "absent"}, TEXT[: TEXT.index("[b]")]),
        ({"section": "c", "option": "z", "value": "1"}, TEXT + "[c]\nz = 1\n"),
        (
            {"option": "top", "value": "2", "no_extra_spaces": True},
            TEXT.replace("top = 1", "top=2"),
        ),
        ({"section": "nowhere", "state": "absent"}, TEXT),
    ],
)
def test_ini_file_edits_options_and_sections(
    call: Any, tmp_path: Path, args: dict[str, Any], expected: str
) -> None:
    path = tmp_path / "f.ini"
    path.write_text(TEXT)
    check_result = call("ini_file", path=str(path), check=True, **args)
    assert path.read_text() == TEXT
    result = call("ini_file", path=str(path), **args)
    assert path.read_text() == expected
    assert result["changed"] == check_result["changed"] == (expected != TEXT)
    assert not call("ini_file", path=str(path), **args)["changed"]


def test_invalid_arguments_are_refused(call: Any, tmp_path: Path) -> None:
    path = str(tmp_path / "f")
    assert "allow_no_value" in call("ini_file", path=path, section="a", option="x")["msg"]
    result = call("ini_file", path=path, section="a", option="x", value="1", create=False)
    assert result["failed"] and not Path(path).exists()


def test_a_section_is_selected_by_its_options(call: Any, tmp_path: Path) -> None:
    path = tmp_path / "f"
    path.write_text("[p]\nname = a\n[p]\nname = b\n")
    required_values = [{"option": "name", "value": "b"}]
    args = {"path": str(path), "section": "p", "section_has_values": required_values}
    call("ini_file", option="k", value="1", **args)
    assert path.read_text() == "[p]\nname = a\n[p]\nname = b\nk = 1\n"
    call("ini_file", state="absent", **args)
    assert path.read_text() == "[p]\nname = a\n"


@given(st.text("[]=#; \nab", max_size=60), st.sampled_from(["a", "b", None]))
def test_setting_an_option_changes_nothing_else(text: str, section: str | None) -> None:
    document = ini_document.Document(editing.lines_of(text), STYLE)
    original_text = document.text()
    assert original_text == text + ("\n" if text and not text.endswith("\n") else "")
    is_new = document.find(section) is None
    assert not (is_new and f"[{section}]" in map(str.rstrip, text.split("\n")))
    target = document.find(section) or document.add(section)
    document.set(target, "key", ["v"], exclusive=True, inactive=False)
    reparsed = ini_document.Document(editing.lines_of(document.text()), STYLE)
    written_section = reparsed.find(section)
    assert written_section is not None
    assert reparsed.set(written_section, "key", ["v"], exclusive=True, inactive=False) == ""
    assert reparsed.unset(written_section, "key", None)
    assert sorted(reparsed.text().split("\n")) == sorted(
        ini_document.Document(editing.lines_of(original_text), STYLE).text().split("\n")
        + ([f"[{section}]"] if is_new else [])
    )


@pytest.mark.parametrize("follow", [True, False])
def test_a_link_is_replaced_unless_follow_is_set(call: Any, tmp_path: Path, follow: bool) -> None:
    target, link = tmp_path / "target", tmp_path / "link"
    target.write_text("x = 1\n")
    target.chmod(0o640)
    link.symlink_to(target)
    assert call("ini_file", path=str(link), option="x", value="2", follow=follow)["changed"]
    assert link.is_symlink() == follow and link.read_text() == "x = 2\n"
    assert link.stat().st_mode & 0o777 == 0o640
    assert target.read_text() == ("x = 2\n" if follow else "x = 1\n")


def test_a_section_header_can_have_a_comment(call: Any, tmp_path: Path) -> None:
    path = tmp_path / "file.ini"
    path.write_text("[a]\nx = 1\n[b] ; production\nx = 2\n")
    call("ini_file", path=str(path), section="a", state="absent")
    assert path.read_text() == "[b] ; production\nx = 2\n"


@pytest.mark.parametrize("section", ["", "req"])
def test_a_section_can_be_empty_or_have_spaces(call: Any, tmp_path: Path, section: str) -> None:
    path = tmp_path / "file.ini"
    path.write_text("a = 1\n[ req ]\na = 1\n")
    assert not call("ini_file", path=str(path), section=section, option="a", value="1")["changed"]
