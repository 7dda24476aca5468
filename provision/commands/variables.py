"""Read the values of -e / --extra-vars, in the format of ansible-playbook."""

import re
from pathlib import Path
from typing import Any

from provision.cluster.inventories import passwords
from provision.commands.cluster_inventory import rehearsed_inventory
from provision.commands.vaults import use_for_rehearsal
from provision.errors import DataError, Location, PlaybookError, UsageError
from provision.invocation.invocation import Invocation
lazy from provision.inventory.variable_files import EXTRA_VARS_FILES, read_yaml
lazy from provision.inventory.vault import Vault
lazy from provision.located import parse_yaml, trust
lazy from provision.playbook.arguments import parse_text


def parse_extra_vars(values: tuple[str, ...], vault: Vault | None = None) -> dict[str, Any]:
    """Return the variables of all -e options. Later ones override earlier ones.

    Parameters:
        vault: decrypts encrypted files.

    Raises:
        UsageError: a value is not a mapping.
        DataError: a file cannot be read or decrypted.
    """
    variables: dict[str, Any] = {}
    for value in values:
        variables.update(_parse(value, vault))
    return variables


def cluster_extra_vars(values: tuple[str, ...], common: Invocation | None = None) -> dict[str, Any]:
    """Return the variables of -e for a cluster's command, whose connections use them too.

    Parameters:
        common: selects the only cluster that gets the variables, which may be a rehearsal.

    Raises:
        UsageError, DataError: see ``parse_extra_vars``.
    """
    given = passwords.current()
    if values and common and (rehearsed := rehearsed_inventory(common, ())):
        use_for_rehearsal(common, rehearsed)
    variables = parse_extra_vars(values, given.for_vault(str(Path.cwd()))) if values else {}
    given.variables = variables
    return variables


def _parse(value: str, vault: Vault | None) -> dict[str, Any]:

    if value.startswith("@"):
        file = _file(value[1:])
        EXTRA_VARS_FILES.add(str(file))
        variables = read_yaml(file, vault)
    elif value.lstrip().startswith(("{", "[")) or ": " in value.split("=", 1)[0]:
        try:
            variables = parse_yaml(value, "--extra-vars", trusted=True)
        except DataError as error:
            raise UsageError(f"-e {value!r} is not YAML or JSON: {error}") from None
    else:
        variables = _pairs(value)
    if variables is None:
        return {}
    if not isinstance(variables, dict):
        raise UsageError(
            f"-e {value!r} is not a mapping",
            hint="write -e key=value, -e '{\"key\": 1}' or -e @file.yml",
        )
    return dict(variables)


def _file(name: str) -> Path:
    try:
        return Path(name).expanduser()
    except RuntimeError as error:  # The path begins with ~USER, but this user does not exist.
        raise UsageError(f"-e @{name}: cannot read this file: {error}") from None


def _pairs(value: str) -> dict[str, str]:
    """Parse ``key=value`` pairs like the arguments of a task, as ansible-playbook does."""
    # The full parser imports Jinja, which would delay the connections.
    if simple_pair := re.fullmatch(r"([A-Za-z_]\w*)=([\w./:,@-]*)", value):
        return {simple_pair[1]: trust(simple_pair[2])}
    try:
        pairs, rest = parse_text(value, Location("--extra-vars"), lambda key: True)
    except PlaybookError as error:
        raise UsageError(f"-e: {error.message}") from None
    if rest:
        raise UsageError(f"-e: '{rest}' has no value", hint="write -e key=value")
    return {key: trust(text) for key, text in pairs.items()}
