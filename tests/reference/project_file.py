"""Generate docs/reference/provision-yaml.md from the file's schema and the roles' arguments."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from provision.cli.up import command as up
from provision.cluster.project.project_file import SCHEMA, role_variables
from tests.reference.markdown import NOTE, table

SECTIONS = ("docker", "consul", "swarm")

SET_BY_PROVISION = frozenset(
    """consul_acl_seed consul_gossip_key consul_remembered consul_tls_files
    docker_cluster_repository_url docker_cluster_source docker_cluster_version docker_restart
    docker_start docker_tls docker_tls_clients docker_tls_files docker_tls_keep docker_tls_port
    monitoring_host swarm_networks""".split()  # noqa: SIM905
)
"""Variables of the roles that commands or other keys of the file set."""

_OPTION_NAMES = {
    "name": "--cluster",
    "servers": "SERVER",
    "machines": "--create",
    "driver_options": "--driver-option",
    "consul.enabled": "--no-consul",
    "consul.secure": "--insecure-consul",
    "swarm.autolock": "--autolock",
    "swarm.drain_managers": "--drain-managers",
}
_TYPE_NAMES = {
    **dict.fromkeys(("string", "str"), "text"),
    **dict.fromkeys(("integer", "int"), "integer"),
    **dict.fromkeys(("boolean", "bool"), "true or false"),
    **dict.fromkeys(("array", "list"), "list"),
    **dict.fromkeys(("object", "dict"), "mapping"),
    "number": "number",
}

_INTRODUCTION = """\
`provision.yaml` holds the settings of a cluster, and belongs in version control. `provision init`
writes one. For a cluster that exists, `provision init NAME` writes its current settings.

```yaml
name: staging
nodes: 3
memory: 2G
consul: {dns: true, services: true}
variables:
  consul_raft_multiplier: 5
```

After an edit, run `provision up` and then `provision bootstrap`. When one of them succeeds, the
cluster remembers the settings for all other commands.

Commands look for the file only in the current folder, and use these parts of it:

| commands | use |
| --- | --- |
| all that select a cluster | `name` |
| `up`, `plan`, `bootstrap`, `cluster reclaim` | the settings, if it declares the selected cluster |
| `up` and `plan` of a [rehearsal](../inventory.md) | the settings, if it names the same inventory |
| `test` | [most settings](checks.md#settings-and-existing-machines), for its own cluster |
| `play` and `run` on an imported cluster | the inventory in `servers` or `machines` |

All keys are optional, and an unknown key is an error. No value is evaluated as a template. `init`
prints the path of a JSON Schema, with which editors complete and check the file.

Write versions with quotes, because YAML reads `1.20` as the number 1.2. provision refuses such a
number for a key that takes text, keeps its text for a role's variable that takes text, and warns
about it in other variables. A leading zero does not make the number of a key octal.

## Precedence

The first of these that has a value wins:

1. The command line: an option, or `-e` for a variable of the roles.
2. `provision.yaml`.
3. What the cluster remembers from earlier commands.
4. The default.

The cluster remembers options, so a key that has an option keeps its value when you remove it from
the file. Any other key then returns to its default, but networks are never deleted. `-e` applies
to one command only; the [installed versions](../clusters.md#select-versions-of-docker-and-consul)
and their mirrors are remembered. Set a key that has an option only in these two ways, and not
through the role's variable.

The environment has no settings, but selects the cluster: `--cluster` comes first, then
`PROVISION_CLUSTER`, `name` in the file, the choice of `provision use`, and `swarm`. A file without
`name` declares the cluster that the last two select, unless `provision use` has selected the
cluster of [another project](../clusters.md#projects). Commands warn if they do not apply it.

The [state folder](../clusters.md#state-and-secrets) is an inventory, so variables in its
`group_vars/all/own.yml` replace defaults too, but `provision.yaml` wins over them. A variable for a
single node goes into `host_vars/NODE.yml` there, and not into `provision.yaml` as well.
"""


def page() -> Iterator[str]:
    """Yield the lines of the page."""
    keys = json.loads(SCHEMA.read_text(encoding="utf-8"))["properties"]
    yield from ("# provision.yaml", "", NOTE, _INTRODUCTION, "## Cluster", "")
    yield "[`provision up`](commands.md#provision-up) lists the defaults of the options. Its other"
    yield "options, such as `--node-release`, have no key.\n"
    yield from table(
        ("key", "type", "option", ""),
        (
            (f"`{key}`", _type(spec), _option(key), spec["description"])
            for key, spec in keys.items()
            if key not in (*SECTIONS, "networks", "variables")
        ),
    )
    yield from ("", "## networks", "")
    yield "A list of overlay networks. The attachable network `services` is always added.\n"
    network_keys = keys["networks"]["items"]["properties"]
    yield from table(
        ("key", "type", ""),
        ((f"`{key}`", _type(spec), spec["description"]) for key, spec in network_keys.items()),
    )
    for section in SECTIONS:
        yield from _section(section, keys[section]["properties"])
    yield from ("", "## variables", "")
    yield "A mapping with any other variables of the roles, by their full names. Unknown names"
    yield "are accepted. `up` and `plan` check the values for the roles docker, consul and swarm."
    yield "A key in one of the sections above wins over the same variable here."
    yield "Host variables go into [`host_vars/NODE.yml`](#precedence) instead."
    yield "`drills: allowed` permits [drills](../drills.md).\n"
    with_key = {f"{section}_{key}" for section in SECTIONS for key in keys[section]["properties"]}
    yield from table(
        ("variable", "type", "default", ""),
        (
            (f"`{name}`", _type(spec), _default(spec), spec["description"])
            for role in (*SECTIONS, "monitoring")
            for name, spec in role_variables(role).items()
            if name not in with_key | SET_BY_PROVISION
        ),
    )


def _section(section: str, keys: Mapping[str, Any]) -> Iterator[str]:
    variables = role_variables(section)
    yield from ("", f"## {section}", "")
    yield from table(
        ("key", "type", "default", "option or variable", ""),
        (
            (
                f"`{key}`",
                _type(spec),
                _default(variables.get(f"{section}_{key}", spec)),
                _option(f"{section}.{key}") or f"`{section}_{key}`",
                spec["description"],
            )
            for key, spec in keys.items()
        ),
    )


def _option(key: str) -> str:
    options = [name for param in up.params for name in (*param.opts, *param.secondary_opts)]
    name = _OPTION_NAMES.get(key, f"--{key}")
    return f"`{name}`" if key in _OPTION_NAMES or name in options else ""


def _type(spec: Mapping[str, Any]) -> str:
    if choices := spec.get("enum") or spec.get("choices"):
        return ", ".join(f"`{choice}`" for choice in choices if choice)
    types = spec["type"] if isinstance(spec["type"], list) else [spec["type"]]
    return " or ".join(_TYPE_NAMES[name] for name in types)


def _default(spec: Mapping[str, Any]) -> str:
    value = spec.get("default")
    if value in (None, "", [], {}) or (value == 0 and value is not False) or "{{" in str(value):
        return ""
    return f"`{value if isinstance(value, str) else json.dumps(value)}`"
