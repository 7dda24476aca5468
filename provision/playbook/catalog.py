"""The modules and actions that playbooks can use, and the groups that ``module_defaults`` name.

https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_module_defaults.html
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from provision.agent.spec import Param, Spec
from provision.errors import nearest
from provision.playbook.collections import BUILTIN, Collections, split_name
from provision.playbook.foreign import (
    KNOWN_COLLECTIONS,
    LIBRARY,
    ForeignModules,
    ForeignSpec,
    known_collection,
)

IMPORTS = ("import_tasks", "import_role", "import_playbook")
INCLUDES = ("include_tasks", "include_role")

_FILE = Param("file", "The task file, relative to the file that names it.", required=True)
_APPLY = Param("apply", "Keywords for all included tasks.", type="dict")
_RESCUABLE = Param(
    "rescuable",
    "true: a role that cannot be loaded fails the task. false: it ends the run.",
    type="bool",
)
_ROLE_PARAMS = (
    Param("name", "The role.", required=True, aliases=("role",)),
    Param("tasks_from", "The task file to use instead of main."),
    Param("vars_from", "The vars file to use instead of main."),
    Param("defaults_from", "The defaults file to use instead of main."),
    Param("handlers_from", "The handlers file to use instead of main."),
    Param("allow_duplicates", "Run the role again if it already ran.", type="bool", default=True),
    Param("public", "Keep the role's variables available after it.", type="bool"),
    Param(
        "rolespec_validate",
        "Check variables against the role's argument specs.",
        type="bool",
        default=True,
    ),
)

STATEMENTS: tuple[Spec, ...] = (
    Spec(
        "import_tasks",
        "Insert the tasks of a file when the playbook is loaded.",
        params=(_FILE,),
        free_form="file",
    ),
    Spec(
        "include_tasks",
        "Run the tasks of a file that is chosen when the task runs.",
        params=(_FILE, _APPLY),
        free_form="file",
    ),
    Spec(
        "import_role",
        "Insert the tasks of a role when the playbook is loaded.",
        params=_ROLE_PARAMS,
    ),
    Spec(
        "include_role",
        "Run a role that is chosen when the task runs.",
        params=(*_ROLE_PARAMS, _APPLY, _RESCUABLE),
    ),
    Spec(
        "import_playbook",
        "Insert the plays of another playbook.",
        params=(Param("file", "The playbook, relative to this one.", required=True),),
        free_form="file",
    ),
)
"""The Specs of imports and includes. They are not modules, but are written like them."""

_CONSUL = ("agent_check", "agent_service", "auth_method", "binding_rule", "policy", "role")
_OWN_GROUPS: Mapping[str, tuple[str, ...]] = {
    "community.docker.docker": ("community.docker.docker_",),
    "community.general.consul": tuple(
        f"community.general.consul_{name}" for name in (*_CONSUL, "kv", "session", "token")
    ),
}
"""Groups that work without an installed collection, and the prefixes of their modules."""
_SHORT_GROUPS = {
    "acme": ("community.crypto.acme",),
    "aws": ("amazon.aws.aws", "community.aws.aws"),
    "azure": ("azure.azcollection.azure",),
    "cpm": ("wti.remote.cpm",),
    "docker": ("community.docker.docker",),
    "gcp": ("google.cloud.gcp",),
    "k8s": ("kubernetes.core.k8s", "community.okd.k8s"),
    "os": ("openstack.cloud.os",),
    "ovirt": ("ovirt.ovirt.ovirt",),
    "vmware": ("community.vmware.vmware",),
}
"""Maps group names from before Ansible had collections to their full names."""


class Catalog:
    """Find the Spec of a module by its short name, alias, or full name.

    Parameters:
        specs: modules and actions. A later one replaces an earlier one of the same name, or one of
            ``STATEMENTS``.
        foreign: finds modules that are not part of provision.

    Attributes:
        rejected: short or full names of modules that playbooks must not use.
        as_ansible: refuse a file with a task that Ansible cannot load.
    """

    def __init__(self, specs: Iterable[Spec], *, foreign: ForeignModules | None = None) -> None:
        self.foreign = foreign or ForeignModules(Collections())
        self.rejected: frozenset[str] = frozenset()
        self.as_ansible = False
        self._by_name: dict[str, Spec] = {}
        self._by_short_name: dict[str, Spec] = {}
        for spec in (*STATEMENTS, *specs):
            self.add(spec)
        self._groups: dict[str, frozenset[str] | None] = {}

    def add(self, spec: Spec) -> None:
        """Add a Spec under all its names."""
        self._by_short_name[spec.name] = spec
        collections = BUILTIN if spec.collection in BUILTIN else (spec.collection,)
        for name in (spec.name, *spec.aliases):
            self._by_name[name] = spec
            for collection in collections:
                self._by_name[f"{collection}.{name}"] = spec

    def find(self, name: str, collections: Sequence[str] = ()) -> Spec | None:
        """Return the Spec for a name in a playbook, or None.

        Parameters:
            collections: collections that are searched first for a short name.
        """
        collection, short = split_name(name)
        if self.rejected and (rejection := self._rejection_spec(name)):
            return rejection
        if not collection:
            for candidate in collections:
                if candidate in BUILTIN:
                    continue
                spec = self._find_installed(f"{candidate}.{name}")
                if spec is not None:
                    return spec
        if collection in ("", LIBRARY):
            library_spec = self.foreign.in_library(short)
            if library_spec is not None:
                return library_spec
        return self.own(name) or self._find_known(name)

    def own(self, name: str) -> Spec | None:
        """Return the Spec of one of provision's own modules, or None."""
        return self._by_name.get(name)

    def of_task(self, action: str) -> Spec | None:
        """Return the Spec for a ``Task.action``."""
        collection, short = split_name(action)
        if self.rejected and (rejection := self._rejection_spec(action)):
            return rejection
        if not collection:
            return self.own(action)
        if collection == LIBRARY:
            return self.foreign.in_library(short)
        return self._find_known(action)

    def names(self) -> list[str]:
        """Return the short names of provision's own modules, sorted."""
        return sorted(self._by_short_name)

    def is_open_ended(self, spec: Spec) -> bool:
        """Return whether a module accepts parameters that its Spec does not declare."""
        return spec.name in ("set_fact", "add_host", "package") or isinstance(spec, ForeignSpec)

    def suggest(self, name: str) -> str | None:
        """Return the known name closest to a misspelled one, in the same form (short or full)."""
        collection, _, short = name.rpartition(".")
        if collection and (correction := self._corrected_name(name)):
            return correction
        match = nearest(short, [full_name for full_name in self._by_name if "." not in full_name])
        if match is None:
            return None
        return self._by_name[match].fqcn if collection else match

    def group(self, name: str) -> frozenset[str] | None:
        """Return the ``Task.action`` names of the modules in ``group/NAME``, or None."""
        if name not in self._groups:
            names = self._group_members(name)
            self._groups[name] = names and frozenset(
                spec.name if (spec := self.own(full_name)) else full_name for full_name in names
            )
        return self._groups[name]

    def _rejection_spec(self, name: str) -> Spec | None:
        """Return a Spec that explains why a module is rejected, or None."""
        collection, short = split_name(name)
        spellings = {name}
        if collection in ("", *BUILTIN):
            spellings = {short, *(f"{prefix}.{short}" for prefix in BUILTIN)}
        if spellings & self.rejected:
            hint = "change the file that plugin_filters_cfg in ansible.cfg names"
            return ForeignSpec(name, refusal=f"the module '{name}' is not allowed", hint=hint)
        return None

    def _find_installed(self, name: str) -> Spec | None:
        current = self.foreign.current_name(name)
        return self.own(current) or self.foreign.find(current)

    def _find_known(self, name: str) -> Spec | None:
        """Return the Spec of a module that is installed or known to exist elsewhere."""
        spec = self._find_installed(name)
        if spec is not None:
            return spec
        current = self.foreign.current_name(name)
        missing_spec = self.foreign.missing(current)
        if missing_spec is None or self._with_corrected_collection(current):
            return None
        exists = known_collection(split_name(name)[1]) or self._corrected_name(current) is None
        return missing_spec if exists else None

    def _with_corrected_collection(self, name: str) -> str | None:
        """Return the full name of an existing module if only its collection is misspelled."""
        collection, short = split_name(name)
        collections = {spec.collection for spec in self._by_short_name.values()} | KNOWN_COLLECTIONS
        if collection in collections or self.foreign.collections.find(collection):
            return None
        match = nearest(collection, [*collections, *self.foreign.collections.names()])
        if match and (known_collection(short) == match or self._find_installed(f"{match}.{short}")):
            return f"{match}.{short}"
        return None

    def _corrected_name(self, name: str) -> str | None:
        """Return the full name of the module that a misspelled full name probably means."""
        if correction := self._with_corrected_collection(name):
            return correction
        collection, short = split_name(name)
        specs = (self._by_short_name[own] for own in self.names())
        own_names = [spec.name for spec in specs if spec.collection == collection]
        match = nearest(short, own_names) or nearest(short, self.foreign.siblings(name))
        return f"{collection}.{match}" if match else None

    def _group_members(self, name: str) -> frozenset[str] | None:
        """Return the full names of a group's modules, or None if there is no such group."""
        groups = _SHORT_GROUPS.get(name.removeprefix("ansible.builtin."), (name,))
        prefixes = tuple(prefix for group in groups for prefix in _OWN_GROUPS.get(group, ()))
        # Only names() also finds the modules that no task has named yet.
        specs = [self._by_short_name[own] for own in self.names()] if prefixes else []
        own_modules = {spec.fqcn for spec in specs if spec.fqcn.startswith(prefixes)}
        declared_modules = [
            members
            for group in groups
            if (members := _declared_members(group, self.foreign.collections, ())) is not None
        ]
        if not own_modules and not declared_modules:
            return None
        return frozenset(own_modules.union(*declared_modules))


def _declared_members(
    group: str, collections: Collections, extending: tuple[str, ...]
) -> set[str] | None:
    """Return the modules that a collection's ``action_groups`` declare for a group, or None.

    Parameters:
        extending: the groups that include this one.
    """
    collection, short = split_name(group)
    entries = collections.action_groups(collection).get(short)
    if not isinstance(entries, list) or group in extending:
        return None
    members: set[str] = set()
    for entry in entries:
        if isinstance(entry, dict):
            for other in _extended_groups(entry):
                full_name = other if "." in other else f"{collection}.{other}"
                members |= _declared_members(full_name, collections, (*extending, group)) or set()
        else:
            members.add(entry if "." in str(entry) else f"{collection}.{entry}")
    return members


def _extended_groups(entry: Mapping[str, Any]) -> Iterator[str]:
    groups = (entry.get("metadata") or {}).get("extend_group") or ()
    yield from [groups] if isinstance(groups, str) else groups
