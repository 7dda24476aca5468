"""Answer questions about Ansible's handling of arguments. This runs in the reference's Python.

Each line of input is a JSON list: the name of a function below, then its arguments.
"""

import importlib
import json
import sys

from ansible.module_utils import basic
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.module_utils.testing import patch_module_args

RELATIONS = (
    "mutually_exclusive",
    "required_together",
    "required_one_of",
    "required_if",
    "required_by",
)


class Intercepted(BaseException):
    """Ends a module when it declares its parameters, before it does anything."""


def declaration(name):
    """Return what a module passes to AnsibleModule."""

    def intercept(self, argument_spec, **keywords):
        if keywords.get("add_file_common_args"):
            argument_spec = {**basic.FILE_COMMON_ARGUMENTS, **argument_spec}
        raise Intercepted(
            {"options": argument_spec, **{key: keywords.get(key) for key in RELATIONS}}
        )

    basic.AnsibleModule.__init__ = intercept
    sys.modules["consul"] = None  # the module consul cannot be imported with current py-consul
    try:
        with patch_module_args({}):
            importlib.import_module(name).main()
    except Intercepted as intercepted:
        return intercepted.args[0]
    raise RuntimeError(f"{name} declared no parameters")


def validate(declared, args):
    """Return the converted arguments, or the reasons for refusing them."""
    relations = {key: declared.get(key) for key in RELATIONS}
    try:
        result = ArgumentSpecValidator(declared["options"], **relations).validate(args)
    except Exception as error:  # noqa: BLE001 - a crash of the reference is one of its results
        return {"errors": [repr(error)]}
    if result.error_messages:
        return {"errors": result.error_messages}
    return {"args": result.validated_parameters}


def split(text, is_command):
    """Return the arguments in a line such as ``a=1 b="x y"``."""
    from ansible.errors import AnsibleError
    from ansible.parsing.splitter import parse_kv

    try:
        return {"args": parse_kv(text, check_raw=is_command)}
    except AnsibleError as error:
        return {"errors": [str(error)]}


def _plain(value):
    if isinstance(value, (set, frozenset, type({}.keys()))):
        return list(value)
    return getattr(value, "__name__", repr(value))


if __name__ == "__main__":
    for line in sys.stdin:
        function, *arguments = json.loads(line)
        print(json.dumps(globals()[function](*arguments), default=_plain), flush=True)
