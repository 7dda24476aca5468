"""Keep the settings that lead to the original out of a copy of a cluster."""

from collections.abc import Callable, Mapping
from contextlib import suppress

import yaml

from provision.cluster.inventories import passwords
from provision.cluster.inventories.links import (
    ADDRESS_VARIABLES,
    CLUSTER_ADDRESSES,
    JOIN_KEYS,
    JOINS,
)
from provision.cluster.inventories.names import DECLARED, GENERATED
from provision.data.saved_cluster import SavedCluster
from provision.errors import DataError
from provision.inventory.vault import is_encrypted

_LINKS = frozenset({*ADDRESS_VARIABLES, *CLUSTER_ADDRESSES, *JOIN_KEYS})
"""The keys with which a copy would configure or join the original, whose secrets it has."""

_PREFIXES = (
    "ansible",
    "access",
    "cluster",
    "proxy",
    "docker",
    "consul",
    "swarm",
    "monitoring",
    "registry",
)
_KEPT = frozenset(
    """consul_checksums consul_datacenter consul_dns consul_dns_container_address consul_mirror_url
    consul_release_url consul_services consul_wait docker_daemon_options docker_insecure_registries
    docker_registry_mirrors docker_repository_url swarm_availability swarm_data_path_port
    swarm_default_addr_pool swarm_mtu swarm_networks swarm_node_labels swarm_subnet_size
    swarm_wait consul_containers consul_signing_key""".split()  # noqa: SIM905
)
"""The variables with these prefixes that a drill gets. Any other may name an interface, a path or
a server of the original, and so may one that a later release adds."""

_KEPT_DAEMON_OPTIONS = (
    "bip",
    "default-shm-size",
    "experimental",
    "features",
    "insecure-registries",
    "labels",
    "registry-mirrors",
    "userns-remap",
)
_OWN_FILES = ("group_vars/all/secrets.yml", "group_vars/all/versions.yml")
_VARIABLE_FOLDERS = ("group_vars/", "host_vars/")
_FOLDERS = ("tls/", "consul/", "software/")
"""Services may have certificates of these authorities. No service needs the original's SSH keys."""


def for_copy(saved: SavedCluster) -> tuple[dict[str, bytes], set[str]]:
    """Return the files of a copy's directory, and the names of the settings that they lack."""
    vault = passwords.current().for_vault("")
    decrypted = {}
    for name, content in saved.files.items():
        if vault is not None and name.startswith(_VARIABLE_FOLDERS) and is_encrypted(content):
            with suppress(DataError):  # Without its password, the file is omitted.
                decrypted[name] = vault.decrypt_bytes(content)
    files, omitted = _edited(saved.files | decrypted, _remove_links)
    for name in decrypted.keys() & files.keys():
        assert vault is not None
        is_unchanged = files[name] == decrypted[name]
        files[name] = saved.files[name] if is_unchanged else vault.encrypt(files[name]).encode()
    return files, omitted


def for_drill(saved: SavedCluster) -> tuple[dict[str, bytes], set[str]]:
    """Like ``for_copy``, for isolated containers."""
    folders = (*_FOLDERS, *_VARIABLE_FOLDERS)
    needed = {name: content for name, content in saved.files.items() if name.startswith(folders)}
    files, omitted = _edited(needed, _keep_portable)
    # The user's inventories are not in a backup.
    omitted |= {name for node in saved.declaration.nodes for name in node.inventory_variables}
    return files, omitted - GENERATED - DECLARED


def _edited(
    saved: Mapping[str, bytes], edit: Callable[[yaml.MappingNode], set[str]]
) -> tuple[dict[str, bytes], set[str]]:
    """Return files without the variables that ``edit`` removes, and the names that it returns."""
    files, omitted = dict(saved), set[str]()
    for name in (n for n in saved if n.startswith(_VARIABLE_FOLDERS) and n not in _OWN_FILES):
        # YAML's nodes keep tags such as !unsafe, which loading and dumping would lose.
        try:
            variables = yaml.compose(saved[name], yaml.SafeLoader)
        except yaml.YAMLError:
            variables = None
        if not isinstance(variables, yaml.MappingNode):  # It may be encrypted.
            omitted.add(name)
            del files[name]
        elif removed := edit(variables):
            omitted |= removed
            files[name] = yaml.serialize(variables, encoding="utf-8")
            if not variables.value:
                del files[name]
    return files, omitted


def _remove_links(mapping: yaml.MappingNode) -> set[str]:
    """Search all levels, because consul_extra_config may refer to a variable of the user's."""
    removed = _keep(mapping, lambda name, _: name not in _LINKS)
    for _, value in mapping.value:
        if isinstance(value, yaml.ScalarNode):  # It may be HCL.
            removed.update(JOINS.findall(value.value))
            value.value = JOINS.sub("", value.value)
    inner = (value for _, value in mapping.value if isinstance(value, yaml.MappingNode))
    return removed.union(*map(_remove_links, inner))


def _keep_portable(variables: yaml.MappingNode) -> set[str]:
    removed = _keep(variables, _is_portable)
    for key, value in variables.value:
        if key.value == "docker_daemon_options":
            removed |= _keep(value, lambda option, _: option in _KEPT_DAEMON_OPTIONS)
    return removed


def _is_portable(name: str, value: yaml.Node) -> bool:
    if name == "docker_daemon_options":
        return isinstance(value, yaml.MappingNode)
    # The templates in kept settings may refer to the user's own variables.
    return name in _KEPT or (name.isidentifier() and name.partition("_")[0] not in _PREFIXES)


def _keep(mapping: yaml.MappingNode, is_kept: Callable[[str, yaml.Node], bool]) -> set[str]:
    """Remove the other entries of a mapping, and return their keys."""
    removed = {str(key.value) for key, value in mapping.value if not is_kept(str(key.value), value)}
    mapping.value = [(key, value) for key, value in mapping.value if str(key.value) not in removed]
    return removed
