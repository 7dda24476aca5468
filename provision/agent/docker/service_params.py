"""The parameters of docker_swarm_service."""

from __future__ import annotations

from typing import Tuple

from provision.agent.docker.connection import CONNECTION
from provision.agent.spec import Param

DURATION = "Such as 1m30s or 500ms. A number means nanoseconds."
SIZE = "Such as 512M or 2G (powers of 1024). A number means bytes."


def _rollout(name: str, doc: str, failure_actions: Tuple[str, ...]) -> Param:
    return Param(
        name,
        doc,
        type="dict",
        options=(
            Param("parallelism", "How many tasks at once. 0 means all. Default: 1.", type="int"),
            Param("delay", "The pause between batches. " + DURATION),
            Param("failure_action", "What to do if a task fails.", choices=failure_actions),
            Param("monitor", "How long to watch a new task. " + DURATION),
            Param("max_failure_ratio", "The tolerated ratio of failures, 0 to 1.", type="float"),
            Param(
                "order",
                "Whether to stop the old task or start the new one first.",
                choices=("stop-first", "start-first"),
            ),
        ),
    )


def _file(kind: str) -> Param:
    return Param(
        kind + "s",
        f"All {kind}s that its containers see as files.",
        type="list",
        options=(
            Param(kind + "_name", f"The {kind}'s name.", required=True),
            Param(kind + "_id", "Its ID. Default: looked up by name."),
            Param("filename", "The file's name in the container. Default: the name."),
            Param("uid", "The owner. Default: 0."),
            Param("gid", "The group. Default: 0."),
            Param("mode", "The permissions. Default: 0444.", type="int"),
        ),
    )


def _resources(name: str, doc: str, extra_option: Param) -> Param:
    return Param(
        name,
        doc,
        type="dict",
        options=(
            Param("cpus", "CPUs. 0 means no limit.", type="float"),
            Param("memory", SIZE),
            extra_option,
        ),
    )


_HEALTHCHECK = Param(
    "healthcheck",
    "How to check whether a container is healthy.",
    type="dict",
    options=(
        Param(
            "test",
            "A shell command, or a list that begins with CMD, CMD-SHELL or NONE.",
            type="raw",
        ),
        Param("interval", DURATION),
        Param("timeout", DURATION),
        Param("start_period", DURATION),
        Param("start_interval", "Not in community.docker. Needs Engine 25. " + DURATION),
        Param("retries", "How many failures make it unhealthy.", type="int"),
    ),
)

_MOUNTS = Param(
    "mounts",
    "All its mounts.",
    type="list",
    options=(
        Param("target", "The path in the container.", required=True),
        Param("source", "The path or volume on the node. A volume without source is anonymous."),
        Param("type", default="bind", choices=("bind", "volume", "tmpfs", "npipe")),
        Param("readonly", type="bool"),
        Param("labels", "Labels of the volume.", type="dict"),
        Param(
            "propagation",
            "Propagation of a bind mount.",
            choices=("shared", "slave", "private", "rshared", "rslave", "rprivate"),
        ),
        Param(
            "non_recursive",
            "Not in community.docker. For bind: do not include mounts below it.",
            type="bool",
        ),
        Param(
            "create_mountpoint",
            "Not in community.docker. For bind: create a missing source. Needs Engine 23.",
            type="bool",
        ),
        Param("no_copy", "Do not fill a volume from the image.", type="bool"),
        Param("subpath", "Not in community.docker. A folder of the volume. Needs Engine 26."),
        Param(
            "driver_config",
            "The driver of the volume, with its options.",
            type="dict",
            options=(Param("name", "The driver."), Param("options", type="dict")),
        ),
        Param("tmpfs_size", SIZE),
        Param("tmpfs_mode", "Permissions of a tmpfs.", type="int"),
    ),
)

_PLACEMENT = Param(
    "placement",
    "Where to run its tasks.",
    type="dict",
    options=(
        Param("constraints", "Such as node.role == worker.", type="list", elements="str"),
        Param("preferences", "{spread: node.labels.zone}, in order.", type="list", elements="dict"),
        Param("replicas_max_per_node", "0 means no limit.", type="int"),
    ),
)

_PUBLISH = Param(
    "publish",
    "All its published ports.",
    type="list",
    options=(
        Param("target_port", "The port in the container.", type="int", required=True),
        Param(
            "published_port", "The port on the nodes. Default: chosen by the Engine.", type="int"
        ),
        Param("protocol", default="tcp", choices=("tcp", "udp", "sctp")),
        Param(
            "mode",
            "ingress: on every node through the routing mesh, which needs IPVS in the kernel. "
            "host: on the nodes where tasks run.",
            choices=("ingress", "host"),
        ),
    ),
)

_RESTART = Param(
    "restart_config",
    "When to restart tasks.",
    type="dict",
    options=(
        Param("condition", choices=("none", "on-failure", "any")),
        Param("delay", DURATION),
        Param("max_attempts", "0 means no limit.", type="int"),
        Param("window", "The period in which attempts count. " + DURATION),
    ),
)

PARAMS: Tuple[Param, ...] = (
    Param("name", "The service's name.", required=True),
    Param("state", default="present", choices=("present", "absent")),
    Param("image", "Its image. Required to create the service."),
    Param(
        "resolve_image",
        "Pin the current digest in the registry. Needs a registry.",
        type="bool",
        default=False,
    ),
    Param("command", "Replaces the image's entrypoint: a list or a string.", type="raw"),
    Param("args", "The command's arguments.", type="list", elements="str"),
    Param("env", "All environment variables: a dict, or a list of KEY=value.", type="raw"),
    Param(
        "env_files",
        "Files on the node with KEY=value lines. env and later files win.",
        type="list",
        elements="path",
    ),
    Param(
        "mode",
        "Changing the mode recreates the service. A change to replicated requires image.",
        default="replicated",
        choices=("replicated", "global", "replicated-job", "global-job"),
    ),
    Param(
        "replicas",
        "Number of tasks. -1 keeps the current number, or means 1 for a new service.",
        type="int",
        default=-1,
    ),
    Param(
        "max_concurrent",
        "Not in community.docker. For replicated-job: how many tasks at once. Default for a new "
        "job: all.",
        type="int",
    ),
    Param(
        "networks",
        "All its networks: names, or {name, aliases, options}.",
        type="list",
        elements="raw",
    ),
    Param("endpoint_mode", "vip needs IPVS in the kernel.", choices=("vip", "dnsrr")),
    _PUBLISH,
    _MOUNTS,
    _file("secret"),
    _file("config"),
    _HEALTHCHECK,
    _PLACEMENT,
    _RESTART,
    _rollout("update_config", "How to roll out changes.", ("continue", "pause", "rollback")),
    _rollout("rollback_config", "How to roll changes back.", ("continue", "pause")),
    _resources(
        "limits",
        "The limits of each task.",
        Param("pids", "Not in community.docker. Processes. 0 means no limit.", type="int"),
    ),
    _resources(
        "reservations",
        "The free resources that a node needs to run a task.",
        Param("generic_resources", "Not in community.docker. Kind -> number.", type="dict"),
    ),
    Param("labels", "All labels of the service. See labels_state.", type="dict"),
    Param(
        "labels_state",
        "Not in community.docker. merge keeps other labels.",
        default="replace",
        choices=("replace", "merge"),
    ),
    Param(
        "labels_to_remove",
        "Not in community.docker. Labels to remove when merging.",
        type="list",
        elements="str",
    ),
    Param("container_labels", "All labels of its containers.", type="dict"),
    Param(
        "logging",
        "The log driver of its containers.",
        type="dict",
        options=(Param("driver", "The driver's name."), Param("options", type="dict")),
    ),
    Param("user", "The user, or user:group."),
    Param("groups", "Additional groups.", type="list", elements="str"),
    Param("working_dir", "The working directory."),
    Param("hostname", "The host name of its containers."),
    Param("hosts", "Host name -> address, for /etc/hosts.", type="dict"),
    Param("dns", "Name servers.", type="list", elements="str"),
    Param("dns_search", "Search domains.", type="list", elements="str"),
    Param("dns_options", "Resolver options.", type="list", elements="str"),
    Param("init", "Run an init as process 1.", type="bool"),
    Param("tty", "Allocate a terminal.", type="bool"),
    Param("read_only", "Mount the root file system read-only.", type="bool"),
    Param("stop_signal", "The signal to stop a container."),
    Param("stop_grace_period", "The time before a container is killed. " + DURATION),
    Param("sysctls", "Kernel settings of its namespaces.", type="dict"),
    Param(
        "ulimits",
        "Not in community.docker. All limits: name:soft or name:soft:hard.",
        type="list",
        elements="str",
    ),
    Param("oom_score_adj", "Not in community.docker. -1000 to 1000. Needs Engine 27.", type="int"),
    Param("cap_add", "Capabilities to add.", type="list", elements="str"),
    Param("cap_drop", "Capabilities to drop.", type="list", elements="str"),
    Param("force_update", "Restart its tasks even without changes.", type="bool", default=False),
    Param(
        "with_registry_auth",
        "Not in community.docker. Send the credentials of docker_login to the nodes.",
        type="bool",
        default=False,
    ),
    Param(
        "detach",
        "Not in community.docker. If false, wait until all tasks have run for 5 s. A failed or "
        "rolled back update is then a failure, and the message contains the tasks' errors.",
        type="bool",
        default=True,
    ),
    Param(
        "wait_timeout",
        "Not in community.docker. Seconds to wait with detach=false.",
        type="float",
        default=300.0,
    ),
    *CONNECTION,
)
