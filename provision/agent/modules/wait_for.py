"""Wait for a port, a file or a text."""

from __future__ import annotations

import os
import re
import socket
import struct
import time
from typing import Any, Callable, Dict, Iterator, Match, NamedTuple, Optional, Set

from provision.agent.filesystem import file_info
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="wait_for",
    summary="Wait until a port opens or closes, or a file appears, disappears or contains a text.",
    params=(
        Param("host", "The port's host.", default="127.0.0.1"),
        Param("port", "A TCP port.", type="int"),
        Param("path", "A file.", type="path"),
        Param(
            "state",
            "started or present: the port is open or the file exists. stopped or absent: the "
            "opposite. drained: the port has no connections.",
            default="started",
            choices=("absent", "drained", "present", "started", "stopped"),
        ),
        Param("search_regex", "What the file, or the port's first answer, has to match."),
        Param("timeout", "The maximum time in seconds.", type="int", default=300),
        Param(
            "connect_timeout", "The timeout for each connection, in seconds.", type="int", default=5
        ),
        Param("delay", "Seconds to wait before the first check.", type="int", default=0),
        Param("sleep", "Seconds between checks.", type="int", default=1),
        Param("msg", "The message after a timeout."),
        Param(
            "active_connection_states",
            "The TCP states that count as a connection, for drained.",
            type="list",
            elements="str",
            default=["ESTABLISHED", "FIN_WAIT1", "FIN_WAIT2", "SYN_RECV", "SYN_SENT", "TIME_WAIT"],
        ),
        Param(
            "exclude_hosts",
            "Addresses whose connections do not count, for drained.",
            type="list",
            elements="str",
        ),
    ),
    mutually_exclusive=(("port", "path"),),
    check_mode=False,
    returns=(
        ("elapsed", "the duration in whole seconds"),
        ("match_groups", "the groups of search_regex"),
        ("match_groupdict", "its named groups"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/wait_for_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    start = time.monotonic()
    if args["path"] and args["state"] == "drained":
        raise task.fail("state=drained needs a port, not a path")
    if args["state"] == "drained" and args["port"] is None:
        raise task.fail("state=drained needs port")
    if args["exclude_hosts"] and args["state"] != "drained":
        raise task.fail("exclude_hosts can only be used with state=drained")
    if args["search_regex"] is not None and args["state"] in ("stopped", "drained"):
        raise task.fail("search_regex cannot be used with state=stopped or drained")
    if args["delay"]:
        task.emit(f"waiting for {args['delay']} s first\n")
        time.sleep(args["delay"])
    result: Dict[str, Any] = {"match": None}
    if args["port"] is None and args["path"] is None:
        task.emit(f"waiting for {args['timeout']} s to pass\n")
        time.sleep(max(0.0, args["timeout"]))
    else:
        _wait(task, _make_check(task, result), start)
    match: Optional[Match[bytes]] = result["match"]
    info = {} if args["path"] is None else file_info.describe(args["path"])
    return {
        "changed": False,
        "state": args["state"],
        "port": args["port"],
        "path": args["path"],
        "search_regex": args["search_regex"],
        "match_groups": [_text(group) for group in match.groups()] if match else [],
        "match_groupdict": {k: _text(v) for k, v in match.groupdict().items()} if match else {},
        "elapsed": int(time.monotonic() - start),
        **(info if info.get("state") != "absent" else {}),
    }


def _text(data: Optional[bytes]) -> Optional[str]:
    return None if data is None else data.decode("utf-8", "surrogateescape")


def _wait(task: ModuleTask, is_met: Callable[[], bool], start: float) -> None:
    args = task.args
    deadline = start + args["timeout"]
    # Check often at first, because most conditions are soon met.
    pause = 0.05
    reported = False
    while not is_met():
        if not reported:
            task.emit(f"waiting for {_describe_condition(args)}, {args['timeout']} s at most\n")
            reported = True
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            raise task.fail(
                args["msg"] or _timeout_message(args), elapsed=int(time.monotonic() - start)
            )
        time.sleep(min(pause, args["sleep"], remaining))
        pause *= 2


def _describe_condition(args: Dict[str, Any]) -> str:
    subject = args["path"] or f"{args['host']}:{args['port']}"
    goal = {
        "absent": "to be absent",
        "stopped": "to stop",
        "drained": "to be drained",
    }.get(args["state"], "to be present" if args["path"] else "to answer")
    if args["search_regex"]:
        return f"'{args['search_regex']}' in {subject}"
    return f"{subject} {goal}"


def _timeout_message(args: Dict[str, Any]) -> str:
    limit = "" if args["search_regex"] else f", {args['timeout']} s"
    return f"Timeout when waiting for {_describe_condition(args)}{limit}"


def _make_check(task: ModuleTask, result: Dict[str, Any]) -> Callable[[], bool]:
    """Return a function that checks the condition once."""
    args = task.args
    pattern = None
    if args["search_regex"] is not None:
        try:
            pattern = re.compile(args["search_regex"].encode(), re.MULTILINE)
        except re.error as error:
            raise task.fail(f"search_regex is not a regular expression: {error}") from None

    def in_file() -> bool:
        try:
            with open(args["path"], "rb") as file:
                result["match"] = pattern.search(file.read()) if pattern else None
        except IsADirectoryError:
            return pattern is None
        except OSError:
            return False
        return pattern is None or result["match"] is not None

    def from_port() -> bool:
        return _connects(args, pattern, result)

    absent = args["state"] in ("absent", "stopped")
    if args["state"] == "drained":
        return lambda: not _count_connections(task)
    if args["path"]:
        if absent and pattern:
            return lambda: not in_file()
        if absent:
            return lambda: not os.path.lexists(args["path"])
        return in_file if pattern else lambda: os.path.exists(args["path"])
    return (lambda: not from_port()) if absent else from_port


def _connects(args: Dict[str, Any], pattern: Any, result: Dict[str, Any]) -> bool:
    try:
        connection = socket.create_connection((args["host"], args["port"]), args["connect_timeout"])
    except OSError:
        return False
    with connection:
        if pattern is None:
            return True
        data = b""
        deadline = time.monotonic() + args["connect_timeout"]
        while time.monotonic() < deadline:
            connection.settimeout(max(0.01, deadline - time.monotonic()))
            try:
                received = connection.recv(4096)
            except OSError:
                break
            if not received:
                break
            data += received
            result["match"] = pattern.search(data)
            if result["match"]:
                return True
    return False


def _count_connections(task: ModuleTask) -> int:
    args = task.args
    if not os.path.isdir("/proc/net"):
        raise task.fail("state=drained needs /proc/net, which only Linux has")
    try:
        addresses = resolve(args["host"])
        excluded = {a for host in args["exclude_hosts"] or [] for a in resolve(host)}
    except OSError as error:
        raise task.fail(f"a host name cannot be resolved: {error}") from None
    requested = {state.upper() for state in args["active_connection_states"]}
    unknown = requested - set(STATES.values())
    if unknown:
        raise task.fail(f"not a TCP state: {', '.join(sorted(unknown))}")
    return sum(
        1
        for connection in connections()
        if connection.local_port == args["port"]
        and connection.state in requested
        and connection.remote not in excluded
        and (addresses & {"0.0.0.0", "::"} or connection.local in addresses)
    )


STATES = {
    "01": "ESTABLISHED",
    "02": "SYN_SENT",
    "03": "SYN_RECV",
    "04": "FIN_WAIT1",
    "05": "FIN_WAIT2",
    "06": "TIME_WAIT",
    "07": "CLOSE",
    "08": "CLOSE_WAIT",
    "09": "LAST_ACK",
    "0A": "LISTEN",
    "0B": "CLOSING",
}


class Connection(NamedTuple):
    """One TCP socket. Addresses are in their usual notation."""

    local: str
    local_port: int
    remote: str
    state: str


def connections() -> Iterator[Connection]:
    """Yield all TCP sockets of this network namespace."""
    for name in ("tcp", "tcp6"):
        try:
            with open(f"/proc/net/{name}") as file:
                rows = file.readlines()[1:]
        except OSError:
            continue
        for row in rows:
            words = row.split()
            local, _, port = words[1].partition(":")
            remote = words[2].partition(":")[0]
            state = STATES.get(words[3], words[3])
            yield Connection(_address(local), int(port, 16), _address(remote), state)


def _address(text: str) -> str:
    # The kernel prints each 32-bit word in the machine's byte order.
    words = [int(text[i : i + 8], 16) for i in range(0, len(text), 8)]
    import ipaddress  # imported here because it takes 2 ms

    address = ipaddress.ip_address(struct.pack(f"={len(words)}I", *words))
    mapped = getattr(address, "ipv4_mapped", None)
    return str(mapped or address)


def resolve(host: str) -> Set[str]:
    """Return the addresses of a host. Raises OSError."""
    return {str(info[4][0]) for info in socket.getaddrinfo(host, None)}
