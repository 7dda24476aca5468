"""The collectors of facts by Ansible's names, and the choices of gather_subset.

The facts of each name, and how names and negations combine, match the results of setup in
ansible-core.
"""

from __future__ import annotations

from typing import Any, Callable, Dict, FrozenSet, List, NamedTuple, Set, Tuple

from provision.agent.facts import distribution, hardware, network, storage, system, virtual
from provision.agent.facts.sources import Command, Programs
from provision.agent.task import ModuleFailed

Names = FrozenSet[str]


class Collector(NamedTuple):
    """One collector.

    Parameters:
        collect: returns the facts. It may read the output of ``programs``.
        minimal: whether it belongs to ``min``.
        also: other subset names that select it.
        needs: collectors that Ansible always runs with this one.
        programs: the programs to start in advance.
    """

    name: str
    collect: Callable[[Programs], Dict[str, Any]]
    minimal: bool = False
    also: Names = frozenset()
    needs: Tuple[str, ...] = ()
    programs: Tuple[Command, ...] = ()


def _hardware(programs: Programs) -> Dict[str, Any]:
    facts = hardware.collect()
    facts.update(hardware.firmware())
    facts.update(storage.block_devices())
    facts["mounts"] = storage.mounted_file_systems(programs.timeout)
    facts["lvm"] = storage.lvm_volumes(programs)
    return facts


def _name_set(names: str) -> Names:
    return frozenset(names.split())


def _no_facts(programs: Programs) -> Dict[str, Any]:
    return {}


_ALL_COLLECTORS = (
    Collector("apparmor", lambda programs: system.apparmor(), True),
    Collector(
        "caps",
        system.capabilities,
        True,
        _name_set("system_capabilities system_capabilities_enforced"),
        programs=(system.CAPSH,),
    ),
    Collector("cmdline", lambda programs: system.kernel_command_line(), True),
    Collector("date_time", lambda programs: system.date_time(), True),
    Collector(
        "distribution",
        lambda programs: distribution.collect(),
        True,
        _name_set("distribution_major_version distribution_release distribution_version os_family"),
    ),
    Collector("dns", lambda programs: network.resolver(), True),
    Collector("env", lambda programs: system.environment(), True),
    Collector("fips", lambda programs: system.fips(), True),
    # Puppet's and Chef's programs do not run. As in Ansible without these programs, their facts are
    # omitted.
    Collector("facter", _no_facts),
    Collector("ohai", _no_facts),
    Collector("local", _no_facts, True),
    Collector("lsb", lambda programs: distribution.lsb(), True),
    Collector(
        "pkg_mgr", lambda programs: distribution.package_manager(), True, needs=("distribution",)
    ),
    Collector(
        "platform",
        lambda programs: system.platform_facts(),
        True,
        _name_set("architecture kernel kernel_version machine machine_id python_version system"),
    ),
    Collector("python", lambda programs: system.python(), True),
    Collector("selinux", lambda programs: system.selinux(), True),
    Collector(
        "service_mgr",
        lambda programs: {"service_mgr": system.service_manager()},
        True,
        needs=("platform", "distribution"),
    ),
    Collector(
        "ssh_pub_keys",
        lambda programs: system.ssh_host_keys(),
        True,
        _name_set("ssh_host_pub_keys ssh_host_key_dsa_public ssh_host_key_ecdsa_public")
        | _name_set("ssh_host_key_ed25519_public ssh_host_key_rsa_public"),
    ),
    Collector(
        "user",
        lambda programs: system.user(),
        True,
        _name_set("effective_group_ids effective_user_id real_user_id user_dir user_gecos user_gid")
        | _name_set("user_id user_shell user_uid"),
    ),
    Collector("chroot", lambda programs: system.chroot(), also=_name_set("is_chroot")),
    Collector("fibre_channel_wwn", lambda programs: storage.fibre_channel()),
    Collector(
        "hardware",
        _hardware,
        also=_name_set("devices mounts processor processor_cores processor_count"),
        needs=("platform",),
        programs=storage.LVM_COMMANDS,
    ),
    Collector("iscsi", lambda programs: storage.iscsi()),
    Collector("loadavg", lambda programs: hardware.load()),
    Collector(
        "network",
        lambda programs: network.collect(),
        also=_name_set(
            "all_ipv4_addresses all_ipv6_addresses default_ipv4 default_ipv6 interfaces"
        ),
        needs=("platform", "distribution"),
    ),
    Collector("nvme", lambda programs: storage.nvme()),
    Collector("systemd", system.systemd, programs=(system.SYSTEMCTL,)),
    Collector(
        "virtual",
        lambda programs: virtual.collect(),
        also=_name_set("virtualization_role virtualization_tech_guest virtualization_tech_host")
        | _name_set("virtualization_type"),
    ),
)
COLLECTORS: Dict[str, Collector] = {collector.name: collector for collector in _ALL_COLLECTORS}
COLLECTOR_NAMES: Names = frozenset(COLLECTORS)
_COLLECTOR_BY_SUBSET = {name: c.name for c in _ALL_COLLECTORS for name in (c.name, *c.also)}
_MINIMAL = frozenset(c.name for c in _ALL_COLLECTORS if c.minimal)


def select_collectors(words: List[str]) -> Names:
    """Return the collectors that gather_subset selects.

    ``min`` is always included, unless ``!min`` is given. A name takes precedence over its
    negation. An unknown name can be negated: old playbooks exclude ``!any``.

    Raises:
        ModuleFailed: there is no such subset.
    """
    explicit_names: Set[str] = set()
    requested: Set[str] = set(_MINIMAL)
    unwanted: Set[str] = set()
    for word in words:
        name = word.lstrip("!")
        if name not in _COLLECTOR_BY_SUBSET and name not in ("all", "min"):
            if word.startswith("!"):
                continue
            valid_names = ", ".join(["all", "min", *sorted(_COLLECTOR_BY_SUBSET)])
            raise ModuleFailed(
                "Bad subset '{}' given to Ansible; valid names: {}".format(name, valid_names)
            )
        if not word.startswith("!"):
            requested.update(
                _COLLECTOR_BY_SUBSET if name == "all" else _MINIMAL if name == "min" else [name]
            )
            explicit_names.update([] if name in ("all", "min") else [name])
        elif name == "all":
            unwanted.update(set(_COLLECTOR_BY_SUBSET) - _MINIMAL)
        elif name == "min":
            unwanted.update(_MINIMAL)
        else:
            unwanted.update({name, *(COLLECTORS[name].also if name in COLLECTORS else ())})
    names = {_COLLECTOR_BY_SUBSET[name] for name in requested - (unwanted - explicit_names)}
    for name in list(names):
        names.update(COLLECTORS[name].needs)
    return frozenset(names)
