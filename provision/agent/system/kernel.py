"""Find out what the running kernel supports, from /proc, /sys and the kernel's module lists."""

from __future__ import annotations

import os
import platform
from typing import Any, Iterable, List, Mapping, NamedTuple, Optional, Tuple


class Feature(NamedTuple):
    """A kernel feature that a cluster may need.

    Parameters:
        module: the kernel module that provides it.
        option: the kernel's build option for it.
        purposes: the things that need it.
        instead: the workaround if it is missing.
    """

    name: str
    module: str
    option: str
    purposes: Tuple[str, ...]
    instead: str = ""


FEATURES = (
    Feature("overlayfs", "overlay", "CONFIG_OVERLAY_FS", ("the storage driver overlay2",)),
    Feature("bridge", "bridge", "CONFIG_BRIDGE", ("container networks",)),
    Feature("veth", "veth", "CONFIG_VETH", ("container networks",)),
    Feature("conntrack", "nf_conntrack", "CONFIG_NF_CONNTRACK", ("published ports",)),
    Feature(
        "bridge netfilter",
        "br_netfilter",
        "CONFIG_BRIDGE_NETFILTER",
        ("published ports between containers of one node",),
    ),
    Feature("VXLAN", "vxlan", "CONFIG_VXLAN", ("overlay networks",)),
    Feature(
        "IPVS",
        "ip_vs",
        "CONFIG_IP_VS",
        ("Swarm's routing mesh", "virtual IPs"),
        "publish ports with mode=host and create services with --endpoint-mode dnsrr",
    ),
    Feature("ESP", "esp4", "CONFIG_INET_ESP", ("encrypted overlay networks",)),
)


def unsupported(features: Iterable[Feature]) -> str:
    """Return the things that need these features, as text such as "A, B or C"."""
    purposes = list(dict.fromkeys(text for feature in features for text in feature.purposes))
    return " or ".join(filter(None, [", ".join(purposes[:-1]), purposes[-1]]))


def has_feature(feature: Feature, root: str = "/", release: Optional[str] = None) -> bool:
    """Return whether the kernel provides a feature, built in or as a module.

    Parameters:
        root: the folder with proc, sys, boot and lib.
        release: the kernel's release, or None for the running kernel.
    """
    module, release = feature.module, release or platform.release()
    modules = os.path.join("lib/modules", release)
    return (
        any(line.split()[:1] == [module] for line in _lines(root, "proc/modules"))
        or any(line.split()[-1:] == [module] for line in _lines(root, "proc/filesystems"))
        or os.path.isdir(os.path.join(root, "sys/module", module))
        or _lists_module(_lines(root, modules, "modules.builtin"), module)
        or _lists_module(_lines(root, modules, "modules.dep"), module)
        or any(feature.option + "=y" in config for config in _configs(root, release))
    )


def missing_features(root: str = "/", release: Optional[str] = None) -> List[Feature]:
    """Return the features that the kernel certainly lacks.

    A container only sees the kernel's modules if /lib/modules is mounted. Otherwise, a feature only
    counts as missing if the kernel's configuration does not build it as a module.
    """
    release = release or platform.release()
    configs = [config for config in _configs(root, release) if config]
    has_module_list = bool(_lines(root, "lib/modules", release, "modules.dep"))
    return [
        feature
        for feature in FEATURES
        if not has_feature(feature, root, release)
        and (has_module_list or any(feature.option + "=m" not in config for config in configs))
    ]


class Survey(NamedTuple):
    """The features of a kernel.

    Parameters:
        boot: the ID of the current boot, which is the same in all containers of a machine.
        lacking: the names of missing features.
    """

    release: str
    boot: str
    lacking: List[str]


def survey() -> Survey:
    """Examine the running kernel."""
    boot = _lines("/", "proc/sys/kernel/random/boot_id")
    names = [feature.name for feature in missing_features()]
    return Survey(platform.release(), boot[0] if boot else "", names)


def _configs(root: str, release: str) -> List[List[str]]:
    return [_lines(root, "proc/config.gz"), _lines(root, f"boot/config-{release}")]


def _lines(*parts: str) -> List[str]:
    path = os.path.join(*parts)
    try:
        with open(path, "rb") as file:
            content = file.read()
    except OSError:
        return []
    if path.endswith(".gz"):
        import gzip

        content = gzip.decompress(content)
    return content.decode(errors="replace").splitlines()


def _lists_module(listing: List[str], module: str) -> bool:
    """Return whether modules.builtin or modules.dep lists MODULE.ko; "-" and "_" are equal."""
    return any(
        os.path.basename(line.partition(":")[0]).partition(".ko")[0].replace("-", "_") == module
        for line in listing
    )


def network_hints(driver: str, options: Optional[Mapping[str, Any]]) -> List[str]:
    """Warn if a new network needs a missing feature. The Engine does not report this."""
    if driver != "overlay" or "encrypted" not in (options or {}) or not _lacks("ESP"):
        return []
    hint = (
        "this node's kernel lacks ESP: an encrypted overlay network has no traffic between nodes; "
        "leave `encrypted` out, or boot another kernel"
    )
    return [hint]


def service_hints(spec: Mapping[str, Any]) -> List[str]:
    """Warn if a new or changed service needs a missing feature.

    Parameters:
        spec: the service in the format of the Engine's API.
    """
    endpoint = spec.get("EndpointSpec") or {}
    ports = endpoint.get("Ports") or ()
    ingress_ports = [port for port in ports if port.get("PublishMode", "ingress") == "ingress"]
    if not ingress_ports or not _lacks("IPVS"):
        return []
    port_list = ", ".join(
        str(port.get("PublishedPort") or port.get("TargetPort")) for port in ingress_ports
    )
    hint = (
        f"this node's kernel lacks IPVS: ports published in mode ingress ({port_list}) do not "
        "answer; use mode `host` with endpoint mode `dnsrr`, or boot another kernel"
    )
    return [hint]


def _lacks(name: str) -> bool:
    return any(feature.name == name for feature in missing_features())
