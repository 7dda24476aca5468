"""Collect ``local``, the administrator's own facts in /etc/ansible/facts.d."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Tuple

from provision.agent.facts import sources

DIRECTORY = "/etc/ansible/facts.d"


class Local(NamedTuple):
    """The facts, and messages about invalid ones."""

    facts: Dict[str, Any]
    warnings: List[str]


def programs(directory: str = DIRECTORY) -> List[str]:
    """Return the paths of the fact files that are executable."""
    return [path for _, path in _files(directory) if os.access(path, os.X_OK)]


def _files(directory: str) -> List[Tuple[str, str]]:
    """Return the name and path of each fact file."""
    names = [name for name in sources.list_folder(directory) if name.endswith(".fact")]
    return [(name[: -len(".fact")], os.path.join(directory, name)) for name in names]


def collect(
    directory: str = DIRECTORY, run: Optional[Callable[[str], Tuple[int, str, str]]] = None
) -> Local:
    """Parse each ``NAME.fact`` as JSON or INI. An invalid file's value is an error message.

    Parameters:
        run: runs an executable fact, and returns exit status, stdout and stderr. Without it, such
            facts are omitted.
    """
    result = Local({}, [])
    for name, path in _files(directory):
        problem = ""
        if not os.path.exists(path):
            problem = "Could not stat fact {}: it is a broken link".format(path)
        elif not os.access(path, os.X_OK):
            text = sources.read_text(path)
        elif run:
            status, text, stderr = run(path)
            if status != 0:
                problem = "Failure executing fact script {}, rc {}: {}".format(
                    path, status, stderr.strip()
                )
        else:
            continue
        if not problem:
            try:
                result.facts[name] = parse(text)
                continue
            except ValueError as error:
                problem = "error loading facts as ini or JSON: {}: {}".format(path, error)
        result.facts[name] = problem
        result.warnings.append(problem)
    return result


def parse(text: str) -> Any:
    """Parse JSON, or INI as sections with keys. Raises ValueError for anything else."""
    with suppress(ValueError):
        return json.loads(text)
    import configparser  # takes 2 ms, and few nodes have such facts

    parser = configparser.ConfigParser()
    try:
        parser.read_string(text)
        return {section: dict(parser.items(section)) for section in parser.sections()}
    except configparser.Error as error:
        raise ValueError(str(error).replace("\n", " ")) from None
