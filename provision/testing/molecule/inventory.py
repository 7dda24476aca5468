"""Write a scenario's inventory, in which each platform's name leads to a node and nowhere else."""

import os
import re
import shlex
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import cycle
from pathlib import Path
from typing import Any

import yaml

from provision import grouping
from provision.cluster.cluster import Cluster, call_module
from provision.errors import MachineError
from provision.inventory import Inventory, load_inventory
from provision.inventory.vault import Vault
from provision.located import LocatedStr, VaultText
from provision.machines.docker.guests import connection
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.printing import inform
from provision.testing.molecule.config import Config, merged
from provision.testing.molecule.containers import Containers
from provision.testing.molecule.images import Images
from provision.testing.molecule.platforms import (
    Platform,
    doubtful_packages,
    missing_packages,
    of_host,
)
from provision.transport.pool import SessionPool

_NOWHERE = {
    "ansible_connection": "ssh",
    **dict.fromkeys(("ansible_host", "ansible_ssh_host"), "node.invalid"),
}
_CONNECTION = re.compile(
    r"ansible_(ssh_|docker_)?(connection|host|port|private_key_file|common_args)"
)
LOCALHOST = ("localhost", "127.0.0.1")
_MOLECULE_VARIABLES = {
    **{
        f"molecule_{name}": f"{{{{ lookup('env', 'MOLECULE_{name.upper()}') }}}}"
        for name in ("file", "ephemeral_directory", "scenario_directory", "instance_config")
    },
    "molecule_yml": "{{ lookup('file', molecule_file) | from_yaml }}",
    "molecule_no_log": False,
}
_FOLDER = "/var/lib/provision/scenario"
# As with Molecule's containers, a role may reconfigure sshd and the firewall without ending the
# test. systemd starts this sshd, so that it has the node's filter of system calls.
_OWN_SSHD = (
    "systemd-run --quiet --pipe --collect -p KillMode=process -p RuntimeDirectory=sshd "
    f"-p RuntimeDirectoryPreserve=yes /usr/sbin/sshd -i -f {_FOLDER}/sshd_config"
)
# The first line with an address decides its name, and with that Ansible's fact `fqdn`. So the
# platforms come before the nodes. In a container, the file is a mount and cannot be replaced.
ADD_HOSTS = r"""
add_hosts() {
    loopback=$(sed -En '/^(127\.|::1)/p' "$2")
    others=$(sed -E '/^(127\.|::1)/d' "$2")
    printf '%s\n' "$loopback" "$1" "$others" >"$2"
}
"""
_SET_UP = rf"""{ADD_HOSTS}
name=$1 hosts=$2 user=$3 package=$4 missing=$5 key=$6
[ -z "$missing" ] || DEBIAN_FRONTEND=noninteractive dpkg --purge $missing
[ -z "$package" ] || (apt-get update && apt-get install -y --no-install-recommends "$package") || :
hostname "$name"; echo "$name" >/etc/hostname; add_hosts "$hosts" /etc/hosts
if ! getent passwd "$user" >/dev/null; then
    useradd -m -s /bin/bash -p '*' -- "$user"
    echo "$user ALL=(ALL:ALL) NOPASSWD: ALL" | install -m 0440 /dev/stdin /etc/sudoers.d/scenario
    echo "$key" | su - "$user" -c 'umask 077; mkdir -p .ssh; cat >>.ssh/authorized_keys'
fi
mkdir -p {_FOLDER}; cd {_FOLDER}
echo "$key" >authorized_keys; cp -p /etc/ssh/ssh_host_ed25519_key host_key
printf '%s\n' "HostKey $PWD/host_key" "AuthorizedKeysFile $PWD/authorized_keys" 'UsePAM yes' \
    'AuthenticationMethods publickey' 'Subsystem sftp internal-sftp' >sshd_config
"""


class ScenarioInventory:
    """The inventory ``file``, with group_vars and host_vars beside it.

    Parameters:
        platforms: those of molecule.yml. ``add_sources`` appends the hosts of inventories.
        notes: receives the hosts and variables that are left out.
    """

    def __init__(
        self, file: Path, config: Config, platforms: list[Platform], notes: list[str]
    ) -> None:
        self.file, self._config, self._platforms, self._notes = file, config, platforms, notes
        self._groups: dict[str, Any] = {"all": {"vars": _MOLECULE_VARIABLES}}
        self._variables: dict[str, Mapping[str, Any]] = {}
        self._nodes: dict[str, dict[str, Any]] = {p.name: dict(_NOWHERE) for p in platforms}
        self._own_sources: list[str] = []
        self._common_groups: Sequence[str] = ()
        self._overrides = file.parent.with_name("provision-nodes")

    @property
    def sources(self) -> list[str]:
        """Return the inventories for the next step. Playbooks may have added files to the folder.

        The last one overrides the addresses that the others give to the platforms.
        """
        folder = self.file.parent
        added = {p.name for p in folder.iterdir()} - {self.file.name, "group_vars", "host_vars"}
        if not (added or self._own_sources):
            return [str(folder)]
        return [str(folder), *self._own_sources, str(self._overrides)]

    def declare(self, groups: Sequence[str]) -> None:
        """Write the inventory without addresses. ``groups`` get all platforms."""
        self.file.parent.mkdir()
        self._common_groups = groups
        options = self._without_connection(self._config.mapping("provisioner.connection_options"))
        for platform in self._platforms:
            member: dict[str, Any] = {"hosts": {platform.name: {}}}
            children = {"children": dict.fromkeys(platform.children, member)}
            self._add({"all": {"hosts": {platform.name: options | _NOWHERE}, **children}})
            self._add(
                dict.fromkeys(groups, member) | dict.fromkeys(platform.groups, member | children)
            )
        # As in Molecule, one link turns off all hosts and variables in molecule.yml.
        has_links = any(map(self._link, ("hosts", "group_vars", "host_vars")))
        self._add_hosts({} if has_links else self._config.mapping("provisioner.inventory.hosts"))
        for kind in ("group_vars", "host_vars"):
            folder = self.file.with_name(kind)
            if link := self._link(kind):
                folder.symlink_to(link)
            if has_links:
                continue
            folder.mkdir()
            for name, values in self._config.mapping(f"provisioner.inventory.{kind}").items():
                variables = self._config.typed(f"{kind}.{name}", values, dict[str, Any]())
                write_yaml(folder / Path(f"{name}.yml").name, self._without_connection(variables))
        self._save()

    def add_sources(
        self,
        sources: Sequence[str],
        releases: Sequence[str],
        vault: Vault | None,
        images: Images | None = None,
    ) -> None:
        """Add the values of --inventory, and a platform for each of their hosts that is not local.

        Parameters:
            releases: codenames that these platforms get in turn.
        """
        for source in sources:
            path = self._config.file.parent / os.path.expanduser(source)  # noqa: PTH111 - it never raises
            if os.path.exists(path):  # noqa: PTH110 - a list of hosts may be too long for a path
                self._own_sources.append(os.path.normpath(path))
            elif "," in source:
                self._own_sources.append(source)
            else:
                self._notes.append(f"the scenario's inventory {source} does not exist")
        inventory, in_turn = load_inventory(self.sources, vault=vault), cycle(releases)
        inventory.load_adjacent(self._config.file.parent)
        hosts = [
            of_host(name, inventory.variables(inventory.hosts[name]), next(in_turn, None))
            for name in self._without_node(inventory)
        ]
        entries = [host.settings for host in hosts]
        available = images.find(self._config, entries, self._notes) if images else {}
        for host in hosts:
            self._platforms.append(replace(host, own_image=available.get(host.name)))
            self._nodes[host.name] = dict(_NOWHERE)
        if local := [name for name in inventory.hosts if name not in self._nodes]:
            self._notes.append(f"the tasks for {grouping.names(local)} run on this machine")
        self._save()

    def check(self, playbooks: Sequence[Path], vault: Vault | None) -> None:
        """Raise DataError if the inventory or a file of variables leads to another machine."""
        inventory = load_inventory(self.sources, vault=vault)
        for folder in dict.fromkeys(playbook.parent for playbook in playbooks):
            inventory.load_adjacent(folder)
            if others := self._without_node(inventory):
                raise self._config.error(
                    f"the inventory has new hosts without a node: {grouping.names(others)}",
                    "add them to platforms, or use `provision play` for existing servers",
                )
            for name in (platform.name for platform in self._platforms):
                variables = inventory.variables(inventory.hosts[name])
                self._variables[name] = {**self._variables.get(name, {}), **variables}
                for key in (key for key in _NOWHERE if variables[key] != self._nodes[name][key]):
                    raise self._config.error(
                        f"{key} of {name} would run the scenario outside of the test's nodes",
                        "remove it from host_vars, or use `provision play` for existing servers",
                    )

    def start_containers(self, store: ClusterStore, nodes: Mapping[str, str]) -> dict[str, str]:
        """Let platforms lead to containers of their own images; see ``Containers``."""
        images = {p.name: p.own_image for p in self._platforms if p.own_image}
        if not images:
            return {}
        addresses = Containers(store, images, self._config.file.parent, nodes).start()
        for name in images:
            self._lead(name, connection(store.name, name))
        self._save()
        return addresses

    @property
    def host_names(self) -> list[str]:
        """Return the names under which the platforms reach each other."""
        return [name for p in self._platforms for name in (p.name, _hostname(p))]

    def connect(
        self, cluster: Cluster, *, is_new: bool, for_ansible: bool, has_own_image: bool = False
    ) -> None:
        """Let the platforms' names lead to their containers, or else to a cluster's first nodes.

        Parameters:
            is_new: the nodes were created for the scenario, so they get its host names and users.
            for_ansible: new nodes also get python3-apt, which Molecule's images have.
            has_own_image: the user has chosen the nodes' image, so they keep all packages.
        """
        pairs = list(
            zip((p for p in self._platforms if not p.own_image), cluster.nodes, strict=False)
        )
        addresses = {platform.name: node.address for platform, node in pairs}
        addresses |= self.start_containers(cluster.store, addresses)
        hosts = "\n".join(
            f"{addresses[p.name]} {_hostname(p)} {p.name}"
            for p in self._platforms
            if p.name in addresses
        )
        own = cluster.inventory()
        engine = cluster.driver_options.get("engine", "")
        is_local = cluster.capabilities.uses_node_images and engine.startswith("unix://")
        removes_packages = cluster.capabilities.uses_node_images and not has_own_image
        with SessionPool() as sessions:
            for platform, node in pairs:
                given = self._variables.get(platform.name, {})
                variables = dict(own.hosts[node.name].vars)
                variables |= {
                    k: given[k] for k in variables if k in given and not _CONNECTION.fullmatch(k)
                }
                variables.setdefault("ansible_ssh_host", variables["ansible_host"])
                mark = cluster.store.directory / f"scenario-{node.name}"
                if is_new and not cluster.declaration.node(node.name).is_server:
                    user = str(given.get("ansible_ssh_user", variables["ansible_user"]))
                    user = user if re.fullmatch(r"[\w.-]+", user) else "root"
                    package = "python3-apt" if for_ansible else ""
                    missing = self._packages_to_remove(platform) if removes_packages else []
                    values = (_hostname(platform), hosts, user, package, " ".join(missing))
                    _set_up(cluster, sessions, node.name, *values)
                    cluster.store.write_file(mark, "")
                if is_local and mark.exists() and shutil.which("docker"):
                    docker = shlex.join(["docker", "-H", engine, "exec", "-i", node.name])
                    proxy = f"ProxyCommand={docker} {_OWN_SSHD}"
                    variables["ansible_ssh_common_args"] += f" -o {shlex.quote(proxy)}"
                    variables["provision_ssh_client"] = "auto"
                    variables["ansible_user"] = given.get("ansible_user", "root")
                self._lead(platform.name, variables)
        self._save()

    def _packages_to_remove(self, platform: Platform) -> list[str]:
        """Return the packages that a stand-in loses, and tell the user how it differs."""
        if missing := missing_packages(self._config, platform):
            inform(Notice.note(f"{platform.name} runs without {', '.join(missing)}"))
        if doubtful := doubtful_packages(self._config, platform):
            inform(
                Notice.warning(
                    f"{platform.name} has {', '.join(doubtful)}, which {platform.image} may "
                    "lack; pull that image to test on it"
                )
            )
        return missing

    def _lead(self, name: str, variables: dict[str, Any]) -> None:
        self._nodes[name] |= _other_spellings(variables, self._variables.get(name, {})) | variables
        if name in self._groups["all"].get("hosts", ()):
            self._add({"all": {"hosts": {name: variables}}})

    def _save(self) -> None:
        write_yaml(self.file, self._groups)
        (self._overrides / "host_vars").mkdir(parents=True, exist_ok=True)
        groups = {name: {"hosts": dict.fromkeys(self._nodes)} for name in self._common_groups}
        write_yaml(self._overrides / "hosts.yml", {"all": {"hosts": self._nodes}, **groups})
        for name, variables in self._nodes.items():
            address = {key: value for key, value in variables.items() if _CONNECTION.fullmatch(key)}
            write_yaml(self._overrides / "host_vars" / Path(f"{name}.yml").name, address)

    def _without_node(self, inventory: Inventory) -> list[str]:
        return [
            name
            for name, host in inventory.hosts.items()
            if name not in self._nodes and not _is_local(name, inventory.variables(host))
        ]

    def _add(self, groups: Mapping[str, Any]) -> None:
        self._groups = merged(self._groups, groups)

    def _add_hosts(self, inline: Mapping[str, Any]) -> None:
        """Take the scenario's own inventory. Beside platforms, leave out its other hosts."""
        source = self._link("hosts")
        if inline:
            write_yaml(source := self.file.parent.with_name("hosts.yml"), inline)
        if not source:
            return
        if not self._platforms:
            self.file.with_name("hosts").symlink_to(source)
            return
        inventory, names = load_inventory([str(source)]), [p.name for p in self._platforms]
        if others := [name for name in inventory.hosts if name not in names]:
            self._notes.append(
                f"these hosts have no node, so they are left out: {', '.join(others)}"
            )
        members = inventory.groups_map()
        for name, group in inventory.groups.items():
            hosts = {
                host: self._without_connection(inventory.hosts[host].vars)
                for host in members[name]
                if host in names
            }
            content = {
                "hosts": hosts,
                "vars": self._without_connection(group.vars),
                "children": {child.name: {} for child in group.children},
            }
            self._add({name: content})

    def _link(self, kind: str) -> Path | None:
        name = self._config.get(f"provisioner.inventory.links.{kind}", "")
        path = self._config.file.parent / name
        if not path.exists():
            raise self._config.error(
                f"the inventory links to {name}, which does not exist",
                "give its path relative to the scenario's folder",
            )
        return path if name else None

    def _without_connection(self, variables: Mapping[str, Any]) -> dict[str, Any]:
        if not self._platforms:  # They tell which hosts are local.
            return dict(variables)
        unused = [name for name in variables if _CONNECTION.fullmatch(str(name))]
        self._notes.extend(f"the test does not use the scenario's {name}" for name in unused)
        return {name: value for name, value in variables.items() if name not in unused}


def _is_local(name: str, variables: Mapping[str, Any]) -> bool:
    if name in LOCALHOST and not any(_CONNECTION.fullmatch(str(key)) for key in variables):
        return True
    return variables.get("ansible_connection") in ("local", "ansible.builtin.local")


def _other_spellings(node: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return a node's port and key under the names that the scenario uses for its own."""
    values = {"port": 22} | {m[2]: node[m[0]] for m in map(_CONNECTION.fullmatch, node) if m}
    matches = (_CONNECTION.fullmatch(str(name)) for name in given)
    return {match[0]: values[match[2]] for match in matches if match and match[2] in values}


def _set_up(cluster: Cluster, sessions: SessionPool, node: str, *values: str) -> None:
    argv = ["sh", "-ec", _SET_UP, "sh", *values, cluster.spec.public_key]
    args = {"argv": argv, "expand_argument_vars": False}
    result = call_module(sessions, cluster.target(node), "command", args)
    if result.get("failed"):
        raise MachineError(
            f"cannot set up the platform: {result.get('stderr') or result.get('msg')}",
            host=node,
            hint="check the platform's hostname and ansible_user in molecule.yml",
        )


def _hostname(platform: Platform) -> str:
    name = str(platform.settings.get("hostname") or platform.name)
    labels = re.sub(r"[^A-Za-z0-9.-]", "-", name)[:63].split(".")
    return ".".join(filter(None, (label.strip("-") for label in labels))) or "instance"


class _Dumper(yaml.SafeDumper):
    """Writes what provision has read from an inventory, with its tags."""


def _represent_text(dumper: _Dumper, text: LocatedStr) -> yaml.ScalarNode:
    tag = "!vault" if isinstance(text, VaultText) else "tag:yaml.org,2002:str"
    return dumper.represent_scalar("!unsafe" if text.unsafe and "{" in text else tag, str(text))


_Dumper.add_multi_representer(LocatedStr, _represent_text)
_Dumper.add_multi_representer(dict, _Dumper.represent_dict)
_Dumper.add_multi_representer(list, _Dumper.represent_list)


def write_yaml(file: Path, content: object) -> None:
    file.write_text(yaml.dump(content, Dumper=_Dumper, sort_keys=False), encoding="utf-8")
