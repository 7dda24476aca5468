"""Translate one service of a compose file into the Engine's service Spec.

The Spec refers to networks, secrets and configs by name. The Engine needs IDs, which
provision.agent's docker_stack looks up on the node.

Source: https://docs.docker.com/reference/api/engine/ (Service) and
https://docs.docker.com/reference/compose-file/deploy/
"""

import re
from typing import Any

from provision.agent.docker.stack_specs import IMAGE_LABEL, STACK_LABEL
from provision.compose import confinement
from provision.compose.container import container_spec
from provision.compose.long_form import LAST_PORT, refuse_address
from provision.compose.names import PREDEFINED_NETWORKS, Names
from provision.compose.section import Section, without_none
from provision.errors import DataError

# Keys that a swarm ignores, and what to use instead
IGNORED_KEYS = {
    "build": "images are not built here; the image must exist",
    "cgroupns_mode": "a swarm has no such setting",
    "container_name": "a swarm names its containers",
    "depends_on": "a swarm starts all services at once and restarts those that fail",
    "devices": "a swarm has no such setting",
    "domainname": "a swarm has no such setting; hostname may contain the domain",
    "expose": "containers on the same network can reach every port",
    "external_links": "use a network that both services are on",
    "links": "services find each other by name",
    "mac_address": "a swarm has no such setting",
    "pid": "a swarm has no such setting",
    "platform": "use deploy.placement.constraints",
    "privileged": "use cap_add",
    "pull_policy": "nodes pull images that they do not have",
    "restart": "use deploy.restart_policy",
    "shm_size": "mount a tmpfs at /dev/shm",
}
# Refused keys and their hints. Ignoring these keys would change how the service behaves.
REFUSED_KEYS = {
    "cpu_quota": "use deploy.resources.limits.cpus",
    "cpu_shares": "use deploy.resources.limits.cpus",
    "cpus": "use deploy.resources.limits.cpus",
    "cpuset": "use deploy.resources.limits.cpus",
    "credential_spec": "remove it; it is for Windows containers",
    "isolation": "remove it; it is for Windows containers",
    "mem_limit": "use deploy.resources.limits.memory",
    "memswap_limit": "use deploy.resources.limits.memory",
    "profiles": "deploy a file that contains only the services you need",
    "scale": "use deploy.replicas",
    "tmpfs": "use a volume of type tmpfs",
    "volume_driver": "declare the volume under volumes, with its driver",
    "volumes_from": "declare a volume and mount it in both services",
}
_SUPPORTED_KEYS = (
    "cap_add", "cap_drop", "command", "configs", "deploy", "dns", "dns_opt", "dns_search",
    "entrypoint", "environment", "env_file", "extra_hosts", "group_add", "healthcheck",
    "hostname", "image", "init", "labels", "logging", "networks", "oom_score_adj", "ports",
    "read_only", "secrets", "stdin_open", "stop_grace_period", "stop_signal", "sysctls", "tty",
    "ulimits", "user", "volumes", "working_dir",
)  # fmt: skip
_DEPLOY_KEYS = (
    "endpoint_mode", "labels", "mode", "placement", "replicas", "resources", "restart_policy",
    "rollback_config", "update_config",
)  # fmt: skip
_MODES = ("replicated", "global", "replicated-job", "global-job")


def service_spec(section: Section, name: str, names: Names, warnings: list[str]) -> dict[str, Any]:
    """Return the Spec of one service, without what ``confinement`` adds.

    Parameters:
        names: the names of the stack's networks, volumes, secrets and configs in the swarm.
        warnings: receives a warning per ignored key.

    Raises:
        DataError: the service is not valid.
    """
    _check_keys(section, warnings)
    image = section.text("image")
    if not image:
        hint = (
            "add an image, because provision does not build images" if "build" in section else None
        )
        raise DataError(f"{section.name} has no image", at=section.at, hint=hint)
    deploy = section.section("deploy")
    deploy.allow_only(_DEPLOY_KEYS)
    stack = names.stack
    return without_none(
        Name=f"{stack}_{name}",
        Labels={**deploy.labels("labels"), STACK_LABEL: stack, IMAGE_LABEL: image},
        Mode=_mode(deploy),
        UpdateConfig=_update_config(deploy, "update_config"),
        RollbackConfig=_update_config(deploy, "rollback_config"),
        EndpointSpec=without_none(
            Mode=deploy.choice("endpoint_mode", ("vip", "dnsrr"), any_case=True) or "vip",
            Ports=_ports(section) or None,
        ),
        TaskTemplate=without_none(
            ContainerSpec=container_spec(section, image, names),
            Resources=_resources(deploy),
            RestartPolicy=_restart_policy(deploy)
            if "restart_policy" in deploy
            else _on_failure(section),
            Placement=_placement(deploy),
            LogDriver=_log_driver(section),
            Networks=_networks(section, name, names),
        ),
    )


def _check_keys(section: Section, warnings: list[str]) -> None:
    for key in section.names():
        at = section.location(key)
        if key in REFUSED_KEYS:
            raise DataError(
                f"{section.name}: a swarm has no '{key}'", at=at, hint=REFUSED_KEYS[key]
            )
        is_used = key == "restart" and _on_failure(section)
        if key in IGNORED_KEYS and key in section and not is_used:
            warnings.append(f"{at}: {section.name}.{key} is ignored: {IGNORED_KEYS[key]}")
    section.allow_only((*_SUPPORTED_KEYS, *IGNORED_KEYS, *confinement.KEYS))


def _ports(section: Section) -> list[dict[str, Any]]:
    ports = []
    taken = set()
    for port in section.entries("ports"):
        port.allow_only(
            ("target", "published", "protocol", "mode", "name", "app_protocol", "host_ip")
        )
        refuse_address(port.text("host_ip"), port.name, port.at)
        target, published = port.number("target", 1), port.number("published", 0)
        if target is None:
            raise DataError(f"{port.name} has no target", at=port.at)
        for key, number in (("target", target), ("published", published or 0)):
            if number > LAST_PORT:
                raise port.invalid(key, "a port")
        protocol = port.choice("protocol", ("tcp", "udp", "sctp"), any_case=True) or "tcp"
        if published and (published, protocol) in taken:
            raise DataError(
                f"{section.name} publishes the port {published}/{protocol} twice",
                at=port.at,
                hint="remove one of the entries",
            )
        taken.add((published, protocol))
        ports.append(
            without_none(
                Protocol=protocol,
                TargetPort=target,
                PublishedPort=published or None,
                PublishMode=port.choice("mode", ("ingress", "host"), any_case=True) or "ingress",
            )
        )
    endpoint_mode = section.section("deploy").text("endpoint_mode") or ""
    if endpoint_mode.lower() == "dnsrr" and any(port["PublishMode"] == "ingress" for port in ports):
        raise DataError(
            f"{section.name}: endpoint_mode dnsrr does not work with ports that are published "
            "through the routing mesh",
            at=section.location("ports"),
            hint="write the port as {target: 80, published: 8080, mode: host}",
        )
    return sorted(
        ports, key=lambda port: (port.get("PublishedPort", 0), port["TargetPort"], port["Protocol"])
    )


def _log_driver(section: Section) -> dict[str, Any] | None:
    if "logging" not in section:
        return None
    logging = section.section("logging")
    logging.allow_only(("driver", "options"))
    return without_none(Name=logging.text("driver"), Options=logging.labels("options") or None)


def _networks(section: Section, service: str, names: Names) -> list[dict[str, Any]]:
    networks = section.section("networks")
    attachments = []
    for key, network in networks.sections() or [("default", Section(None, "default", section.at))]:
        network.allow_only(("aliases", "driver_opts", "priority", "ipv4_address", "ipv6_address"))
        for address in ("ipv4_address", "ipv6_address"):
            if address in network:
                raise DataError(
                    f"{network.name}: a swarm chooses the addresses of its tasks",
                    at=network.location(address),
                    hint=f"remove {address}",
                )
        target = names.network(key, network.at if key in networks.names() else section.at)
        aliases = sorted({*network.texts("aliases"), service})
        attachments.append(
            without_none(
                Target=target,
                Aliases=None if target in PREDEFINED_NETWORKS else aliases,
                DriverOpts=network.labels("driver_opts") or None,
            )
        )
    return sorted(attachments, key=lambda attachment: str(attachment["Target"]))


def _mode(deploy: Section) -> dict[str, Any]:
    name = deploy.choice("mode", _MODES) or "replicated"
    replicas = deploy.number("replicas", 0)
    if name.startswith("global") and replicas is not None:
        raise DataError(
            f"{deploy.name}.replicas: a {name} service runs one task per node",
            at=deploy.location("replicas"),
            hint="remove replicas, or write mode: replicated",
        )
    count = 1 if replicas is None else replicas
    if name == "replicated":
        return {"Replicated": {"Replicas": count}}
    if name == "global":
        return {"Global": {}}
    if name == "replicated-job":
        return {"ReplicatedJob": {"MaxConcurrent": count, "TotalCompletions": count}}
    return {"GlobalJob": {}}


def _update_config(deploy: Section, key: str) -> dict[str, Any] | None:
    """Return UpdateConfig or RollbackConfig: both have the same fields."""
    if key not in deploy:
        return None
    config = deploy.section(key)
    config.allow_only(
        ("parallelism", "delay", "failure_action", "monitor", "max_failure_ratio", "order")
    )
    actions = ("continue", "pause", "rollback") if key == "update_config" else ("continue", "pause")
    parallelism = config.number("parallelism", 0)
    return without_none(
        Parallelism=1 if parallelism is None else parallelism,
        Delay=config.duration("delay"),
        FailureAction=config.choice("failure_action", actions),
        Monitor=config.duration("monitor"),
        MaxFailureRatio=config.fraction("max_failure_ratio"),
        Order=config.choice("order", ("stop-first", "start-first")),
    )


def _on_failure(section: Section) -> dict[str, Any] | None:
    """Return the policy for ``restart: on-failure[:N]``. A swarm ignores the other values."""
    match = re.fullmatch(r"on-failure(?::([0-9]{1,9}))?", str(section.raw("restart")))
    return match and {"Condition": "on-failure", "MaxAttempts": int(match[1] or 0)}


def _restart_policy(deploy: Section) -> dict[str, Any]:
    policy = deploy.section("restart_policy")
    policy.allow_only(("condition", "delay", "max_attempts", "window"))
    return without_none(
        Condition=policy.choice("condition", ("none", "on-failure", "any")),
        Delay=policy.duration("delay"),
        MaxAttempts=policy.number("max_attempts", 0),
        Window=policy.duration("window"),
    )


def _placement(deploy: Section) -> dict[str, Any] | None:
    if "placement" not in deploy:
        return None
    placement = deploy.section("placement")
    placement.allow_only(("constraints", "preferences", "max_replicas_per_node"))
    preferences = []
    for preference in placement.entries("preferences"):
        preference.allow_only(("spread",))
        spread = preference.text("spread") or ""
        preferences.append({"Spread": {"SpreadDescriptor": spread}})
    constraints = placement.texts("constraints")
    for constraint in constraints:
        if not re.fullmatch(r"\s*[\w.-]+\s*[!=]=[^=]+", constraint):
            raise placement.invalid(
                "constraints", "a list like [node.role == worker, node.labels.a != b]"
            )
    return without_none(
        Constraints=constraints or None,
        Preferences=preferences or None,
        MaxReplicas=placement.number("max_replicas_per_node", 0),
    )


def _resources(deploy: Section) -> dict[str, Any] | None:
    if "resources" not in deploy:
        return None
    resources = deploy.section("resources")
    resources.allow_only(("limits", "reservations"))
    limits, reservations = resources.section("limits"), resources.section("reservations")
    limits.allow_only(("cpus", "memory", "pids"))
    reservations.allow_only(("cpus", "memory", "generic_resources"))
    # -1 means no limit. It is sent as Docker sends it, so that a takeover restarts nothing.
    pids = limits.number("pids", -1)
    return without_none(
        Limits=without_none(**_cpus_and_memory(limits), Pids=pids) or None,
        Reservations=without_none(
            **_cpus_and_memory(reservations), GenericResources=_generic_resources(reservations)
        )
        or None,
    )


def _cpus_and_memory(section: Section) -> dict[str, Any]:
    cpus = section.fraction("cpus")
    return {
        "NanoCPUs": None if cpus is None else round(cpus * 10**9),
        "MemoryBytes": section.size("memory"),
    }


def _generic_resources(reservations: Section) -> list[dict[str, Any]] | None:
    resources = []
    for entry in reservations.entries("generic_resources"):
        entry.allow_only(("discrete_resource_spec",))
        spec = entry.section("discrete_resource_spec")
        spec.allow_only(("kind", "value"))
        kind, value = spec.text("kind"), spec.number("value", 0)
        if kind is None or value is None:
            raise DataError(f"{spec.name} needs kind and value", at=spec.at)
        resources.append({"DiscreteResourceSpec": {"Kind": kind, "Value": value}})
    return resources or None
