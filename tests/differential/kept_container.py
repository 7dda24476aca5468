"""Judge a container that provision has kept, by the differences that Ansible reports for it.

Ansible's check mode lists every setting that differs from the task. Provision must have applied
each one in place, or have a listed reason to leave it, and must have changed nothing else.
"""

import copy

NAME = "container df-app"
_LIMITS = {
    "cpus": "NanoCpus",
    "cpu_shares": "CpuShares",
    "memory": "Memory",
    "pids_limit": "PidsLimit",
}
_RESTART = ("restart_policy", "restart_retries")
_STRICT_IF_OMITTED = {"env": "env", "volume_binds": "volumes", "exposed_ports": "exposed_ports"}


def comparison(args, name):
    """Return the mode that a task's ``comparisons`` selects for a list or a dictionary."""
    modes = args.get("comparisons", {})
    return modes.get(name, modes.get("*", "allow_more_present"))


def reasons_to_keep(example, ours, theirs):
    """Return the listed reasons why the runs differ, or an empty set if provision is wrong."""
    args = example.args
    if example.module != "docker_container" or NAME not in ours.before or args.get("recreate"):
        return set()
    if theirs.check.failed or args["state"] == "absent":
        return set()
    # Ansible's needless recreation can fail on an invalid setting that the task ignores.
    refused = theirs.first.failed and NAME in theirs.first.state
    if refused and "memoryswap" not in theirs.first.result["msg"]:
        return set()
    before, after = map(_without_hostname_alias, (ours.before, ours.first.state))
    old, diff = before[NAME], theirs.check.result["diff"]
    wanted = {
        name: value
        for name, value in diff["after"].items()
        if name != "running" and not name.startswith("network.")
    }
    reasons = {_reason(name, wanted[name], diff["before"][name], args, old) for name in wanted}
    expected = _with_container(before, _updated(old, wanted, args))
    is_changed = expected != before
    is_right = (
        not any(step.failed for step in ours[1:])
        and [step.changed for step in ours[1:]] == [is_changed, is_changed, False]
        and ours.first.state == ours.second.state
        and after == expected
        and ("zero limit" not in reasons or "memory" in str(ours.second.result.get("warnings")))
    )
    return reasons if is_right and None not in reasons else set()


def _without_hostname_alias(state):
    """Return a snapshot without the alias that the Engine adds when it connects a container."""
    state = copy.deepcopy(state)
    container = state.get(NAME, {})
    for endpoint in container.get("Networks", {}).values():
        aliases = [
            name for name in endpoint.pop("Aliases", ()) if name != container.get("Hostname")
        ]
        if aliases:
            endpoint["Aliases"] = aliases
    return state


def _reason(name, wanted, current, args, old):
    if name in (*_LIMITS, *_RESTART):
        return "zero limit" if (name, wanted) == ("memory", 0) else "limit"
    if name == "hostname" and not wanted:
        return "empty"
    if name == "command" and not (args["command"] or current) and args.get("entrypoint"):
        return "empty"
    if name == "network_mode" and "network_mode" not in args:
        return "first network"
    if name == "published_ports" and _has_ports(old, wanted, args):
        return "default address"
    if name in _STRICT_IF_OMITTED and _STRICT_IF_OMITTED[name] not in args:
        return "not compared"
    if name == "exposed_ports" and comparison(args, "ports") == "ignore":
        exposed = {port for entry in args["exposed_ports"] for port in _ports(entry)}
        return "not compared" if exposed <= set(current) else None
    return None


def _ports(entry):
    numbers, _, protocol = str(entry).partition("/")
    bounds = [int(number) for number in numbers.split("-")]
    return [f"{port}/{protocol or 'tcp'}" for port in range(bounds[0], bounds[-1] + 1)]


def _has_ports(old, wanted, args):
    """Return whether the ports match if a missing address is 0.0.0.0, as in a snapshot."""
    current = old.get("PortBindings", {})
    return (comparison(args, "ports") != "strict" or current.keys() == wanted.keys()) and all(
        current.get(port) == sorted((entry["HostIp"], entry["HostPort"]) for entry in bindings)
        for port, bindings in wanted.items()
    )


def _with_container(state, container):
    """Return a snapshot with this container. A network lists it only while it runs."""
    state = {**state, NAME: container}
    for name in [name for name in state if name.startswith("network ")]:
        state[name] = {key: value for key, value in state[name].items() if key != "Containers"}
        if container["Status"] == "running" and name.split()[1] in container.get("Networks", ()):
            state[name]["Containers"] = ["df-app"]
    return state


def _updated(old, wanted, args):
    """Return the snapshot of a container after the changes that need no recreation."""
    new = {**old, **{key: wanted[name] for name, key in _LIMITS.items() if wanted.get(name)}}
    if wanted.get("memory", 0) > old.get("MemorySwap", 0) >= 0:
        new["MemorySwap"] = 2 * wanted["memory"]
    if wanted.keys() & _RESTART:
        policy = {"Name": args["restart_policy"], "MaximumRetryCount": args.get("restart_retries")}
        new["RestartPolicy"] = {key: value for key, value in policy.items() if value}
    if args["state"] == "started":
        new["Status"] = "running"
    elif args["state"] == "stopped" and old["Status"] == "running":
        new["Status"] = "exited"
    if "networks" in args and comparison(args, "networks") != "ignore":
        new["Networks"] = _networks(old.get("Networks", {}), args)
    return {key: value for key, value in new.items() if value}


def _networks(current, args):
    networks = {} if comparison(args, "networks") == "strict" else dict(current)
    for entry in args["networks"]:
        endpoint = {"Connected": True}
        if "aliases" in entry:
            endpoint["Aliases"] = entry["aliases"]
        if "ipv4_address" in entry:
            endpoint["Addresses"] = {"IPv4Address": entry["ipv4_address"]}
        old = current.get(entry["name"], {})
        networks[entry["name"]] = old if endpoint.items() <= old.items() else endpoint
    return networks
