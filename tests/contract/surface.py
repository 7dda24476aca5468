"""Describe the commands and the Python names of the provision that this interpreter imports."""

import inspect
import re
from annotationlib import Format, get_annotations
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, get_protocol_members, is_protocol
from unittest.mock import Mock

import click

import provision
from provision import pytest_plugin
from provision.cli.app import cli
from tests.contract.record import REQUIRED, Key, Promises

PAGE = Path(provision.__file__).parents[1] / "docs" / "reference" / "python.md"

_TABLE = re.compile(r"^\| (.+?) \|.*\n\| --- .*\n((?:\|.*\n)+)", re.M)
_FIXTURE_MODULES = ("provision.verify.plugin", "provision.pytest_plugin.session")
_RECEIVED = {
    "Up.cluster": "provision.cluster.cluster:Cluster",
    "answer": "provision.access.view:Answer",
    "checks": "provision.verify.parallel:ParallelChecks",
    "host": "provision.inventory:Host",
    "inventory": "provision.inventory:Inventory",
    "node": "provision.access.view:Node",
    "plan": "provision.verify.plugin:Plan",
    "plan.consul": "provision.access.consul_tokens:ConsulTokens",
    "task": "provision.agent.task:ModuleTask",
}
"""The classes of the objects that programs only receive. These classes may move."""


def commands() -> Promises:
    """Return the commands and options that the help shows, and those of the pytest plugin."""
    parser = Mock()
    pytest_plugin.pytest_addoption(parser)
    options = parser.getgroup().addoption.call_args_list
    promises: Promises = {("command", "pytest", option.args[0]): set() for option in options}
    return promises | command(cli, ("command", "provision"))


def command(described: click.Command, key: Key = ()) -> Promises:
    """Describe a command and its subcommands. The word ``common`` stands for the common options."""
    parameters = _parameters(described)
    common = {name: words for name, words in _parameters(cli).items() if name != "--version"}
    promises: Promises = {key: set()}
    if described is not cli and common.items() <= parameters.items():
        promises[key] = {"common"}
        parameters = {name: parameters[name] for name in parameters.keys() - common.keys()}
    promises |= {(*key, name): words for name, words in parameters.items()}
    if isinstance(described, click.Group):
        context = click.Context(described)
        for name in described.list_commands(context):
            if not (subcommand := described.get_command(context, name)).hidden:
                promises |= command(subcommand, (*key, name))
    return promises


def _parameters(described: click.Command) -> dict[str, set[str]]:
    parameters = {}
    arguments = [entry for entry in described.params if isinstance(entry, click.Argument)]
    for parameter in described.params:
        if parameter in arguments:
            name, words = f"argument {arguments.index(parameter) + 1}", set()
        elif parameter.hidden:
            continue
        else:
            name = next((name for name in parameter.opts if name[1] == "-"), parameter.opts[0])
            words = {*parameter.opts, *parameter.secondary_opts} - {name}
            words.add("flag" if parameter.is_flag or parameter.count else "value")
        words |= {f"={choice}" for choice in getattr(parameter.type, "choices", ())}
        if parameter.multiple or parameter.nargs == -1:
            words.add("repeatable")
        if parameter.required:
            words.add(REQUIRED)
        parameters[name] = words
    return parameters


def python_names() -> Promises:
    """Return the names in the first column of the page's tables, under the heading of each."""
    promises: Promises = {}
    for heading, rows in _TABLE.findall(PAGE.read_text()):
        for row in rows.splitlines():
            for name in re.findall(r"`(.+?)`", row.split("|")[1]):
                promises["python", heading.strip("`"), name] = set()
    return promises


def check_name(module: str, entry: str) -> None:
    """Raise an error unless a name, a member or a call works as the page writes it.

    Parameters:
        module: the module that has the name, or ``fixture``.
        entry: such as ``Cluster.play(playbook, check=)``.
    """
    path, is_call, arguments = entry.removesuffix(")").partition("(")
    owner_name, _, name = path.rpartition(".")
    if not owner_name:
        modules = _FIXTURE_MODULES if module == "fixture" else [module]
        values = [value for m in modules if (value := getattr(resolve_name(m), name, None))]
        assert values, "it is gone"
        assert module != "fixture" or "Fixture" in type(values[0]).__name__, "it is no fixture"
        if is_call:
            _check_call(_signature(values[0]), arguments)
        return
    owner = resolve_name(_RECEIVED.get(owner_name, f"{module}:{owner_name}"))
    assert name in _members(owner), "it is gone"
    if is_call:
        signature = _signature(getattr(owner, name))
        if inspect.isfunction(inspect.getattr_static(owner, name)):
            signature = signature.replace(parameters=list(signature.parameters.values())[1:])
        _check_call(signature, arguments)
        if is_protocol(owner):
            assert len(signature.parameters) == len(re.findall(r"\w+", arguments)), (
                "users' classes lack its new argument"
            )
    if is_protocol(owner):
        promised = {key[-1].partition("(")[0] for key in python_names()}
        members = {f"{owner_name}.{member}" for member in get_protocol_members(owner)}
        assert members <= promised, f"users' classes lack {members - promised}"


def _members(owner: type) -> set[str]:
    names = set(dir(owner))
    for base in owner.__mro__:
        names.update(get_annotations(base, format=Format.STRING))
        names.update(vars(base).get("__static_attributes__", ()))
    return names


def _signature(function: Any) -> inspect.Signature:
    return inspect.signature(function, annotation_format=Format.STRING)


def _check_call(signature: inspect.Signature, arguments: str) -> None:
    """Bind arguments such as ``node, *command, stdin=``. Each must reach the parameter it names."""
    words = arguments.replace(",", " ").split()
    positional = [word for word in words if not word.endswith("=")]
    keywords = {word.removesuffix("="): word for word in words if word.endswith("=")}
    bound = signature.bind(*positional, **keywords).arguments
    for word in positional:
        assert word[0] == "*" or bound.get(word) == word, f"its argument {word} has changed"
