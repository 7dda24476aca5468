"""Generate Compose files, and write them to a folder."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hypothesis import strategies as st

VARIABLES = {"HOME": "/home/me", "SET": "value", "EMPTY": "", "NUMBER": "7", "YES": "yes"}
NOWHERE = "node.labels.nowhere == true"
"""A constraint that keeps every task from starting."""


class Plain(str):
    """A YAML scalar without quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"Plain({str(self)!r})"


@dataclass(frozen=True)
class Files:
    """A stack with the service ``web``.

    Parameters:
        services: the settings of the service in each file. Later files are in another folder.
        declarations: the top-level keys of each file, beyond the minimum that the first one gets.
        env_file: the content of ``a.env``.
    """

    services: tuple[Mapping[str, Any], ...]
    declarations: tuple[Mapping[str, Any], ...] = ()
    env_file: str = "FROM_FILE=1\n"
    encoding: str = field(default="utf-8", repr=False)

    def values(self, *keys: str) -> list[Any]:
        """Return a setting of the service from each file that has it."""
        values = list(self.services)
        for key in keys:
            values = [value[key] for value in values if isinstance(value, dict) and key in value]
        return values

    def write(self, folder: Path) -> list[str]:
        """Write the files and those that they refer to. Return the paths of the Compose files."""
        (folder / "prod").mkdir(parents=True, exist_ok=True)
        for name in ("one.txt", "two.txt", "b.env", "prod/one.txt", "prod/a.env"):
            (folder / name).write_text(f"A={name}\n")
        (folder / "a.env").write_bytes(self.env_file.encode())
        paths = [
            folder / "0.yml",
            *(folder / f"prod/{n}.yml" for n in range(1, len(self.services))),
        ]
        for number, (path, service) in enumerate(zip(paths, self.services, strict=True)):
            document = {
                **dict(*self.declarations[number : number + 1]),
                "services": {"web": service},
            }
            if number == 0:
                document = _completed(document)
            path.write_bytes(_yaml(document).encode(self.encoding))
        return [str(path) for path in paths]


def _completed(document: dict[str, Any]) -> dict[str, Any]:
    """Add an image, and declare what the service uses."""
    web = document["services"]["web"]
    deploy = web.get("deploy", {})
    placement = deploy.get("placement", {})
    placement = {**placement, "constraints": [NOWHERE, *placement.get("constraints", ())]}
    web = {"image": "127.0.0.1:1/web:1", **web, "deploy": {**deploy, "placement": placement}}
    stored = {"one": {"file": "one.txt", "name": "named-one"}, "two": {"external": True}}
    minimum = {
        "networks": {"front": None, "back": None},
        "volumes": {"data": None, "logs": None},
        "secrets": stored,
        "configs": stored,
    }
    parts = {part: {**entries, **document.get(part, {})} for part, entries in minimum.items()}
    return {**parts, "services": {"web": web}}


def _yaml(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f'"{key}": {_yaml(item)}' for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_yaml, value)) + "]"
    return value if isinstance(value, Plain) else json.dumps(value, ensure_ascii=False)


def _one(*values: Any) -> st.SearchStrategy:
    return st.sampled_from(values)


def _mostly(usual: st.SearchStrategy, *rare: Any) -> st.SearchStrategy:
    return st.integers(0, 11).flatmap(lambda number: _one(*rare) if number == 7 else usual)


def _joined(*parts: st.SearchStrategy) -> st.SearchStrategy:
    return st.tuples(*parts).map("".join)


def _some(required: Mapping[str, Any] | None = None, /, **optional: Any) -> st.SearchStrategy:
    return st.fixed_dictionaries(required or {}, optional=optional)


def _list(entries: st.SearchStrategy, **options: Any) -> st.SearchStrategy:
    return st.lists(entries, min_size=1, max_size=3, **{"unique_by": repr, **options})


def _pairs(names: st.SearchStrategy, values: st.SearchStrategy) -> st.SearchStrategy:
    entries = st.one_of(_joined(names, _one("="), TEXTS), names)
    return st.dictionaries(names, values, max_size=3) | _list(entries)


_WORDS = _one(
    *("", "word", "a b", "a-b", "a:b?", "[::1]", "{x}", "{", "$2y$05$abc", "$apr1$x/y$z."),
    *("$$", "a$$b", "$SET", "$UNSET", "${SET}", "${UNSET:-z}", "5$"),
)
_NAMES = _one("SET", "EMPTY", "UNSET")
INTERPOLATIONS = _joined(
    _one("", "a", "$$", "a-", "{"),
    _mostly(
        st.one_of(
            _joined(_one("$"), _NAMES),
            _joined(_one("${"), _NAMES, _one("}")),
            _joined(_one("${"), _NAMES, _one(":-", "-"), _WORDS, _one("}")),
            _joined(_one("${"), _NAMES, _one(":-", "-", ":?", "?", ":+", "+"), _WORDS, _one("}")),
        ),
        *("$", "${", "${}", "$1", "${SET", "${ SET}", "${SET:1}"),
    ),
    _one("", "/b", ".b", "-b", " $$b", "_b"),
)
TEXTS = _one("x", "", "a b", " a ", "a=b", "é", "#", "'q'", "$$", "${SET}", "${UNSET:-$2y$05$a}")
SCALARS = st.one_of(
    TEXTS,
    st.integers(-1, 2**40),
    st.none(),
    _one(
        *("yes", "No", "on", "OFF", "y", "true", "False", "TRUE", "~", "null", "=", "22:22"),
        *("1:30:00", "0440", "0o17", "089", "0x1F", "0b11", "1_000", "+1", "1.0", "1.10", "1e3"),
        *(".5", "1234567.5", "1.2.3", "2024-13-45", "2024-01-02", "2024-01-02T10:00:00Z"),
    ).map(Plain),
)
_FLAGS = _one(True, False, "${YES}", "${UNSET:-false}")
_COUNTS = _one(0, 1, 3, "${NUMBER}")
_DURATIONS = _mostly(
    _one("0s", "1s", "5s", "10s", "1m30s", "1.5h", "500ms", ".5s", "2.s", "+1s", "9000μs", "0"),
    *("10", 10, "1 s", "1d", "soon"),
)
_SIZES = _mostly(_one("50M", "64m", "1.5g", "1GB", "1GiB", "9000k", "20 mb", ".5G"), "lots", "-1")
_LABELS = _pairs(_one("a", "b.c", "SET"), SCALARS)

_SHORT_PORTS = _joined(
    _mostly(
        _one(
            *("80", "81-82", "18080:80", "18080:81", "18081:80", "18080-18081:80-81", "0:80"),
            *("18080-18082:80", "0.0.0.0:18080:80", "0.0.0.0::80", "[::]:18081:80", ":80"),
        ),
        *("127.0.0.1:18080:80", "70000:80", "18080-18081:80-82", "18081-18080:80", "http"),
    ),
    _one("", "", "/tcp", "/udp", "/UDP", "/sctp", "/"),
)
_LONG_PORTS = _some(
    {"target": _one(80, 81, "${NUMBER}")},
    published=_one(18080, 18081, 0),
    protocol=_one("tcp", "udp"),
    mode=_one("host", "ingress"),
)
_TARGETS = _one("/data", "/logs", "/a b", "/etc/é", "/var/x/")
_FOLDERS = _one("/srv", "/srv/../x/", "./data", "../up", ".", "~", "~/data", ".hidden")
_VOLUMES = st.one_of(
    _TARGETS,
    _joined(_FOLDERS, _one(":"), _TARGETS, _mostly(_one("", ":ro", ":ro,rw", ":z,rshared"), ":r")),
    _joined(_one("data:", "logs:"), _TARGETS, _one("", ":rw", ":ro,nocopy", ":cached")),
    _some(
        {"type": _one("bind"), "source": _FOLDERS | _one("data"), "target": _TARGETS},
        read_only=_FLAGS,
        consistency=_one("cached"),
        bind=_some(propagation=_one("rslave", "private")),
    ),
    _some(
        {"type": _one("volume"), "target": _TARGETS},
        source=_mostly(_one("data", "logs", ""), "undeclared"),
        volume=_some(nocopy=_FLAGS),
    ),
    _some({"type": _one("tmpfs"), "target": _TARGETS}, tmpfs=_some(size=_one(0, 1048576))),
)
_REFERENCES = _list(
    _one("one", "two")
    | _some(
        {"source": _one("one", "two"), "target": _one("/etc/a", "b", "/run/c")},
        uid=_one("33"),
        gid=_one("0", "44"),
        mode=_one(0, 256, Plain("0440"), Plain("0o400"), "${UNSET:-0440}"),
    ),
    unique_by=lambda entry: entry if isinstance(entry, str) else entry["target"],
)
_COMMANDS = _list(TEXTS) | st.lists(
    _mostly(
        _one(
            *("run", "-x", "'a b'", '"a b"', "''", "a\\ b", 'a"b"c', "#c", "a#b", "\n", "\t"),
            *('"\\""', '"\\\\"', '"\\$$A"', '"\\n"', "'\\n'", "&&", "é"),
        ),
        *("'", '"', "\\"),
    ),
    max_size=4,
).map(" ".join)
_HOSTS, _ADDRESSES = _one("db", "cache"), _one("10.0.0.1", "10.0.0.2", "::1", "[fd00::1]")
_CAPABILITIES = _list(_one("NET_ADMIN", "cap_chown", "CAP_CHOWN", "ALL", "all"))
_UPDATES = {
    "parallelism": _COUNTS,
    "delay": _DURATIONS,
    "monitor": _DURATIONS,
    "max_failure_ratio": _one(0, 0.1, 1),
    "order": _one("start-first", "stop-first"),
}
_RESOURCES = {"cpus": _one("0.5", "1", "0.001", ".25"), "memory": _SIZES}
_DEPLOY = {
    "mode": _one("replicated", "global", "replicated-job", "global-job"),
    "replicas": _COUNTS,
    "endpoint_mode": _one("vip", "dnsrr", "VIP"),
    "labels": _LABELS,
    "update_config": _some(**_UPDATES, failure_action=_one("pause", "continue", "rollback")),
    "rollback_config": _some(**_UPDATES, failure_action=_one("pause", "continue")),
    "restart_policy": _some(
        condition=_one("any", "none", "on-failure"),
        delay=_DURATIONS,
        max_attempts=_COUNTS,
        window=_DURATIONS,
    ),
    "resources": _some(
        limits=_some(**_RESOURCES, pids=_one(0, 50, -1)), reservations=_some(**_RESOURCES)
    ),
    "placement": _some(
        constraints=_list(_one("node.role==manager", "node.labels.a != b c")),
        preferences=_list(_some({"spread": _one("node.labels.a", "node.labels.b")})),
        max_replicas_per_node=_COUNTS,
    ),
}
_SERVICE = {
    "ports": _list(st.one_of(_SHORT_PORTS, _LONG_PORTS, _one(80, Plain("53:53")))),
    "volumes": _list(_VOLUMES),
    "environment": _pairs(_one("A", "b.c", "SET", "EMPTY", "UNSET"), SCALARS),
    "env_file": _one("a.env", ["./a.env", "b.env"], ["b.env", "a.env"]),
    "secrets": _REFERENCES,
    "configs": _REFERENCES,
    "networks": _list(_one("front", "back", "default"))
    | st.dictionaries(_one("front", "back"), st.none() | _some(aliases=_list(_one("www", "web")))),
    "labels": _LABELS,
    "extra_hosts": _list(_joined(_HOSTS, _one(":", "="), _ADDRESSES))
    | st.dictionaries(_HOSTS, _ADDRESSES),
    "ulimits": st.dictionaries(
        _one("nofile", "nproc"), _one(-1, 0, 1024, "${NUMBER}", {"soft": 1, "hard": 2})
    ),
    "healthcheck": _some(
        test=_one("curl -f x || exit 1", ["CMD", "a b"], ["CMD-SHELL", "a"], ["NONE"]),
        interval=_DURATIONS,
        timeout=_DURATIONS,
        start_period=_DURATIONS,
        retries=_COUNTS,
    )
    | _some({"disable": _FLAGS}),
    "command": _COMMANDS,
    "entrypoint": _COMMANDS,
    "image": _one("127.0.0.1:1/web", "127.0.0.1:1/web:${NUMBER}"),
    "cap_add": _CAPABILITIES,
    "cap_drop": _CAPABILITIES,
    "dns": _one("10.0.0.1", ["10.0.0.2", "10.0.0.1"]),
    "dns_search": _one("a.test", ["b.test"]),
    "sysctls": _one({"net.core.somaxconn": 1024}, ["net.ipv4.tcp_syncookies=0"]),
    "logging": _some(
        driver=_one("json-file", "local"),
        options=_some(**{"max-size": _one("1m"), "max-file": _one(3, "2")}),
    ),
    "restart": _one("always", "no", "unless-stopped", "on-failure", "on-failure:3"),
    "stop_grace_period": _DURATIONS,
    "stop_signal": _one("SIGINT"),
    "user": _one("33", "www:www", Plain("33:33"), ""),
    "hostname": _one("h", "{{.Node.ID}}"),
    "working_dir": _one("/w", ""),
    "init": _one(True, False),
    **dict.fromkeys(("read_only", "tty", "stdin_open"), _FLAGS),
}
_STORED = st.dictionaries(
    _one("one", "two"),
    _some({"file": _one("one.txt", "./two.txt")}, labels=_one({"a": "b"}, ["c"]))
    | _one({"external": True, "name": "two"}, {"external": {"name": "two"}}),
)
_EXTERNAL = _one({"external": True, "name": "outside"}, {"external": {"name": "outside"}})
_SHARED = {"name": _one("own-name"), "labels": _one({"a": "b"}, ["c=d", "e"])}
_DECLARATIONS = {
    "secrets": _STORED,
    "configs": _STORED,
    "networks": _some(
        front=_EXTERNAL
        | _some(
            **_SHARED,
            driver=_one("overlay"),
            driver_opts=_one({"com.docker.network.driver.mtu": 1400}),
            attachable=_FLAGS,
            internal=_FLAGS,
            ipam=_some(driver=_one("default"), config=_one([{"subnet": "10.77.0.0/24"}])),
        )
    ),
    "volumes": _some(
        data=_EXTERNAL
        | st.none()
        | _some(**_SHARED, driver=_one("local"), driver_opts=_one({"type": "tmpfs", "o": 1}))
    ),
}
ENV_FILES = _joined(
    _one("", "\ufeff"),
    st.lists(
        _joined(
            _one("", "", " ", "\t", "# "),
            _mostly(_one("A", "b.c", "SET", "UNSET"), "", "export A", "A "),
            _one("", "=", "=x", "= x", "=x ", '="x"', "=a=b", "=a #b", "=$SET", "=a\x0cb\u2028c"),
            _one("\n", "\r\n", "\n\n"),
        ),
        max_size=4,
    ).map("".join),
)


@st.composite
def stacks(draw: st.DrawFn, files: int, settings: int) -> Files:
    """Generate files that set the same few keys, so that later ones override earlier ones."""
    names = [*_SERVICE, *(f"deploy.{key}" for key in _DEPLOY), "ports", "volumes", "networks"]
    keys = draw(st.lists(_one(*names), min_size=settings, max_size=settings, unique=True))
    services, declarations = [], []
    for _ in range(files):
        service = {key: draw(_SERVICE[key]) for key in keys if key in _SERVICE}
        deploy = {key: draw(values) for key, values in _DEPLOY.items() if f"deploy.{key}" in keys}
        services.append({**service, "deploy": deploy} if deploy else service)
        declarations.append({key: draw(_DECLARATIONS[key]) for key in keys if key in _DECLARATIONS})
    return Files(
        tuple(services),
        tuple(declarations),
        draw(ENV_FILES) if "env_file" in keys else "",
        draw(_mostly(_one("utf-8"), "utf-8-sig", "utf-16")),
    )
