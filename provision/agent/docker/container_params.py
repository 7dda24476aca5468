"""The parameters of docker_container."""

from __future__ import annotations

from typing import Tuple

from provision.agent.docker.connection import CONNECTION
from provision.agent.spec import Param

SIZE = "Such as 512M. A number means bytes."


def _texts(name: str, doc: str, *aliases: str) -> Param:
    return Param(name, doc, type="list", elements="str", aliases=aliases)


def _rate(name: str, doc: str, kind: str) -> Param:
    return Param(
        name,
        doc,
        type="list",
        elements="dict",
        options=(
            Param("path", "The device.", required=True),
            Param("rate", SIZE if kind == "str" else "", type=kind, required=True),
        ),
    )


_HEALTHCHECK = Param(
    "healthcheck",
    "How to check whether the container is healthy.",
    type="dict",
    options=(
        Param(
            "test",
            "A shell command, or a list that begins with CMD, CMD-SHELL or NONE.",
            type="raw",
        ),
        Param("interval", "Such as 10s."),
        Param("timeout", "Such as 3s."),
        Param("start_period", "Such as 30s."),
        Param("start_interval", "Time between checks in the start period. Needs Engine 25."),
        Param("retries", "How many failures make it unhealthy.", type="int"),
        Param(
            "test_cli_compatible",
            "If test is omitted, true keeps the image's health check and false disables it.",
            type="bool",
            default=False,
        ),
    ),
)
_MOUNTS = Param(
    "mounts",
    "Mounts to add. Other mounts are kept, unless comparisons sets strict.",
    type="list",
    elements="dict",
    options=(
        Param("target", "The path in the container.", required=True),
        Param("source", "The path or volume on the node."),
        Param(
            "type",
            default="volume",
            choices=("bind", "npipe", "tmpfs", "volume", "cluster", "image"),
        ),
        Param("read_only", "Mount it read-only.", type="bool"),
        Param(
            "consistency",
            "Consistency on macOS.",
            choices=("cached", "consistent", "default", "delegated"),
        ),
        Param(
            "propagation",
            "Propagation of a bind mount.",
            choices=("private", "rprivate", "shared", "rshared", "slave", "rslave"),
        ),
        Param("create_mountpoint", "For bind: create the source. Needs API 1.42.", type="bool"),
        Param("non_recursive", "For bind: do not include mounts below it.", type="bool"),
        Param(
            "read_only_non_recursive",
            "For bind: mounts below it stay writable. Needs API 1.44.",
            type="bool",
        ),
        Param(
            "read_only_force_recursive",
            "For bind: fail if mounts below it cannot be read-only. Needs API 1.44.",
            type="bool",
        ),
        Param("no_copy", "Do not fill a volume from the image.", type="bool"),
        Param("labels", "Labels of a volume.", type="dict"),
        Param("volume_driver", "The driver of a volume."),
        Param("volume_options", "The driver's options.", type="dict"),
        Param("subpath", "A folder of the volume or image. Needs API 1.45."),
        Param("tmpfs_size", SIZE),
        Param("tmpfs_mode", "Permissions of a tmpfs, in octal."),
        Param(
            "tmpfs_options",
            "Further options of a tmpfs, one dict per option. Needs API 1.46.",
            type="list",
            elements="dict",
        ),
    ),
)
_NETWORKS = Param(
    "networks",
    "Networks to connect to. Other networks are kept, unless comparisons sets strict.",
    type="list",
    elements="dict",
    options=(
        Param("name", "The network's name.", required=True),
        _texts("aliases", "The container's names in this network."),
        _texts("links", "Containers to link to in this network."),
        Param("ipv4_address", "The container's address in this network."),
        Param("ipv6_address", "The container's IPv6 address in this network."),
        Param("mac_address", "The MAC address in this network. Needs API 1.44."),
    ),
)
_DEVICE_REQUESTS = Param(
    "device_requests",
    "Devices such as GPUs that a driver provides.",
    type="list",
    elements="dict",
    options=(
        Param("driver", "The driver."),
        Param("count", "How many devices. -1 means all.", type="int"),
        _texts("device_ids", "IDs of the devices."),
        Param("capabilities", "Lists of required capabilities.", type="list", elements="list"),
        Param("options", "The driver's options.", type="dict"),
    ),
)

_GENERAL_PARAMS = (
    Param("name", "The container's name.", required=True),
    Param(
        "state",
        "present: the container exists, running or not. healthy: it runs, and is healthy.",
        default="started",
        choices=("started", "present", "stopped", "healthy", "absent"),
    ),
    Param(
        "image",
        "The image. Required to create the container, and to recreate it if state is present.",
    ),
    Param(
        "pull",
        "When to pull the image. true means always, and false means missing.",
        type="raw",
        default="missing",
        choices=("missing", "never", "always", True, False),
    ),
    Param(
        "pull_check_mode_behavior",
        "What check mode reports for pull=always: a change if the image is missing, or always.",
        default="image_not_present",
        choices=("image_not_present", "always"),
    ),
    Param("platform", "The image's platform, such as linux/amd64."),
    Param(
        "image_comparison",
        "The image whose variables, labels and ports do not count as differences.",
        default="desired-image",
        choices=("desired-image", "current-image"),
    ),
    Param(
        "image_name_mismatch",
        "What to do if the container was created from the same image under another name.",
        default="recreate",
        choices=("recreate", "ignore"),
    ),
    Param(
        "image_label_mismatch",
        "What to do if the image has labels that the parameter labels lacks.",
        default="ignore",
        choices=("ignore", "fail"),
    ),
    Param(
        "comparisons",
        "How to compare parameters: name, or * for all others -> strict, ignore or "
        "allow_more_present (for lists and dicts). By default, values and commands are strict, and "
        "other lists and dicts may contain more. stop_timeout is ignored.",
        type="dict",
    ),
    Param("recreate", "Always recreate the container.", type="bool", default=False),
    Param("restart", "Restart it if it was running.", type="bool", default=False),
    Param("paused", "Pause or resume its processes.", type="bool"),
    Param(
        "detach",
        "If false, wait until the container ends. A status other than 0 is a failure.",
        type="bool",
        default=True,
    ),
    Param("cleanup", "Remove the container after detach=false.", type="bool", default=False),
    Param("output_logs", "Show the output of detach=false live.", type="bool", default=False),
    Param(
        "keep_volumes",
        "Keep its anonymous volumes when it is removed or recreated.",
        type="bool",
        default=True,
    ),
    Param(
        "force_kill",
        "Kill the container instead of stopping it.",
        type="bool",
        default=False,
        aliases=("forcekill",),
    ),
    Param("kill_signal", "The signal for force_kill."),
    Param("healthy_wait_timeout", "Seconds to wait for healthy.", type="float", default=300.0),
    Param(
        "removal_wait_timeout",
        "Seconds to wait until it is removed. Default: timeout.",
        type="float",
    ),
    Param(
        "command_handling",
        "Lists are used as they are given. The other value, compatibility, is not supported.",
        default="correct",
        choices=("correct",),
    ),
    Param(
        "container_default_behavior",
        "Omitted parameters get the Engine's defaults. compatibility is not supported.",
        default="no_defaults",
        choices=("no_defaults",),
    ),
    Param(
        "networks_cli_compatible",
        "Use the first of networks instead of the default network, or in addition to it if false.",
        type="bool",
        default=True,
    ),
)
_SETTINGS = (
    Param("command", "A list or a string.", type="raw"),
    _texts("entrypoint", "Replaces the image's entrypoint."),
    Param("env", "Variables in addition to the image's, as text or whole numbers.", type="dict"),
    Param("env_file", "A file on the node with environment variables. env wins.", type="path"),
    Param("labels", "Labels in addition to the image's, as text or whole numbers.", type="dict"),
    _texts("published_ports", "[address:][host port:]port[/protocol], ranges allowed.", "ports"),
    Param("publish_all_ports", "Publish all exposed ports.", type="bool"),
    _texts("exposed_ports", "port[/protocol], ranges allowed.", "exposed", "expose"),
    Param("default_host_ip", "The address for entries of published_ports without one."),
    _texts("volumes", "source:target[:options], or only a target for an anonymous volume."),
    _MOUNTS,
    _texts("volumes_from", "Containers whose volumes to mount."),
    Param("volume_driver", "The driver of its volumes."),
    _texts("tmpfs", "path[:options]."),
    _NETWORKS,
    Param("network_mode", "bridge, host, none or a network. Default: the first of networks."),
    Param("mac_address", "MAC address on its first network."),
    _texts("links", "container[:alias]."),
    Param(
        "restart_policy",
        "When to restart it.",
        choices=("no", "on-failure", "always", "unless-stopped"),
    ),
    Param("restart_retries", "How often on-failure restarts it.", type="int"),
    _HEALTHCHECK,
    Param("user", "The user, or user:group."),
    _texts("groups", "Additional groups."),
    Param("working_dir", "The working directory."),
    Param("hostname", "Its host name."),
    Param("domainname", "Its domain."),
    Param("tty", "Allocate a terminal.", type="bool"),
    Param("interactive", "Keep stdin open.", type="bool"),
    Param("init", "Run an init as process 1.", type="bool"),
    Param("privileged", "Grant all capabilities and devices.", type="bool"),
    _texts("capabilities", "Capabilities to add."),
    _texts("cap_drop", "Capabilities to drop."),
    _texts("security_opts", "Security options."),
    Param("etc_hosts", "Entries of /etc/hosts: host name -> address.", type="dict"),
    _texts("dns_servers", "Name servers."),
    _texts("dns_search_domains", "Search domains."),
    _texts("dns_opts", "Resolver options."),
    Param("pid_mode", "The PID namespace."),
    Param("ipc_mode", "The IPC namespace."),
    Param("userns_mode", "The user namespace."),
    Param("uts", "The UTS namespace."),
    Param("cgroup_parent", "The parent cgroup."),
    Param("cgroupns_mode", "The cgroup namespace.", choices=("host", "private")),
    Param("runtime", "The container runtime."),
    Param("read_only", "Mount the root file system read-only.", type="bool"),
    Param("auto_remove", "Remove it when it ends.", type="bool"),
    Param("sysctls", "Kernel settings of its namespaces.", type="dict"),
    _texts("ulimits", "name:soft[:hard]."),
    Param("log_driver", "The log driver."),
    Param("log_options", "The log driver's options.", type="dict", aliases=("log_opt",)),
    Param("storage_opts", "The storage driver's options.", type="dict"),
    Param("stop_signal", "The signal to stop it."),
    Param("stop_timeout", "Seconds to wait before killing it.", type="int"),
)
_RESOURCES = (
    Param("memory", SIZE),
    Param("memory_reservation", "The soft memory limit. " + SIZE),
    Param("memory_swap", "The limit of memory and swap. unlimited or -1 disables it. " + SIZE),
    Param("memory_swappiness", "0 to 100.", type="int"),
    Param("kernel_memory", "The limit of kernel memory, up to API 1.41. " + SIZE),
    Param("shm_size", "The size of /dev/shm. " + SIZE),
    Param("oom_killer", "If true, disable the OOM killer.", type="bool"),
    Param("oom_score_adj", "The OOM score adjustment.", type="int"),
    Param("pids_limit", "The maximum number of processes. -1 means no limit.", type="int"),
    Param("cpus", "CPUs.", type="float"),
    Param("cpu_period", "Microseconds.", type="int"),
    Param("cpu_quota", "Microseconds per period.", type="int"),
    Param("cpu_shares", "Weight.", type="int"),
    Param("cpuset_cpus", "Which CPUs, such as 0-2."),
    Param("cpuset_mems", "Which memory nodes, such as 0-1."),
    Param("blkio_weight", "The block I/O weight, from 10 to 1000.", type="int"),
    _rate("device_read_bps", "Bytes per second to read from devices.", "str"),
    _rate("device_write_bps", "Bytes per second to write to devices.", "str"),
    _rate("device_read_iops", "Reads per second from devices.", "int"),
    _rate("device_write_iops", "Writes per second to devices.", "int"),
    _texts("devices", "host path[:container path[:rwm]]."),
    _texts("device_cgroup_rules", "Such as c 42:* rmw."),
    _DEVICE_REQUESTS,
)

PARAMS: Tuple[Param, ...] = (*_GENERAL_PARAMS, *_SETTINGS, *_RESOURCES, *CONNECTION)
