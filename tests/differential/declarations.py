"""Ask the reference about its parameters, and compare its declarations with provision's."""

import itertools
import json
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from provision.agent.conversion import BY_TYPE
from provision.agent.protocol import date_as_text
from provision.agent.spec import Param, Spec
from tests.compat import ansible_venv

Declared = Mapping[str, Any]
"""A module or parameter in Ansible's notation: ``options``, ``type``, ``required_if`` and so on."""


class Deviation(NamedTuple):
    """``subject`` reads like ``copy.dest: required``."""

    subject: str
    ours: Any
    theirs: Any


@contextmanager
def reference_validation() -> Iterator[Callable[..., Any]]:
    """Provide a function that calls those of validation.py by name."""
    script = Path(__file__).with_name("validation.py")
    command = [ansible_venv.program("python", newest=True), "-P", script]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, **pipes) as server:

        def ask(*request: Any) -> Any:
            print(json.dumps(request, default=date_as_text), file=server.stdin, flush=True)
            reply = server.stdout.readline()
            assert reply, "the reference has ended; its error is in the captured stderr"
            return json.loads(reply)

        yield ask


def import_name(spec: Spec) -> str:
    """Return the Python name of the reference's module."""
    if spec.collection != "ansible.builtin":
        return f"ansible_collections.{spec.collection}.plugins.modules.{spec.name}"
    return f"ansible.modules.{'command' if spec.name == 'shell' else spec.name}"


def deviations(path: str, ours: Spec | Param, theirs: Declared) -> Iterator[Deviation]:
    """Compare the parameters that both tools have, and their relations.

    Parameters and choices of only one tool are no deviation: provision's are extensions, and the
    real module runs a task that uses one of the reference's.
    """
    params = ours.params if isinstance(ours, Spec) else ours.options
    by_name = {name: param for param in params for name in (param.name, *param.aliases)}
    shared = {}
    for name, option in (theirs.get("options") or {}).items():
        names = [name, *(option.get("aliases") or ())]
        if param := next((by_name[name] for name in names if name in by_name), None):
            shared.update(dict.fromkeys(names, param.name))
            pairs = _attributes(param, option)
            pairs["aliases"] = ([n for n in names if by_name.get(n) is param], names)
            for key, (our, their) in pairs.items():
                if our != their:
                    yield Deviation(f"{path}.{param.name}: {key}", our, their)
            if param.options:
                yield from deviations(f"{path}.{param.name}", param, option)
    our_rules = _rules(ours._asdict(), {name: name for name in shared.values()})
    their_rules = _rules(theirs, shared)
    for rule in sorted(our_rules ^ their_rules):
        yield Deviation(f"{path}: {rule}", rule in our_rules, rule in their_rules)


def _attributes(param: Param, option: Declared) -> dict[str, tuple[Any, Any]]:
    default = list(param.default) if isinstance(param.default, tuple) else param.default
    kind, their_kind = param.type, option.get("type") or "str"
    if kind == "list":
        kind += f" of {param.elements or ('dict' if param.options else 'raw')}"
    if their_kind == "list":
        their_kind += f" of {option.get('elements') or 'raw'}"
    their_default = option.get("default")
    if their_default is not None and (convert := BY_TYPE.get(param.type)):
        default, their_default = default and convert(default), convert(their_default)
    if {repr(default), repr(their_default)} <= {"None", "''", "[]", "{}"}:
        default = their_default
    choices = option.get("choices") or ()
    return {
        "type": (kind, their_kind),
        "required": (param.required, bool(option.get("required"))),
        "default": (default, their_default),
        "secret": (param.secret, param.secret or bool(option.get("no_log"))),
        "options": (bool(param.options), bool(param.options or option.get("options"))),
        "choices": (bool(param.choices), bool(param.choices or choices)),
    }


def _rules(declared: Declared, shared: Mapping[str, str]) -> set[str]:
    """Return the relations between shared parameters as sentences, however they are grouped."""

    def known(names: Any) -> list[str]:
        names = [names] if isinstance(names, str) else names
        return sorted({shared[name] for name in names if name in shared})

    rules = set()
    for names in declared.get("mutually_exclusive") or ():
        rules |= {f"{a} excludes {b}" for a, b in itertools.combinations(known(names), 2)}
    for names in declared.get("required_together") or ():
        rules |= {f"{a} needs {b}" for a, b in itertools.permutations(known(names), 2)}
    for name, names in dict(declared.get("required_by") or ()).items():
        rules |= {f"{a} needs {b}" for a in known(name) for b in known(names)}
    for names in declared.get("required_one_of") or ():
        rules.add(f"needs {' or '.join(known(names))}")
    for name, value, names, *one_is_enough in declared.get("required_if") or ():
        needed = [" or ".join(known(names))] if any(one_is_enough) else known(names)
        rules |= {f"{a}={value} needs {b}" for a in known(name) for b in needed}
    return rules
