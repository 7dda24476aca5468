"""Deliberate differences of the modules for containers, volumes, networks and images."""

from tests.differential.comparison import Difference, Example
from tests.differential.kept_container import NAME, comparison, reasons_to_keep

IMAGE, OTHER_IMAGE = "df-base:1", "df-other:1"
CONTAINER = {"name": "df-app", "image": IMAGE, "state": "present", "stop_timeout": 0}
OMIT = ...
_PUBLISHED = {**CONTAINER, "published_ports": ["18080:80"]}
MOUNT = {"target": "/m", "source": "df-data"}
STRICT = {"comparisons": {"*": "strict"}}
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
    if "70000:80" in example.args.get("published_ports", ()) and not theirs.first.failed:
        return comparison(example.args, "ports") == "ignore" and _refuses(ours, "up to 65535")
    if not (ours.first.failed and theirs.first.failed):
        return False
    # A failed task can leave an empty volume for a mount, or reattach a restored network.
    if example.module == "docker_network":
        return _without_identity(ours.second.state) == _without_identity(ours.before)
    return all(ours.second.state.get(name) == entry for name, entry in ours.before.items()) and all(
        name.startswith("volume") for name in ours.second.state.keys() - ours.before.keys()
    )


def _unquoted_value(example, ours, theirs):
    values = [
        value
        for param in ("labels", "env", "driver_options")
        if isinstance(example.args.get(param), dict)
        for value in example.args[param].values()
    ]
    if all(type(value) in (str, int) for value in values):
        return False
    if _refuses(ours, "the volume would be recreated"):
        return example.args.get("recreate") == "options-changed"
    is_warned = "stores only text" in str(ours.first.result.get("warnings"))
    is_accepted = not ours.first.failed and (is_warned or example.args.get("state") == "absent")
    return is_accepted and _refuses(theirs)


def _whole_number(example, ours, theirs):
    env = example.args.get("env")
    if not isinstance(env, dict) or not _refuses(theirs, "env option") or ours.first.failed:
        return False
    numbers = {f"{key}={value}" for key, value in env.items() if type(value) is int}
    container = ours.first.state.get("container df-app")
    is_compared = comparison(example.args, "env") != "ignore"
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


def _keeps_for(reason):
    return lambda example, ours, theirs: reason in reasons_to_keep(example, ours, theirs)


def _empty_setting(example, ours, theirs):
    if not any(example.args.get(name) in ("", []) for name in ("command", "hostname")):
        return False
    if "empty" in reasons_to_keep(example, ours, theirs):
        return True
    repeated = theirs.second.result.get("diff", {}).get("after", {})
    return (
        (ours.check, ours.first) == (theirs.check, theirs.first)
        and _converges(ours)
        and not ours.first.state.get(NAME, {}).get("Original")
        and any(not example.args[name] for name in repeated.keys() & {"command", "hostname"})
    )


def _strict_mount_options(example, ours, theirs):
    if comparison(example.args, "mounts") != "strict" or not _converges(ours):
        return False
    old, our, their = (
        state.get(NAME, {}) for state in (ours.before, ours.first.state, theirs.first.state)
    )
    requested = {
        mount["target"]: (bool(mount.get("read_only")), bool(mount.get("no_copy")))
        for mount in example.args.get("mounts", ())
    }
    return (
        ours.check.changed
        and their.get("Original")
        and not our.get("Original")
        and _mount_flags(our) == requested != _mount_flags(old)
        and requested.keys() == _mount_flags(old).keys()
    )


def _mount_flags(container):
    return {
        mount["Target"]: ("ReadOnly" in mount, "NoCopy" in mount.get("VolumeOptions", ()))
        for mount in container.get("Mounts", ())
    }


def _keeps_connections(example, ours, theirs):
    return example.module == "docker_network" and (
        (example.args.get("state") == "absent" and _refuses(ours, "active endpoints"))
        or ("df-none" in example.args.get("connected", ()) and _refuses(ours, "stayed connected"))
        or _reconnects_appended(example, ours, theirs)
    )


def _reconnects_appended(example, ours, theirs):
    old, our, their = (
        state.get("network df-net", {})
        for state in (ours.before, ours.first.state, theirs.first.state)
    )
    return (
        example.args.get("appends")
        and example.args.get("connected")
        and "Containers" in old
        and "Containers" not in their
        and not ours.first.failed
        and our == {**their, "Containers": old["Containers"]}
        and ours.second.changed == theirs.second.changed
    )


def _empty_connected(example, ours, theirs):
    return (
        example.args.get("connected") == []
        and not example.args.get("appends")
        and "Containers" in ours.before.get("network df-net", {})
        and not ours.first.failed
        and ours.check.changed
        and ours.second.changed == bool(example.args.get("force"))
        and "Containers" not in ours.first.state.get("network df-net", ())
        and {**ours.first.state.get("network df-net", {}), "Containers": ["df-user"]}
        == theirs.first.state.get("network df-net")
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
        "Booleans and decimal numbers in labels, `env` and `driver_options` become text, with a "
        "warning: `true` is `True`, but `true` in `env`. Ansible refuses them. A volume is never "
        "recreated because of a value that is not text or a whole number.",
        Example("docker_volume", {"name": "df-data", "labels": {"app": True}}),
        _unquoted_value,
    ),
    Difference(
        "`docker_container`",
        "Whole numbers in `env` become text. Ansible refuses them.",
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
        "An empty `hostname` counts as omitted, and an empty `command` with an `entrypoint` means "
        "no arguments. Ansible recreates the container in every run.",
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
        _keeps_for("default address"),
    ),
    Difference(
        "`docker_container`",
        "Limits such as `cpus` change in place, a default swap limit grows with `memory` if "
        "necessary, and check mode reports it. Ansible recreates the container for `cpus`, fails "
        "if `memory` exceeds the swap limit, and misses changes in place in check mode.",
        existing_container({}, {"cpus": 0.5, "memory": "32M"}),
        _keeps_for("limit"),
    ),
    Difference(
        "`docker_container`",
        "Docker cannot remove a limit from an existing container, so `memory: 0` gives a warning "
        "until the container is recreated. Ansible reports a change in every run, without effect.",
        existing_container({"memory": "32M"}, {"memory": "0"}),
        _keeps_for("zero limit"),
    ),
    Difference(
        "`docker_container`",
        "A change of `networks` connects the existing container. Ansible recreates it if the "
        "first network changes. To leave the other networks, set `networks: strict` in "
        "`comparisons`.",
        Example(
            "docker_container",
            {**CONTAINER, "networks": [_NETWORK]},
            ["docker network create df-net", ("reference", "docker_container", CONTAINER)],
        ),
        _keeps_for("first network"),
    ),
    Difference(
        "`docker_container`",
        "An omitted or ignored parameter never recreates a container. Ansible's `strict` treats "
        "omitted `env`, `volumes` and `exposed_ports` as empty, and it recreates a container to "
        "expose ignored `published_ports`.",
        existing_container({"volumes": ["df-data:/a"]}, STRICT),
        _keeps_for("not compared"),
    ),
    Difference(
        "`docker_container`",
        "With `mounts: strict` in `comparisons`, removing an option such as `read_only` from a "
        "mount recreates the container. Ansible keeps the old option.",
        existing_container(
            {"mounts": [{**MOUNT, "read_only": True}]}, {"mounts": [MOUNT], **STRICT}
        ),
        _strict_mount_options,
    ),
    Difference(
        "`docker_network`",
        "Containers stay connected, and the task fails, if `state: absent` lacks `force` or if "
        "`connected` names a missing container instead of them. With `appends`, they also "
        "stay connected to a recreated network. Ansible disconnects them.",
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
