"""Run a function of the other files in this folder on a node, without installing them.

The input is a JSON object with ``modules`` (their sources), ``call`` and ``arguments``. The output
is the function's result. Its key ``problem`` is the text of an error, or "". Python 3.7.
"""

import json
import sys
import types

request = json.load(sys.stdin)
for name in ("hcl", "agent", "service", "adoption"):  # Each imports only earlier ones.
    module = sys.modules[name] = types.ModuleType(name)
    exec(compile(request["modules"][name], name, "exec"), module.__dict__)  # nosec B102
name, _, function = request["call"].partition(".")
try:
    result = getattr(sys.modules[name], function)(**request["arguments"])
except Exception as error:  # noqa: BLE001  (no_log would hide a traceback)
    result = {"problem": f"{request['call']} failed: {type(error).__name__}: {error}"}
json.dump({"problem": "", **result}, sys.stdout)
