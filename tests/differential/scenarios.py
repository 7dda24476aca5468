"""Small Molecule scenarios, and edits that may break them."""

import copy
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from provision.testing.molecule.config import merged
from tests import forked, platform_images

PAGE = "{{ playbook_dir }}/page"
LOCAL = {"ansible_connection": "local", "ansible_python_interpreter": "/usr/bin/python3"}
PASSED, FAILED, CHANGED, INVALID = 0, 2, 3, 4


def play(*tasks, hosts="localhost"):
    return [{"hosts": hosts, "gather_facts": False, "tasks": list(tasks)}]


def check(condition, **keywords):
    return {"assert": {"that": condition}, **keywords}


def steps(*names, **settings):
    return {"scenario": {"test_sequence": list(names)}, **settings}


def write_inventory(groups):
    file = "{{ molecule_ephemeral_directory }}/inventory/groups.yml"
    return {"copy": {"content": yaml.safe_dump(groups), "dest": file}}


@dataclass
class Case:
    """A scenario's YAML files by their stems, and the exit code of `provision test`.

    Parameters:
        is_all_skipped: Molecule passes the scenario, although no check runs.
    """

    code: int
    files: dict = field(default_factory=dict)
    is_all_skipped: bool = False

    def write(self, project: Path) -> Path:
        (project / ".git").mkdir(parents=True)
        defaults = {
            "molecule": steps("converge", "verify", prerun=False),
            "converge": play({"debug": {}}),
        }
        for stem, content in merged(defaults, self.files).items():
            is_text = isinstance(content, str)
            file = project / "molecule/default" / (stem if is_text else f"{stem}.yml")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(content if is_text else yaml.safe_dump(content, sort_keys=False))
        return project

    def run(self, project: Path, *options: str):
        env = os.environ | {"PROVISION_DIR": str(project / "state")}
        arguments = ["test", "molecule/default", *options]
        return forked.run(
            arguments, cwd=self.write(project), env=env, timeout=280, merge_output=True
        )


def _page(hosts, word, **files):
    return {
        "molecule": steps("prepare", "converge", "idempotence", "verify"),
        "converge": play({"copy": {"content": word, "dest": PAGE}}, hosts=hosts),
        "verify": play(check("lookup('file', playbook_dir ~ '/page') == 'hello'"), hosts=hosts),
        **files,
    }


WITH_INVENTORY = {"ansible": {"executor": {"args": {"ansible_playbook": ["-i", "site/hosts.yml"]}}}}
_WEB = {"web": {"hosts": {"one": LOCAL}}}
_LAYOUTS = {
    "localhost": _page("localhost", "hello"),
    "inventory": merged(
        _page("web", "{{ word }}"),
        {"molecule": WITH_INVENTORY, "site/hosts": _WEB, "site/group_vars/web": {"word": "hello"}},
    ),
    "written groups": _page("web", "hello", prepare=play(write_inventory(_WEB))),
}
_TASK_EDITS = {
    "skipped": {"when": False},
    "tagged": {"tags": "notest"},
    "failing": {"failed_when": True},
    "changing": {"changed_when": True},
    "ignored": {"changed_when": True, "failed_when": True, "ignore_errors": True},
}


def _edited() -> Iterator[tuple[str, Case]]:
    """Yield each layout, and a copy for each edit of its task, its check or their plays."""
    for layout, original in _LAYOUTS.items():
        yield layout, Case(PASSED, original)
        for step in ("converge", "verify"):
            for edit in (*_TASK_EDITS, "unmatched"):
                files = copy.deepcopy(original)
                if edit == "unmatched":
                    files[step][0]["hosts"] = "nobody"
                else:
                    files[step][0]["tasks"][0] |= _TASK_EDITS[edit]
                code = FAILED
                if edit in ("changing", "ignored"):
                    code = CHANGED if step == "converge" else PASSED
                is_skipped = step == "verify" and edit in ("skipped", "tagged", "unmatched")
                yield f"{layout}, {step} {edit}", Case(code, files, is_skipped)


def _case(code, molecule=None, is_all_skipped=False, **files):
    return Case(code, {"molecule": molecule or {}, **files}, is_all_skipped)


def _word_is(word):
    return play(check(f"lookup('env', 'WORD') == '{word}'"))


_FAIL = {"fail": {}}
_NO_BECOME = {"command": "true", "become_method": "su", "become_user": "no-such-user"}
_BECOME = {"provisioner": {"options": {"become": True}}}
_TESTINFRA = {"verifier": {"name": "testinfra"}}

EDITED = dict(_edited())
SETTINGS = {
    "become reaches converge": _case(FAILED, _BECOME, converge=play(_NO_BECOME)),
    "become does not reach verify": _case(PASSED, _BECOME, verify=play(_NO_BECOME)),
    "skip-tags replaces notest": _case(
        FAILED,
        {"provisioner": {"options": {"skip-tags": "other"}}},
        converge=play({"debug": {}}, _FAIL | {"tags": "notest"}),
    ),
    "options do not reach create": _case(
        FAILED,
        steps("create", "converge", provisioner={"options": {"e": "a=1"}}),
        create=play(check("a is defined")),
    ),
    "the verifier's env reaches only verify": _case(
        PASSED,
        {"provisioner": {"env": {"WORD": "a"}}, "verifier": {"env": {"WORD": "b"}}},
        converge=_word_is("a"),
        verify=_word_is("b"),
    ),
    "the old name replaces the new": _case(
        FAILED,
        {"provisioner": {"env": {"OTHER": "a"}}, "ansible": {"env": {"WORD": "a"}}},
        converge=_word_is("a"),
    ),
    "the env file overrides the environment": _case(
        PASSED,
        converge=play(check("lookup('env', 'PYTEST_VERSION') == 'a'")),
        **{"../../.env": {"PYTEST_VERSION": "a"}},
    ),
    "a link turns off inline variables": _case(
        FAILED,
        {
            "provisioner": {
                "inventory": {"links": {"hosts": "hosts.yml"}, "group_vars": {"all": {"a": 1}}}
            }
        },
        hosts=_WEB,
        converge=play(check("a is defined"), hosts="web"),
    ),
    "facts are not injected": _case(
        FAILED,
        {"provisioner": {"config_options": {"defaults": {"inject_facts_as_vars": False}}}},
        converge=play({"setup": {"gather_subset": "min"}}, check("ansible_system is defined")),
    ),
    "check mode has no tolerance": _case(
        FAILED,
        steps("check"),
        converge=play(
            {"copy": {"content": "a", "dest": PAGE}}, {"lineinfile": {"path": PAGE, "line": "b"}}
        ),
    ),
    "prepare runs once": _case(
        PASSED, steps("prepare", "prepare", "converge"), prepare=play({"command": "mkdir once"})
    ),
    "converge takes no file": _case(
        FAILED, steps("converge other.yml"), converge=play(_FAIL), other=play({"debug": {}})
    ),
    "playbooks share no facts": _case(
        FAILED,
        steps("verify first.yml verify.yml"),
        first=play({"set_fact": {"a": 1}}),
        verify=play(check("a is defined")),
    ),
    "idempotence needs converge": _case(INVALID, steps("idempotence")),
    "misspelled verifier": _case(INVALID, {"verifier": {"name": "testinfr"}}),
    "misspelled section": _case(INVALID, {"verifer": {"name": "testinfra"}}),
    "misspelled key of the verifier": _case(INVALID, {"verifier": {"nmae": "testinfra"}}),
    "misspelled sequence": _case(INVALID, {"scenario": {"chek_sequence": ["check"]}}),
    "a missing verify playbook": _case(
        PASSED, {"provisioner": {"playbooks": {"verify": "verfy.yml"}}}, verify=play(_FAIL)
    ),
    "a missing folder of tests": _case(
        PASSED, {"verifier": {"name": "testinfra", "directory": "no"}}
    ),
    "a file without tests": _case(FAILED, _TESTINFRA, **{"tests/test_a.py": ""}),
    "verify has no tasks": _case(PASSED, verify=play()),
    "a skipped fail is a check": _case(PASSED, verify=play(_FAIL | {"when": False})),
    "failed_when makes a check": _case(
        PASSED,
        verify=play({"stat": {"path": "/"}, "failed_when": "1 > 2"}, check("true", when=False)),
    ),
    "a skipped block is no check": _case(
        FAILED,
        is_all_skipped=True,
        verify=play({"debug": {}}, {"block": [{"command": "true"}, _FAIL], "when": False}),
    ),
    "failed pytest": _case(FAILED, _TESTINFRA, **{"tests/test_a.py": "def test_a(): assert 0"}),
    "skipped pytest": _case(
        FAILED,
        _TESTINFRA,
        True,
        **{"tests/test_a.py": "import pytest\ndef test_a(): pytest.skip()"},
    ),
}


def platform(name="provision-tests-one", kind="bare", **settings):
    return {"name": name, "image": platform_images.name(kind), "pre_build_image": True, **settings}


def on_platforms(code, platforms, *tasks, **files):
    """Return a scenario of the docker driver whose converge has these tasks."""
    molecule = steps(
        "create", "converge", "verify", "destroy", driver={"name": "docker"}, platforms=platforms
    )
    return Case(code, merged({"molecule": molecule, "converge": play(*tasks, hosts="all")}, files))


def _dbus(changed, **args):
    condition = f"result.msg is defined or result.changed != {changed}"
    return {"service": {"name": "dbus", **args}, "register": "result", "failed_when": condition}


_AS_ROOT = {"command": "true", "become": True}
# Molecule cannot name a built image after one whose registry has a port.
_BUILT = {"pre_build_image": False, "pull": False, "image": "bare:1"}
_BUILT["registry"] = {"url": platform_images.name("bare").rpartition("/")[0]}
_NETWORK = [{"name": "provision-tests"}]
START_CRON = {"systemd": {"name": "cron", "state": "restarted"}}
CONTAINERS = {
    "no sudo": on_platforms(FAILED, [platform()], _AS_ROOT),
    "a named root needs no sudo": on_platforms(
        PASSED, [platform()], _AS_ROOT | {"vars": {"ansible_user": "root"}}
    ),
    "no cron": on_platforms(FAILED, [platform()], {"cron": {"name": "a", "job": "true"}}),
    "no sshd": on_platforms(FAILED, [platform()], {"service": {"name": "ssh", "state": "started"}}),
    "the default command replaces systemd": on_platforms(
        FAILED, [platform(kind="systemd")], START_CRON
    ),
    "init scripts": on_platforms(
        PASSED,
        [platform()],
        {"setup": {"gather_subset": "min"}},
        check("ansible_facts.service_mgr == 'sysvinit'"),
        _dbus(True, state="started", enabled=True) | {"check_mode": True},
        _dbus(True, state="started", enabled=True),
        _dbus(False, state="started", enabled=True),
        _dbus(True, state="reloaded"),
        _dbus(True, state="restarted", sleep=0),
        {"command": "pgrep dbus-daemon"},
        _dbus(True, state="stopped", enabled=False),
        _dbus(False, state="stopped", enabled=False),
    ),
    "no init": on_platforms(1, [platform(command="/sbin/init")], {"ping": {}}),
    "the default build adds sudo": on_platforms(PASSED, [platform(**_BUILT)], _AS_ROOT),
    "a Dockerfile replaces the default build": on_platforms(
        PASSED,
        [platform(**_BUILT, buildargs={"FILE": "/page"})],
        {"shell": "grep hello /page && ! command -v sudo"},
        **{
            "page.txt": "hello",
            "Dockerfile.j2": "FROM {{ item.registry.url }}/{{ item.image }}\n\n"
            "ARG FILE\nCOPY page.txt $FILE\n",
        },
    ),
    "settings": on_platforms(
        PASSED,
        [platform(hostname="web", env={"A": "b"}, user="provision", tmpfs=["/srv"])],
        {"shell": "test $(hostname)-$A-$(id -un)-$(stat -fc %T /srv) = web-b-provision-tmpfs"},
        {"raw": "test $A = b"},
    ),
    "networks": on_platforms(
        PASSED,
        [platform(networks=_NETWORK), platform("provision-tests-two", networks=_NETWORK)],
        {"command": "getent hosts provision-tests-one provision-tests-two"},
    ),
}
