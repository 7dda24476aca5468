"""The other filters of ansible.utils: networks, and paths through nested data."""

import ipaddress
import re
from collections.abc import Callable, Mapping
from typing import Any

from jinja2 import Environment, Undefined, pass_environment

from provision.errors import TemplateError, did_you_mean
from provision.templating.fallbacks import general

_PLAIN = r"[A-Za-z_]\w*\Z"
_STEP = r"""\.?(\w+)|\[\s*(?:(-?\d+)|'([^']*)'|"([^"]*)")\s*\]"""


def ip4_hex(arg: Any, delimiter: str = "") -> str:
    """Return an IPv4 address in hexadecimal digits."""
    return delimiter.join(f"{number:02x}" for number in _address(arg).packed)


def ipcut(value: Any, amount: int) -> str:
    """Return the first bits of an IPv6 address, or the last ones if ``amount`` is negative."""
    digits = f"{int(_address(value)):0128b}"
    if abs(amount) > 128 or amount % 16:
        raise TemplateError(f"ipcut takes a multiple of 16 of at most 128 bits, not {amount}")
    bits = digits[:amount] if amount > 0 else digits[amount:]
    return ":".join(f"{int(bits[at : at + 16], 2):x}" for at in range(0, len(bits), 16))


def network_in_network(value: Any, test: Any) -> bool:
    """Return whether the network ``value`` contains an address or network."""
    outer, inner = _network(value), _network(test)
    return bool(outer.version == inner.version and outer.supernet_of(inner))


def network_in_usable(value: Any, test: Any) -> bool:
    """Like ``network_in_network``, but without the network and broadcast addresses."""
    outer, inner = _network(value), _network(test)
    if outer.version != inner.version:
        return False
    first, last = _usable(outer)
    return bool(first <= inner[0] and inner[-1] <= last)


def reduce_on_network(value: Any, network: Any) -> list[Any]:
    """Return the addresses of a list that are in a network."""
    return [item for item in value if network_in_network(network, item)]


def next_nth_usable(value: Any, offset: int) -> Any:
    """Return a later usable address of the same network, or None."""
    try:
        interface = ipaddress.ip_interface(str(value))
        address = interface.ip + int(offset)
    except ValueError:
        return None
    first, last = _usable(interface.network)
    return str(address) if first <= address <= last else None


def previous_nth_usable(value: Any, offset: int) -> Any:
    """Return an earlier usable address of the same network, or None."""
    return next_nth_usable(value, -offset)


def usable_range(ip: Any) -> dict[str, Any]:
    """Return all addresses of a network, including the first and last, and their number."""
    network = _network(ip)
    if network.num_addresses > 1 << 16:
        raise TemplateError(f"{network} has {network.num_addresses} addresses: too many to list")
    result = [str(item) for item in network]
    return {"usable_ips": result, "number_of_ips": len(result)}


def _address(value: Any) -> Any:
    try:
        return ipaddress.ip_interface(str(value)).ip
    except ValueError:
        raise TemplateError(f"'{value}' is not an IP address") from None


def _network(value: Any) -> Any:
    try:
        return ipaddress.ip_network(str(value), strict=False)
    except ValueError:
        raise TemplateError(f"'{value}' is not a network") from None


def _usable(network: Any) -> tuple[Any, Any]:
    edge = 1 if network.version == 4 and network.num_addresses > 2 else 0
    return network[edge], network[-1 - edge]


@pass_environment
def get_path(
    environment: Environment, var: Any, path: str, wantlist: bool = False, default: Any = None
) -> Any:
    """Return the value at a path such as ``a.b[0]['c d']``, or ``default`` if there is none.

    The path is parsed and never evaluated, because it may be text from a node.
    """
    if not path or re.sub(_STEP, "", path):
        raise TemplateError(f"'{path}' is not a path", hint="write it like a.b[0]['c d']")
    for name, index, single_quoted, double_quoted in re.findall(_STEP, path):
        key = name or index or single_quoted or double_quoted
        var = environment.getitem(var, int(key) if index or name.isdigit() else key)
    value = default if isinstance(var, Undefined) else var
    return [value] if wantlist and not isinstance(value, list) else value


def to_paths(var: Any, prepend: str | None = None, wantlist: bool = False) -> Any:
    """Flatten nested data into a dictionary of paths and values."""
    result: dict[str, Any] = {}

    def walk(value: Any, path: str) -> None:
        if isinstance(value, Mapping) and value:
            for key, inner in value.items():
                plain = isinstance(key, str) and re.match(_PLAIN, key)
                step = (f".{key}" if path else key) if plain else f"[{key!r}]"
                walk(inner, path + str(step))
        elif isinstance(value, list) and value:
            for number, inner in enumerate(value):
                walk(inner, f"{path}[{number}]")
        else:
            result[path] = value

    walk(var, prepend or "")
    return [result] if wantlist else result


@pass_environment
def index_of(
    environment: Environment,
    data: list[Any],
    test: str,
    value: Any = None,
    key: Any = None,
    fail_on_missing: bool = False,
    wantlist: bool = False,
) -> Any:
    """Return the index of the item that passes a test, or a list unless there is exactly one.

    Parameters:
        test: the name of a test, such as ``eq``.
        key: test this key of each item.
    """
    if test not in environment.tests:
        raise TemplateError(f"No test named '{test}'", hint=did_you_mean(test, environment.tests))
    arguments = [] if value is None else [value]
    indexes: list[int] = []
    for number, item in enumerate(data):
        if key is not None and not (isinstance(item, Mapping) and key in item):
            if fail_on_missing:
                raise TemplateError(f"item {number} of index_of has no '{key}'")
            continue
        candidate = item if key is None else item[key]
        if environment.call_test(test, candidate, arguments):
            indexes.append(number)
    return indexes[0] if len(indexes) == 1 and not wantlist else indexes


def _deep(change: Callable[[dict[Any, Any]], dict[Any, Any]], data: Any) -> Any:
    if isinstance(data, Mapping):
        return change({key: _deep(change, value) for key, value in data.items()})
    return [_deep(change, item) for item in data] if isinstance(data, list) else data


def remove_keys(data: Any, target: Any, matching_parameter: str = "equality") -> Any:
    """Remove matching keys from nested data."""
    matching = "equal" if matching_parameter == "equality" else matching_parameter
    return _deep(lambda item: general.remove_keys([item], target, matching)[0], data)


def replace_keys(data: Any, target: Any, matching_parameter: str = "equality") -> Any:
    """Rename keys in nested data. Each item of ``target`` has ``before`` and ``after``."""
    matching = "equal" if matching_parameter == "equality" else matching_parameter
    return _deep(lambda item: general.replace_keys([item], target, matching)[0], data)


FILTERS: dict[str, Callable[..., Any]] = {
    "get_path": get_path,
    "index_of": index_of,
    "ip4_hex": ip4_hex,
    "ipcut": ipcut,
    "network_in_network": network_in_network,
    "network_in_usable": network_in_usable,
    "next_nth_usable": next_nth_usable,
    "previous_nth_usable": previous_nth_usable,
    "reduce_on_network": reduce_on_network,
    "remove_keys": remove_keys,
    "replace_keys": replace_keys,
    "to_paths": to_paths,
    "usable_range": usable_range,
}
