"""The parameters and the connection of all docker_* modules."""

from __future__ import annotations

import contextlib
import itertools
import os
from typing import Any, Callable, Dict, List, Mapping, Optional, Sequence, Tuple

from provision.agent.conversion import to_dict
from provision.agent.docker.engine_api import DEFAULT_HOST, Engine
from provision.agent.spec import FALSE_WORDS, Param
from provision.agent.task import ModuleFailed, ModuleTask, warn
from provision.agent.web.tls import Tls

COLLECTION = "community.docker"

CONNECTION = (
    Param(
        "docker_host",
        "The Engine's unix:///path or tcp://host:port, as seen from the node. Default: "
        f"$DOCKER_HOST or {DEFAULT_HOST}.",
        aliases=("docker_url",),
    ),
    Param(
        "tls_hostname",
        "The expected name in the Engine's certificate. Default: $DOCKER_TLS_HOSTNAME.",
    ),
    Param(
        "api_version",
        "The API version. Default: $DOCKER_API_VERSION, or the newest that both support.",
        aliases=("docker_api_version",),
    ),
    Param(
        "timeout",
        "Seconds to wait for the Engine. Default: $DOCKER_TIMEOUT or 60.",
        type="int",
    ),
    Param(
        "ca_path",
        "The CA certificate on the node. Default: ca.pem in $DOCKER_CERT_PATH.",
        type="path",
        aliases=("ca_cert", "tls_ca_cert", "cacert_path"),
    ),
    Param(
        "client_cert",
        "The client certificate on the node. Default: cert.pem in $DOCKER_CERT_PATH.",
        type="path",
        aliases=("tls_client_cert", "cert_path"),
    ),
    Param(
        "client_key",
        "The client key on the node. Default: key.pem in $DOCKER_CERT_PATH.",
        type="path",
        aliases=("tls_client_key", "key_path"),
    ),
    Param("tls", "Use TLS without verifying the Engine. Default: $DOCKER_TLS.", type="bool"),
    Param(
        "validate_certs",
        "Use TLS and verify the Engine. Default: $DOCKER_TLS_VERIFY.",
        type="bool",
        aliases=("tls_verify",),
    ),
    Param(
        "use_ssh_client",
        "ssh:// is not supported, because the module runs on the Engine's node.",
        type="bool",
        default=False,
        choices=(False,),
    ),
    Param(
        "debug", "Return the calls of the Engine's API as docker_calls.", type="bool", default=False
    ),
)

Body = Callable[[ModuleTask, Engine], Dict[str, Any]]


def with_engine(body: Body) -> Callable[[ModuleTask], Dict[str, Any]]:
    """Return a module's ``run`` function, which calls ``body`` with the task and its Engine."""

    def run(task: ModuleTask) -> Dict[str, Any]:
        engine = connect(task)
        try:
            result = body(task, engine)
        except ModuleFailed as failure:
            if task.args["debug"]:
                failure.result.setdefault("docker_calls", engine.calls)
            raise
        if task.args["debug"]:
            result["docker_calls"] = engine.calls
        return result

    return run


def connect(task: ModuleTask) -> Engine:
    """Return a client for the Engine in a task's parameters and environment."""
    args = task.args
    env = dict(os.environ, **task.env)
    host = args["docker_host"] or env.get("DOCKER_HOST") or DEFAULT_HOST
    verify = _flag(args["validate_certs"], env.get("DOCKER_TLS_VERIFY"))
    use_tls = verify or _flag(args["tls"], env.get("DOCKER_TLS"))
    tls: Optional[Tls] = None
    if use_tls and not host.startswith("unix:"):
        tls = Tls(
            verify,
            args["ca_path"] or _in_cert_path(env, "ca.pem"),
            args["client_cert"] or _in_cert_path(env, "cert.pem"),
            args["client_key"] or _in_cert_path(env, "key.pem"),
            args["tls_hostname"] or env.get("DOCKER_TLS_HOSTNAME"),
        )
    version = args["api_version"] or env.get("DOCKER_API_VERSION") or "auto"
    return Engine(host, timeout_of(task), version, tls)


def timeout_of(task: ModuleTask) -> float:
    """Return how many seconds this task waits for the Engine."""
    if task.args["timeout"]:
        return float(task.args["timeout"])
    text = dict(os.environ, **task.env).get("DOCKER_TIMEOUT", "60")
    try:
        return float(text)
    except ValueError:
        raise task.fail(
            f"$DOCKER_TIMEOUT on the node is '{text}', not a number of seconds"
        ) from None


def _flag(argument: Optional[bool], env_value: Optional[str]) -> bool:
    if argument is not None:
        return argument
    return bool(env_value) and str(env_value).lower() not in FALSE_WORDS


def _in_cert_path(env: Mapping[str, str], name: str) -> Optional[str]:
    folder = env.get("DOCKER_CERT_PATH")
    return os.path.join(folder, name) if folder else None


def engine_filters(filters: Optional[Mapping[str, Any]]) -> Optional[Dict[str, List[str]]]:
    """Return the Engine's ``filters``, where every value is a list of strings, or None.

    Parameters:
        filters: maps each name to a value or a list of values. Values can be booleans.
    """
    if not filters:
        return None
    encoded_filters = {}
    for key, value in filters.items():
        values = value if isinstance(value, list) else [value]
        encoded_filters[str(key)] = [engine_text(item) for item in values]
    return encoded_filters


def select_keys(items: Optional[Sequence[Mapping[str, Any]]], keys: Sequence[str]) -> List[Any]:
    """Reduce each item to these keys."""
    return [{key: item[key] for key in keys if key in item} for item in items or ()]


def unquoted_keys(mapping: Optional[Mapping[str, Any]]) -> List[str]:
    """Return the keys of values such as ``yes`` and ``1.20``, whose spelling YAML has lost."""
    return [
        key
        for key, value in (mapping or {}).items()
        if isinstance(value, bool) or not isinstance(value, (str, int))
    ]


def warn_of_unquoted(mapping: Optional[Mapping[str, Any]], param: str) -> None:
    """Warn of values that are not text. The warning omits them, because they may be secret."""
    for key in unquoted_keys(mapping):
        warn(
            f"{param}: the value of '{key}' is converted, because Docker stores only text, and "
            "Ansible may refuse it; write it in quotes exactly as `docker inspect` shows it, "
            "because another spelling counts as a change"
        )


def text_values(mapping: Optional[Mapping[str, Any]], param: str = "labels") -> Dict[str, str]:
    """Return labels or options as text, in the spelling of all releases: ``true`` is True."""
    warn_of_unquoted(mapping, param)
    return {str(key): str(value) for key, value in (mapping or {}).items()}


def option_values(mapping: Optional[Mapping[str, Any]]) -> Dict[str, str]:
    """Return the options of a driver as text. Drivers parse them, so any spelling will do."""
    return {str(key): engine_text(value) for key, value in (mapping or {}).items()}


def with_lowercase_booleans(options: Optional[Mapping[str, str]]) -> Dict[str, str]:
    """Return options in the spelling of `option_values`. Releases up to 0.3 wrote True."""
    return {
        key: value.lower() if value in ("True", "False") else value
        for key, value in (options or {}).items()
    }


def respell(stored: Optional[Mapping[str, str]], requested: Mapping[str, str]) -> Dict[str, str]:
    """Return labels or options with the requested value wherever only an old spelling differs.

    Releases up to 0.3 wrote ``true`` as True, kept quotes, and read ``a=1 b=2`` as one entry.
    """
    values = dict(stored or {})
    readings = [with_lowercase_booleans(values)]
    entries = [f"{name}={value}" for name, value in values.items()]
    # An open quote joins two entries. The limit keeps the number of pairs small.
    for text in [*entries, *map(",".join, itertools.permutations(entries[:20], 2))]:
        with contextlib.suppress(ValueError):
            readings.append(to_dict(text))
    for name, value in requested.items():
        if any(reading.get(name) == value for reading in readings):
            values[name] = value
    return values


def engine_text(value: Any) -> str:
    """Return a value as text, with booleans in lowercase."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)


def get_nested(root: Any, path: Sequence[str]) -> Any:
    """Return the value at a path of keys, or None if a part of the path is missing."""
    for key in path:
        root = (root or {}).get(key)
    return root


def set_nested(root: Dict[str, Any], path: Sequence[str], value: Any) -> None:
    """Set the value at a path of keys, and create the missing dicts on the way."""
    for key in path[:-1]:
        if root.get(key) is None:
            root[key] = {}
        root = root[key]
    root[path[-1]] = value


def diff_of(changes: Mapping[str, Tuple[Any, Any]]) -> Dict[str, Dict[str, Any]]:
    """Return a result's ``diff`` for changes in the form name -> (current, requested)."""
    return {
        "before": {key: current for key, (current, _) in changes.items()},
        "after": {key: requested for key, (_, requested) in changes.items()},
    }
