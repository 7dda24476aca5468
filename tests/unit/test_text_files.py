"""Read users' files in the encodings in which editors save them, up to a size limit."""

import codecs
import json
import os
from pathlib import Path

import pytest

from provision import located, text_files
from provision.errors import DataError
from tests import forked

FILES = {
    "ansible.cfg": "[defaults]\n# café\ninventory = hosts.ini,more.yml\n",
    "hosts.ini": "# café\n[web]\none ansible_connection=local\n",
    "more.yml": "all: {vars: {a: é}}\n",
    "group_vars/web.yml": "b: é\n",
    "limit": "one\n",
    "provision.yaml": "name: lab  # café\n",
    "site.yml": "- hosts: web\n  gather_facts: no\n  tasks: [assert: {that: a + b == 'éé'}]",
}
ENCODINGS = {
    "utf-8 with a mark": lambda text: codecs.BOM_UTF8 + text.encode(),
    "utf-16 from Windows": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "utf-16 big endian": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    "utf-16 without a mark": lambda text: text.encode("utf-16-le"),
    "utf-32": lambda text: text.encode("utf-32"),
}


def write(folder: Path, encode=str.encode, **others: bytes) -> None:
    (folder / "group_vars").mkdir()
    for name, text in FILES.items():
        (folder / name).write_bytes(others.get(name, encode(text)))


def run(folder: Path, *arguments: str):
    return forked.run(arguments, cwd=folder, env=dict(os.environ), timeout=120)


def play(folder: Path):
    return run(folder, "play", "site.yml", "--limit", "@limit")


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_files_in_unicode_encodings_are_read(tmp_path: Path, encoding: str) -> None:
    write(tmp_path, ENCODINGS[encoding])
    result = play(tmp_path)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "ok=1" in result.stdout


def test_comments_of_ini_files_may_be_latin_1(tmp_path: Path) -> None:
    write(
        tmp_path, **{name: FILES[name].encode("latin-1") for name in ("ansible.cfg", "hosts.ini")}
    )
    result = play(tmp_path)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize(
    ("name", "content", "cause"),
    [
        ("hosts.ini", b"[web]\none city=K\xf6ln\n", "hosts.ini:2"),
        ("more.yml", b"all:\n  vars: {a: \xe9}\n", "more.yml:2"),
        ("site.yml", b"# \xe9\n[]", "Latin-1"),
        ("ansible.cfg", FILES["ansible.cfg"].encode("utf-16-le")[:-1], "UTF-16"),
        ("site.yml", FILES["site.yml"].encode("utf-16")[:-1], "UTF-16"),
    ],
)
def test_an_error_names_the_encoding(tmp_path: Path, name: str, content: bytes, cause: str) -> None:
    write(tmp_path, **{name: content})
    result = play(tmp_path)
    assert result.returncode in (2, 4)
    assert name in result.stderr
    assert cause in result.stderr
    assert "save it as UTF-8" in result.stderr


@pytest.mark.parametrize("name", sorted(set(FILES) - {"provision.yaml"}))
def test_a_huge_file_is_refused_without_being_parsed(tmp_path: Path, name: str) -> None:
    write(tmp_path)
    os.truncate(tmp_path / name, 2**36)
    result = play(tmp_path)
    output = result.stdout + result.stderr
    assert result.returncode in (2, 4), output
    assert name in output
    assert "larger than the limit of 50 MiB" in output


def test_a_file_at_the_limit_is_read_whole(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    os.truncate(tmp_path / "file", text_files.MAX_BYTES)
    assert len(text_files.read_bytes(tmp_path / "file")) == text_files.MAX_BYTES


def test_a_lack_of_memory_names_the_file(monkeypatch: pytest.MonkeyPatch) -> None:
    def exhaust(*arguments: object) -> None:
        raise MemoryError

    monkeypatch.setattr(located, "LocatedStr", exhaust)
    with pytest.raises(DataError, match="ran out of memory") as caught:
        located.parse_yaml("a: b", "big.yml")
    assert str(caught.value.at) == "big.yml"


def test_an_empty_yaml_inventory_has_no_hosts(tmp_path: Path) -> None:
    write(tmp_path, **{"more.yml": b"# nothing yet\n"})
    result = run(tmp_path, "inventory")
    assert json.loads(result.stdout)["web"] == {"hosts": ["one"]}


def test_inventory_reads_the_variables_next_to_a_playbook(tmp_path: Path) -> None:
    write(tmp_path)
    (tmp_path / "plays" / "host_vars").mkdir(parents=True)
    (tmp_path / "plays" / "host_vars" / "one.yml").write_text("b: other")
    result = run(tmp_path, "inventory", "--host", "one", "--playbook-dir", "plays")
    assert json.loads(result.stdout)["b"] == "other"
    assert run(tmp_path, "inventory", "--playbook-dir", "missing").returncode == 2
