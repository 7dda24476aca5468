"""Describe the public surface of the provision that this interpreter imports.

This code also runs with the Python of earlier releases, so it must work with their layouts.
"""

import ast
import importlib
import json
import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import click
import yaml

import provision
from tests.contract import python_api
from tests.contract.facts import Attributes, Facts, Key, one_of

ROOT = Path(provision.__file__).parents[1]

Found = Iterator[tuple[Key, Attributes]]

# Variables with other names count only if the code reads them by a literal name.
OUR_VARIABLES = re.compile(r"(PROVISION|ANSIBLE)_[A-Z_]*[A-Z]")
READ_VARIABLE = re.compile(r"""(?:environ\.get\(|getenv\(|envvar=)"([A-Z_]+)"[,)]""")


def describe(recorded: Iterable[Key] = ()) -> Facts:
    """Return all facts that need no run of a command.

    Parameters:
        recorded: the facts of earlier releases. Old names that are loaded on demand cannot be
            listed, so they are looked up.
    """
    from provision.cli.app import cli

    recorded = list(recorded)
    return {
        **dict(command(cli, ("command",))),
        **dict(_environment()),
        **dict(_shipped_files()),
        **dict(_modules()),
        **dict(_template_functions(recorded)),
        **dict(_fixtures()),
        **python_api.describe(recorded),
    }


def _first_module(*names: str) -> Any:
    """Import the first of these modules that the release has as a file."""
    paths = {name: ROOT.joinpath(*name.split(".")) for name in names}
    return importlib.import_module(
        next(name for name, path in paths.items() if path.with_suffix(".py").exists())
    )


def _input(kind: Any, choices: Any, required: Any, names: Iterable[str] = ()) -> Attributes:
    attributes = {"type": one_of([kind] if isinstance(kind, str) else kind)} if kind else {}
    if choices:
        attributes["choices"] = one_of(choices)
    if required:
        attributes["required"] = ""
        if len(set(names)) > 1:
            attributes["also"] = one_of(names)
    return attributes


def command(described: click.Command, key: Key) -> Found:
    """Describe a command with its options, arguments and subcommands, including hidden ones."""
    yield key, {}
    position = 0
    for parameter in described.params:
        choices = getattr(parameter.type, "choices", None)
        kind = "text" if choices else parameter.type.name.split()[0]
        if getattr(parameter, "is_flag", False) or getattr(parameter, "count", False):
            kind, choices = "flag", None
        elif isinstance(parameter.type, click.Path):
            kind = "path"
        if isinstance(parameter, click.Argument):
            position += 1
            names = [f"argument {position}"]
        else:
            names = [*parameter.opts, *parameter.secondary_opts]
        attributes = _input(kind, choices, parameter.required, names)
        if parameter.multiple or parameter.nargs == -1:
            attributes["repeatable"] = ""
        for name in names:
            yield (*key, name), attributes
    if isinstance(described, click.Group):
        context = click.Context(described)
        for name in described.list_commands(context):
            subcommand = described.get_command(context, name)
            assert subcommand is not None, name
            yield from command(subcommand, (*key, name))


def _environment() -> Found:
    names = set()
    for path in (ROOT / "provision").rglob("*.py"):
        if path.is_relative_to(ROOT / "provision" / "agent"):
            continue
        source = path.read_text()
        names.update(READ_VARIABLE.findall(source))
        if OUR_VARIABLES.search(source):
            nodes = ast.walk(ast.parse(source))
            texts = (str(node.value) for node in nodes if isinstance(node, ast.Constant))
            names.update(filter(OUR_VARIABLES.fullmatch, texts))
    for pattern in ("templates/**/*.sh", "ci/*", "playbooks/stacks/*.yml"):
        for path in filter(Path.is_file, ROOT.glob(pattern)):
            names.update(re.findall(r"\$\{?((?:PROVISION|WEB|TRAEFIK)_[A-Z_]+)", path.read_text()))
    if (ROOT / "provision" / "cli" / "known_settings.py").exists():
        from provision.cli.known_settings import SETTINGS

        names.update(setting.variable for setting in SETTINGS)
    for name in names:
        yield ("environment variable", name), {}


def _shipped_files() -> Found:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    for name in project["optional-dependencies"]:
        yield ("extra", name), {}
    for name in project["scripts"]:
        yield ("program", name), {}
    playbooks = ROOT / "playbooks"
    for path in (*playbooks.glob("*.yml"), *playbooks.glob("stacks/*.yml")):
        if path.name != "galaxy.yml":
            yield ("playbook", str(path.relative_to(playbooks))), {}
    for folder in filter(Path.is_dir, (playbooks / "roles").iterdir()):
        yield from role(folder)
    schema = ROOT / "provision" / "cluster" / "provision.schema.json"
    if schema.exists():
        yield from schema_keys(json.loads(schema.read_text()), ("provision.yaml",))


def role(folder: Path) -> Found:
    """Describe the variables and the entry points of a role."""

    def read(name: str) -> dict[str, Any]:
        path = folder / name
        return (yaml.safe_load(path.read_text()) if path.exists() else None) or {}

    key = ("role", folder.name)
    yield key, {}
    for name in read("defaults/main.yml"):
        yield (*key, name), {}
    for entry, spec in read("meta/argument_specs.yml").get("argument_specs", {}).items():
        yield (*key, f"tasks_from {entry}"), {}
        yield from _role_options(spec.get("options") or {}, key)


def _role_options(options: Mapping[str, Any], key: Key) -> Found:
    for name, option in options.items():
        kind = option.get("type", "str")
        yield (*key, name), _input(kind, option.get("choices"), option.get("required"))
        yield from _role_options(option.get("options") or {}, (*key, name))


def schema_keys(schema: Mapping[str, Any], key: Key) -> Found:
    """Describe the keys that a JSON schema allows."""
    for name, value in schema.get("properties", {}).items():
        required = name in schema.get("required", ())
        yield (*key, name), _input(value.get("type"), value.get("enum"), required)
        yield from schema_keys(value, (*key, name))
    for name, label in (("items", "[]"), ("additionalProperties", "*")):
        if isinstance(schema.get(name), dict):
            yield from schema_keys({"properties": {label: schema[name]}}, key)


def _modules() -> Found:
    catalog = _first_module("provision.runner.catalog", "provision.engine.catalog").catalog()
    for spec in {spec.name: spec for spec in map(catalog.own, catalog.names()) if spec}.values():
        yield from module(spec)


def module(spec: Any) -> Found:
    """Describe the names, parameters and return values of a module or action."""
    key = ("module", spec.name)
    features = ("free_form", "check_mode", "diff")
    yield key, {name: "" for name in features if getattr(spec, name)}
    for name in (spec.fqcn, *spec.aliases):
        yield (*key, f"named {name}"), {}
    for name, _ in spec.returns:
        yield (*key, f"returns {name}"), {}
    yield from _parameters(spec.params, key)


def _parameters(parameters: Iterable[Any], key: Key) -> Found:
    for parameter in parameters:
        names = (parameter.name, *parameter.aliases)
        for name in names:
            yield (*key, name), _input(parameter.type, parameter.choices, parameter.required, names)
        yield from _parameters(parameter.options, (*key, parameter.name))


def _template_functions(recorded: Iterable[Key]) -> Found:
    from provision.templating.environment import native_environment
    from provision.templating.lookups import LOOKUPS

    environment = native_environment()
    tables = {
        "filter": environment.filters,
        "test": environment.tests,
        "template function": environment.globals,
        "lookup": LOOKUPS,
    }
    for kind, names in tables.items():
        for name in names:
            yield (kind, name), {}
    yield from ((key, {}) for key in recorded if len(key) == 2 and key[1] in tables.get(key[0], ()))


def _fixtures() -> Found:
    import testinfra.plugin

    from provision.verify import plugin

    for source in (testinfra.plugin, plugin):
        for name, value in vars(source).items():
            if type(value).__name__ == "FixtureFunctionDefinition" and not name.startswith("_"):
                yield ("fixture", value.name), {}
