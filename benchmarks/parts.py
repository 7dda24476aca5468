#!/usr/bin/env python3
"""Measure single parts of playbooks, such as plugins and modules of collections, at two sizes.

    benchmarks/parts.py [--rounds N] [--keep FOLDER] [PART]...

The tasks run on this machine, in a temporary folder, and have nothing to change after the warm-up.
Results are saved only if all parts have run.
"""

import argparse
import io
import json
import shlex
import shutil
import tarfile
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from common import peers
from common.measure import Contender, Measurements, interleaved
from common.results import save

from provision.inventory.vault import Vault

Tasks = list[dict[str, Any]]
VARIABLES = 170
"""The number of templates in group_vars, which is that of a public repository."""
PASSWORD = "benchmark"  # nosec B105


@dataclass(frozen=True)
class Part:
    """One kind of work.

    Parameters:
        unit: what the sizes count.
        write: writes the files for a size into a folder, and returns the tasks.
        own_work: returns a shell command with the work that no runner can spare.
    """

    unit: str
    sizes: tuple[int, int]
    write: Callable[[Path, int], Tasks]
    own_work: Callable[[int], str] | None = None


def _hosts(folder: Path, count: int) -> None:
    lines = (f"web{n} ip=198.18.{n // 250}.{n % 250} rack=r{n % 7}" for n in range(count))
    (folder / "inventory" / "web").write_text("\n".join(["[web]", *lines, ""]))


def _over_hosts(expression: str) -> Callable[[Path, int], Tasks]:
    def write(folder: Path, count: int) -> Tasks:
        _hosts(folder, count)
        return [{"assert": {"that": f"{expression} | length == {count}"}}]

    return write


def _constructed(folder: Path, count: int) -> Tasks:
    _hosts(folder, count)
    settings = {
        "plugin": "constructed",
        "compose": {"network": "ip.split('.')[2]"},
        "groups": {"first": "rack == 'r0'", "even": "ip.split('.')[3] | int is even"},
        "keyed_groups": [{"key": "rack", "prefix": "rack"}],
    }
    (folder / "inventory" / "z.yml").write_text(json.dumps(settings))
    return [{"assert": {"that": "groups.rack_r0 == groups.first"}}]


def _lookups(folder: Path, count: int) -> Tasks:
    (folder / "urls.j2").write_text(
        f"{{% for n in range({count}) %}}{{{{ lookup('service_url', n) }}}}\n{{% endfor %}}"
    )
    return [{"template": {"src": "urls.j2", "dest": f"{folder}/urls"}}]


def _vault_values(folder: Path, count: int) -> Tasks:
    vault = Vault({"default": PASSWORD})
    texts = (vault.encrypt(f"value-of-secret-{n}").replace("\n", "\n    ") for n in range(count))
    entries = "".join(f"\n  key{n}: !vault |\n    {text}" for n, text in enumerate(texts))
    (folder / "group_vars" / "local.yml").write_text(f"keys:{entries}")
    return [{"copy": {"content": "{{ keys | to_json }}", "dest": f"{folder}/keys"}}]


def _archive(folder: Path, count: int) -> Tasks:
    with tarfile.open(folder / "site.tar.gz", "w:gz") as archive:
        for number in range(count):
            content = f"page {number}\n".encode() * 500
            member = tarfile.TarInfo(f"site/{number % 50}/{number}.html")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    (folder / "out").mkdir()
    return [{"unarchive": {"src": "site.tar.gz", "dest": f"{folder}/out"}}]


def _repeated(module: str, **arguments: str) -> Callable[[Path, int], Tasks]:
    """Return a writer of one task per number, which replaces ``{n}`` in the arguments."""

    def write(folder: Path, count: int) -> Tasks:
        (folder / "table").touch()
        return [
            {module: {name: text.format(n=n, folder=folder) for name, text in arguments.items()}}
            for n in range(count)
        ]

    return write


def _python(module: str, call: str) -> str:
    return shlex.join([str(peers.peer("python")), "-c", f"import {module}; {module}.{call}"])


PARTS = {
    "filter": Part("hosts", (10, 500), _over_hosts("hostvars | addresses(groups.web)")),
    "json_query": Part(
        "hosts",
        (10, 500),
        _over_hosts(
            "groups.web | map('extract', hostvars) | community.general.json_query('[].ip')"
        ),
    ),
    "constructed": Part("hosts", (10, 1000), _constructed),
    "lookup": Part("calls", (10, 2000), _lookups),
    "action": Part("tasks", (5, 200), _repeated("greet", name="user{n}")),
    "vault": Part(
        "values",
        (10, 300),
        _vault_values,
        lambda count: _python("hashlib", f"pbkdf2_hmac('sha256', b'', b'', {10_000 * count}, 80)"),
    ),
    "password_hash": Part(
        "hashes",
        (1, 20),
        _repeated("debug", msg="{{{{ 'word{n}' | password_hash('sha512', 'thesaltof{n}') }}}}"),
        lambda count: f"perl -e 'crypt(q(word1), q($6$rounds={656_000 * count}$sixteencharacter))'",
    ),
    "unarchive": Part("files", (10, 5000), _archive),
    "debconf": Part(
        "tasks",
        (5, 50),
        _repeated("debconf", name="tzdata"),
        lambda count: f"for n in $(seq {count}); do debconf-show tzdata; done",
    ),
    "mount": Part(
        "tasks",
        (5, 50),
        _repeated(
            "ansible.posix.mount",
            path="{folder}/disk{n}",
            src="/dev/disk{n}",
            fstype="ext4",
            state="present",
            fstab="{folder}/table",
        ),
    ),
    "pam_limits": Part(
        "tasks",
        (5, 50),
        _repeated(
            "community.general.pam_limits",
            dest="{folder}/table",
            domain="user{n}",
            limit_type="soft",
            limit_item="nofile",
            value="4096",
        ),
    ),
    "openssl_privatekey": Part(
        "tasks",
        (5, 50),
        _repeated("community.crypto.openssl_privatekey", path="{folder}/{n}.key", type="Ed25519"),
    ),
}


def write_project(folder: Path, part: Part, size: int) -> None:
    shutil.copytree(peers.HERE / "plays" / "parts", folder)
    for name in ("inventory", "group_vars"):
        (folder / name).mkdir()
    local = f"one ansible_connection=local ansible_python_interpreter={peers.peer('python')}"
    (folder / "inventory" / "local").write_text(f"[local]\n{local} ip=127.0.0.1 rack=none\n")
    variables = {f"url{n}": f"https://{{{{ domain }}}}/{n}" for n in range(VARIABLES)}
    (folder / "group_vars" / "all.yml").write_text(json.dumps({"domain": "a.test", **variables}))
    (folder / "password").write_text(PASSWORD)
    play = {"hosts": "one", "gather_facts": False, "tasks": part.write(folder, size)}
    (folder / "site.yml").write_text(json.dumps([play]))


def measure(name: str, size: int, folder: Path, rounds: int) -> dict[str, Measurements]:
    """Return the figures of provision, of Ansible, and of the part's own work if it has any."""
    part = PARTS[name]
    write_project(folder, part, size)
    files = (folder / "inventory", folder / "site.yml")
    password = ("--vault-password-file", str(folder / "password"))
    contenders = [
        peers.provision(*files, *password),
        replace(peers.ansible(*files, 5, False, *password), name="ansible"),
    ]
    if part.own_work:
        contenders.append(Contender("own work", ["sh", "-c", part.own_work(size)]))
    slow = {"ansible": 1} if part.unit == "tasks" and size > 10 else {}
    return interleaved(contenders, rounds, rounds_of=slow, cold={"ansible", "own work"})


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the projects here")
    parser.add_argument("parts", nargs="*", choices=PARTS, metavar="PART")
    options = parser.parse_args()
    figures, baselines = {}, {}
    with tempfile.TemporaryDirectory() as scratch:
        for name in options.parts or PARTS:
            for size in PARTS[name].sizes:
                folder = (options.keep or Path(scratch)).absolute() / f"{name}-{size}"
                title = f"{name}, {size} {PARTS[name].unit}"
                for tool, values in measure(name, size, folder, options.rounds).items():
                    figures[f"{title}: {tool}"] = values
                    baselines[f"{title}: {tool}"] = f"{title}: provision"
    if not options.parts:
        save("parts", "plugins and modules of collections", figures, baselines=baselines)
        return
    for row, values in figures.items():
        print(f"{row:<45}{values.wall:8.2f} s{values.wall / figures[baselines[row]].wall:8.1f}x")


if __name__ == "__main__":
    main()
