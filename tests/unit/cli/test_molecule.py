"""What `provision test` reads from a checkout and its scenarios, before a node exists."""

import os
import subprocess
import sys
import tarfile
from contextlib import nullcontext
from pathlib import Path

import click
import pytest

from provision.cli.trial_options import read_play_options
from provision.commands.play_request import PlayRequest
from provision.commands.up_options import UpOptions
from provision.errors import UsageError
from provision.galaxy.checkout import Checkout
from provision.inventory import load_inventory
from provision.invocation.ansible_cfg import AnsibleSettings
from provision.invocation.invocation import Invocation
from provision.testing.discovery import find_tests
from provision.testing.molecule.config import interpolate, read
from provision.testing.molecule.inventory import ADD_HOSTS
from provision.testing.molecule.platforms import missing_packages
from provision.testing.molecule.request import find_scenario, for_scenario
from provision.testing.molecule.scenario import Scenario
from provision.testing.request import TrialOptions
from tests.compat import ansible_venv

DEFAULT = Path("molecule/default")
ONE = "platforms: [{name: one}]\n"


def write(name, text=""):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    write(tmp_path / "ansible-role-greet/tasks/main.yml", "- ping:")
    monkeypatch.chdir(tmp_path / "ansible-role-greet")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    write(DEFAULT / "converge.yml", "- {hosts: all, roles: [greet]}")
    write(DEFAULT / "molecule.yml", ONE)


def scenario(text):
    write(DEFAULT / "molecule.yml", text)
    return Scenario(DEFAULT, Path.cwd().parent)


def test_variables_are_replaced_as_in_molecule():
    text = "$A ${A} ${B:-b} ${E:-e} [${E-e}] ${B:-$A} $$A [$B] ^x$"
    assert interpolate(text, {"A": "a", "E": ""}) == "a a b e [] a $A [] ^x$"


@pytest.mark.parametrize(
    ("images", "releases"),
    [
        ("debian:13 acme/docker-debian12-ansible debian/trixie64", "trixie bookworm trixie"),
        ("rockylinux:9 debian:9 acme/own", "bookworm bookworm"),
        ("ubuntu:24.04 fedora", "bookworm bookworm"),
    ],
)
def test_debian_stands_for_other_systems_only_if_it_has_no_platform(images, releases):
    platforms = [{"name": f"p{n}", "image": image} for n, image in enumerate(images.split())]
    result = scenario(f"platforms: {platforms}")
    assert [platform.release for platform in result.platforms] == releases.split()
    assert ("p0 is not tested" in str(result.notes)) == ("rocky" in images)


def test_settings_that_are_not_honored_are_named():
    write(".config/molecule/config.yml", "dependency: {name: shell, command: make}")
    platform = "{name: one, privileged: true, volumes: ['/data:/data'], command: /sbin/init}"
    assert scenario(f"platforms: [{platform}]\nverifier: {{name: goss}}").notes == [
        "platform one runs without its volumes",
        "nothing verifies the scenario's result, because the verifier goss is not supported",
        "the test does not use the scenario's dependency.command",
    ]


def test_a_linked_inventory_gives_groups_and_variables_but_no_hosts():
    write("hosts", "[web]\none ansible_host=192.0.2.1 a=1\nproduction\n[web:vars]\nb=2")
    result = scenario(ONE + "provisioner: {inventory: {links: {hosts: ../../hosts}}}")
    inventory = load_inventory([str(result.inventory.file)])
    (host,) = inventory.match("web")
    variables = inventory.variables(host)
    assert [variables[name] for name in ("a", "b", "ansible_host")] == [1, 2, "node.invalid"]
    assert "left out: production" in str(result.notes)


def test_each_remote_host_of_an_inventory_leads_to_a_node():
    write("site/hosts", "[web]\na container_image=debian:13\nb ansible_connection=local")
    write("site/host_vars/a.yml", "{ansible_host: server.invalid, port: 80}")
    result = scenario("")
    result.use_inventories(["../../site/hosts", "c,", "missing.yml"], None)
    assert [(p.name, p.release) for p in result.platforms] == [("a", "trixie"), ("c", "bookworm")]
    inventory = load_inventory(result.inventory.sources)
    variables = inventory.variables(inventory.match("web")[0])
    assert (variables["ansible_host"], variables["port"]) == ("node.invalid", 80)
    assert "missing.yml does not exist" in str(result.notes)


@pytest.mark.parametrize(
    ("platform", "dockerfile", "missing"),
    [
        ("image: 'debian:12'", "", {"cron", "curl"}),
        ("image: 'registry.example/library/ubuntu'", "# cron", {"cron", "curl"}),
        ("image: 'debian:12'", "RUN apt-get install cron", {"curl"}),
        ("image: robertdebock/debian, pre_build_image: true", "RUN apt-get install cron", {"cron"}),
        ("image: 'geerlingguy/docker-debian12-ansible:latest'", "", {"cron"}),
        ("box: debian/bookworm64", "", set()),
    ],
)
def test_a_node_lacks_the_packages_that_its_image_lacks(platform, dockerfile, missing):
    write(DEFAULT / "Dockerfile.j2", dockerfile)
    (only,) = scenario(f"platforms: [{{name: one, {platform}}}]").platforms
    assert {*missing_packages(read(DEFAULT.resolve(), {}), only)} & {"cron", "curl"} == missing


def test_a_linked_inventory_keeps_its_tags():
    write(
        "hosts.yml",
        "all: {vars: {a: !unsafe '{{ x }}', b: !vault '$ANSIBLE_VAULT;1.1', c: ['{{ x }}']}}",
    )
    result = scenario(ONE + "provisioner: {inventory: {links: {hosts: ../../hosts.yml}}}")
    text = result.inventory.file.read_text()
    assert all(part in text for part in ("a: !unsafe", "b: !vault", "- '{{ x }}'"))


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("", DEFAULT),
        ("--tags a", DEFAULT),
        ("molecule/default/molecule.yml", DEFAULT),
        (".", None),
        ("--diff site.yml", None),
    ],
)
def test_the_default_scenario_runs_only_without_a_playbook_or_role(line, expected):
    play = read_play_options(click.Context(click.Command("test")), line.split())
    assert find_scenario(TrialOptions(play=play), Invocation()) == expected


@pytest.mark.parametrize(
    ("file", "text", "code", "message"),
    [
        ("molecule.yml", "", 2, "add its hosts to platforms"),
        ("molecule.yml", ONE + "verifier: {name: goss}", 4, "add --no-tests"),
        ("molecule.yml", ONE + "verifier: {name: testinfr}", 4, "did you mean 'testinfra'"),
        ("molecule.yml", "platforms: one", 4, "platforms must be a list"),
        ("molecule.yml", "platforms: [{name: a}, {name: a}]", 4, "cannot have the name 'a'"),
        ("molecule.yml", ONE + "scenario: {test_sequence: [verfy]}", 4, "did you mean 'verify'"),
        ("molecule.yml", ONE + "provisioner: {playbooks: {converge: x.yml}}", 4, "does not exist"),
        ("molecule.yml", ONE + "provisioner: {ansible_args: [-c, local]}", 2, "outside of the"),
        ("host_vars/one.yml", "ansible_connection: local", 4, "outside of the test's nodes"),
        ("converge.yml", "- {hosts: all, roles: [other]}", 4, "there is no role 'other'"),
    ],
)
def test_a_bad_scenario_is_refused_before_a_cluster_exists(tmp_path, file, text, code, message):
    write(DEFAULT / file, text)
    result = subprocess.run(
        [sys.executable, "-m", "provision", "test"],
        env=os.environ | {"PROVISION_DIR": str(tmp_path / "state")},
        capture_output=True,
        text=True,
    )
    assert message in result.stderr
    assert result.returncode == code
    assert not (tmp_path / "state" / "clusters").exists()


def test_unit_tests_of_a_roles_modules_are_no_tests_for_nodes():
    write("tests/unit/test_module.py", "def test_word(): pass")
    write("tests/test_web.py", "def test_page(): pass")
    assert find_tests(Path(), ()) == [Path("tests/test_web.py")]


def test_requirements_are_installed_once_and_again_after_a_failure(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(ansible_venv.program("ansible-galaxy").parent), prepend=":")
    archive = tmp_path / "base.tar.gz"
    write("requirements.yml", f"- {{name: acme.base, src: 'file://{archive}'}}")

    def install():
        (folder,) = Checkout.around(Path()).install([Path("requirements.yml")], AnsibleSettings())
        return (folder / "roles/acme.base/meta/main.yml").exists()

    assert not install()
    assert "warning: cannot install the requirements" in capsys.readouterr().err
    write("base/meta/main.yml", "dependencies: []")
    with tarfile.open(archive, "w:gz") as tar:
        tar.add("base")
    assert install()
    assert install()
    assert capsys.readouterr().err.count("note: installing") == 1


def test_a_platforms_name_is_the_first_for_its_address(tmp_path: Path) -> None:
    """Ansible's fact `fqdn` is the name in the first line that has the node's address."""
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.0.1\tlocalhost\n::1\tlocalhost\n198.51.100.11\tnode-1\n")
    script = f'{ADD_HOSTS}\nadd_hosts "$@"'
    subprocess.run(["sh", "-ec", script, "sh", "198.51.100.11 web web", hosts], check=True)
    assert hosts.read_text().splitlines() == [
        "127.0.0.1\tlocalhost",
        "::1\tlocalhost",
        "198.51.100.11 web web",
        "198.51.100.11\tnode-1",
    ]


@pytest.mark.parametrize(
    ("limit", "release", "result"),
    [
        (None, None, UsageError),
        ("all", None, UsageError),
        ("!rocky", None, None),
        ("web,!rocky", None, "web"),
        ("web", None, "web"),
        (None, "bookworm", None),
    ],
)
def test_a_platform_that_cannot_run_has_to_be_left_out(limit, release, result):
    own = scenario("platforms: [{name: web, image: 'debian:12'}, {name: rocky, image: rockylinux}]")
    options = TrialOptions(play=PlayRequest(limit=limit), up=UpOptions(release=release))
    with pytest.raises(result, match="tested on rocky") if result is UsageError else nullcontext():
        request = for_scenario(own, DEFAULT, PlayRequest(), options, Invocation())
        assert request.options.play.limit == result
