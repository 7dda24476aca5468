"""Give the reference an equivalent of the input that only provision's editors accept.

If the reference merely failed on such input, nothing would check what provision does with it.
"""

import os
from pathlib import Path

_EDITORS = ("blockinfile", "ini_file", "lineinfile", "replace")
_LATIN_1, _STAND_IN = b"\xe9", "\ue0e9".encode()


class Rephrasing:
    """The tools of a machine. provision gets each call as it is."""

    def __init__(self, machine, root):
        self.provision = machine.provision
        self._machine = machine
        self._root = root

    def reference(self, module, args, check=False):
        args = plain_patterns(module, args)
        if module not in _EDITORS or "encoding" in args:
            return self._machine.reference(module, args, check)
        self._replace(_LATIN_1, _STAND_IN)
        result = self._machine.reference(module, args, check)
        self._replace(_STAND_IN, _LATIN_1)
        return result

    def _replace(self, old, new):
        for path in self._root.rglob("*"):
            if path.is_file() and old in (content := path.read_bytes()):
                status = path.stat()
                path.write_bytes(content.replace(old, new))
                os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def plain_patterns(module, args):
    """Return arguments with the same meaning for the generated texts, in Ansible's syntax."""
    args = dict(args)
    if module == "replace":
        for name in ("after", "before"):
            if "|" in args.get(name, ""):
                args[name] = f"(?:{args[name]})"
        if args.get("before", "").startswith("(?m)"):
            args["before"] = f"(?m:{args['before'][4:]})"
            if args.get("after"):
                args["after"] = "(?m)" + args["after"]
    elif module in ("lineinfile", "blockinfile"):
        for name in {"insertafter", "insertbefore"} & set(args):
            is_for_new_file = "(?m)" in args[name] and not Path(args["path"]).exists()
            is_idle = args[name] == "(" or (module == "blockinfile" and is_for_new_file)
            args[name] = "nowhere" if is_idle else args[name]
        if module == "blockinfile" and args.get("insertafter") == "BOF":
            args["insertbefore"] = args.pop("insertafter")
    return args
