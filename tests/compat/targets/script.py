"""Write the shell script that runs a target as `ansible-test integration` does."""

import json
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from tests.compat import ansible_venv
from tests.compat.targets import source

HOME = "/ansible-core"
"""The folder in which the script expects ``test``, and the empty ``bin``, ``home``, ``output``."""

_INTEGRATION = f"{HOME}/test/integration"
_ENVIRONMENT = {
    "HOME": f"{HOME}/home",
    "LC_ALL": "C.UTF-8",
    "PAGER": "/bin/cat",
    "OUTPUT_DIR": f"{HOME}/output",
    "INVENTORY_PATH": f"{_INTEGRATION}/inventory",
    "ANSIBLE_COLLECTIONS_PATH": f"{HOME}/test/support/integration/collections",
    "ANSIBLE_CONFIG": f"{HOME}/bin/empty.cfg",
    "ANSIBLE_DEPRECATION_WARNINGS": "false",
    "ANSIBLE_FORCE_COLOR": "false",
    "ANSIBLE_FORCE_HANDLERS": "true",
    "ANSIBLE_HOST_KEY_CHECKING": "false",
    "ANSIBLE_HOST_PATTERN_MISMATCH": "error",
    "ANSIBLE_INVENTORY": "/dev/null",
    "ANSIBLE_LIBRARY": "/dev/null",
    "ANSIBLE_PYTHON_INTERPRETER": "/set/ansible_python_interpreter/in/inventory",
    "ANSIBLE_RETRY_FILES_ENABLED": "false",
}
"""The variables that `ansible-test integration` sets."""

_WITHOUT_ERREXIT = """\
exec 9>&2; errexit=+e
set() { builtin set $errexit "$@"; [[ $- = *e* ]] && errexit=-e || errexit=+e; builtin set +e; }
trap '[ $errexit$BASH_SUBSHELL != -e0 ] || echo "DIFFERS ${BASH_SOURCE##*/}:$LINENO" >&9' ERR
exit() {
    [ "${1:-0}" != 0 ] || builtin exit 0
    echo "DIFFERS ${BASH_SOURCE[1]##*/}:$BASH_LINENO" >&9
}
"""
"""Report each command at which `set -e` or `exit` would end the script, and go on."""


@dataclass(frozen=True)
class Mode:
    """How to run a target.

    Parameters:
        by_ansible: whether ansible-playbook runs the playbooks.
        continues: whether the target goes on after a failed assertion or command.
    """

    by_ansible: bool = False
    continues: bool = False


def write(tests: Path, name: str, mode: Mode, *, host_variables: str = "") -> str:
    """Return the script. Without ``host_variables``, testhost is the machine that runs it."""
    python = ansible_venv.program("python", newest=True)
    host_variables = host_variables or (
        f"ansible_connection=local ansible_pipelining=yes ansible_python_interpreter={python}"
    )
    aliases = source.aliases(tests, name)
    environment = {
        **_ENVIRONMENT,
        "PATH": f"{HOME}/bin:{python.parent}:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "PYTHONPATH": f"{HOME}/bin",  # Some scripts extend it.
        "ANSIBLE_TEST_PYTHON_INTERPRETER": str(python),
        "ANSIBLE_TEST_PYTHON_VERSION": next(python.parents[1].glob("lib/python*")).name[6:],
        **dict(re.findall(r"^env/set/(\w+)/(.*)", aliases, re.MULTILINE)),
    }
    if (tests / "integration/targets" / name / "ansible_collections").is_dir():
        environment["ANSIBLE_COLLECTIONS_PATH"] += f":{_INTEGRATION}/targets/{name}"
    lines = [f"cd {_INTEGRATION}", _file("inventory", f"[testgroup]\ntesthost {host_variables}")]
    lines.append(f"touch {HOME}/bin/virtualenv.sh")  # The sandbox discards what is installed.
    lines.append(f"touch {_ENVIRONMENT['ANSIBLE_CONFIG']}")
    if not mode.by_ansible:
        lines.append(_file(f"{HOME}/bin/ansible-playbook", _wrapper(python, mode)))
        lines.append(f"chmod +x {HOME}/bin/ansible-playbook")
    if (tests / "integration/targets" / name / "runme.sh").exists():
        environment["ANSIBLE_PLAYBOOK_DIR"] = f"{_INTEGRATION}/targets/{name}"
        lines.append(f"cd targets/{name}")
        command = f"bash -E -c {shlex.quote(_traced(mode))} ./runme.sh"
    else:
        environment["ANSIBLE_PLAYBOOK_DIR"] = _INTEGRATION
        environment["ANSIBLE_ROLES_PATH"] = f"{_INTEGRATION}/targets"
        play = {
            "hosts": "testhost",
            "gather_facts": "gather_facts/no" not in aliases,
            "vars": {"output_dir": _ENVIRONMENT["OUTPUT_DIR"]},
            "roles": [name],
        }
        lines.append(_file(f"{name}-play.yml", json.dumps([play])))
        command = f"ansible-playbook {name}-play.yml -i inventory"
    settings = " ".join(f"{key}={shlex.quote(value)}" for key, value in environment.items())
    return "\n".join([*lines, f"exec env -i {settings} {command}", ""])


def _file(path: str, content: str) -> str:
    return f"cat >{path} <<'END'\n{content}\nEND"


def _wrapper(python: Path, mode: Mode) -> str:
    """Return the program that takes the place of ansible-playbook."""
    _, environment = ansible_venv.provision_with(newest=True)
    program = Path(__file__).with_name("past_assertions.py") if mode.continues else "-m provision"
    search_path = f"{environment['PYTHONPATH']}${{PYTHONPATH:+:$PYTHONPATH}}"
    return f'#!/bin/sh\nPYTHONPATH={search_path} exec {python} -P {program} play "$@"'


def _traced(mode: Mode) -> str:
    """Return the commands that run runme.sh, and print the line of each command."""
    commands = ["PS4='+ ${BASH_SOURCE:+${BASH_SOURCE##*/}}:$LINENO: '"]
    if mode.continues:
        commands.append(_WITHOUT_ERREXIT)
    return "\n".join([*commands, "set -x", ". ./runme.sh"])
