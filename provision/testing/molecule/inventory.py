"""Write a scenario's inventory, in which each platform's name leads to a node and nowhere else."""

from __future__ import annotations

import re
import shlex
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from provision.cluster.cluster import Cluster, call_module
from provision.errors import MachineError
from provision.inventory import load_inventory
from provision.inventory.vault import Vault
from provision.located import LocatedStr, VaultText
from provision.testing.molecule.config import Config, merged
from provision.testing.molecule.platforms import Platform
from provision.transport.pool import SessionPool

_NOWHERE = {
    "ansible_connection": "ssh",
    **dict.fromkeys(("ansible_host", "ansible_ssh_host"), "node.invalid"),
}
_CONNECTION = re.compile(r"ansible_(ssh_)?(connection|host|port|private_key_file|common_args)")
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
_SET_UP = rf"""
name=$1 hosts=$2 user=$3 package=$4 key=$5
[ -z "$package" ] || (apt-get update && apt-get install -y --no-install-recommends "$package") || :
hostname "$name"; echo "$name" >/etc/hostname; echo "$hosts" >>/etc/hosts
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
        notes: receives the hosts and variables that are left out.
    """

    def __init__(
        self, file: Path, config: Config, platforms: Sequence[Platform], notes: list[str]
    ) -> None:
        self.file, self._config, self._platforms, self._notes = file, config, platforms, notes
        self._groups: dict[str, Any] = {"all": {"vars": _MOLECULE_VARIABLES}}
        self._variables: dict[str, Mapping[str, Any]] = {}

    def declare(self, groups: Sequence[str]) -> None:
        """Write the inventory without addresses. ``groups`` get all platforms."""
        self.file.parent.mkdir()
        options = self._without_connection(self._config.mapping("provisioner.connection_options"))
        for platform in self._platforms:
            member: dict[str, Any] = {"hosts": {platform.name: {}}}
            children = {"children": dict.fromkeys(platform.children, member)}
            self._add({"all": {"hosts": {platform.name: options | _NOWHERE}, **children}})
            self._add(
                dict.fromkeys(groups, member) | dict.fromkeys(platform.groups, member | children)
            )
        self._add_hosts()
        for kind in ("group_vars", "host_vars"):
            folder = self.file.with_name(kind)
            if link := self._link(kind):
                folder.symlink_to(link)
                continue
            folder.mkdir()
            for name, values in self._config.mapping(f"provisioner.inventory.{kind}").items():
                variables = self._config.typed(f"{kind}.{name}", values, dict[str, Any]())
                _write(folder / Path(f"{name}.yml").name, self._without_connection(variables))
        _write(self.file, self._groups)

    def check(self, playbooks: Sequence[Path], vault: Vault | None) -> None:
        """Raise DataError if a file of variables sends a platform's tasks to another machine."""
        inventory = load_inventory([str(self.file)], vault=vault)
        for folder in dict.fromkeys(playbook.parent for playbook in playbooks):
            inventory.load_adjacent(folder)
            for name in (platform.name for platform in self._platforms):
                variables = inventory.variables(inventory.hosts[name])
                self._variables[name] = {**self._variables.get(name, {}), **variables}
                for key in (key for key, value in _NOWHERE.items() if variables[key] != value):
                    raise self._config.error(
                        f"{key} of {name} would run the scenario outside of the test's nodes",
                        "remove it from host_vars, or use `provision play` for existing servers",
                    )

    def connect(self, cluster: Cluster, *, is_new: bool, for_ansible: bool) -> None:
        """Let the platforms' names lead to a cluster's first nodes.

        Parameters:
            is_new: the nodes were created for the scenario, so they get its host names and users.
            for_ansible: new nodes also get python3-apt, which Molecule's images have.
        """
        pairs = list(zip(self._platforms, cluster.nodes, strict=False))
        hosts = "\n".join(f"{node.address} {_hostname(p)} {p.name}" for p, node in pairs)
        own = cluster.inventory()
        engine = cluster.driver_options.get("engine", "")
        is_local = cluster.driver.name == "docker" and engine.startswith("unix://")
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
                    _set_up(cluster, sessions, node.name, _hostname(platform), hosts, user, package)
                    cluster.store.write_file(mark, "")
                if is_local and mark.exists() and shutil.which("docker"):
                    docker = shlex.join(["docker", "-H", engine, "exec", "-i", node.name])
                    proxy = f"ProxyCommand={docker} {_OWN_SSHD}"
                    variables["ansible_ssh_common_args"] += f" -o {shlex.quote(proxy)}"
                    variables["provision_ssh_client"] = "auto"
                    variables["ansible_user"] = given.get("ansible_user", "root")
                self._add({"all": {"hosts": {platform.name: variables}}})
        _write(self.file, self._groups)

    def _add(self, groups: Mapping[str, Any]) -> None:
        self._groups = merged(self._groups, groups)

    def _add_hosts(self) -> None:
        """Take the groups and variables of the scenario's own inventory, but no other hosts."""
        source = self._link("hosts")
        if not source and (inline := self._config.mapping("provisioner.inventory.hosts")):
            _write(source := self.file.parent.with_name("hosts.yml"), inline)
        if not source:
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
        unused = [name for name in variables if _CONNECTION.fullmatch(str(name))]
        self._notes.extend(f"the test does not use the scenario's {name}" for name in unused)
        return {name: value for name, value in variables.items() if name not in unused}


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


def _write(file: Path, content: Mapping[str, Any]) -> None:
    file.write_text(yaml.dump(content, Dumper=_Dumper, sort_keys=False), encoding="utf-8")
