"""Find all files of Ansible's library that a module imports, directly or indirectly."""

import ast
import functools
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from provision.installed_ansible import InstalledAnsible
from provision.playbook.collections import BUILTIN, Collections, follow_redirects

_ROOTS = ("ansible", "ansible_collections")
_NAMES = r"[ \t]*(\((?:#.*|[^)#])*+\)|[^\n#;]*)"
_FROM = re.compile(rf"from[ \t]*(\.+|(?=ansible))([\w.]*)[ \t]*import\b{_NAMES}")
_IMPORT = re.compile(r"import[ \t]([^\n#;]*ansible[^\n#;]*)")
_ALIAS = """import sys
import {target}
sys.modules[__name__] = sys.modules["{target}"]
"""


@functools.cache
def imported(source: bytes, package: str) -> tuple[str, ...]:
    """Return the full names of all modules that a source imports.

    ``from a import b`` gives ``a`` and ``a.b``, because b may be a module.

    Parameters:
        package: The package of the source, for relative imports.

    Raises:
        SyntaxError, ValueError: The source is not Python.
    """
    return tuple(dict.fromkeys(_imported(source, package)))


def _imported(source: bytes, package: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = node.module or ""
            if node.level:
                parents = package.split(".")
                base = ".".join([*parents[: len(parents) - node.level + 1], *filter(None, [base])])
            yield base
            yield from (f"{base}.{alias.name}" for alias in node.names)


@functools.cache
def mentioned(source: bytes, package: str) -> tuple[str, ...]:
    """Return at least those names of ``imported`` that belong to Ansible, without parsing.

    Parsing the library would take longer than most playbooks. Names from comments do no harm.
    """
    text = re.sub(r"\\\r?\n", " ", source.decode("utf-8", "replace"))
    names = re.findall(r"\bansible\w*(?:\.\w+)*", " ".join(_IMPORT.findall(text)))
    parents = package.split(".")
    for dots, module, members in _FROM.findall(text):
        words = parents[: len(parents) - len(dots) + 1] if dots else []
        base = ".".join([*words, *filter(None, module.split("."))])
        names += [base, *(f"{base}.{name}" for name in re.findall(r"#.*|(\w+)", members) if name)]
    return tuple(dict.fromkeys(names))


def uses_ansible(source: bytes, package: str) -> bool:
    """Return whether a module uses Ansible's Python library."""
    if re.search(rb"\nfrom ansible\.module_utils\.basic import ", source):
        return True
    try:
        return any(name.split(".")[0] in _ROOTS for name in imported(source, package))
    except SyntaxError, ValueError:
        return False


@dataclass
class Closure:
    """The files that a module needs.

    Parameters:
        utilities: Folders with modules that replace those of ``ansible.module_utils``.

    Attributes:
        files: Contents by path, relative to a folder of ``sys.path``.
    """

    ansible: InstalledAnsible
    collections: Collections
    utilities: tuple[Path, ...] = ()
    files: dict[str, bytes] = field(default_factory=dict)

    def add(self, name: str) -> None:
        """Add a module, its packages and everything that they import.

        Missing files are ignored, because an import may be optional. If it is required, Python on
        the node reports the error.
        """
        words = name.split(".")
        if words[0] not in _ROOTS:
            return
        for count in range(1, len(words) + 1):
            self._add_file(".".join(words[:count]))
            if "/".join(words[:count]) + ".py" in self.files:
                break  # The rest is a name in this module.

    def add_source(self, name: str, source: bytes, *, package: bool = False) -> None:
        """Add a module with this source, and everything that it imports."""
        path = name.replace(".", "/") + ("/__init__.py" if package else ".py")
        if path in self.files:
            return
        self.files[path] = source
        parent = name if package else name.rpartition(".")[0]
        self.add(parent)
        for imported_name in mentioned(source, parent):
            self.add(imported_name)

    def _add_file(self, name: str) -> None:
        path = name.replace(".", "/")
        if f"{path}.py" in self.files or f"{path}/__init__.py" in self.files:
            return
        if name == "ansible":
            version = f"__version__ = {self.ansible.version!r}\n"
            self.files["ansible/__init__.py"] = version.encode()
            return
        for stem in self._candidates(name):
            if (stem / "__init__.py").is_file():
                self.add_source(name, (stem / "__init__.py").read_bytes(), package=True)
                return
            if stem.with_name(stem.name + ".py").is_file():
                self.add_source(name, stem.with_name(stem.name + ".py").read_bytes())
                return
            if stem.is_dir():
                self.add_source(name, b"", package=True)
                return
        self._add_moved(name)

    def _candidates(self, name: str) -> Iterator[Path]:
        """Yield the paths where a module may be, without a file extension."""
        words = name.split(".")
        if words[0] == "ansible":
            if words[1] == "module_utils" and len(words) > 2:
                yield from (folder.joinpath(*words[2:]) for folder in self.utilities)
            if words[1] in ("module_utils", "modules"):
                yield self.ansible.core.joinpath(*words[1:])
        elif len(words) <= 2:
            yield from (folder.joinpath(*words[1:]) for folder in self.collections.folders())
        else:
            folder = self.collections.find(".".join(words[1:3]))
            if folder:
                yield folder.joinpath(*words[3:])

    def _add_moved(self, name: str) -> None:
        """Add an alias for a module that its collection has moved."""
        words = name.split(".")
        if name.startswith("ansible.module_utils."):
            old_name = f"{BUILTIN[0]}." + ".".join(words[2:])
        elif words[3:5] == ["plugins", "module_utils"] and len(words) > 5:
            old_name = ".".join([*words[1:3], *words[5:]])
        else:
            return
        target, _ = follow_redirects(self.collections, "module_utils", old_name)
        if target == old_name:
            return
        import_name = _python_name(target)
        self.add_source(name, _ALIAS.format(target=import_name).encode())
        self.add(import_name)


def _python_name(target: str) -> str:
    """Return the import name of a redirect's target, which may be the name of a plugin."""
    if target.startswith(_ROOTS[1] + "."):
        return target
    words = target.split(".")
    if ".".join(words[:2]) in BUILTIN:
        return ".".join(["ansible.module_utils", *words[2:]])
    return ".".join([_ROOTS[1], *words[:2], "plugins.module_utils", *words[2:]])
