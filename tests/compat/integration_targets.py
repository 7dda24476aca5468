"""Run ansible-core's integration targets with `provision play` instead of ansible-playbook.

    python -m tests.compat.integration_targets [NAME...]

The targets come from ansible-core's source distribution, which is downloaded for each run. They are
licensed under the GPL, and this project contains no part of them. ``integration_targets.txt`` lists
the targets that do not change the machine and need no network. ``--ansible`` runs all candidates
with ansible-playbook and replaces the list with those that pass.

Each target runs as root in separate mount, process and network namespaces. It uses an overlay of
this machine's files, which is discarded afterwards.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from tests.compat import ansible_venv
from tests.compat.tool import PROVISION

LIST = Path(__file__).with_suffix(".txt")
CHECKOUT = Path(__file__).parents[2]
LOGS = CHECKOUT / "reports" / "integration-targets"
LIMIT = 600.0
_EXCLUDED = re.compile(
    r"^(destructive|hidden|windows|unsupported|disabled|cloud/|network/|packaging|skip/docker"
    r"|shippable/(galaxy|windows)|needs/(ssh|httptester|privileged|target/ansible-test))",
    re.MULTILINE,
)
"""Aliases of targets that change the machine, or that need more than this machine."""
_ERROR = re.compile(r"(error|ERROR|fatal|failed|Traceback|\w*Error)\b")

# $1 is an empty folder, $2 contains the integration tests, and $3 is a script. The other arguments
# are folders to mount in the sandbox.
_SANDBOX = """\
set -e
scratch=$1 tests=$2 script=$3; shift 3
mount -t tmpfs tmpfs "$scratch"; cd "$scratch"; mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=upper,workdir=work" root
mount -t proc proc root/proc; mount -t sysfs -o ro sysfs root/sys
mount --rbind /dev root/dev; mount -t tmpfs tmpfs root/dev/shm
mount -t tmpfs tmpfs root/tmp; mount -t tmpfs tmpfs root/run
for folder; do
    mkdir -p "root$folder"; mount --bind "$folder" "root$folder"
    mount -o remount,bind,ro "root$folder"
done
mkdir -p root/ansible-core/{bin,home,output}
sed -i "s|:$HOME:|:/ansible-core/home:|" root/etc/passwd
cp -r "$tests" root/ansible-core/test; cp "$script" root/ansible-core/run
ip link set lo up
exec chroot root bash /ansible-core/run
"""

_HOME = "/ansible-core"
_ENVIRONMENT = {
    "HOME": f"{_HOME}/home",
    "LC_ALL": "C.UTF-8",
    "PAGER": "/bin/cat",
    "OUTPUT_DIR": f"{_HOME}/output",
    "INVENTORY_PATH": f"{_HOME}/test/integration/inventory",
    "ANSIBLE_COLLECTIONS_PATH": f"{_HOME}/test/support/integration/collections",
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
"""The variables that `ansible-test integration` sets for every target."""


@dataclass(frozen=True)
class Result:
    """The result of a target. ``cause`` is empty if it passed."""

    name: str
    cause: str
    seconds: float


def main() -> int:
    """Run the given targets, or all targets of the list, and print a table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only these targets")
    parser.add_argument("-j", "--jobs", type=int, default=os.cpu_count())
    parser.add_argument(
        "--ansible", action="store_true", help="use ansible-playbook; without NAME, write the list"
    )
    options = parser.parse_args()
    LOGS.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as folder:
        tests = _download(Path(folder))
        names = options.names or (
            candidates(tests) if options.ansible else LIST.read_text().split()
        )
        with ThreadPoolExecutor(options.jobs) as pool:
            results = []
            for result in pool.map(partial(run, tests, by_ansible=options.ansible), names):
                print(f"{result.name:40} {result.cause[:200] or 'passed'}", flush=True)
                results.append(result)
    passed_names = [result.name for result in results if not result.cause]
    if options.ansible and not options.names:
        LIST.write_text("\n".join(passed_names) + "\n")
    print(f"{len(passed_names)} of {len(results)} passed; logs: {LOGS}")
    return 0 if len(passed_names) == len(results) else 1


def _download(folder: Path) -> Path:
    """Unpack the source distribution of the installed ansible-core, and return its tests."""
    version = ansible_venv.version().split()[-1]
    pip = [sys.executable, "-m", "pip", "--quiet", "download", "--no-deps"]
    package = ["--no-binary", "ansible-core", f"ansible-core=={version}"]
    subprocess.run([*pip, *package, "--dest", str(folder)], check=True)
    (archive,) = folder.glob("*.tar.gz")
    subprocess.run(["tar", "--no-same-owner", "-xf", archive], cwd=folder, check=True)
    return next(folder.glob("*/test"))


def candidates(tests: Path) -> Iterable[str]:
    """Return the targets that run playbooks and change nothing outside their own folders."""
    for target in sorted((tests / "integration/targets").iterdir()):
        aliases, script = target / "aliases", target / "runme.sh"
        if (
            aliases.is_file()
            and not _EXCLUDED.search(aliases.read_text())
            and (not script.exists() or "ansible-playbook" in script.read_text())
        ):
            yield target.name


def run(tests: Path, name: str, by_ansible: bool) -> Result:
    """Run a target in a sandbox, and find the cause if it fails."""
    began = time.monotonic()
    log = LOGS / f"{name}{'.ansible' if by_ansible else ''}.log"
    ansible = ansible_venv.program("ansible").parent.parent
    with tempfile.TemporaryDirectory() as folder, log.open("w", encoding="utf-8") as output:
        scratch, script = Path(folder) / "scratch", Path(folder) / "script"
        scratch.mkdir()
        script.write_text(_script(tests, name, by_ansible))
        namespaces = ["--mount", "--uts", "--ipc", "--net", "--pid", "--fork", "--kill-child"]
        if os.getuid():
            namespaces.append("--map-root-user")
        paths = [scratch, tests, script, ansible, Path(sys.prefix), CHECKOUT]
        process = subprocess.Popen(
            ["unshare", *namespaces, "bash", "-c", _SANDBOX, "sandbox", *map(str, paths)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        try:
            has_failed = process.wait(LIMIT) != 0
            cause = _cause(log) if has_failed else ""
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            cause = f"no end after {LIMIT:.0f} s"
    return Result(name, cause, time.monotonic() - began)


def _script(tests: Path, name: str, by_ansible: bool) -> str:
    """Return the shell script that runs a target as `ansible-test integration` does."""
    target = tests / "integration/targets" / name
    python = ansible_venv.program("python")
    folder = f"{_HOME}/test/integration/targets/{name}"
    is_script = (target / "runme.sh").exists()
    environment = {
        **_ENVIRONMENT,
        "PATH": f"{_HOME}/bin:{python.parent}:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "ANSIBLE_PLAYBOOK_DIR": folder if is_script else f"{_HOME}/test/integration",
    }
    aliases = (target / "aliases").read_text()
    environment |= dict(re.findall(r"^env/set/(\w+)/(.*)", aliases, re.MULTILINE))
    lines = [f"cd {_HOME}/test/integration", f"cat >inventory <<'END'\n{_inventory(python)}END"]
    if not by_ansible:
        shim = f'#!/bin/sh\nexec "{PROVISION}" play "$@"\n'
        lines.append(f"cat >{_HOME}/bin/ansible-playbook <<'END'\n{shim}END")
        lines.append(f"chmod +x {_HOME}/bin/ansible-playbook")
    if is_script:
        lines.append(f"cd targets/{name}")
        command = "./runme.sh"
    else:
        environment["ANSIBLE_ROLES_PATH"] = f"{_HOME}/test/integration/targets"
        play = {
            "hosts": "testhost",
            "gather_facts": "gather_facts/no" not in aliases,
            "vars": {"output_dir": _ENVIRONMENT["OUTPUT_DIR"]},
            "roles": [name],
        }
        lines.append(f"echo {shlex.quote(json.dumps([play]))} >{name}-play.yml")
        command = f"ansible-playbook {name}-play.yml -i inventory"
    settings = " ".join(f"{key}={shlex.quote(value)}" for key, value in environment.items())
    return "\n".join([*lines, f"exec env -i {settings} {command}", ""])


def _inventory(python: Path) -> str:
    return (
        "[testgroup]\ntesthost ansible_connection=local ansible_pipelining=yes"
        f" ansible_python_interpreter={python}\n"
    )


def _cause(log: Path) -> str:
    """Return the best explanation of a failure: the last error after the last command."""
    lines = log.read_text(encoding="utf-8", errors="replace").splitlines() or ["no output"]
    last_command = max(
        (number for number, line in enumerate(lines) if line.startswith("+ ")), default=0
    )
    errors = [number for number in range(last_command, len(lines)) if _ERROR.match(lines[number])]
    if not errors:
        return lines[last_command] or "no error was printed"
    return " ".join(line.strip() for line in lines[errors[-1] : errors[-1] + 2])


if __name__ == "__main__":
    sys.exit(main())
