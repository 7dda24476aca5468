#!/usr/bin/env python3
"""Measure public roles that have nothing to change, and 40 tasks of a module from library/.

    benchmarks/public.py [--rounds N] [--nodes N] [ROLE_FOLDER]...

Without folders, the roles are those of DebOps, from PyPI. All contenders take turns on the same
nodes. The results for folders are printed, but not saved.
"""

import argparse
import json
import os
import statistics
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from common import peers
from common.measure import Contender, Measurements, interleaved, measure_once
from common.nodes import Nodes, nodes
from common.results import save

DEBOPS_ROLES = (
    "atd",
    "locales",
    "logrotate",
    "nsswitch",
    "memcached",
    "postgresql_server",
    "sudo",
)
LONG_ROLES = ("nginx", "pki")
"""Roles with more than 50 tasks. nginx is first, because Ansible fails on its settings for TLS."""
ANSIBLE, MITOGEN = "ansible, pipelining", "ansible with Mitogen"


def contenders(bench_nodes: Nodes, playbook: Path) -> list[Contender]:
    """Return provision with a full and an empty cache, and Ansible, with the same collections."""
    programs, inventory = peers.peer("debops").parent, bench_nodes.inventory()
    collections = next(peers.VENV.glob("lib/*/site-packages/debops/_data/ansible/collections"))
    shared = {
        "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
        "ANSIBLE_COLLECTIONS_PATH": str(collections),
        "ANSIBLE_ALLOW_BROKEN_CONDITIONALS": "1",
    }
    provision = peers.provision(inventory, playbook)
    runners = (
        peers.with_full_cache(provision, bench_nodes.directory),
        peers.with_empty_cache(provision, bench_nodes.directory),
        peers.ansible(inventory, playbook, mitogen=True),
        peers.ansible(inventory, playbook),
    )
    return [
        peers.keeping_logins(replace(runner, env={**runner.env, **shared}), bench_nodes.directory)
        for runner in runners
    ]


def converged(bench_nodes: Nodes, role: str, rounds: int) -> dict[str, Measurements]:
    playbook = bench_nodes.directory / "role.yml"
    # DebOps stores passwords in that folder, and could request public certificates.
    variables = {"secret": str(bench_nodes.directory / "secret"), "pki_acme": False}
    play = {"hosts": "all", "become": True, "vars": variables, "roles": [role]}
    if role == "debops.debops.nginx":  # The default makes ansible-core 2.19 crash in a filter.
        variables["nginx_status_localhost"] = ["127.0.0.1/32"]
    if role == "debops.debops.pki":  # It needs a domain, and its folders among the secrets.
        variables |= dict.fromkeys(("pki_default_domain", "pki_ca_domain"), "example.test")
        variables["secret_directories"] = ["{{ pki_env_secret_directories }}"]
        play["pre_tasks"] = [{"import_role": {"name": role, "tasks_from": "main_env"}}]
    playbook.write_text(json.dumps([play]))
    runners = contenders(bench_nodes, playbook)
    for _ in range(2):  # Some roles need the facts that their first run has left.
        measure_once(runners[0])
    return interleaved(runners, rounds, warm_up=False, rounds_of={ANSIBLE: 1, MITOGEN: 1})


@contextmanager
def prepared_nodes(count: int) -> Iterator[Nodes]:
    with nodes(count) as bench_nodes:
        measure_once(peers.provision(bench_nodes.inventory(), peers.HERE / "plays" / "prepare.yml"))
        # DebOps leaves these packages to other roles.
        install = [
            peers.peer("provision"),
            "run",
            "all",
            "-i",
            bench_nodes.inventory(),
            "-m",
            "apt",
        ]
        measure_once(Contender("packages", [*install, "-a", "name=acl,python3-psycopg2"]))
        # Ansible has only one round, which must not include its logins.
        measure_once(contenders(bench_nodes, peers.HERE / "plays" / "hello.yml")[-1])
        yield bench_nodes


def compare(
    bench_nodes: Nodes, roles: dict[str, str], rounds: int
) -> tuple[dict[str, Measurements], dict[str, str]]:
    """Return each tool's total for some roles, and the ratios."""
    results = {name: converged(bench_nodes, role, rounds) for name, role in roles.items()}
    details = {}
    for tool in (ANSIBLE, MITOGEN):
        ratios = {name: row[tool].wall / row["provision"].wall for name, row in results.items()}
        details[f"{tool}: median ratio"] = f"{statistics.median(ratios.values()):.1f}"
        details[f"{tool}: ratio per role"] = ", ".join(f"{n} {r:.1f}" for n, r in ratios.items())
    details[f"{ANSIBLE}: ratio per role, against an empty cache"] = ", ".join(
        f"{name} {row[ANSIBLE].wall / row[peers.EMPTY_CACHE].wall:.1f}"
        for name, row in results.items()
    )
    totals = {}
    for tool in ("provision", peers.EMPTY_CACHE, MITOGEN, ANSIBLE):
        rows = [row[tool] for row in results.values()]
        totals[tool] = replace(
            rows[0], wall=sum(r.wall for r in rows), cpu=sum(r.cpu for r in rows)
        )
    return totals, details


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("folders", nargs="*", type=Path, metavar="ROLE_FOLDER")
    options = parser.parse_args()
    if options.folders:
        roles = {folder.resolve().name: str(folder.resolve()) for folder in options.folders}
        with prepared_nodes(options.nodes) as bench_nodes:
            _, details = compare(bench_nodes, roles, options.rounds)
        print(*(f"{what}: {value}" for what, value in details.items()), sep="\n")
        return
    for result, kind, names in (("public", "short", DEBOPS_ROLES), ("long", "long", LONG_ROLES)):
        with prepared_nodes(options.nodes) as bench_nodes:
            if names is DEBOPS_ROLES:
                runners = contenders(bench_nodes, peers.HERE / "plays" / "library.yml")[:-1]
                title = f"40 tasks of a module from library/, {options.nodes} nodes"
                save("library", title, interleaved(runners, options.rounds))
            roles = {name: f"debops.debops.{name}" for name in names}
            title = f"{len(roles)} {kind} roles of DebOps, nothing to change, {options.nodes} nodes"
            save(result, title, *compare(bench_nodes, roles, options.rounds))


if __name__ == "__main__":
    main()
