"""Give ansible-playbook the user's inventory, and keep it on the machines of a rehearsal."""

import json
import os
import stat
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from provision import processes
from provision.agent.guard import children, in_ansible
from provision.agent.guard.hooks import ANSIBLE_VARIABLE
from provision.agent.guard.ssh_tools import ONLY_MACHINES
from provision.agent.guard.table import Table
from provision.cluster.cluster import Cluster
from provision.cluster.inventories import unchanged
from provision.cluster.rehearsal import controller
from provision.commands.cluster_inventory import configured_inventory, rehearsals_files
from provision.commands.play_request import PlayRequest
from provision.errors import UsageError
from provision.inventory import Inventory
from provision.invocation.invocation import Invocation
from provision.machines import rehearsal_passwords
from provision.testing.runners import AnsibleRunner
from provision.testing.verdict import PlaybookRun

_PROGRAMS = ("ssh", "scp", "sftp")


class ConfinedAnsible(AnsibleRunner):
    """Runs ansible-playbook on the selected rehearsal."""

    def check(self, request: PlayRequest, variables: Mapping[str, str] = {}) -> int:
        with request.environment.exported(), _checking() as confinement:
            return super().check(request, {**variables, **confinement})

    def play(
        self, request: PlayRequest, recorder: PlaybookRun, variables: Mapping[str, str] = {}
    ) -> int:
        with (
            request.environment.exported(),
            _playing(self.invocation, request) as (confined, confinement),
        ):
            return super().play(confined, recorder, {**variables, **confinement})


@contextmanager
def _checking() -> Iterator[dict[str, str]]:
    """Yield the variables for a syntax check, which also shows whether Ansible can be confined.

    Raises:
        UsageError: it cannot.
    """
    with (
        tempfile.TemporaryDirectory(prefix="provision-test-") as folder,
        controller.new_table([], [], Path(folder)) as table,
    ):
        if missing := [name for name in _PROGRAMS if name not in table.settings.tools]:
            raise _refusal(f"{missing[0]} is not on the PATH", "install OpenSSH's client")
        report = Path(folder, "report")
        report.touch()
        yield _variables(table, in_ansible.Settings(str(report)))
        lines = report.read_text(encoding="utf-8").splitlines()
    if reasons := [line for line in lines if line != in_ansible.CONFINED]:
        raise _refusal(reasons[0], "use the strategy linear, as with ANSIBLE_STRATEGY=linear")
    if not lines:
        raise _refusal(
            "it does not start, ignores PYTHONPATH, or is a wrapper that runs Ansible elsewhere",
            "put an ordinary installation of ansible-core first on the PATH",
        )


@contextmanager
def _playing(
    common: Invocation, request: PlayRequest
) -> Iterator[tuple[PlayRequest, dict[str, str]]]:
    """Yield a request with the user's inventory in place of the cluster's, and its variables."""
    cluster = Cluster.open_for_playbooks(common.workspace, common.cluster)
    source = str(cluster.store.inventory)
    inventory = configured_inventory(common, [source], common.passwords.vault)
    assert inventory.rehearsal is not None
    if cluster.declaration.playbook_folder:  # Its variables take precedence over the cluster's.
        inventory.load_adjacent(Path(cluster.declaration.playbook_folder))
    fetched = rehearsals_files(common, inventory)
    settings = in_ansible.Settings(
        os.devnull,
        sorted(inventory.left_out),
        str(fetched.folder) if fetched else "",
        rehearsal_passwords.store_in(cluster.store.directory),
    )
    with controller.table_of(cluster, inventory.rehearsal) as table:
        scratch, wrappers = Path(table.settings.scratch), Path(table.settings.folder, ONLY_MACHINES)
        of_cluster = _write_clusters_variables(inventory, scratch / "cluster.yml")
        others = [other for other in request.sources if other != source]
        sources = (*inventory.sources, str(of_cluster), *others)
        # The last extra variable takes precedence over every other setting.
        programs = {f"ansible_{name}_executable": str(wrappers / name) for name in _PROGRAMS}
        last = json.dumps({**programs, "cluster_is_created": True})
        confined = replace(request, sources=sources, extra_vars=(*request.extra_vars, last))
        try:
            yield confined, _variables(table, settings)
        finally:
            _end_logins(table)


def _variables(table: Table, settings: in_ansible.Settings) -> dict[str, str]:
    return {**children.variables(table, os.environ), ANSIBLE_VARIABLE: json.dumps(settings)}


def _refusal(reason: str, hint: str) -> UsageError:
    return UsageError(
        f"ansible-playbook cannot be kept away from the real servers, because {reason}",
        hint=f"{hint}, or omit --runner",
    )


def _write_clusters_variables(inventory: Inventory, file: Path) -> Path:
    """Write a second inventory with what only the cluster defines, such as Consul's tokens."""
    hosts = {
        str(name): unchanged.clusters_variables(inventory, host)
        for name, host in inventory.hosts.items()
    }
    file.write_text(json.dumps({"all": {"hosts": hosts}}, ensure_ascii=False), encoding="utf-8")
    return file


def _end_logins(table: Table) -> None:
    """End the logins that ControlPersist has kept, because their sockets are about to vanish."""
    for path in Path(table.settings.scratch).iterdir():
        with suppress(OSError):
            if stat.S_ISSOCK(path.lstat().st_mode):
                command = ["-F", os.devnull, "-S", str(path), "-O", "exit", "machine"]
                processes.run([table.settings.tools["ssh"], *command], capture_output=True)
