"""The facts of a release that no longer hold, because users gain by the change."""

from typing import NamedTuple

EVERY_RELEASE = "every release"


class Contradiction(NamedTuple):
    """Facts of one release that no longer hold.

    Parameters:
        facts: a regular expression for their whole paths.
        mention: words with which CHANGELOG.md or docs/reference/release-changes.md tells users.
    """

    release: str
    facts: str
    reason: str
    mention: str

    def is_about(self, release: str) -> bool:
        return self.release in (release, EVERY_RELEASE)


CONTRADICTIONS = (
    Contradiction(
        EVERY_RELEASE,
        r"command > test > --like",
        "Its machines could reach the real servers.",
        "`test --like`",
    ),
    Contradiction(
        EVERY_RELEASE,
        r"environment variable > PROVISION_HIDE_VAULT_DIFFS|provision.yaml > hide_secrets",
        "Secrets and their diffs are hidden by default.",
        "Delete `hide_secrets` and `PROVISION_HIDE_VAULT_DIFFS`",
    ),
    Contradiction(
        EVERY_RELEASE,
        r"python > provision.templating > Templar > \(\) > is_rehearsal",
        "A rehearsal has its own passwords, so lookups need no warning.",
        "`is_rehearsal`",
    ),
    Contradiction(
        EVERY_RELEASE,
        r"role > docker > docker_warn_of_fallback",
        "Only machines that provision creates fall back.",
        "`docker_warn_of_fallback`",
    ),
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
