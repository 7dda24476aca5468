"""Load the other files of this folder from standard input, so that no node has to store them."""

import json
import sys
import types

message = json.load(sys.stdin)
for name, source in message["modules"]:
    module = sys.modules[name] = types.ModuleType(name)
    exec(compile(source, name + ".py", "exec"), vars(module))  # nosec B102
module.main(message["action"], message["request"])
