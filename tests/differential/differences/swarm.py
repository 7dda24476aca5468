"""The deliberate differences of the modules for a swarm's services, secrets and configs."""

import hashlib
import json
from dataclasses import replace

from provision.agent.docker.service_fields import FIELDS
from tests.differential.allowances import (
    Allowances,
    converges,
    each_setting,
    each_step,
    refused,
    without_idle_changes,
)
from tests.differential.comparison import Example

ALLOWANCES = Allowances()
ALL = "`docker_config`, `docker_secret`, `docker_swarm_service`"
STORED = "`docker_config`, `docker_secret`"
SERVICE = {"name": "web", "image": "127.0.0.1:1/app:1", "replicas": 0}
_CONTAINER = ("TaskTemplate", "ContainerSpec")
_SECRETS, _CONFIGS = (("web", *_CONTAINER, key) for key in ("Secrets", "Configs"))
_PARAMS = {
    **{field.path: field.param for field in FIELDS},
    **{(*_CONTAINER, name.title()): name for name in ("mounts", "secrets", "configs")},
    ("TaskTemplate", "Networks"): "networks",
    ("EndpointSpec", "Ports"): "publish",
}


def service(args, /, **first):
    """Return an example with a service that the reference has created."""
    state = (("reference", "docker_swarm_service", {**SERVICE, **first}),)
    return Example("docker_swarm_service", {**SERVICE, **args}, state)


def stored(module, args, tool="reference", **first):
    """Return an example with an existing secret or config."""
    return Example(module, {"name": "app", **args}, ((tool, module, {"name": "app", **first}),))


def _is_omitted(args, key):
    """Return whether a service's setting has a parameter that the task does not set."""
    param = next((name for path, name in _PARAMS.items() if key[1 : len(path) + 1] == path), None)
    if param is None or (param == "env" and "env_files" in args):
        return False
    group, _, option = param.partition(".")
    return group not in args or (bool(option) and option not in args[group])


def _is_idle(run):
    return (
        converges(run)
        and run.first.state == run.before
        and not any(step.changed for step in (run.check, run.first))
    )


def _names(state):
    return {key[0] for key in state}


def _applies_task(example, run):
    """Return whether a service got its mode and kept omitted settings, or the swarm refused it."""
    args, state = example.args, run.first.state
    if refused(run):
        return "rpc error" in run.first.result["msg"]
    mode = args.get("mode", "replicated")
    dropped = ("UpdateConfig",) if mode == "replicated-job" else ()
    return (
        (converges(run) or bool(args.get("force_update") and run.second.changed))
        and state.get(("web", "Mode", "Name")) == mode.title().replace("-", "")
        and (run.check.changed, run.check.returned) == (run.first.changed, run.first.returned)
        and all(
            state.get(key) == value
            for key, value in run.before.items()
            if _is_omitted(args, key) and key[1] not in dropped and "LogDriver" not in key
        )
    )


@ALLOWANCES.add(
    ALL,
    "Nothing is removed until the swarm has accepted the replacement, and no version is removed "
    "if another one is in use. Ansible removes first, so empty data or an invalid setting with a "
    "new `mode` loses the object.",
    stored("docker_secret", {"data": ""}, data="precious"),
)
def _validation(example, ours, theirs):
    if refused(ours) and theirs.first.failed and _names(theirs.first.state) < _names(ours.before):
        return theirs._replace(first=ours.first, second=ours.second)
    return theirs


@ALLOWANCES.add(
    ALL,
    "`state: absent` ignores the other settings, such as a `data_src` that no longer exists. "
    "Ansible fails on them.",
    stored("docker_config", {"state": "absent", "data_src": "/tmp/missing"}, data="1"),
)
def _absent(example, ours, theirs):
    if example.args.get("state") != "absent" or not theirs.check.failed or not refused(theirs):
        return theirs
    name = example.args["name"]
    others = {key: value for key, value in ours.before.items() if key[0].split("_v")[0] != name}
    if converges(ours) and ours.first.state == others:
        return ours
    return theirs._replace(check=ours.check) if refused(ours) else theirs


@ALLOWANCES.add(
    STORED,
    "A list or dict as `data` is stored as JSON, which applications can read. Ansible stores "
    "Python's notation; provision leaves that in place if it is the same value.",
    stored("docker_config", {"data": {"a": True}}, data="1"),
)
def _structures(example, ours, theirs):
    data = example.args.get("data")
    if not isinstance(data, dict | list) or example.args.get("state") == "absent":
        return theirs
    texts = (json.dumps(data).encode(), str(data).encode())
    hashes = tuple(hashlib.sha224(text).hexdigest() for text in texts)
    name = max((name for name in _names(ours.before) if name not in ("app-2", "web")), default="")
    labels = {**example.args.get("labels", {}), "ansible_key": hashes[0]}
    is_current = (
        all(ours.before.get((name, "Labels", key)) == str(labels[key]) for key in labels)
        and ours.before.get((name, "Templating", "Name")) == example.args.get("template_driver")
        and not example.args.get("force")
    )
    if is_current and _is_idle(ours):
        return ours
    return each_setting(ours, theirs, lambda key, *values: values in (texts, hashes))


@ALLOWANCES.add(
    STORED,
    "`versions_to_keep` applies when a version is created, and spares versions in use. Ansible "
    "removes the last surplus version one run later without reporting it, and fails if one is in "
    "use.",
    stored(
        "docker_config",
        {"data": "2", "rolling_versions": True, "versions_to_keep": 1},
        data="1",
        rolling_versions=True,
    ),
)
def _old_versions(example, ours, theirs):
    args = example.args
    keep = args.get("versions_to_keep", -1) or 1
    if not args.get("rolling_versions") or "state" in args or keep < 0 or ours.first.failed:
        return theirs

    def versions(state):
        return sorted(name for name in _names(state) if name.startswith("app_v"))

    in_use = {
        name
        for name in versions(ours.before)
        if f"'{name}'" in str(ours.before.get(_SECRETS) or ours.before.get(_CONFIGS))
    }
    for before, step in ((ours.before, ours.first), (ours.first.state, ours.second)):
        known = versions({**before, **step.state})
        expected = in_use.union(known[-keep:]) if step.changed else set(known)
        if set(versions(step.state)) != expected:
            return theirs
    surplus = set(versions({**ours.before, **ours.first.state, **ours.second.state})[:-keep])

    def adjust(our, their):
        is_stopped = their.failed and "is in use" in their.result["msg"]
        return replace(our, state=their.state) if is_stopped else their

    return each_setting(ours, each_step(ours, theirs, adjust), lambda key, *_: key[0] in surplus)


@ALLOWANCES.add(
    STORED,
    "Only `force` or another `template_driver` replaces one that another client created. Ansible "
    "also does so for new labels.",
    stored("docker_secret", {"data": "1", "labels": {"a": "1"}}, "engine", data="precious"),
)
def _other_clients(example, ours, theirs):
    is_foreign = any(tool == "engine" for tool, *_ in example.state or ())
    names = {name for name, value in example.args.items() if value}
    is_for_labels = "labels" in names and not names & {"force", "template_driver", "state"}
    return ours if is_foreign and is_for_labels and _is_idle(ours) else theirs


@ALLOWANCES.add(
    "`docker_swarm_service`",
    "An existing service needs no `image`, unless it would be recreated in the default mode. "
    "Numbers and booleans in `env`, `command` and options become text. Ansible refuses these, and "
    "in check mode misses that a new service lacks `image`.",
    service({"image": None, "hostname": "one"}),
)
def _without_image(example, ours, theirs):
    if example.args.get("image", "") is not None or not refused(theirs):
        return theirs
    if not ours.before:
        return theirs._replace(check=ours.check) if ours.check.failed else theirs
    image = ("web", *_CONTAINER, "Image")
    is_kept = ours.first.state.get(image) == ours.before[image]
    is_default_mode = example.args.get("mode", "replicated") == "replicated"
    if is_default_mode and ours.before["web", "Mode", "Name"] != "Replicated":
        return ours if refused(ours) else theirs
    return ours if is_kept and _applies_task(example, ours) else theirs


@ALLOWANCES.add(
    "`docker_swarm_service`",
    "A digest that a client has pinned stays if `image` names the same tag. Ansible removes it "
    "in any update, even in one for a setting that equals Docker's default.",
    service({"stop_grace_period": "10s"}, image=f"{SERVICE['image']}@sha256:{'a' * 64}"),
)
def _pinned_digest(example, ours, theirs):
    def is_pinned(key, our, their):
        return key[-1] == "Image" and our == ours.before.get(key) and our.startswith(f"{their}@")

    return each_setting(ours, theirs, is_pinned)


@ALLOWANCES.add(
    "`docker_swarm_service`",
    "`mode` can change together with `networks`, and a global service can become replicated "
    "without `replicas`. Ansible fails, in the second case after it has removed the service.",
    service({"replicas": -1}, mode="global"),
)
def _mode_changes(example, ours, theirs):
    args = example.args
    is_affected = "networks" in args or args.get("replicas") == -1
    if not (is_affected and ours.check.returned.get("rebuilt") and theirs.first.failed):
        return theirs
    return ours if _applies_task(example, ours) else theirs


@ALLOWANCES.add(
    "`docker_swarm_service`",
    "`user: \"\"` returns to the image's user, and `test: [NONE]` disables the image's health "
    "check. Ansible applies these only together with another change.",
    service({"user": ""}, user="1:2"),
)
def _ignored_settings(example, ours, theirs):
    if example.module != "docker_swarm_service" or not (_is_idle(theirs) and converges(ours)):
        return theirs
    user, test = ("web", *_CONTAINER, "User"), ("web", *_CONTAINER, "Healthcheck", "Test")
    expected = dict(ours.before)
    if example.args.get("user") == "":
        expected.pop(user, None)
    if example.args.get("healthcheck") == {"test": ["NONE"]}:
        expected[test] = ["NONE"]
    is_reported = ours.check.changed and ours.first.changed
    return ours if is_reported and ours.first.state == expected != ours.before else theirs


@ALLOWANCES.add(
    "`docker_swarm_service`",
    "Omitted options of `restart_config`, `update_config` and `rollback_config` have Docker's "
    "defaults, and a job runs all its tasks at once. Under Ansible, tasks are then never "
    "restarted, an update replaces all at once and continues if it fails, and a job runs one task "
    "at a time.",
    Example("docker_swarm_service", {**SERVICE, "restart_config": {"max_attempts": 3}}),
)
def _defaults(example, ours, theirs):
    defaults = {
        "Condition": ("any", "none"),
        "Delay": (5 * 10**9, None),
        "Parallelism": (1, None),
        "FailureAction": ("pause", "continue"),
        "Order": ("stop-first", "start-first"),
    }

    def is_default(key, our, their):
        if key[-1] == "MaxConcurrent":
            return our == ours.first.state.get((*key[:-1], "TotalCompletions"))
        return defaults.get(key[-1]) == (our, their) and _is_omitted(example.args, key)

    return each_setting(ours, theirs, is_default)


@ALLOWANCES.add(
    "`docker_swarm_service`",
    "A setting that is only spelled differently, or that equals Docker's default, is no change. "
    "Ansible updates the service, which can restart its tasks, and fails for a job's "
    "`update_config`.",
    service({"stop_grace_period": "10s"}),
)
def _idle_changes(example, ours, theirs):
    is_job = example.args.get("mode") == "replicated-job" and bool(ours.before)
    if is_job and example.args.get("update_config") == {"parallelism": 1} and refused(theirs):
        is_kept = ("web", "original") in ours.first.state and not ours.first.failed
        return ours if is_kept and _applies_task(example, ours) else theirs
    is_service = example.module == "docker_swarm_service" and not example.args.get("force_update")
    return without_idle_changes(ours, theirs) if is_service else theirs


DIFFERENCES = tuple(ALLOWANCES.differences)
