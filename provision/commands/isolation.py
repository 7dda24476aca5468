"""Keep what a rehearsal or a test stores by host name apart from the data of real hosts.

That data is in the cluster's directory, so `down` removes it with the machines.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from provision.invocation.ansible_cfg import AnsibleSettings, read_settings
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.machines import places, rehearsal_passwords
lazy from provision.agent.guard.password_store import PasswordStore
lazy from provision.inventory import Inventory
lazy from provision.runner.files.fetched import FetchedFiles


@dataclass(frozen=True, slots=True)
class Isolation:
    """The places that replace those in Ansible's settings.

    Parameters:
        folder: the cluster's directory.
        shares_names: whether real hosts can have the machines' names. Numbered nodes only share
            ``localhost`` with them.
    """

    folder: Path
    shares_names: bool = True

    @property
    def facts(self) -> Path:
        return self.folder / places.FACTS

    @property
    def pending_handlers(self) -> Path:
        return self.folder / places.PENDING_HANDLERS_FILE

    def for_callbacks(self) -> Environment:
        """Return the folders of the plugins `tree` and `log_plays`, which write a file per host."""
        variables = {
            "ANSIBLE_CALLBACK_TREE_DIR": str(self.folder / "tree"),
            "ANSIBLE_LOG_FOLDER": str(self.folder / "log_plays"),
        }
        return Environment(variables=variables if self.shares_names else {})

    def for_ansible(self, sockets: Path, environment: Mapping[str, str]) -> dict[str, str]:
        """Return the variables that redirect Ansible's own programs in an environment.

        Parameters:
            sockets: a folder for logins. The cluster's directory has too long a path for them.
        """
        variables = {
            **self.for_callbacks().variables,
            "ANSIBLE_RETRY_FILES_SAVE_PATH": str(self.folder / "retry"),
            # Ansible finds a login by its address, which a host behind a bastion can have too.
            "ANSIBLE_SSH_CONTROL_PATH_DIR": str(sockets),
            "ANSIBLE_SSH_CONTROL_PATH": "",  # Ansible's default is a short name in that folder.
        }
        if read_settings(environment, warn=False).caches_facts:
            variables["ANSIBLE_CACHE_PLUGIN"] = "ansible.builtin.jsonfile"
            variables["ANSIBLE_CACHE_PLUGIN_CONNECTION"] = str(self.facts)
            variables["ANSIBLE_CACHE_PLUGIN_PREFIX"] = ""
        return variables


def isolation_of(inventory: Inventory) -> Isolation | None:
    """Return the isolation of a run, or None if it uses the places in Ansible's settings."""
    if inventory.confined_to is not None:
        folder = _cluster_folder(inventory, places.INVENTORY)
    else:
        folder = _cluster_folder(inventory, places.PLATFORMS_FILE)
    return Isolation(folder) if folder else None


def stands_in_for_hosts(options: Invocation, inventory: Inventory) -> bool:
    """Return whether an inventory's machines have the names of real hosts.

    The machines that provision.yaml declares are the project's hosts, and stand in for no others.
    """
    return inventory.confined_to is not None and not options.has_declared_machines


def password_store(options: Invocation, inventory: Inventory) -> PasswordStore | None:
    """Return the value of ``RunOptions.password_store``."""
    if inventory.rehearsal is None and not stands_in_for_hosts(options, inventory):
        return None
    folder = _cluster_folder(inventory, places.INVENTORY)
    assert folder is not None  # Only a cluster confines an inventory.
    return rehearsal_passwords.store_in(folder)


def fetched_files(inventory: Inventory, configured: AnsibleSettings) -> FetchedFiles | None:
    """Return the value of ``RunOptions.rehearsal``."""
    if inventory.confined_to is None or configured.lets_rehearsals_overwrite:
        return None
    folder = _cluster_folder(inventory, places.INVENTORY)
    assert folder is not None  # Only a cluster confines an inventory.
    # The files outlive the cluster, and the next rehearsal has to recognize them.
    return FetchedFiles(folder.parents[1] / "fetched")


def _cluster_folder(inventory: Inventory, file_name: str) -> Path | None:
    """Return the directory of the cluster whose file of this name is a source of the inventory."""
    if inventory.rehearsal:
        return inventory.rehearsal.folder
    for path in (Path(os.path.realpath(source)) for source in inventory.sources):
        if path.name == file_name and path.parent.parent.name == "clusters":
            return path.parent
    return None
