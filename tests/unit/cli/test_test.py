"""`provision test` refuses bad input before it creates anything, and avoids existing machines."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from provision.cluster.commands.throwaway import declare
from provision.cluster.project.project_file import read_project_file
from provision.testing.discovery import find_tests
from provision.testing.stages import own_folder


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ("missing.yml", 2, "there is no playbook or role missing.yml"),
        (".", 2, "is not a role"),
        ("site.yml --release sid", 2, "nodes cannot run the release 'sid'"),
        ("site.yml --release 12 --release 13 --nodes 1", 2, "too few for 2 releases"),
        ("site.yml --tests nowhere", 2, "there are no tests in nowhere"),
        ("site.yml --group a:b", 2, "--group cannot be 'a:b'"),
        ("site.yml -e ansible_host=127.0.0.1", 2, "outside of the throwaway cluster"),
        ("site.yml -i hosts", 2, "--inventory would run the playbook outside"),
        ("site.yml -c local", 2, "--connection would run the playbook outside"),
        ("site.yml --up root@127.0.0.1", 2, "a server in --up would run the playbook outside"),
        ("site.yml -- --cluster production", 2, "--cluster cannot be among the options"),
        ("site.yml --on=", 2, "--on is empty"),
        ("site.yml --keep", 2, "did you mean '--keep-on-failure'?"),
        ("site.yml --subnet 10.0.0.0/24", 2, "write it as --up '--subnet ...'"),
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


HELPERS = {
    "tests/conftest.py": (
        "@pytest.fixture(name='page')\ndef page_fixture(host): ...\n"
        "@pytest.fixture\ndef plan(): ...\n"
        "@pytest.fixture\ndef checks(checks): ...\n"
        "import testinfra\n@pytest.fixture\ndef remote(): return testinfra.get_host('local://')\n"
        "@pytest.fixture\ndef status(): run('provision status')\n"
        "@pytest.fixture\ndef late(request): request.getfixturevalue('cluster')"
    ),
    "tests/helpers.py": "@pytest.fixture\ndef log(host): ...",
    "tests/plugged.py": "@pytest.fixture\ndef journal(host): ...",
    "tests/base.py": "class Base:\n def test_it(self, host): ...",
    "tests/auto/conftest.py": "@pytest.fixture(autouse=True)\ndef ready(cluster): ...",
    "tests/broken/conftest.py": "1 / 0\n@pytest.fixture(name='port')\ndef other(host): ...",
}
FOR_NODES = {
    "method": "class TestWeb:\n def test_it(self, cluster): ...",
    "named": "def test_it(page): ...",
    "extended": "def test_it(checks): ...",
    "usefixtures": "@pytest.mark.usefixtures('page')\ndef test_it(): ...",
    "pytestmark": "pytestmark = pytest.mark.usefixtures('page')\ndef test_it(): ...",
    "auto/plain": "def test_it(): ...",
    "auto/raises": "1 / 0\ndef test_it(): ...",
    "broken/plain": "def test_it(port): ...",
    "testinfra": "import testinfra.utils",
    "testinfra_fixture": "def test_it(remote): ...",
    "command": "def test_it(): run(['provision', 'status'])",
    "command_fixture": "def test_it(status): ...",
    "imported": "from helpers import log\ndef test_it(log): ...",
    "plugin": "pytest_plugins = ['plugged']\ndef test_it(journal): ...",
    "inherited": "from . import base\nclass TestWeb(base.Base): ...",
    "late": "def test_it(request): request.getfixturevalue('page')",
    "late_fixture": "def test_it(late): ...",
    "computed": "def test_it(request): request.getfixturevalue('pa' + 'ge')",
    "syntax": "def test_it(host",
    "missing_module": "import shop\n@shop.retry(3)\ndef test_it(page): ...",
    "missing_fixture": "from helprs import log\ndef test_it(log): ...",
    "missing_decorator": "import aio\n@aio.fixture\ndef job(host): ...\ndef test_it(job): ...",
    "missing_base": "from bsae import Base\nclass TestWeb(Base): ...",
    "raises": "open('written-by-the-playbook')\ndef test_it(page): ...",
    "skips": "pytest.skip(allow_module_level=True)\ndef test_it(page): ...",
}
OF_THE_APPLICATION = {
    "helper": "import helpers\ndef test_it(): ...",
    "shop": "import shop\ndef connect(host): ...\ndef test_it(tmp_path, mocker): ...",
    "shop_class": "import shop\nclass TestCart(shop.Case):\n def test_it(self): get('host')",
    "settings": "import settings\ndef test_it(): ...",
    "docstring": "'provision is not used here'",
    "replaced": "def test_it(plan): ...",
    "parameter": "@pytest.mark.parametrize('host', ['a'])\ndef test_it(host): ...",
    "own_late": (
        "@pytest.mark.parametrize('name', ['tmp_path'])\n"
        "def test_it(request, name): request.getfixturevalue(name)"
    ),
}


def write_tests(files: dict[str, str]) -> None:
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(f"import pytest\n{text}\n")


def test_only_tests_for_nodes_are_collected(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("settings.py").write_text("def connect(host): ...\nraise KeyError('DATABASE_URL')")
    cases = FOR_NODES | OF_THE_APPLICATION
    write_tests(HELPERS | {f"tests/{name}_test.py": text for name, text in cases.items()})
    notes = []
    selected = find_tests(Path("site.yml"), (), notes.append)
    assert set(map(str, selected)) == {f"tests/{name}_test.py" for name in FOR_NODES}
    assert "docstring_test.py" in str(notes)
    assert find_tests(Path("site.yml"), ["tests"]) == ["tests"]


def test_a_crash_of_the_collection_hides_no_test(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_tests(HELPERS | {f"tests/{name}_test.py": text for name, text in FOR_NODES.items()})
    write_tests({"tests/a_test.py": "import os; os._exit(0)\ndef test_it(host): ..."})
    notes = []
    assert find_tests(Path("site.yml"), (), notes.append) == [Path("tests")]
    assert "pytest cannot list" in str(notes)


@pytest.mark.parametrize("conftest", ["1 / 0", "import os; os._exit(0)"])
def test_a_failed_collection_hides_no_test(tmp_path, monkeypatch, conftest) -> None:
    monkeypatch.chdir(tmp_path)
    write_tests({"tests/conftest.py": conftest, "tests/test_web.py": "def test_it(host): ..."})
    write_tests({"tests/test_shop.py": "def test_it(): ..."})
    assert find_tests(Path("site.yml"), ()) == [Path("tests/test_web.py")]


def test_collecting_does_not_see_the_selected_cluster(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_CLUSTER", "production")
    write_tests({"tests/test_it.py": "import os; os.mkdir(os.environ['PROVISION_CLUSTER'])"})
    find_tests(Path("site.yml"), ())
    assert {path.name for path in tmp_path.iterdir()} == {"not-yet-created", "tests"}


def test_two_tests_in_one_folder_do_not_mix_their_reports(tmp_path: Path) -> None:
    with own_folder(tmp_path, "a") as first, own_folder(tmp_path, "b") as second:
        assert (first, second) == (tmp_path, tmp_path / "b")
    with own_folder(tmp_path, "c") as third:
        assert third == tmp_path
