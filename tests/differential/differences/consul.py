"""The deliberate differences of the consul_* modules."""

import json
import re
from dataclasses import replace

from tests.differential.allowances import (
    Allowances,
    converges,
    each_setting,
    each_step,
    refused,
    with_exact_check_mode,
    without_idle_changes,
)
from tests.differential.comparison import Example

ALLOWANCES = Allowances()


def _key(args, value="1", flags=0, session=None):
    return Example("consul_kv", {"key": "db/a", **args}, {"db/a": (value, flags, session)})


def _writes_key(example):
    return example.module == "consul_kv" and "value" in example.args


@ALLOWANCES.add(
    "`consul_kv`",
    "A key with `//`, or with `.` or `..` as a segment, is refused, and so is the recursive "
    "deletion of every key. Ansible acts on the shortened key, so an empty variable deletes more "
    "than intended. Ansible refuses a leading slash; provision ignores it with a warning, except "
    "in a recursive deletion.",
    _key({"key": "db//", "state": "absent", "recurse": True}),
)
def _odd_keys(example, ours, theirs):
    if example.module != "consul_kv":
        return theirs
    key, args = example.args["key"], example.args
    if key.startswith("/") and "value" not in args and "state" not in args:
        entries = [(name, entry[0]) for name, entry in ours.before.items()]
        if args.get("recurse"):
            data = [entry for entry in entries if entry[0].startswith(key[1:])]
        else:
            data = next((entry for entry in entries if entry[0] == key[1:]), None)
        is_read = converges(ours) and ours.first.returned == {"data": data}
        return ours if is_read and ours.first.state == ours.before else theirs
    if key.startswith("/") and "leading slash" in str(ours.check.result.get("warnings")):
        before, after = ours.before, ours.second.state
        changed = {name for name in {*before, *after} if before.get(name) != after.get(name)}
        return ours if refused(theirs) and changed <= {key[1:]} else theirs
    is_odd = re.search(r"//|(^|/)\.\.?(/|$)", key) or (not key and args.get("state") == "absent")
    return ours if is_odd and refused(ours) else theirs


@ALLOWANCES.add(
    "`consul_kv`",
    "A task fails if another session holds the key to `acquire`, or if `cas` does not match the "
    "key to delete or is combined with `recurse`. Ansible reports success without the lock, and "
    "deletes the keys.",
    _key({"state": "absent", "cas": "1"}),
)
def _conflicts(example, ours, theirs):
    if example.module != "consul_kv" or not refused(ours):
        return theirs
    args = example.args
    holder = ours.before.get(args["key"], (None,) * 3)[2]
    is_held = args.get("state") == "acquire" and holder not in (None, args["session"])
    is_stale = args.get("cas") != "current" and args["key"] in ours.before
    is_guarded = args.get("state") == "absent" and "cas" in args
    return ours if is_held or (is_guarded and (is_stale or args.get("recurse"))) else theirs


@ALLOWANCES.add(
    "`consul_kv`",
    "`acquire` and `release` also work if the key already has the value, and fail as for any other "
    "value. Ansible then reports success, and leaves the lock as it is.",
    _key({"state": "acquire", "session": "mine", "value": "1"}),
)
def _locks_without_a_new_value(example, ours, theirs):
    args, key = example.args, example.args.get("key")
    if args.get("state") not in ("acquire", "release") or key not in ours.before:
        return theirs
    if theirs.first.failed or theirs.first.state != ours.before:
        return theirs
    if not converges(ours):
        is_invalid = "cas" in args or args["session"] == "unknown"
        return ours if is_invalid and refused(ours) else theirs
    value, flags, holder = ours.before[key]
    new_holder = args["session"] if args["state"] == "acquire" else None
    expected = {**ours.before, key: (value, int(args.get("flags", flags)), new_holder)}
    return ours if holder != new_holder and ours.first.state == expected else theirs


@ALLOWANCES.add(
    "`consul_kv`",
    "A write keeps the key's flags unless `flags` is set, and other `flags` alone are a change. "
    "Ansible resets omitted flags to 0, and ignores `flags` if the value is the same.",
    _key({"value": "2"}, flags=7),
)
def _flags(example, ours, theirs):
    if not _writes_key(example):
        return theirs
    key, args = example.args["key"], example.args
    before, after = ours.before.get(key), ours.first.state.get(key)
    if not str(args.get("flags", 0)).isdigit():
        return ours if refused(ours) else theirs
    if not (before and after) or after[1] != int(args.get("flags", before[1])):
        return theirs
    if after[1] != before[1] and theirs.first.state == theirs.before and not theirs.first.failed:
        theirs = theirs._replace(first=replace(theirs.first, changed=True))

    def with_our_flags(our, their):
        if key not in our.state or key not in their.state:
            return their
        value, _, holder = their.state[key]
        return replace(their, state={**their.state, key: (value, our.state[key][1], holder)})

    return each_step(ours, theirs, with_our_flags)


@ALLOWANCES.add(
    "`consul_kv`",
    "A list or dict as `value` is written as JSON, which applications can read. Ansible writes "
    "Python's notation; provision leaves that in place if it is the same value.",
    _key({"value": {"a": True}}),
)
def _structures(example, ours, theirs):
    value = example.args.get("value")
    if not isinstance(value, dict | list):
        return theirs
    key, text = example.args["key"], json.dumps(value)

    def adjust(our, their):
        if (our.returned.get("data"), their.returned.get("data")) == (
            (key, text),
            (key, str(value)),
        ):
            return replace(their, returned=our.returned)
        return their

    return (
        each_setting(
            ours,
            each_step(ours, theirs, adjust),
            lambda name, our, their: (
                our and their and (our[0], their) == (text, (str(value), *our[1:]))
            ),
        )
        if ours.first.state.get(key, (None,))[0] == text
        else theirs
    )


@ALLOWANCES.add(
    "`consul_kv`",
    'An empty value is returned as `""`, and a prefix without keys as `[]`, so that filters and '
    "loops work on them. Ansible returns null for both, and no `data` for locks.",
    _key({"key": "nothing/", "recurse": True}),
)
def _empty_data(example, ours, theirs):
    def with_nulls(data):
        if isinstance(data, list):
            return [with_nulls(entry) for entry in data] or None
        return data and (data[0], data[1] or None)

    def adjust(our, their):
        if "data" not in our.returned or their.failed:
            return their
        is_same = (
            "session" in example.args or with_nulls(our.returned["data"]) == their.returned["data"]
        )
        return replace(their, returned=our.returned) if is_same else their

    return each_step(ours, theirs, adjust)


@ALLOWANCES.add(
    "`consul_policy`",
    "`valid_datacenters` works. Ansible sends it under a name that Consul 1.8 refuses.",
    Example("consul_policy", {"name": "app", "valid_datacenters": ["dc1"]}),
)
def _datacenters(example, ours, theirs):
    if "ValidDatacenters" not in theirs.first.result.get("msg", "") or not converges(ours):
        return theirs
    args = example.args
    keys = {"rules": "Rules", "description": "Description", "valid_datacenters": "Datacenters"}
    requested = {**args, "valid_datacenters": sorted(args["valid_datacenters"])}
    settings = {(args["name"], key): requested[name] for name, key in keys.items() if name in args}
    expected = {**ours.before, (args["name"], "Name"): args["name"], **settings}
    return ours if ours.first.state == {k: v for k, v in expected.items() if v} else theirs


@ALLOWANCES.add(
    "`consul`",
    "A registration keeps the service's settings that the task omits, and stores `notes` and "
    "`timeout` with any check. Ansible drops them, and ignores a change of only `service_address`.",
    Example(
        "consul",
        {"service_name": "web", "tags": ["a"]},
        (("reference", "consul", {"service_name": "web", "service_port": 80}),),
    ),
)
def _omitted_settings(example, ours, theirs):
    args = example.args
    if example.module != "consul" or "service_name" not in args:
        return theirs
    params = {"Port": "service_port", "Address": "service_address", "Tags": "tags"}

    def is_kept(key, our, their):
        if key[1] == "Notes":
            return our == args.get("notes")
        if key[1] == "Timeout" and "timeout" in args:
            return our == int(args["timeout"].removesuffix("s")) * 10**9
        is_omitted = key[0] == args["service_name"] and params.get(key[1]) not in args
        return is_omitted and our == ours.before.get(key)

    address = (args["service_name"], "Address")
    is_moved = (
        ours.first.state.get(address) == args.get("service_address", "") != ours.before.get(address)
    )
    if is_moved and not (theirs.first.failed or theirs.first.changed):
        state = {**theirs.first.state, address: args["service_address"]}
        first, second = replace(theirs.first, changed=True), theirs.second
        theirs = theirs._replace(
            first=replace(first, state=state), second=replace(second, state=state)
        )
    return each_setting(ours, theirs, is_kept)


@ALLOWANCES.add(
    "`consul`",
    "A check needs no service, and `state: absent` ignores the settings of a check, so that one "
    "task serves both states. Ansible refuses both.",
    Example("consul", {"check_name": "up", "ttl": "1m"}),
)
def _accepted_checks(example, ours, theirs):
    args = example.args
    if example.module != "consul" or not refused(theirs) or not converges(ours):
        return theirs
    name = args.get("service_name") or f"check {args['check_name']}"
    own = (name, f"check service:{name}")
    before, after = (
        {k: v for k, v in state.items() if k[0] not in own}
        for state in (ours.before, ours.first.state)
    )
    if args.get("state") == "absent":
        is_done = bool({"ttl", "interval"} & set(args)) and ours.first.state == before
    else:
        is_done = before == after and (name, "Name") in ours.first.state
    return ours if is_done else theirs


@ALLOWANCES.add(
    "`consul_session`",
    "A session with the same name and settings is reused, and without `checks` it ends when its "
    "node fails, which is Consul's default. Ansible creates another session on each run, and one "
    "that outlives its node.",
    Example("consul_session", {"name": "new"}),
)
def _sessions(example, ours, theirs):
    args = example.args
    if example.module != "consul_session" or "state" in args or ours.first.failed:
        return theirs

    def with_default_checks(session):
        is_new = session not in ours.before or theirs.first.state.count(session) > 1
        return (*session[:4], args.get("checks", ["serfHealth"])) if is_new else session

    def distinct(sessions):
        return [entry for number, entry in enumerate(sessions) if entry not in sessions[:number]]

    def adjust(our, their):
        sessions = sorted(map(with_default_checks, their.state))
        is_reused = our.state in (distinct(sessions), distinct(their.state))
        if "name" in args and is_reused and their.changed:
            return replace(their, state=our.state)
        return replace(their, state=sessions) if sessions == our.state else their

    return each_step(ours, theirs, adjust)


@ALLOWANCES.add(
    "`consul_session`",
    "`state: list` returns all sessions, and `state: node` takes the node from `name` if `node` is "
    "omitted. Ansible returns only one session, and fails without `node`.",
    Example("consul_session", {"state": "list"}),
)
def _reading_sessions(example, ours, theirs):
    state = example.args.get("state")
    if example.module != "consul_session" or not converges(ours) or ours.first.changed:
        return theirs
    is_listing = state == "list" or (state == "node" and "node" not in example.args)
    is_complete = ours.first.returned["sessions"] == [session[0] for session in ours.before]
    return ours if is_listing and is_complete else theirs


@ALLOWANCES.add(
    "`consul_agent_check`",
    "A duration without a unit means seconds. Ansible passes it on, and Consul refuses it.",
    Example("consul_agent_check", {"name": "up", "id": "up", "ttl": "90"}),
)
def _seconds(example, ours, theirs):
    if "missing unit" not in theirs.first.result.get("msg", "") or not converges(ours):
        return theirs
    param, key = ("ttl", "TTL") if "ttl" in example.args else ("interval", "Interval")
    stored = ours.first.state[f"check {example.args['id']}", key]
    return ours if stored == int(example.args[param]) * 10**9 else theirs


@ALLOWANCES.add(
    "`consul_*`",
    "A task reports a change only if it changes something. Ansible reports one on every run for "
    "checks, locks, empty values and empty lists, and for reading sessions.",
    Example("consul_agent_check", {"name": "up", "id": "up", "ttl": "1m"}),
)
def _idle_changes(example, ours, theirs):
    return without_idle_changes(ours, theirs)


@ALLOWANCES.add(
    "`consul_*`",
    "Check mode foresees the result of `cas`, locks and invalid values. Ansible reports a change "
    "for these, and skips `consul` and `consul_session`.",
    Example("consul_session", {"checks": ["serfHealth"]}),
)
def _check_mode(example, ours, theirs):
    return with_exact_check_mode(ours, theirs)


DIFFERENCES = tuple(ALLOWANCES.differences)
