"""Read ``provision.yaml``, which declares a cluster and belongs in version control."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from provision import text_files
from provision.cluster.inventories.names import PASSWORDS
from provision.cluster.project.project_schema import SCHEMA as SCHEMA
from provision.cluster.project.project_schema import read_settings
from provision.cluster.project.project_schema import role_variables as role_variables
from provision.errors import DataError, Location
from provision.located import dump_data, plain_yaml
from provision.machines.migrations.variables import without_mirror_source
from provision.machines.store import ClusterStore

if TYPE_CHECKING:
    from provision.inventory.rehearsal import Server

FILE = "provision.yaml"

_SHAPE_KEYS = ("nodes", "managers", "cpus", "memory", "disk", "release", "image", "subnet")
_CLUSTER_KEYS = ("restrict_ports", "allow_from")
_SWARM_SHAPE_KEYS = ("autolock", "drain_managers")
_SWITCHES = {"true": True, "yes": True, "false": False, "no": False}


@dataclass(frozen=True, slots=True)
class ProjectFile:
    """The contents of a ``provision.yaml``.

    Parameters:
        name: the cluster's name, or None.
        shape: the values that it has for the fields of ``ClusterRequest``.
        servers: existing servers and inventories.
        driver_options: options of the driver.
        variables: extra variables of the playbooks.
        exists: whether the file exists. If not, the cluster keeps its stored variables.
        folder: where the command looks for copies of the shipped roles first.
        warnings: values that YAML reads differently from how they are written.
        machines: the absolute path of an inventory whose nodes become machines, or "".
        real_servers: the servers that the cluster of a test must not reach; None for no guard.
        has_servers_of_machines: whether the file as it is written has that one under ``servers``.
    """

    name: str | None = None
    shape: Mapping[str, Any] = field(default_factory=dict)
    servers: tuple[str, ...] = ()
    driver: str | None = None
    driver_options: Mapping[str, str] = field(default_factory=dict)
    variables: Mapping[str, Any] = field(default_factory=dict)
    exists: bool = False
    folder: Path | None = None
    warnings: tuple[str, ...] = ()
    machines: str = ""
    has_servers_of_machines: bool = False
    real_servers: tuple[Server, ...] | None = None

    @property
    def sources(self) -> tuple[str, ...]:
        """Return the inventories and servers that the file names."""
        return (self.machines,) if self.machines else self.servers

    @property
    def inventories(self) -> list[str]:
        """Return the absolute paths of those that are inventories."""
        return [os.path.abspath(text) for text in self.sources if os.path.exists(text)]  # noqa: PTH100, PTH110

    def names_inventory(self, path: str) -> bool:
        """Return whether the file names an inventory, the folder with it, or a file in it."""
        return any(is_same_inventory(path, named) for named in self.inventories)

    def store_variables(self, store: ClusterStore) -> None:
        """Add the variables to the cluster's inventory, so that later playbooks use them, too."""
        path = variables_file(store)
        if self.variables or (self.exists and path.exists()):
            kept = {name: value for name, value in self.variables.items() if name not in PASSWORDS}
            store.write_file(path, dump_data(kept))


def is_same_inventory(first: str, second: str) -> bool:
    """Return whether two paths are equal, or are a folder and an entry of it."""
    one, other = Path(first).resolve(), Path(second).resolve()
    return one in (other, other.parent) or one.parent == other


def read_project_file(folder: Path) -> ProjectFile:
    """Return the declaration in a folder. It is empty if the folder has no ``provision.yaml``.

    Templates in the file are not evaluated.

    Raises:
        DataError: the file is not valid.
    """
    try:
        text = text_files.decode(text_files.read_bytes(folder / FILE), FILE)
    except FileNotFoundError:
        return ProjectFile()
    except OSError as error:
        raise DataError(f"cannot read the file: {error}", at=Location(FILE)) from None
    values, warnings = read_settings(text, FILE)
    if values is None:
        return ProjectFile(exists=True)
    shape = {key: values[key] for key in _SHAPE_KEYS if key in values}
    consul, swarm = dict(values.get("consul", {})), dict(values.get("swarm", {}))
    if "consul_enabled" in values.get("variables", {}):
        raise DataError(
            "consul_enabled cannot be set as a variable",
            at=Location(FILE),
            hint="write `consul: {enabled: false}` for a cluster without Consul",
        )
    machines = values.get("machines", "")
    if machines and values.get("servers"):
        raise DataError(
            "a cluster cannot have both `machines` and `servers`",
            at=Location(FILE),
            hint="keep `servers`, and rehearse with `provision up --create --cluster rehearsal`",
        )
    # As variables, these switches would override the options of the command line.
    own_variables = dict(values.get("variables", {}))
    for section, key, name in (
        (swarm, "autolock", "swarm_autolock"),
        (consul, "secure", "consul_secure"),
    ):
        if (switch := _SWITCHES.get(str(own_variables.get(name)).lower())) is not None:
            section.setdefault(key, switch)
            del own_variables[name]
    if "enabled" in consul:
        shape["has_consul"] = consul.pop("enabled")
    if "secure" in consul:
        shape["insecure_consul"] = not consul.pop("secure")
    shape |= {key: swarm.pop(key) for key in _SWARM_SHAPE_KEYS if key in swarm}
    variables = {
        **own_variables,
        **{f"docker_{key}": value for key, value in values.get("docker", {}).items()},
        **{f"consul_{key}": value for key, value in consul.items()},
        **{f"swarm_{key}": value for key, value in swarm.items()},
    }
    variables |= {f"cluster_{key}": values[key] for key in _CLUSTER_KEYS if key in values}
    if "networks" in values:
        variables["swarm_networks"] = _with_services_network(values["networks"])
    return ProjectFile(
        name=values.get("name"),
        shape=shape,
        servers=tuple(values.get("servers", ())),
        driver=values.get("driver"),
        driver_options={key: str(value) for key, value in values.get("driver_options", {}).items()},
        variables=variables,
        exists=True,
        warnings=tuple(warnings),
        machines=machines and str((folder / machines).absolute()),
    )


def _with_services_network(networks: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the networks plus the attachable network ``services``, which checks need."""
    by_name = {network["name"]: network for network in networks}
    by_name["services"] = {"name": "services", "attachable": True, **by_name.get("services", {})}
    return list(by_name.values())


def variables_file(store: ClusterStore) -> Path:
    """Return the file in which a cluster keeps the variables of its ``provision.yaml``."""
    return store.directory / "group_vars" / "all" / "project.yml"


def stored_variables(store: ClusterStore) -> dict[str, Any]:
    """Return the variables that ``store_variables`` has added to a cluster's inventory."""
    file = variables_file(store)
    if not file.exists():
        return {}
    (variables,) = without_mirror_source([plain_yaml(file.read_text(encoding="utf-8"), str(file))])
    return dict(variables)
