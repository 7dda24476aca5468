"""The code that gets mistakes, and the tests that may notice them. A folder has all its files."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

DATA = (
    "provision/access/homes.py",
    "provision/agent/cluster/disk_notes.py",
    "provision/agent/cluster/sources.py",
    "provision/cluster/commands/snapshot.py",
    "provision/cluster/nodes/data/selection.py",
    "provision/cluster/placement/homes.py",
    "provision/cluster/placement/pins.py",
    "provision/cluster/placement/rejoin.py",
    "provision/cluster/placement/restored.py",
    "provision/cluster/placement/rules.py",
    "provision/cluster/survey/effects.py",
    "provision/data/inventory",
    "provision/data/planning",
    "provision/stacks/executor.py",
    "provision/stacks/final_look.py",
    "provision/stacks/planning",
)
SECRETS = (
    "provision/agent/consul/address.py",
    "provision/cluster/commands/sharing/exporting.py",
    "provision/cluster/commands/sharing/sealed.py",
    "provision/cluster/inventories/secrets.py",
    "provision/compose/confidential.py",
    "provision/runner/censor.py",
    "provision/runner/run_secrets.py",
    "provision/runner/task/consul_token.py",
    "provision/runner/masking.py",
    "provision/runner/secret_reads.py",
    "provision/rehearsal/evidence.py",
    "provision/rehearsal/secrecy.py",
)
REHEARSALS = (
    "playbooks/rehearsal/files/simulation/modules.py",
    "playbooks/rehearsal/files/simulation/settings.py",
    "provision/agent/guard",
    "provision/commands/isolation.py",
    "provision/commands/vaults.py",
    "provision/cluster/inventories/links.py",
    "provision/cluster/inventories/merged.py",
    "provision/cluster/inventories/overlay.py",
    "provision/cluster/inventories/rehearsal.py",
    "provision/cluster/inventories/vaults.py",
    "provision/cluster/inventories/role_settings.py",
    "provision/cluster/inventories/whole.py",
    "provision/cluster/rehearsal/controller.py",
    "provision/cluster/rehearsal/logins_watch.py",
    "provision/cluster/rehearsal/network.py",
    "provision/cluster/rehearsal/network_addresses.py",
    "provision/cluster/rehearsal/network_exceptions.py",
    "provision/data/copied_settings.py",
    "provision/runner/connections/confinement.py",
    "provision/runner/files/fetched.py",
    "provision/templating/lookups/passwords.py",
)
REPORTS = ("provision/rehearsal/changes",)
SOURCES = DATA + SECRETS + REHEARSALS + REPORTS

# The tests without nodes that are about this code. Those with the marker `long` are left out.
TESTS = (
    "tests/compat/test_module_secrets.py",
    "tests/edits/test_sample.py",
    "tests/stored",
    "tests/unit/access",
    "tests/unit/agent/consul",
    "tests/unit/agent/guard",
    "tests/unit/changes",
    "tests/unit/cli",
    "tests/unit/cluster",
    "tests/unit/compose",
    "tests/unit/data",
    "tests/unit/report",
    "tests/unit/roles/test_simulation.py",
    "tests/unit/runner",
    "tests/unit/safeguards",
    "tests/unit/stacks",
    "tests/unit/templating",
)


def files(paths, pattern="*.py"):
    """Return the names of the files that some paths stand for."""
    names = []
    for path in paths:
        matches = sorted((ROOT / path).rglob(pattern)) or [(ROOT / path).resolve(strict=True)]
        names += [str(file.relative_to(ROOT)) for file in matches]
    return names
