"""Install provision and the other tools in one environment, and run them with good settings.

All tools run on the same Python. It is the newest on the PATH, because the newest ansible-core
needs a newer one than provision does.
"""

import shutil
import subprocess
import sys
from collections.abc import Iterable, Sequence
from dataclasses import replace
from importlib.metadata import distributions
from pathlib import Path

from common.measure import Contender
from provision import __version__

HERE = Path(__file__).resolve().parent.parent
VENV = HERE / ".venv-peers"
PACKAGES = (
    "ansible-core>=2.19",  # the newest for this Python
    "debops>=3.3,<4",
    "jmespath",
    "netaddr",
    "mitogen>=0.3.27",
    "pyinfra>=3,<4",
    "molecule>=25",
    "molecule-plugins[docker]",
    "pytest-testinfra",
)
COLLECTIONS = "ansible>=12,<13"
"""DebOps uses parameters that later collections have removed."""
TOOLS = {
    "ansible-core": ("ansible", "molecule"),
    "mitogen": ("Mitogen",),
    "pyinfra": ("pyinfra",),
    "molecule": ("molecule",),
}
"""Maps a package to the words in the names of the contenders that use it."""
CACHE = "PROVISION_TEMPLATE_CACHE"
EMPTY_CACHE = "provision, empty cache"


def peer(command: str) -> Path:
    """Return the path of a tool's program. All tools are installed on first use."""
    if not (VENV / "bin" / "provision").exists():
        print("installing Ansible, Mitogen, pyinfra and Molecule from PyPI", file=sys.stderr)
        subprocess.run([sys.executable, "-m", "venv", "--clear", VENV], check=True)
        install = [VENV / "bin" / "pip", "install", "-q", "--no-warn-conflicts"]
        subprocess.run([*install, "--no-deps", COLLECTIONS], check=True)
        subprocess.run([*install, *PACKAGES, "--editable", HERE.parent], check=True)
    return VENV / "bin" / command


def versions(contenders: Iterable[str]) -> str:
    """Return the versions of provision, of Python, and of the tools of some contenders."""
    python = subprocess.check_output([peer("python"), "--version"], text=True).strip()
    names = " ".join(contenders)
    sites = [str(site) for site in VENV.glob("lib/*/site-packages")]
    tools = [f"provision {__version__}", python]
    for package, words in TOOLS.items():
        if any(word in names for word in words):
            (installed,) = distributions(name=package, path=sites)
            tools.append(f"{package} {installed.version}")
    return ", ".join(tools)


def ansible(
    inventory: Path, playbook: Path, forks: int = 5, mitogen: bool = False, *options: str
) -> Contender:
    """Return a contender that runs ansible-playbook with pipelining or Mitogen's strategy."""
    program = peer("ansible-playbook")
    env = {
        "ANSIBLE_PIPELINING": "1",
        "ANSIBLE_FORKS": str(max(forks, 5)),
        "ANSIBLE_HOST_KEY_CHECKING": "0",
        "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
        "ANSIBLE_DEPRECATION_WARNINGS": "0",
    }
    if mitogen:
        package = next(VENV.glob("lib/python3*/site-packages/ansible_mitogen"))
        env["ANSIBLE_STRATEGY_PLUGINS"] = str(package / "plugins" / "strategy")
        env["ANSIBLE_STRATEGY"] = "mitogen_linear"
    name = "ansible with Mitogen" if mitogen else "ansible, pipelining"
    return Contender(name, [program, "-i", inventory, playbook, *options], env)


def pyinfra(inventory: Path, deploy: Path) -> Contender:
    """Return a contender that runs pyinfra on all hosts at once, without a confirmation prompt."""
    return Contender("pyinfra", [peer("pyinfra"), "-y", inventory, deploy], cwd=deploy.parent)


def provision(inventory: Path, playbook: Path, *options: str) -> Contender:
    return Contender("provision", [peer("provision"), "play", "-i", inventory, playbook, *options])


def with_paramiko(contender: Contender) -> Contender:
    """Return a contender of provision that uses Paramiko instead of the system's ssh."""
    argv = [*contender.argv, "-e", "provision_ssh_client=paramiko"]
    return replace(contender, name=f"{contender.name} with Paramiko", argv=argv)


def with_full_cache(contender: Contender, folder: Path) -> Contender:
    """Return a contender of provision that keeps its template cache from round to round."""
    return replace(contender, env={**contender.env, CACHE: str(folder / "full-cache")})


def with_empty_cache(contender: Contender, folder: Path) -> Contender:
    """Return a contender of provision that has to fill its template cache in each round."""
    cache = folder / "empty-cache"
    return replace(
        contender,
        name=EMPTY_CACHE,
        env={**contender.env, CACHE: str(cache)},
        before=lambda: shutil.rmtree(cache, ignore_errors=True),
    )


def keeping_logins(contender: Contender, sockets: Path) -> Contender:
    """Return a contender with the SSH settings that keep its logins from round to round."""
    settings = {
        "ANSIBLE_SSH_ARGS": "-o ControlMaster=auto -o ControlPersist=10m",
        "ANSIBLE_SSH_CONTROL_PATH_DIR": str(sockets),
        "ANSIBLE_HOST_KEY_CHECKING": "1",
    }
    return replace(contender, env={**contender.env, **settings})


def bare_ssh(ssh_config: Path, hosts: Sequence[str]) -> Contender:
    """Return a contender that runs ``ssh host true`` on all hosts at once, as a lower bound."""
    script = "".join(f"ssh -F {ssh_config} {host} true & " for host in hosts) + "wait"
    return Contender("ssh host true", ["/bin/sh", "-c", script])
