"""Deliberate differences of the modules for containers, volumes, networks and images."""

from __future__ import annotations

from tests.differential.comparison import Difference, Example

IMAGE, OTHER_IMAGE = "df-base:1", "df-other:1"
CONTAINER = {"name": "df-app", "image": IMAGE, "state": "present", "stop_timeout": 0}
OMIT = ...
_PUBLISHED = {**CONTAINER, "published_ports": ["18080:80"]}
_NETWORK = {"name": "df-net"}
_CONNECTED = [
    ("reference", "docker_network", _NETWORK),
    f"docker run -d --stop-timeout 0 --name df-user --network df-net {IMAGE}",
]


def without_omitted(args):
    return {name: value for name, value in args.items() if value is not OMIT}


def existing_container(old, new):
    """Return a task with new settings for a container that the reference has created."""
    state = [("reference", "docker_container", {**CONTAINER, **old})]
    return Example("docker_container", without_omitted({**CONTAINER, **new}), state)


def _refuses(run, *reasons):
    """Return whether both real runs fail for one of these reasons, and change nothing."""
    return all(
        step.failed
        and step.state == run.before
        and (not reasons or any(reason in step.result["msg"] for reason in reasons))
        for step in (run.first, run.second)
    )


def _converges(run):
    first, second = run.first, run.second
    return not (first.failed or second.failed or second.changed) and first.state == second.state


def _without_identity(state):
    return {
        name: {**entry, "Original": None} if isinstance(entry, dict) else entry
        for name, entry in state.items()
    }


def _fails_earlier(example, ours, theirs):
    if not (ours.first.failed and theirs.first.failed):
        return False
    # A failed task can leave an empty volume for a mount, or reattach a restored network.
    if example.module == "docker_network":
        return _without_identity(ours.second.state) == _without_identity(ours.before)
    return all(ours.second.state.get(name) == entry for name, entry in ours.before.items()) and all(
        name.startswith("volume") for name in ours.second.state.keys() - ours.before.keys()
    )


def _ambiguous_value(example, ours, theirs):
    labels = example.args.get("labels")
    return (
        isinstance(labels, dict)
        and any(value is None or isinstance(value, list) for value in labels.values())
        and _refuses(ours, "stores only text")
    )


def _whole_number(example, ours, theirs):
    env = example.args.get("env")
    if not isinstance(env, dict) or not _refuses(theirs, "env option") or ours.first.failed:
        return False
    numbers = {f"{key}={value}" for key, value in env.items() if type(value) is int}
    container = ours.first.state.get("container df-app")
    is_compared = "ignore" not in example.args.get("comparisons", {}).values()
    return bool(numbers) and not (container and is_compared and numbers - set(container["Env"]))


def _without_image(example, ours, theirs):
    if example.module != "docker_container" or example.args.get("image"):
        return False
    # Ansible takes an explicit null for an image.
    return _refuses(ours, "needs image") or (
        _refuses(theirs)
        and _converges(ours)
        and ours.first.state["container df-app"].get("Original")
    )


def _empty_setting(example, ours, theirs):
    if not any(example.args.get(name) in ("", []) for name in ("command", "hostname")):
        return False
    return (
        theirs.second.changed
        and _converges(ours)
        and (
            ours.first.state["container df-app"].get("Original")
            or _without_identity(ours.first.state) == _without_identity(theirs.first.state)
        )
    )


def _default_address(example, ours, theirs):
    old = ours.before.get("container df-app")
    if not old or example.state[0][0] != "provision" or not _converges(ours):
        return False
    ports = map(str, example.args.get("published_ports", ()))
    our, their = (run.first.state.get("container df-app", {}) for run in (ours, theirs))
    return (
        any(port.count(":") < 2 for port in ports)
        and our.get("Original")
        and not their.get("Original")
        and all(our["PortBindings"][port] == hosts for port, hosts in their["PortBindings"].items())
    )


def _updates_in_place(example, ours, theirs):
    if example.module != "docker_container" or not _converges(ours) or theirs.first.failed:
        return False
    old, our, their = (
        state.get("container df-app", {})
        for state in (ours.before, ours.first.state, theirs.first.state)
    )
    if not (our.get("Original") and ours.check.changed):
        return False
    if their.get("Original"):
        return (ours.first, ours.second) == (theirs.first, theirs.second)
    limits = [key for key in ("NanoCpus", "PidsLimit") if our.get(key) != old.get(key)]
    return bool(limits) and all(our.get(key) == their.get(key) for key in limits)


def _keeps_connections(example, ours, theirs):
    return example.module == "docker_network" and (
        (example.args.get("state") == "absent" and _refuses(ours, "active endpoints"))
        or _refuses(ours, "stayed connected")
    )


def _empty_connected(example, ours, theirs):
    return (
        example.args.get("connected") == []
        and not example.args.get("appends")
        and "Containers" in ours.before.get("network df-net", {})
        and not ours.first.failed
        and "Containers" not in ours.first.state["network df-net"]
    )


def _bad_filter(example, ours, theirs):
    filters = [value for value in example.args.values() if isinstance(value, dict)]
    return any(None in entry.values() for entry in filters) and _refuses(ours, "is empty")


DIFFERENCES = (
    Difference(
        "`docker_container`, `docker_volume`, `docker_network`, `docker_prune`, `docker_image_tag`",
        "An invalid task fails before anything is removed, often in check mode too. A container "
        "or network is restored if its replacement fails. Ansible removes the old object first.",
        existing_container({}, {"volumes": ["df-data:relative"]}),
        _fails_earlier,
    ),
    Difference(
        "`docker_container`, `docker_volume`, `docker_network`",
        "A label whose value is null, a list or a dictionary is refused. Ansible stores Python's "
        "spelling, such as `None`, and may recreate the object for it.",
        Example("docker_volume", {"name": "df-data", "labels": {"app": None}}),
        _ambiguous_value,
    ),
    Difference(
        "`docker_container`",
        "Whole numbers in `env` become text. Ansible refuses them. Both tools "
        "refuse booleans and decimal numbers there, whose spelling YAML has lost.",
        existing_container({}, {"env": {"A": 1}}),
        _whole_number,
    ),
    Difference(
        "`docker_container`",
        "`state: present` needs `image` only to create or recreate the container. Ansible always "
        "requires the parameter, but recreates the container if it is null.",
        existing_container({}, {"image": OMIT}),
        _without_image,
    ),
    Difference(
        "`docker_container`",
        "An empty `command` or `hostname` stands for the default. Ansible recreates the container "
        "in every run.",
        existing_container({}, {"hostname": ""}),
        _empty_setting,
    ),
    Difference(
        "`docker_container`",
        "A port without an address is published on the Engine's default addresses, which can "
        "include IPv6. Ansible uses 0.0.0.0, and recreates a container of provision once for that. "
        "Set `default_host_ip` to choose.",
        Example(
            "docker_container",
            _PUBLISHED,
            [("provision", "docker_container", _PUBLISHED)],
        ),
        _default_address,
    ),
    Difference(
        "`docker_container`",
        "Limits such as `cpus` change in place, and check mode reports it. Ansible recreates the "
        "container for `cpus`, and its check mode misses the limits that it changes in place.",
        existing_container({}, {"cpus": 0.5}),
        _updates_in_place,
    ),
    Difference(
        "`docker_network`",
        "Containers stay connected, and the task fails, if `state: absent` lacks `force` or if "
        "`connected` names a missing container instead of them. Ansible disconnects them.",
        Example("docker_network", {**_NETWORK, "state": "absent"}, _CONNECTED),
        _keeps_connections,
    ),
    Difference(
        "`docker_network`",
        "`connected: []` disconnects all containers. Ansible treats it as omitted, so it cannot "
        "disconnect the last one.",
        Example("docker_network", {**_NETWORK, "connected": []}, _CONNECTED),
        _empty_connected,
    ),
    Difference(
        "`docker_prune`",
        "An empty filter is refused. Ansible prunes as if it were not there, so an empty variable "
        "removes what the filter should protect.",
        Example(
            "docker_prune",
            {"volumes": True, "volumes_filters": {"label": "df", "label!": None}},
            ["docker volume create --label df --label keep df-data"],
        ),
        _bad_filter,
    ),
)
