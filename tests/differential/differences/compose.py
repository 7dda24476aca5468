"""Where provision reads Compose files differently from `docker stack deploy`.

``explains`` receives the files, and one `Setting` from each tool.
"""

import json
import re
import subprocess
import tempfile
from dataclasses import replace
from functools import reduce
from pathlib import Path

from tests.differential.comparison import Difference
from tests.differential.compose_files import VARIABLES, Files, Plain
from tests.differential.stack_settings import REFUSED, translate

_ONLY_DOCKER_REFUSES = {
    r"must be a string, number or null": r"(?i)Plain\('(true|false|\d{4}-\d\d-\d\d.*?)'\)",
    r"Does not match format 'duration'": r"'1d'",
    r"test and disable|has a test and is disabled": r"\['NONE'\]",
    r"(ports|volumes) array items\S+ must be unique": r"('target': [^,}]+)[^\]]+\1",
    r"contains whitespaces": r"A (=|(\\r)?\\n)|export A",
}
"""Docker's message, and what the files contain if provision accepts them."""
_KEYS = {
    "TTY": "tty",
    "OpenStdin": "stdin_open",
    "Dir": "working_dir",
    "Command": "entrypoint",
    "Args": "command",
    "MaxReplicas": "max_replicas_per_node",
}
"""The keys of Compose files that are not named like their setting."""
_EMPTY = (False, [], "", "0", "0s", "${UNSET:-false}")


def _name(setting):
    return setting.path.rpartition("/")[2]


def _translated(files):
    with tempfile.TemporaryDirectory() as folder:
        return translate(files.write(Path(folder)))


def _alone(files, service):
    """Return the settings that provision reads from a single file with this service."""
    return _translated(replace(files, services=(service,), declarations=()))


def _keys(service):
    """Return the keys of a service with their values, and those of ``deploy`` one by one."""
    deploy = [("deploy", {key: value}) for key, value in service.get("deploy", {}).items()]
    return [*service.items(), *deploy]


def _accepts_more(files, ours, theirs):
    if ours.path != REFUSED or ours.value:
        return False
    wrong_value = "duration|size|EOF found|must be a string$"
    is_overridden = re.search(wrong_value, theirs.value) and any(
        re.search("not a (duration|size|command)", _alone(files, {key: value}).get(REFUSED, ""))
        for service in files.services[:-1]
        for key, value in _keys(service)
    )
    return is_overridden or any(
        re.search(message, theirs.value) and re.search(content, repr(files))
        for message, content in _ONLY_DOCKER_REFUSES.items()
    )


def _refuses_more(files, ours, theirs):
    message = (ours.path == REFUSED and ours.value) or ""
    if message.endswith(" twice"):
        alone = [_alone(files, {"ports": ports}) for ports in files.values("ports")]
        return any(settings.get(REFUSED, "").endswith(" twice") for settings in alone)
    if match := re.search("has two volumes at (.*)", message):
        return any(
            sum(match[1] in (v.split(":") if isinstance(v, str) else v.values()) for v in volumes)
            > 1
            for volumes in files.values("volumes")
        )
    if match := re.search("has two (secrets|configs) at (.*)", message):
        entries = [e for entries in files.values(match[1]) for e in entries if isinstance(e, dict)]
        return len({entry["source"] for entry in entries if entry["target"] == match[2]}) > 1
    return re.search(r"^'127\.0\.0\.1:.* has an address|'r' is not an option", message)


def _interpolates_like_a_shell(files, ours, theirs):
    (labels, *_) = (*files.values("labels"), {})
    text = labels.get("text", "") if isinstance(labels, dict) else ""
    special = r"\$\{\w+:?(\+|-[^}]*(\$[$S{]|\{x)|\?[^}]*[-{])|\$\w+-"
    if not re.search(special, text) or _name(ours) not in ("text", REFUSED):
        return False
    if re.search(r"\+[^}]*\$[\d}]", text) and ours.path == REFUSED and ours.value:
        return "does not start a variable" in ours.value  # a shell has $2, and Compose does not
    quoted = text.replace("$$", r"\$").replace("{x}", r"{x\}")
    command = ["bash", "-c", f'printf %s "{quoted}"']
    shell = subprocess.run(command, env=VARIABLES, capture_output=True, text=True)
    if ours.path == REFUSED:
        return bool(ours.value) == bool(shell.returncode)
    return ours.value == shell.stdout


def _in_octal(entries):
    return json.loads(json.dumps(entries or []).replace('"Mode": 440', f'"Mode": {0o440}'))


def _same_entries(ours, theirs):
    return sorted(map(repr, ours or ())) == sorted(map(repr, theirs))


def _keeps_numbers(files, ours, theirs):
    if _name(ours) in ("Secrets", "Configs"):
        return "-0440}" in repr(files) and _same_entries(ours.value, _in_octal(theirs.value))
    if not re.search("/(Env|Labels)/", ours.path) or not theirs.value:
        return False
    if re.fullmatch(r"\d{4}-\d\d-\d\d.*", ours.value or ""):
        return theirs.value.startswith(ours.value[:10]) and theirs.value.endswith(" UTC")
    numbers = {"0o17": 15, "089": 89, "1.0": 1, "1e3": 1000, "1234567.5": 1234567.5}
    return ours.value in numbers and numbers[ours.value] == float(theirs.value)


def _keeps_environment(files, ours, theirs):
    if "/Env/" not in ours.path or ours.value is None:
        return False
    name = _name(ours)
    if theirs.value is None:
        later = files.values("environment")[1:]
        return name not in VARIABLES and any(name in environment for environment in later)
    if f"{name}={theirs.value}" in files.env_file and theirs.value.rstrip() == ours.value:
        return True
    return ours.value == "" and theirs.value == VARIABLES.get(name)


def _keeps_backslashes(files, ours, theirs):
    if _name(ours) not in ("Command", "Args") or not ours.value or not theirs.value:
        return False
    return "\\" in "".join(ours.value) and all(
        our.replace("\\", "") == their.replace("\\", "")
        for our, their in zip(ours.value, theirs.value, strict=True)
    )


def _leaves(value, key):
    """Return the values of a key at any depth."""
    if not isinstance(value, dict):
        return []
    inner = [leaf for item in value.values() for leaf in _leaves(item, key)]
    return [value[key], *inner] if key in value else inner


def _overrides_with_empty(files, ours, theirs):
    name, later = _name(ours), files.services[1:]
    if "/Env/" in ours.path:
        return bool(later) and ours.value == "" == _last_variable(files, ours.path)
    flags = [flag not in _EMPTY for flag in files.values("healthcheck", "disable")]
    if any(flags) and not flags[-1]:
        if ours.path == REFUSED:
            return ours.value is None and "is disabled" in theirs.value
        if "/Healthcheck/" in ours.path:
            check = reduce(_merged, files.values("healthcheck"))
            return ours.value == _alone(files, {"healthcheck": check}).get(ours.path)
    key = _KEYS.get(name) or _snake_case(name)
    if "/Ulimits/" in ours.path:
        key = ours.path.split("/")[-2]
    if section := re.search("(Update|Rollback)Config|RestartPolicy", ours.path):
        later = [service.get("deploy", {}).get(_snake_case(section[0])) for service in later]
    values = [leaf for service in later for leaf in _leaves(service, key)]
    if name in ("Command", "Args") and values and isinstance(values[-1], str):
        values = [re.sub("#.*", "", values[-1]).strip()]
    return ours.value is None and bool(values) and values[-1] in _EMPTY


def _snake_case(name):
    return re.sub("(?<=.)([A-Z])", r"_\1", name).lower()


def _last_variable(files, path):
    """Return the value that the last file which sets a variable gives to it."""
    value = None
    for service in files.services:
        keys = service.keys() & {"environment", "env_file"}
        value = _alone(files, {key: service[key] for key in keys}).get(path, value)
    return value


def _replaces_entries(files, ours, theirs):
    name = _name(ours)
    if len(files.services) == 1 or not ours.value or not theirs.value:
        return False
    if name == "Test":
        last = files.values("healthcheck", "test")[-1]
        return ours.value == (last if isinstance(last, list) else ["CMD-SHELL", last])
    if name == "Hosts":
        entries = [
            [entry.replace("=", ":").split(":", 1) for entry in hosts]
            if isinstance(hosts, list)
            else list(hosts.items())
            for hosts in files.values("extra_hosts")
        ]
        last = {host: number for number, pairs in enumerate(entries) for host, _ in pairs}
        return ours.value == sorted(
            (
                f"{address.strip('[]')} {host}"
                for number, pairs in enumerate(entries)
                for host, address in pairs
                if last[host] == number
            ),
        )
    if name not in ("Nameservers", "Search", "Constraints", "Preferences"):
        return False
    return ours.value == [
        entry for n, entry in enumerate(theirs.value) if entry not in theirs.value[:n]
    ]


def _keeps_entries(files, ours, theirs):
    name = _name(ours)
    if len(files.services) == 1:
        return False
    if ours.path == REFUSED:
        return "routing mesh" in (ours.value or "") and len(files.values("ports")) > 1
    if "/LogDriver/Options/" in ours.path:
        values = files.values("logging", "options", name)
        return theirs.value is None and ours.value == str(values[-1])
    if name == "Aliases":
        aliases = [
            alias for s in files.services for names in _leaves(s, "aliases") for alias in names
        ]
        return ours.value and theirs.value and {*theirs.value} < {*ours.value} <= {*aliases, "web"}
    identity = {"Ports": "PublishedPort", "Secrets": "SecretName", "Configs": "ConfigName"}.get(
        name
    )
    if not identity or not ours.value or not theirs.value:
        return False
    kept = {entry.get(identity) for entry in theirs.value}
    return all(entry in ours.value for entry in _in_octal(theirs.value)) and all(
        entry.get(identity) in kept for entry in ours.value
    )


def _merged(earlier, later):
    if not isinstance(earlier, dict) or not isinstance(later, dict):
        return earlier if later is None else later
    return {key: _merged(earlier.get(key), later.get(key)) for key in {**earlier, **later}}


def _merges_declarations(files, ours, theirs):
    declared = r"^networks/|/Networks/|/Mounts/.*/(Source$|VolumeOptions/)"
    if not re.search(declared, ours.path) or len(files.declarations) < 2:
        return False
    merged, last = {}, {"networks": {}, "volumes": {}}
    for declarations in files.declarations:
        for part in ("networks", "volumes"):
            for key, entry in declarations.get(part, {}).items():
                last[part][key] = entry
                labels = (entry or {}).get("labels", {})
                if isinstance(labels, list):
                    labels = dict(f"{text}=".split("=")[:2] for text in labels)
                merged = _merged(merged, {part: {key: entry and {**entry, "labels": labels}}})
    expected, unmerged = (
        _translated(replace(files, declarations=(declarations,))).get(ours.path)
        for declarations in (merged, last)
    )
    return ours.value == expected != unmerged


def _versions_content(files, ours, theirs):
    return _name(ours) == "provision.stack.version" and ours.value and theirs.value is None


def _passes_nocopy(files, ours, theirs):
    anonymous = [
        volume["target"]
        for volumes in files.values("volumes")
        for volume in volumes
        if isinstance(volume, dict) and not volume.get("source")
    ]
    paths = [f"/Mounts/{target}/VolumeOptions/NoCopy" for target in anonymous]
    return ours.value is True and ours.path.endswith(tuple(paths))


IN_FILES = (
    Difference(
        "Compose: variables",
        "`${A:-${B}}`, `${A:+x}`, `$A-x` and `${A:?not-set}` work as in `docker compose`; "
        "`docker stack deploy` refuses or misreads them. In a default, `$$` and `$NAME` of a set "
        "variable are replaced with a warning, unless another `$` shows that it is plain text, "
        "such as `$2y$05$...`. Docker never looks into a default.",
        Files(({"labels": {"text": "${UNSET:-${SET}}"}},)),
        _interpolates_like_a_shell,
    ),
    Difference(
        "Compose: accepted input",
        "provision accepts what has one evident meaning: `true` or a date without quotes as a "
        "variable or label, `1d`, a repeated entry, a wrong value that a later file replaces, "
        "`A = 1` in an `env_file`, and newer keys such as `content` of a config. "
        "Docker refuses these.",
        Files(({"environment": {"A": Plain("true")}},)),
        _accepts_more,
    ),
    Difference(
        "Compose: refused input",
        "`docker_stack` refuses a port on one address such as `127.0.0.1`, an unknown option of a "
        "volume, and a port or mount point that a file has twice. Docker publishes the port on all "
        "addresses, mounts `:readonly` writable, and drops repeated entries when it merges files.",
        Files(({"ports": ["127.0.0.1:18080:80"]},)),
        _refuses_more,
    ),
    Difference(
        "Compose: numbers",
        "Without quotes, `1.0`, `1e3`, `089`, `0o17` and dates reach variables and labels as "
        "written, and `mode: ${MODE:-0440}` is octal. Docker passes `1`, `1000`, `89`, `15` and "
        "a date with a time, and reads that mode as decimal.",
        Files(({"environment": {"A": Plain("1.0")}},)),
        _keeps_numbers,
    ),
    Difference(
        "Compose: `environment`, `env_file`",
        "`A=` stays empty, spaces at the end of a line are dropped, and `A` without a value "
        "anywhere leaves the value of the image or an earlier file. Docker fills `A=` from your "
        "shell, keeps the invisible spaces, and unsets `A`.",
        Files(({"environment": ["SET="]},)),
        _keeps_environment,
    ),
    Difference(
        "Compose: `command`, `entrypoint`",
        'The backslash in `printf "a\\n"` stays, as in a shell. Docker drops it.',
        Files(({"command": 'printf "a\\n"'},)),
        _keeps_backslashes,
    ),
    Difference(
        "Compose: several files",
        "`false`, `0` and empty values of a later file override earlier ones. Docker ignores most "
        "of them, so that `read_only: false` has no effect.",
        Files(({"read_only": True}, {"read_only": False})),
        _overrides_with_empty,
    ),
    Difference(
        "Compose: several files",
        "A later file replaces `healthcheck.test` and the addresses of a name in `extra_hosts`, "
        "and repeated list entries count once. Docker appends them, which breaks the health check.",
        Files(({"healthcheck": {"test": "a"}}, {"healthcheck": {"test": "b"}})),
        _replaces_entries,
    ),
    Difference(
        "Compose: several files",
        "provision keeps `443/tcp` beside `443/udp`, all unpublished ports, a secret's second "
        "target, earlier network aliases, and all logging options. Docker loses some of them.",
        Files(({"ports": ["443:443"]}, {"ports": ["443:443/udp"]})),
        _keeps_entries,
    ),
    Difference(
        "Compose: several files",
        "Declarations of the same volume or network are merged, as in `docker compose`, with a "
        "warning if that keeps `name` or `external`. Docker uses only the last one, and then "
        "mounts another volume.",
        Files(
            ({"volumes": ["data:/data"]}, {}),
            ({"volumes": {"data": {"name": "own-name"}}}, {"volumes": {"data": None}}),
        ),
        _merges_declarations,
    ),
)
IN_DEPLOYMENTS = (
    Difference(
        "Compose: secrets and configs",
        "Their names end with a hash of the content, and new content creates a new version. Docker "
        "fails when the content changes.",
        Files(({"secrets": ["one"]},), ({"secrets": {"one": {"file": "one.txt"}}},)),
        _versions_content,
    ),
    Difference(
        "Compose: volumes",
        "`nocopy` also applies to a volume without a name. Docker ignores it there.",
        Files(({"volumes": [{"type": "volume", "target": "/a", "volume": {"nocopy": True}}]},)),
        _passes_nocopy,
    ),
)
DIFFERENCES = (*IN_FILES, *IN_DEPLOYMENTS)
