"""Judge whether a new server's operating system can run the cluster's software.

Only conditions that would stop the installation half way are refused. Services that are stopped,
disabled or failed are left to the roles, which start them.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from provision.access.snapshot import MIN_FREE_MIB
from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.node_variables import declared_variables
from provision.cluster.survey.host_names import MAX_LABEL
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.machines.driver import Progress
from provision.notices import Notice
from provision.terminal import clean
from provision.waiting import attempts

BUSY_TIMEOUT = 600.0
"""Seconds to wait for cloud-init, apt and the start of Docker on new servers."""

WAIT_VARIABLE = "provision_wait_for_servers"

INSTALL_FREE_MIB = 768
"""The free space for the packages of Docker and Consul, and for their downloads."""

_MIN_TEMPORARY_MIB = 16
_MIN_INODES = 1000
_DOCKER_UNITS = ("containerd.service", "docker.socket", "docker.service")
_CONSUL_UNITS = ("consul.service",)
# The last stage of cloud-init has a job from the start of the boot until it has finished.
_CLOUD_INIT = "cloud-final.service"
_PACKAGE_FOLDERS = ("/usr", "/var/cache/apt", "/var/lib/dpkg")
_CONSUL_FOLDERS = ("/usr/local/sbin", "/var/lib/consul")
_SMALL_FOLDERS = ("/etc", "/tmp", "/usr/local/sbin")  # nosec B108
_PROGRAM_FOLDERS = ("/var/lib/dpkg", "/usr/local/sbin")


def request(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return the settings that a node needs to read this part of the survey."""
    if node not in (server.name for server in cluster.declaration.servers):
        return {}
    has_consul = cluster.has_consul
    return {
        "units": [*_DOCKER_UNITS, *(_CONSUL_UNITS if has_consul else ()), _CLOUD_INIT],
        "folders": [
            *("/etc", "/var/lib/provision", "/tmp", *_PACKAGE_FOLDERS),  # nosec B108
            *(_CONSUL_FOLDERS if has_consul else ()),
        ],
        "programs": ["dockerd", "busybox", *(["consul"] if has_consul else [])],
    }


def settled(look: Callable[[], Survey], progress: Progress, cluster: Cluster) -> Survey:
    """Repeat a survey until no new server is busy, or ``BUSY_TIMEOUT`` has passed.

    cloud-init may still install Docker or change the host name, so earlier answers do not count.
    """
    reported: set[tuple[str, str]] = set()
    for _ in attempts(BUSY_TIMEOUT, 2):
        survey = look()
        busy = {
            (node.name, activity)
            for node in _new_servers(survey)
            for activity, _ in _activities(cluster, node)
        }
        if not busy:
            break
        for name, activity in sorted(busy - reported):
            progress(
                name, clean(Notice.note(f"waiting up to {BUSY_TIMEOUT:g} s, because {activity}"))
            )
        reported |= busy
    return survey


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if a new server cannot be used as it is."""
    lines = [
        f"\n  {node.name}: {clean(text)}"
        for node in _new_servers(survey)
        for text in _obstacles(cluster, node)
    ]
    if lines:
        raise UsageError(
            f"nothing was changed, because some servers are not ready:{''.join(lines)}",
            hint="do this as root on the servers, then run the same command again",
        )


def changes(cluster: Cluster, survey: Survey) -> Iterator[Change]:
    """Yield what the adoption does to a server's services and packages, and its limits."""
    for node in _new_servers(survey):
        unit = _unit(node, "docker.service")
        steps = ["start"] if unit.get("ActiveState") in ("inactive", "failed") else []
        steps += ["enable"] if unit.get("UnitFileState") == "disabled" else []
        if steps and unit.get("LoadState") == "loaded":
            yield Change("adopt", node.name, f"its docker.service: {' and '.join(steps)} it")
        if node.system.get("is_dpkg_interrupted") and node.system.get("missing_programs"):
            details = "its packages: complete an interrupted dpkg with `dpkg --configure -a`"
            yield Change("adopt", node.name, details)
        if cluster.has_consul and max(map(len, node.name.split("."))) > MAX_LABEL:
            details = "its name is too long for Consul's SRV records; shorten it in the inventory"
            yield Change("adopt", node.name, details)


def _new_servers(survey: Survey) -> list[NodeSurvey]:
    return [node for node in survey.nodes.values() if node.is_new and node.system]


def _rows(node: NodeSurvey, key: str) -> dict[str, Mapping[str, Any]]:
    """Return the well-formed rows of a table in a node's answer."""
    rows = node.system.get(key)
    items = rows.items() if isinstance(rows, dict) else ()
    return {name: row for name, row in items if isinstance(row, dict)}


def _unit(node: NodeSurvey, name: str) -> Mapping[str, Any]:
    return _rows(node, "units").get(name, {})


def _activities(cluster: Cluster, node: NodeSurvey) -> list[tuple[str, str]]:
    """Return what keeps a server busy, each with a command that shows more."""
    activities = []
    if _has_job(node, _CLOUD_INIT):
        activities.append(("cloud-init is still running", "cloud-init status --long"))
    elif _has_job(node, "docker.service"):
        activities.append(("systemd is still starting or stopping Docker", "systemctl list-jobs"))
    elif holder := node.system.get("apt_lock"):
        activities.append((str(holder), "ps -ef --forest"))
    if activities:
        value = declared_variables(cluster, node.name).get(WAIT_VARIABLE, True)
        if str(value).lower() in ("false", "no", "0"):
            return []
    return activities


def _has_job(node: NodeSurvey, unit: str) -> bool:
    return _unit(node, unit).get("Job") not in (None, "", "0")


def _obstacles(cluster: Cluster, node: NodeSurvey) -> Iterator[str]:
    if not node.system.get("has_systemd"):
        yield "systemd does not run, and Docker and Consul need it. Boot the server with systemd."
    elif error := node.system.get("systemd_error"):
        yield f"systemd does not answer: {error}. Run `systemctl status` to see why."
    for activity, command in _activities(cluster, node):
        yield (
            f"{activity}. Run `{command}` to see why. If it never ends, add `-e "
            f"{WAIT_VARIABLE}=false` to provision's options."
        )
    for name in (*_DOCKER_UNITS, *_CONSUL_UNITS):
        unit = _unit(node, name)
        if unit.get("LoadState") == "masked":
            # A mask is an administrator's decision, which provision does not overrule.
            option = " --runtime" if unit.get("UnitFileState") == "masked-runtime" else ""
            yield f"{name} is masked. Run `systemctl unmask{option} {name}`."
        elif unit.get("LoadState") in ("bad-setting", "error"):
            yield f"systemd cannot load {name}. Run `systemctl status {name}`, and correct it."
    yield from _mount_obstacles(node)
    if error := node.system.get("apt_error"):
        yield (
            f"apt cannot install packages: {str(error).partition('. ')[0].rstrip('.')}. Run "
            "`apt-get check` for details, and repair this."
        )


def _mount_obstacles(node: NodeSurvey) -> Iterator[str]:
    """Yield the first problem of each mount on which provision writes."""
    missing = node.system.get("missing_programs")
    missing = missing if isinstance(missing, list) else []
    problems: dict[str, str] = {}
    for folder, row in _rows(node, "folders").items():
        if folder in _PACKAGE_FOLDERS and not missing:
            continue
        needed = _MIN_TEMPORARY_MIB if folder in _SMALL_FOLDERS else MIN_FREE_MIB
        if folder == "/usr" and ("dockerd" in missing or "consul" in missing):
            needed = INSTALL_FREE_MIB
        if problem := _mount_problem(folder, row, needed):
            problems.setdefault(str(row.get("mount")), problem)
    yield from problems.values()


def _mount_problem(folder: str, row: Mapping[str, Any], needed_mib: int) -> str:
    mount, free_mib, inodes = row.get("mount"), row.get("free_mib"), row.get("free_inodes")
    if row.get("is_read_only"):
        return (
            f"{mount} is read-only, and provision writes to {folder}. Run `mount -o remount,rw "
            f"{mount}`, unless `dmesg` shows errors of the disk."
        )
    if row.get("is_noexec") and folder in _PROGRAM_FOLDERS:
        return (
            f"{mount} is mounted with noexec, and programs in {folder} have to run. Run `mount -o "
            f"remount,exec {mount}`, and change /etc/fstab."
        )
    if isinstance(free_mib, int) and free_mib < needed_mib:
        return (
            f"{mount} has only {free_mib} MiB of free space, and {folder} needs {needed_mib} MiB. "
            "Free some space, or enlarge it."
        )
    if isinstance(inodes, int) and inodes < _MIN_INODES:
        return f"{mount} has only {inodes} free inodes. Free some, or enlarge it."
    return ""
