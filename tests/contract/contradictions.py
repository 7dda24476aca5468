"""The facts of a release that cannot hold, because another release promised the opposite.

Do not add an entry for a new change: keep the old spelling instead.
"""

from __future__ import annotations

from typing import NamedTuple


class Contradiction(NamedTuple):
    """Facts of one release that no longer hold.

    Parameters:
        facts: a regular expression for their whole paths.
        mention: words with which docs/reference/release-changes.md tells users about it.
    """

    release: str
    facts: str
    reason: str
    mention: str


CONTRADICTIONS = (
    Contradiction(
        "ba4b41a",
        r"exit code > play (invalid.yml|missing.yml|ok.yml .* --limit missing).*",
        "d951c54f exits with Ansible's 4 instead of 5 for invalid input.",
        "--limit",
    ),
    Contradiction(
        "ba4b41a",
        r"exit code > play .* (--syntax-check|--tags missing)",
        "d951c54f accepts what Ansible accepts, unless --strict is given.",
        "--strict",
    ),
    Contradiction(
        "ba4b41a",
        r"exit code > down --yes",
        "d951c54f succeeds if the cluster does not exist, so that cleanup jobs can run twice.",
        "`down`",
    ),
    Contradiction(
        "d951c54f",
        r"exit code > play ok.yml -i missing.ini",
        "ba4b41a and the manual promise 5. With 0, a job that ran nothing passed.",
        "no play has hosts",
    ),
    Contradiction(
        "ba4b41a",
        r"cluster output > verify --junit > names > .*\[pinned://NODE\]",
        "d951c54f names the checks of each node differently, and a test has only one name.",
        "pinned://NODE",
    ),
    Contradiction(
        "ba4b41a",
        r"environment variable > WEB_REPLICAS",
        "In d951c54f, the web example runs one task per node.",
        "WEB_REPLICAS",
    ),
    Contradiction(
        "ba4b41a",
        r"python > provision.cluster.up > Up > \(\) > \w+",
        "In d951c54f, the constructor of this result has other arguments in the same positions.",
        "`Up`",
    ),
    Contradiction(
        "ba4b41a",
        r"python > .*probes.base > (Runner > (probe|request)|ClusterView .* given_up)",
        "In d951c54f, checks need two more methods of a runner, and a view has another argument.",
        "`Runner`",
    ),
)
