"""`provision test` refuses bad input before it creates anything, and avoids existing machines."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from provision.cli.testing.inputs import find_tests
from provision.cli.testing.stages import own_folder
from provision.cluster.commands.throwaway import declare
from provision.cluster.project.project_file import read_project_file


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ("missing.yml", 2, "there is no playbook or role missing.yml"),
        (".", 2, "is not a role"),
        ("site.yml --release sid", 2, "nodes cannot run Debian 'sid'"),
        ("site.yml --release 12 --release 13 --nodes 1", 2, "too few for 2 releases"),
        ("site.yml --tests nowhere", 2, "there are no tests in nowhere"),
        ("site.yml --group a:b", 2, "--group cannot be 'a:b'"),
        ("site.yml -e ansible_host=127.0.0.1", 2, "outside of the throwaway cluster"),
        ("site.yml -i hosts", 2, "--inventory would run the playbook outside"),
        ("site.yml -c local", 2, "--connection would run the playbook outside"),
        ("site.yml --up root@127.0.0.1", 2, "a server in --up would run the playbook outside"),
        ("site.yml -- --cluster production", 2, "--cluster cannot be among the options"),
        ("site.yml --on=", 2, "--on is empty"),
        ("site.yml --node 1", 2, "Did you mean '--nodes'?"),
        ("site.yml --runner ansible-playbook", 2, "ansible-playbook is not on the PATH"),
        ("--plain", 2, "there is nothing to test"),
        ("site.yml --reports site.yml", 1, "cannot write the report"),
        ("broken.yml", 4, "broken.yml:1"),
    ],
)
def test_bad_input_is_refused_before_a_cluster_exists(
    tmp_path: Path, arguments: str, code: int, message: str
) -> None:
    (tmp_path / "site.yml").write_text("- {hosts: all, tasks: [ping: ]}\n")
    (tmp_path / "broken.yml").write_text("- {hosts: all, taks: []}\n")
    result = subprocess.run(
        [sys.executable, "-m", "provision", "test", *arguments.split()],
        cwd=tmp_path,
        env={**os.environ, "PROVISION_DIR": str(tmp_path / "state"), "PATH": str(tmp_path)},
        capture_output=True,
        text=True,
    )
    assert message in result.stderr
    assert result.returncode == code
    assert not (tmp_path / "state" / "clusters").exists()


def test_declaration_keeps_the_settings_but_nothing_that_exists(tmp_path: Path) -> None:
    (tmp_path / "provision.yaml").write_text(
        "name: production\n"
        "servers: [inventory.yml]\n"
        "driver: static\n"
        "subnet: 10.9.0.0/24\n"
        "managers: 3\n"
        "consul: {datacenter: lab}\n"
        "variables: {consul_extra_config: {retry_join_wan: [192.0.2.1], log_json: true}}\n"
    )
    project, notes = declare(read_project_file(tmp_path), {"nodes": 1})
    assert (project.servers, project.driver) == ((), None)
    assert project.shape == {"nodes": 1}
    assert project.variables == {
        "consul_datacenter": "lab",
        "consul_extra_config": {"log_json": True},
    }
    assert [note.split("`")[1] for note in notes] == ["servers", "subnet", "retry_join_wan"]


def test_role_uses_only_its_own_python_tests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("tests/test_site.py", "web/tests/test.yml", "db/tests/test_db.py"):
        Path(name).parent.mkdir(parents=True)
        Path(name).write_text("def test_it(host): pass")
    assert find_tests(Path("web"), ()) == []
    assert find_tests(Path("db"), ()) == [Path("db/tests")]
    assert find_tests(Path("playbooks/site.yml"), ()) == [Path("tests")]


CONFTEST = """
@pytest.fixture
def page(host): ...
@pytest.fixture(scope="session")
def plan(): ...
"""


@pytest.mark.parametrize(
    ("text", "is_selected"),
    [
        ("class TestWeb:\n def test_it(self, cluster): ...", True),
        ("def test_it(page): ...", True),
        ("@pytest.mark.usefixtures('page')\ndef test_it(): ...", True),
        ("import testinfra.utils", True),
        ("def test_it(): run(['provision', 'status'])", True),
        ("def test_it(host", True),
        ("from helpers import log\ndef test_it(log): ...", True),
        ("pytest_plugins = ['tests.helpers']\ndef test_it(log): ...", True),
        ("from . import base\nclass TestWeb(base.Base): ...", True),
        ("import helpers\ndef test_it(): ...", False),
        ("import shop\ndef test_it(tmp_path): ...", False),
        ("'provision is not used here'\ndef connect(host): ...", False),
        ("def test_it(plan): ...", False),
        ("@pytest.mark.parametrize('host, port', [])\ndef test_it(host, port): ...", False),
    ],
)
def test_only_tests_for_nodes_are_collected(tmp_path, monkeypatch, text, is_selected) -> None:
    monkeypatch.chdir(tmp_path)
    Path("tests").mkdir()
    Path("tests/conftest.py").write_text(CONFTEST)
    Path("tests/test_web.py").write_text("def test_it(host): ...")
    Path("tests/helpers.py").write_text("import helpers\n@pytest.fixture\ndef log(host): ...")
    Path("tests/base.py").write_text("class Base:\n def test_it(self, host): ...")
    Path("tests/test_other.py").write_text(text)
    notes = []
    expected = "tests" if is_selected else "tests/test_web.py"
    assert find_tests(Path("site.yml"), (), notes.append) == [Path(expected)]
    assert ("test_other.py" in str(notes)) != is_selected
    assert find_tests(Path("site.yml"), ["tests"]) == ["tests"]


def test_two_tests_in_one_folder_do_not_mix_their_reports(tmp_path: Path) -> None:
    with own_folder(tmp_path, "a") as first, own_folder(tmp_path, "b") as second:
        assert (first, second) == (tmp_path, tmp_path / "b")
    with own_folder(tmp_path, "c") as third:
        assert third == tmp_path
