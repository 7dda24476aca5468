"""The vulnerabilities of Consul and Docker that let a node take over other nodes."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from provision import grouping, pins
from provision.cluster.model.upgrade_path import numbers, upgrade_command


@dataclass(frozen=True, slots=True)
class Vulnerability:
    """A vulnerability of all versions before a fix.

    Parameters:
        effect: completes "Consul 1.2.3 lets ...".
        fixed_in: the first fixed version of each release that got the fix, in order. All releases
            after the last one have it too.
    """

    program: str
    name: str
    effect: str
    fixed_in: tuple[str, ...]

    def affects(self, version: str) -> bool:
        running = numbers(version)
        fixes = [numbers(fixed) for fixed in self.fixed_in]
        has_backport = any(running[:2] == fix[:2] and running >= fix for fix in fixes)
        return bool(running) and running < fixes[-1] and not has_backport


TABLE = (
    Vulnerability(
        "Consul",
        "CVE-2026-87090",
        "any node take over another's identity",
        ("1.21.18+ent", "1.22.12+ent", "2.0.4"),
    ),
    Vulnerability(
        "Consul",
        "CVE-2021-37219",
        "a client act as a server",
        ("1.8.15", "1.9.9", "1.10.2"),
    ),
    Vulnerability("Docker", "CVE-2026-115539", "a worker act as a manager", ("29.9.3",)),
)


def of_consul(versions: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning with the upgrade, given the version of each node's Consul."""
    if len(versions) > 1 and (problem := _problem("Consul", versions)):
        oldest = min(versions.values(), key=numbers)
        _, plus, edition = oldest.partition("+")
        target = max(pins.CONSUL.version + plus + edition, *versions.values(), key=numbers)
        yield f"{problem}; {upgrade_command(oldest, target)}"


def of_docker(versions: Mapping[str, str], *, source: str, has_workers: bool) -> Iterator[str]:
    """Yield a warning with the upgrade, given the version of each node's Docker.

    Parameters:
        source: the cluster's ``docker_source``.
        has_workers: managers alone gain nothing, because each controls all nodes anyway.
    """
    if not has_workers or not (problem := _problem("Docker", versions)):
        return
    if source == "distribution":  # Its fixes keep the version's number.
        yield (
            f"{problem}, unless its distribution has fixed that; run "
            "`provision up -e docker_source=docker-ce` to install Docker's own packages"
        )
    else:
        fixes = [entry.fixed_in[-1] for entry in TABLE if entry.program == "Docker"]
        fixed = max(fixes, key=numbers)
        yield f"{problem}; run `provision swarm upgrade` to get {fixed} or later"


def _problem(program: str, versions: Mapping[str, str]) -> str:
    """Describe the vulnerabilities of the oldest affected version; "" if there is none."""
    entries = [entry for entry in TABLE if entry.program == program]
    affected = {n: v for n, v in versions.items() if any(entry.affects(v) for entry in entries)}
    if not affected:
        return ""
    oldest = min(affected.values(), key=numbers)
    effects = [f"{entry.effect} ({entry.name})" for entry in entries if entry.affects(oldest)]
    place = "" if len(affected) == len(versions) else f" on {grouping.names(sorted(affected))}"
    return f"{program} {'.'.join(map(str, numbers(oldest)))}{place} lets {' and '.join(effects)}"
