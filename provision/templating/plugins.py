"""Filters, tests and lookups from the user's folders and from installed collections.

Python files in ``filter_plugins``, ``test_plugins`` and ``lookup_plugins`` of playbooks, roles and
ansible.cfg's folders are the user's own code. They run on this machine, like the lookup ``pipe``.
The user's lookups and most plugins from collections need ansible-core, whose loader finds them.

https://docs.ansible.com/ansible/latest/dev_guide/developing_locally.html
"""

import contextlib
import functools
import importlib.util
import logging
import re
import sys
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

from provision.agent.foreign_start import shorten_stack_walks
from provision.errors import TemplateError
from provision.extras import install_command
from provision.installed_ansible import how_to_install, installed_ansible
from provision.templating import ansible_shortcuts, older_plugins
from provision.templating.lazy import finalize
from provision.templating.plugin_values import (
    Variables,
    accept_in_ansibles_templates,
    for_plugin,
    returned,
    with_trust,
    without_marks,
)
from provision.templating.purity import REPLACEMENTS
from provision.templating.scope import Scope
from provision.templating.undefined import (
    Undefined,
    UndefinedUse,
    UndefinedVariable,
    error_placeholder,
)
lazy from provision.templating.fallbacks import FALLBACKS, full_name

Function = Callable[..., Any]
_CLASSES = {"filter": "FilterModule", "test": "TestModule"}
_KINDS = ("action", "cache", "callback", "connection", "lookup", "module", "module_utils", "vars")
"""The kinds of plugins that ansible-core finds beside playbooks and in roles."""
_NEEDS_ANSIBLE = rb"from\s*\.|from\s+ansible|import.*ansible|importlib|__package__"
_JSON_QUERY = "community.general.json_query"
"""The collection's filter calls the same library, but would import ansible-core first."""
_lock = threading.RLock()


class Plugins:
    """The plugins that templates can use in addition to provision's own.

    Attributes:
        collection_folder: returns the folder of a collection's plugin, given its kind and name.
    """

    def __init__(self) -> None:
        self.collection_folder: Callable[[str, str], Path | None] = lambda kind, name: None
        self._projects: list[Path] = []
        self._configured: Mapping[str, Sequence[Path]] = {}
        self._local: dict[str, dict[str, Function]] = {}
        self._lookups: set[str] | None = None
        self._registered_project_count = 0

    def add(self, project: Path) -> None:
        """Use the plugins in the folder of a playbook or role for all further templates."""
        if project.absolute() not in self._projects:
            self._projects.append(project.absolute())
            self._local, self._lookups = {}, None

    def configure(self, folders: Mapping[str, Sequence[Path]]) -> None:
        """Use the plugins in these folders, listed by kind, such as ``filter``."""
        self._configured = folders
        self._local, self._lookups = {}, None

    def local(self, kind: str) -> Mapping[str, Function]:
        """Return the filters or tests from the user's folders by name."""
        functions = self._local.get(kind)
        if functions is None:
            functions = {}
            with _lock:
                for folder in self.folders(kind):
                    for file in sorted(folder.glob("*.py")):
                        functions = {**_functions(kind, file), **functions}
                self._local[kind] = functions
        return functions

    def installed(self, kind: str, name: str) -> Function | None:
        """Return a filter or test of an installed collection or provision's fallback, or None."""
        name = full_name(kind, name)
        fallback = FALLBACKS[kind].get(name)
        if fallback and name == _JSON_QUERY and importlib.util.find_spec("jmespath"):
            return _adapt(kind, fallback, for_plugin)
        try:
            function = self._from_collection(kind, name)
        except TemplateError:
            if fallback is None:
                raise
            function = None
        return function or (_adapt(kind, fallback, for_plugin) if fallback else None)

    def _from_collection(self, kind: str, name: str) -> Function | None:
        with _lock:
            folder = self.collection_folder(kind, name) if _has_current_ansible() else None
            if folder and (function := _standalone(kind, folder, name.split(".", 2)[2])):
                return function
        loader = self.loader(kind)
        if loader is None:
            return None
        try:
            with _lock:
                plugin = loader.get(name)
        except KeyError:
            return None
        except Exception as error:  # noqa: BLE001 - for example, the collection removed the plugin
            raise TemplateError(str(error)) from None
        return plugin and _adapt(kind, plugin.j2_function, with_trust)

    def lookup(self, name: str) -> Function | None:
        """Return a function that runs a lookup from the user's folders or a collection, or None.

        Raises:
            TemplateError: the lookup is in the user's folders, but ansible-core is missing.
        """
        loader = self.loader("lookup")
        if loader is None:
            if self.has_local_lookup(name):
                raise TemplateError(
                    f"the lookup '{name}' needs ansible-core",
                    hint=how_to_install("ansible.builtin"),
                )
            return None
        with _lock:
            plugin = loader.find_plugin_with_context(name)
        return functools.partial(_run_lookup, loader, name) if plugin.resolved else None

    def accepts_undefined(self, name: str) -> bool:
        """Return whether a lookup plugin handles undefined terms itself."""
        loader = self.loader("lookup")
        with _lock:
            plugin = loader and loader.get(name, class_only=True)
        return getattr(plugin, "accept_args_markers", False) is True

    def has_local_lookup(self, name: str) -> bool:
        """Return whether the user's folders contain a lookup, which replaces provision's own."""
        if self._lookups is None:
            files = (file for folder in self.folders("lookup") for file in folder.glob("*.py"))
            self._lookups = {file.stem for file in files}
        return name in self._lookups

    def replaces(self, kind: str, name: str) -> bool:
        """Return whether the user's folders contain a filter, test or lookup of this name."""
        return self.has_local_lookup(name) if kind == "lookup" else name in self.local(kind)

    def folders(self, kind: str) -> list[Path]:
        """Return the user's folders for one kind of plugin."""
        plugin_folders = (project / f"{kind}_plugins" for project in self._projects)
        return [
            folder
            for folder in (*plugin_folders, *self._configured.get(kind, ()))
            if folder.is_dir()
        ]

    def loader(self, kind: str) -> Any:
        """Return ansible-core's loader for a kind of plugin, or None if it is not installed."""
        with _lock:
            loaders = _ansible_loaders()
            if loaders and self._registered_project_count < len(self._projects):
                self._registered_project_count = len(self._projects)
                projects = [str(project) for project in self._projects]
                collections: Any = import_module("ansible.utils.collection_loader")
                collections.AnsibleCollectionConfig.playbook_paths = projects
                for project in projects:
                    for plugin_kind in _KINDS:
                        getattr(loaders, f"{plugin_kind}_loader").add_directory(
                            project, with_subdir=True
                        )
        return getattr(loaders, f"{kind}_loader", None)


PLUGINS = Plugins()
REPLACEMENTS.exists = PLUGINS.replaces


def how_to_get(name: str) -> str | None:
    """Return a hint for an unknown filter, test or lookup."""
    words = name.split(".")
    if len(words) < 3 or name.startswith(("ansible.builtin.", "ansible.legacy.")):
        return None
    is_unusable = installed_ansible() and not _ansible_loaders()
    return how_to_upgrade() if is_unusable else how_to_install(".".join(words[:2]))


def how_to_upgrade() -> str:
    """Return a hint for plugins that need another ansible-core than the installed one."""
    if _has_current_ansible():
        return f"install an ansible-core for provision's Python: {install_command('ansible')}"
    return f"install a current ansible-core: {install_command('ansible')}"


def _has_current_ansible() -> bool:
    ansible = installed_ansible()
    # Lookups of older versions evaluate any text that they receive, including text from nodes.
    return bool(ansible and ansible.release >= (2, 19))


@functools.cache
def _ansible_loaders() -> Any:
    """Import and return ansible-core's plugin loaders, or None if they cannot be used."""
    ansible = installed_ansible()
    if ansible is None or not _has_current_ansible():
        return None
    _add_import_path(ansible.site)
    try:
        loaders: Any = import_module("ansible.plugins.loader")
        shorten_stack_walks()
        ansible_shortcuts.cache_metadata(ansible.version)
        loaders.init_plugin_loader()
    except SyntaxError, ImportError:
        if not ansible.has_other_python:
            raise
        logging.getLogger(__name__).warning(
            "[WARNING]: ansible-core %s cannot load plugins, because it is installed for %s and "
            "provision runs on python%d.%d; install provision with that Python, or run: %s",
            ansible.version,
            ansible.site.parent.name,
            *sys.version_info[:2],
            install_command("ansible"),
        )
        return None
    _load_in_turn(loaders)
    return loaders


def _load_in_turn(loaders: Any) -> None:
    """Let one thread at a time load a plugin, also when another plugin asks for it.

    The loaders are written for one process per host, and hand out what they have only half loaded.
    A plugin's constructor runs without the lock, because it may wait for a template.
    """

    def locked(method: Function) -> Function:
        @functools.wraps(method)
        def call(*args: Any, **kwargs: Any) -> Any:
            with _lock:
                return method(*args, **kwargs)

        return call

    for owner, name in (
        (loaders.PluginLoader, "find_plugin_with_context"),
        (loaders.PluginLoader, "_load_module_source"),
        (loaders.PluginLoader, "_load_config_defs"),
        (loaders.Jinja2Loader, "get_with_context"),
    ):
        if method := getattr(owner, name, None):  # A later ansible-core may drop a private one.
            setattr(owner, name, locked(method))


def _add_import_path(site: Path) -> None:
    older_plugins.allow()
    # Append the folder, so that provision keeps its own versions of shared dependencies.
    if str(site) not in sys.path:
        sys.path.append(str(site))


@functools.cache
def _functions(kind: str, file: Path) -> dict[str, Function]:
    """Return the filters or tests that a file defines, or none if it cannot be imported."""
    try:
        plugins = _defined(kind, file)
    except Exception as error:  # noqa: BLE001 - the user's code may raise anything
        hint = ""
        missing_module = str(error.name) if isinstance(error, ModuleNotFoundError) else ""
        lacks_ansible = missing_module.startswith("ansible")
        fails_in_import = isinstance(error, SyntaxError) and error.filename != str(file)
        if lacks_ansible or (fails_in_import and installed_ansible()):
            hint = f"; {how_to_upgrade()}"
        logging.getLogger(__name__).warning("[WARNING]: %s is not used: %s%s", file, error, hint)
        return {}
    return {
        name: _adapt(kind, function, for_plugin)
        for name, function in plugins.items()
        if "." not in name
    }


@functools.cache
def _standalone(kind: str, folder: Path, name: str) -> Function | None:
    """Return a collection's filter or test if its file needs nothing of ansible-core.

    Importing ansible-core's loader takes longer than running a short role.
    """
    entry = re.compile(rf"""['"]{re.escape(name)}['"]\s*:""".encode())
    with contextlib.suppress(Exception):  # The loader then reports the error.
        (file,) = (file for file in folder.glob("*.py") if entry.search(file.read_bytes()))
        if not re.search(_NEEDS_ANSIBLE, file.read_bytes()):
            return _adapt(kind, _defined(kind, file)[name], for_plugin)
    return None


@functools.cache
def _defined(kind: str, file: Path) -> Mapping[str, Function]:
    return dict(getattr(getattr(_module(kind, file), _CLASSES[kind])(), f"{kind}s")())


def _module(kind: str, file: Path) -> ModuleType:
    """Import a file that belongs to no package."""
    if b"ansible_collections" in file.read_bytes():
        _ansible_loaders()
    elif ansible := installed_ansible():
        _add_import_path(ansible.site)
    name = f"ansible.plugins.{kind}.{file.stem}_{abs(hash(file))}"  # as under Ansible
    spec = importlib.util.spec_from_file_location(name, file)
    assert spec and spec.loader
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def _adapt(kind: str, function: Function, convert: Function) -> Function:
    """Wrap a filter or test so that it receives converted arguments and returns plain data."""
    # Jinja passes the context or the environment as the first argument if a function asks for it.
    jinja_arg_count = 1 if hasattr(function, "jinja_pass_arg") else 0

    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            arguments = [convert(value) for value in args[jinja_arg_count:]]
            options = {name: convert(value) for name, value in kwargs.items()}
            result = returned(function(*args[:jinja_arg_count], *arguments, **options))
        except UndefinedUse as use:
            return Undefined(str(use), use.owner, use.name)
        except UndefinedVariable as error:
            return error_placeholder(error)
        return bool(result) if kind == "test" else result

    call.__dict__.update(getattr(function, "__dict__", {}))
    return call


def _run_lookup(
    loader: Any, name: str, terms: Sequence[Any], options: Mapping[str, Any], scope: Scope
) -> list[Any]:
    files = import_module("ansible.parsing.dataloader").DataLoader()
    files.set_basedir(str(scope.search[0] if scope.search else Path.cwd()))
    variables = Variables(scope)
    accept_in_ansibles_templates()
    templar = import_module("ansible.template").Templar(files, variables)
    config: Any = import_module("ansible.constants").config
    markers = _Markers()

    def run() -> Any:
        with _lock:
            plugin = loader.get(name, loader=files, templar=templar)
            names = config.get_plugin_vars("lookup", plugin._load_name)
        if fact := option_from_facts(names, scope):
            raise TemplateError(f"the host has sent a fact with the name of its option '{fact}'")
        arguments = without_marks(finalize(terms, markers.create))
        values = plugin.run(arguments, variables=variables, **without_marks(finalize(options)))
        return markers.extract(values)

    try:
        results = ansible_shortcuts.evaluate_in_template(files, run)
    except Exception as error:  # noqa: BLE001 - foreign code may raise anything
        raise TemplateError(
            f"The lookup plugin '{name}' failed: {error.__cause__ or error}"
        ) from None
    return markers.restore(list(without_marks(results)))


class _Markers:
    """Pass undefined values through a lookup as ansible-core's markers, which fail on use.

    ansible-core would fail on a returned marker even if the template never uses it, so markers
    are removed from the results before ansible-core sees them.
    """

    def __init__(self) -> None:
        self._originals: dict[int, tuple[Any, Undefined]] = {}
        self._returned: dict[tuple[Any, ...], Undefined] = {}

    def create(self, undefined: Undefined) -> Any:
        """Return a marker. Raises TemplateError if the value stands for another error."""
        if undefined.broken:
            undefined.use()
        common = import_module("ansible._internal._templating._jinja_common")
        marker = common.UndefinedMarker(hint=undefined._undefined_message)
        self._originals[id(marker)] = marker, undefined  # The reference keeps the ID unique.
        return marker

    def extract(self, value: Any, path: tuple[Any, ...] = ()) -> Any:
        """Return results with None in place of each marker."""
        if not self._originals:
            return value
        if path and id(value) in self._originals:
            self._returned[path] = self._originals[id(value)][1]
            return None
        if path and isinstance(value, dict):
            return {key: self.extract(item, (*path, key)) for key, item in value.items()}
        if not path or isinstance(value, list | tuple):
            return [self.extract(item, (*path, index)) for index, item in enumerate(value)]
        return value

    def restore(self, results: list[Any]) -> list[Any]:
        """Put the undefined values where the lookup returned their markers."""
        for (*parents, key), undefined in self._returned.items():
            container = results
            for parent in parents:
                container = container[parent]
            container[key] = undefined
        return results


def option_from_facts(names: Iterable[str], variables: Mapping[str, Any]) -> str | None:
    """Return the first option of a plugin that facts would set, or None.

    Plugins run on the controller and send passwords, for example to a secret store. A host must not
    choose where they are sent.

    Parameters:
        names: The variables that the plugin reads as options.
    """
    options = [name for name in sorted(names) if name in variables]
    facts = (options and variables.get("ansible_facts")) or {}
    return next((name for name in options if name.removeprefix("ansible_") in facts), None)
