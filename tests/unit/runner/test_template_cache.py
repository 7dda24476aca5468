"""The disk cache of templates changes no result, holds no secret, and trusts only its own files."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from jinja2.parser import Parser

import provision
from provision.commands.variables import parse_extra_vars
from provision.errors import Location, PlaybookError
from provision.inventory.vault import Vault
from provision.located import DecryptedText, LocatedStr, trust
from provision.templating import Templar, disk_cache
from provision.templating.plugins import PLUGINS
from tests.unit.runner.harness import Project, as_new_process

VAULT = Vault({"default": "words"})
SECRET = "{{ 'hunter2' | upper }}"
TASKS = """
    - debug:
        msg: "{{ lookup('template', 'page.j2') | trim }} {{ \\"it's\\" | length }}"
      when: >-
        inventory_hostname is
        string
    - template: {src: page.j2, dest: "{{ playbook_dir }}/page"}
"""
FILTER = """
import jinja2
class FilterModule:
    def filters(self):
        return {"own": %s}
"""


@pytest.fixture(autouse=True)
def cache(tmp_path_factory, monkeypatch) -> Iterator[Path]:
    folder = tmp_path_factory.mktemp("caches") / "templates"
    monkeypatch.setenv("PROVISION_TEMPLATE_CACHE", str(folder))
    umask = os.umask(0o022)
    yield folder
    os.umask(umask)


@pytest.fixture
def parsers(monkeypatch) -> list[Parser]:
    """Return a list that gets an item whenever Jinja parses a text."""
    created, initialize = [], Parser.__init__

    def record(parser: Parser, *args: Any, **kwargs: Any) -> None:
        created.append(parser)
        initialize(parser, *args, **kwargs)

    monkeypatch.setattr(Parser, "__init__", record)
    return created


def play(project: Project, tasks: str, **options: Any) -> list[Any]:
    with as_new_process():
        run = project.tasks(tasks, "a", **options)
    assert run.exit_code == 0, run.results("a")
    return run.messages("a")


def show(project: Project, template: str = "{{ 'a' | upper }}", **options: Any) -> Any:
    return play(project, f'- debug: {{msg: "{template}"}}', **options)[0]


def stored(cache: Path) -> bytes:
    return b"".join(file.read_bytes() for file in cache.iterdir()).lower()


def test_a_second_run_parses_nothing_until_a_file_changes(project, parsers) -> None:
    project.write("page.j2", "{% include 'part.j2' %}-{{ 1 + 1 }}")
    project.write("part.j2", "{{ 'a' | upper }}")
    assert play(project, TASKS) == ["A-2 4"]
    assert parsers
    parsers.clear()
    assert play(project, TASKS) == ["A-2 4"]
    assert not parsers
    project.write("part.j2", "{{ 'b' | upper }}")
    assert play(project, TASKS) == ["B-2 4"]
    assert (project.folder / "page").read_text() == "B-2"


def test_each_environment_has_its_own_code(project) -> None:
    project.write("t.j2", "{% if true %}\n{{ [1, none] | last }}{% endif %}")
    task = "- template: {src: t.j2, dest: '{{ playbook_dir }}/out', trim_blocks: %s}"
    for is_trimmed, expected in (("true", ""), ("false", "\n"), ("true", "")):
        play(project, task % is_trimmed)
        assert (project.folder / "out").read_text() == expected
    assert show(project, "{{ lookup('template', 't.j2') is none }}") is True


def test_an_error_names_its_own_file_and_line_with_a_full_cache(project) -> None:
    for part in ("one.j2", "one.j2", "two.j2"):
        project.write("t.j2", f"first\n{{% include '{part}' %}}")
        project.write(part, "first\nsecond\n{{ 1 / 0 }}")
        with as_new_process():
            run = project.tasks("- template: {src: t.j2, dest: '{{ playbook_dir }}/out'}", "a")
        assert run.results("a")[0]["location"].endswith(f"{part}:3")


def test_changed_and_removed_plugins_are_noticed(project, monkeypatch) -> None:
    def use(function: str) -> None:
        file = project.write(f"filters-{len(function)}/own.py", FILTER % function)
        monkeypatch.setattr(PLUGINS, "_configured", {"filter": [file.parent]})
        monkeypatch.setattr(PLUGINS, "_local", {})

    use("lambda value: value + 1")
    assert show(project, "{{ 1 | own }}") == 2
    use("jinja2.pass_context(lambda context, value: value + 2)")
    assert show(project, "{{ 1 | own }}") == 3
    monkeypatch.setattr(PLUGINS, "_configured", {})
    monkeypatch.setattr(PLUGINS, "_local", {})
    with pytest.raises(PlaybookError, match="No filter named 'own'"):
        show(project, "{{ 1 | own }}")


def test_nothing_is_evaluated_for_later_runs(project, monkeypatch) -> None:
    text = "{% autoescape '$ESCAPE' | expandvars == 'yes' %}{{ '<' ~ 1 }}{% endautoescape %}"
    project.write("t.j2", text + "{{ '$ESCAPE' | expandvars }}")
    for value, expected in (("yes", "&lt;1yes"), ("no", "<1no")):
        monkeypatch.setenv("ESCAPE", value)
        play(project, "- template: {src: t.j2, dest: '{{ playbook_dir }}/out'}")
        assert (project.folder / "out").read_text() == expected


def test_a_checkout_with_changed_source_has_its_own_entries(tmp_path) -> None:
    for path in Path(provision.__path__[0]).iterdir():
        copy = tmp_path / "provision" / path.name
        copy.parent.mkdir(exist_ok=True)
        if path.name == "templating":
            shutil.copytree(path, copy)
        elif path.name != "__pycache__":
            copy.symlink_to(path)
    with (tmp_path / "provision/templating/environment.py").open("a") as source:
        source.write("# changed\n")
    code = "from provision.templating.disk_cache import VERSIONS; print(VERSIONS.hex())"
    output = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True)
    assert bytes.fromhex(output) != disk_cache.VERSIONS


def test_other_versions_share_no_entries(project, monkeypatch, parsers) -> None:
    show(project)
    parsers.clear()
    monkeypatch.setattr(disk_cache, "VERSIONS", b"other")
    assert show(project) == "A"
    assert parsers


def test_text_from_a_vault_is_not_stored(project, cache) -> None:
    def inline(text: str) -> str:
        return f"!vault {json.dumps(VAULT.encrypt(text))}"

    project.write("vars.yml", VAULT.encrypt(f'from_file: "{SECRET}"'))
    condition = inline("'hunter2' is string")
    project.write("inline.yml", f"inline: {inline(SECRET)}\ncondition: {condition}")
    project.write("t.j2", VAULT.encrypt(SECRET))
    tasks = """
        - include_vars: vars.yml
        - include_vars: inline.yml
        - template: {src: t.j2, dest: "{{ playbook_dir }}/out"}
        - debug: {msg: "{{ [from_file, inline, lookup('template', 't.j2')] | unique }}"}
          when: "{{ condition }}"
    """
    assert play(project, tasks, vault=VAULT) == [["HUNTER2"]]
    assert b"hunter2" not in stored(cache)
    assert len(list(cache.iterdir())) == 1  # Not even a digest of the other files is stored.


@pytest.mark.parametrize("kind", [DecryptedText, LocatedStr])
def test_a_secret_that_its_file_happens_to_contain_is_not_stored(project, cache, kind) -> None:
    encrypted = VAULT.encrypt("256")  # Its header names AES256.
    inline = f"number: !vault {json.dumps(encrypted)}"
    file = project.write("vars.yml", inline if kind is DecryptedText else encrypted)
    templar = Templar()
    with as_new_process():
        assert templar.expression(kind("256", Location(str(file))), templar.scope({})) == 256
    assert not cache.exists()


@pytest.mark.parametrize("origin", ["pair", "yaml", "file", "prompt", "private file", "plugin"])
def test_text_that_may_be_secret_is_not_stored(project, cache, origin: str) -> None:
    file = project.write("values.yml", f'value: "{SECRET}"')
    if origin == "private file":
        file.chmod(0o600)
    config = project.write("plugin.yml", "plugin: constructed")
    value = {
        "pair": lambda: parse_extra_vars((f'value="{SECRET}"',))["value"],
        "yaml": lambda: parse_extra_vars((file.read_text(),))["value"],
        "file": lambda: parse_extra_vars((f"@{file}",))["value"],
        "prompt": lambda: trust(SECRET),
        "private file": lambda: LocatedStr(SECRET, Location(str(file))),
        "plugin": lambda: LocatedStr(SECRET, Location(str(config))),
    }[origin]()
    assert show(project, "{{ value | trim }}", extra_vars={"value": value}) == "HUNTER2"
    assert b"hunter2" not in stored(cache)
    assert len(list(cache.iterdir())) == 1


def test_values_of_nodes_and_lookups_are_not_stored(project, cache) -> None:
    file = project.write("secret", SECRET)
    tasks = f"""
        - {{command: cat {file}, register: output, no_log: true}}
        - debug: {{msg: "{{{{ [output.stdout, lookup('file', '{file}')] | unique }}}}"}}
    """
    assert play(project, tasks) == [[SECRET]]
    assert b"unique" in stored(cache)
    assert b"hunter2" not in stored(cache)


def test_a_pipe_is_not_read_again(tmp_path, cache) -> None:
    os.mkfifo(tmp_path / "pipe", 0o644)
    templar = Templar()
    with as_new_process():
        text = LocatedStr(SECRET, Location(str(tmp_path / "pipe")))
        assert templar.render(text, templar.scope({})) == "HUNTER2"
    assert not cache.exists()


@pytest.mark.parametrize("damage", ["empty", "cut", "changed", "folder", "of another source"])
def test_a_damaged_file_is_a_miss(project, cache, parsers, damage: str) -> None:
    show(project, "{{ 'other' | upper }}")
    (other,) = cache.iterdir()
    show(project, "{{ 'word' | upper }}")
    (file,) = set(cache.iterdir()) - {other}
    content = file.read_bytes()
    if damage == "folder":
        file.unlink()
        file.mkdir(0o700)
    else:
        changed = b"ward".join(content.rsplit(b"word", 1))
        contents = {"empty": b"", "cut": content[:-9], "changed": changed}
        file.write_bytes(contents.get(damage, other.read_bytes()))
    parsers.clear()
    assert show(project, "{{ 'word' | upper }}") == "WORD"
    assert parsers


@pytest.mark.parametrize("fault", ["open folder", "open file", "other owner"])
def test_only_private_files_are_loaded(project, cache, parsers, monkeypatch, fault: str) -> None:
    show(project)
    (file,) = cache.iterdir()
    assert (cache.stat().st_mode & 0o777, file.stat().st_mode & 0o777) == (0o700, 0o600)
    if fault == "other owner":
        monkeypatch.setattr(os, "geteuid", lambda: file.stat().st_uid + 1)
    else:
        (cache if fault == "open folder" else file).chmod(0o770)
    parsers.clear()
    assert show(project) == "A"
    assert parsers


@pytest.mark.parametrize("home", ["present", "missing", "a file", "unused"])
def test_the_cache_is_only_in_a_usable_home(project, tmp_path_factory, monkeypatch, home) -> None:
    folder = tmp_path_factory.mktemp("homes") / "home"
    if home == "a file":
        folder.touch()
    elif home != "missing":
        folder.mkdir()
    monkeypatch.setenv("HOME", str(folder))
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setenv("PROVISION_TEMPLATE_CACHE", "off" if home == "unused" else "")
    assert show(project) == "A"
    assert len(list(folder.glob(".cache/provision/templates/*"))) == (home == "present")
    assert folder.exists() == (home != "missing")


@pytest.mark.root
def test_root_creates_nothing_in_the_home_of_another_user(project, tmp_path, monkeypatch) -> None:
    home = tmp_path / "home"
    home.mkdir()
    os.chown(home, 12345, 12345)
    monkeypatch.setenv("PROVISION_TEMPLATE_CACHE", str(home / "cache"))
    assert show(project) == "A"
    assert not any(home.iterdir())


@pytest.mark.parametrize(
    ("limit", "value"), [("MAX_FILES", 2), ("MAX_BYTES", 15_000), ("MAX_UNUSED_SECONDS", 5400)]
)
def test_the_least_recently_used_files_are_removed(project, cache, monkeypatch, limit, value):
    cache.mkdir(0o700)
    for hours, name in enumerate(("a" * 64, "b" * 64, f".{'c' * 50}.{'c' * 12}", "notes"), start=1):
        (cache / name).write_bytes(bytes(10_000))
        used = (cache / name).stat().st_mtime - 3600 * hours
        os.utime(cache / name, (used, used))
    monkeypatch.setattr(disk_cache, limit, value)
    show(project)
    remaining = {file.name for file in cache.iterdir()}
    assert remaining > {"a" * 64, "notes"}
    assert len(remaining) == 3


def test_runs_side_by_side_leave_a_whole_file(project, cache, parsers) -> None:
    show(project)
    shutil.rmtree(cache)
    command = [sys.executable, "-m", "provision", "play", "-i", "a,", project.folder / "play.yml"]
    runs = [subprocess.Popen(command, stdout=subprocess.PIPE, text=True) for _ in range(3)]
    assert all('"msg": "A"' in run.communicate()[0] for run in runs)
    parsers.clear()
    assert show(project) == "A"
    assert not parsers
    assert len(list(cache.iterdir())) == 1
