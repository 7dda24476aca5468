"""Read the state of the units and files that the roles' options install."""

from __future__ import annotations

import os
from typing import Any, Dict

from provision.agent.cluster import deliberate

FILES = {
    "resolver": ["/etc/dnsmasq.d/consul"],
    "registrar": [
        "/usr/local/sbin/register-services",
        "/etc/provision/services.token",
        "/etc/systemd/system/register-services.service",
    ],
    "proxy": [
        "/usr/local/sbin/provision-consul-proxy",
        "/etc/systemd/system/provision-consul-proxy.service",
    ],
    "exporters": ["/usr/local/sbin/metrics-gate", "/usr/local/sbin/certificate-expiry"],
}
UNITS = {
    "resolver": ["dnsmasq.service"],
    "registrar": ["register-services.service"],
    "proxy": ["provision-consul-proxy.service"],
    "exporters": [
        "prometheus-node-exporter.service",
        "metrics-gate.service",
        "certificate-expiry.timer",
        "provision-swarm-metrics.timer",
    ],
}
_OTHER_TRACES = {
    "resolver": ["/etc/dnsmasq.upstream", "/etc/systemd/resolved.conf.d/zz-consul.conf"]
}


def read() -> Dict[str, Dict[str, Any]]:
    """Return the fields of ``provision.access.snapshot.FeatureState`` for each installed one."""
    states = {}
    for name, files in FILES.items():
        if not any(map(os.path.exists, [*files, *_OTHER_TRACES.get(name, ())])):
            continue
        units = deliberate.units(UNITS[name])
        activity = {unit: row.get("ActiveState") for unit, row in units.items()}
        states[name] = {
            "missing": [path for path in files if not os.path.exists(path)],
            "stopped": [unit for unit in units if activity[unit] not in ("active", "reloading")],
            "disabled": [unit for unit in units if units[unit].get("UnitFileState") != "enabled"],
            "is_starting": "activating" in activity.values(),
        }
    return states
