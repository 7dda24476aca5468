"""Callback plugins, which follow a run, for example to measure its tasks or to send mail.

They are written for ansible-core's classes, so they need an installed ansible-core. They receive
the same results as the console, without secrets, and can ask for the variables of the run. Their
options come from ansible.cfg and the environment only.

https://docs.ansible.com/ansible/latest/plugins/callback.html
"""

import copy
import gc
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from typing import Any

from provision.installed_ansible import how_to_install
from provision.report.callback_calls import Call, Calls
from provision.runner.events import Event, PluginOutput, RunFinished, Subscriber, Warned
from provision.runner.run_secrets import hide_plugin_secrets
from provision.runner.state import RunState
from provision.templating.plugins import PLUGINS

_STYLES = {
    "green": "ok",
    "yellow": "changed",
    "cyan": "skipped",
    "red": "failed",
    "bright red": "unreachable",
    "bright purple": "warning",
    "dark gray": "retry",
}
"""Maps Ansible's default colors to the console styles with the same meaning."""
_KEYWORD_ARGUMENTS = {
    "v2_playbook_on_task_start": "is_conditional",
    "v2_runner_on_failed": "ignore_errors",
}
"""Methods whose last argument has to be given by name."""


def find_callbacks(
    console: Subscriber, enabled: Sequence[str], stdout: str, arguments: Mapping[str, Any]
) -> CallbackPlugins | None:
    """Return the callback plugins of the user, or None if there are none.

    Parameters:
        console: Shows the run and the output of the plugins.
        enabled: The names of the plugins that the user has enabled.
        stdout: A plugin that replaces the console, or "".
        arguments: The command line as plugins see it, with Ansible's names.
    """
    has_adjacent_plugins = any(any(folder.glob("*.py")) for folder in PLUGINS.folders("callback"))
    if not (enabled or stdout or has_adjacent_plugins):
        return None
    loader = PLUGINS.loader("callback")
    if loader is None:
        reason = "callback plugins are not used, because they need ansible-core 2.19"
        console(Warned(message=f"{reason}: {how_to_install('ansible.builtin')}"))
        return None
    tags = arguments.get("tags") or ("all",)
    command_line: Any = import_module("ansible.context")
    command_line.CLIARGS = type(command_line.CLIARGS)({**arguments, "tags": tags})
    display = import_module("ansible.utils.display").Display()
    display.verbosity = arguments["verbosity"]
    display.display = _printer(console, hide_plugin_secrets)
    stdout_class = _find(loader, stdout) if stdout else None
    replacement = _load(stdout_class, stdout, console) if stdout else None
    plugins = [replacement] if replacement else []
    classes: dict[str, Any] = {}
    for name in enabled:
        plugin = _find(loader, name)
        classes[getattr(plugin, "ansible_name", name)] = plugin
    for plugin in loader.all(class_only=True):
        if not _needs_enabling(plugin):
            classes.setdefault(plugin.ansible_name, plugin)
    for name, plugin in classes.items():
        if plugin is not stdout_class and getattr(plugin, "CALLBACK_TYPE", "") != "stdout":
            plugins += filter(None, [_load(plugin, name, console)])
    return CallbackPlugins(console, plugins, replaces_console=replacement is not None)


def _find(loader: Any, name: str) -> Any:
    """Return the class of a plugin, or else the reason why there is none."""
    try:
        return loader.get(name, class_only=True) or "it was not found"
    except Exception as error:  # noqa: BLE001 - foreign code may raise anything
        return _describe(error)


def _describe(error: Exception) -> str:
    return f"{type(error).__name__}: {error}"


def _needs_enabling(plugin: Any) -> bool:
    legacy_flag = getattr(plugin, "CALLBACK_NEEDS_WHITELIST", False)
    return bool(getattr(plugin, "CALLBACK_NEEDS_ENABLED", legacy_flag))


def _load(plugin: Any, name: str, console: Subscriber) -> Any:
    """Return an instance of a plugin. If that fails, warn and return None."""
    reason = plugin
    if not isinstance(plugin, str):
        try:
            instance = plugin()
            instance.set_options()
            return instance
        except Exception as error:  # noqa: BLE001 - foreign code may raise anything
            reason = str(error)
    console(Warned(message=f"the callback plugin '{name}' is not used: {reason}"))
    return None


def _printer(console: Subscriber, hide: Callable[[str], str]) -> Any:
    """Return a replacement for ``Display.display``, through which all plugins print."""

    def display(
        msg: str,
        color: str | None = None,
        stderr: bool = False,
        screen_only: bool = False,
        log_only: bool = False,
        **_: Any,
    ) -> None:
        # Skip log-only text, because it repeats text that is already on the screen.
        if screen_only or not log_only:
            text = hide(str(msg)).replace("\r", "").removesuffix("\n")
            console(PluginOutput(text=text, style=_STYLES.get(color or "", ""), error=stderr))

    return display


class CallbackPlugins:
    """Passes events to the console and to plugins, as the objects that ansible-core would use.

    Parameters:
        replaces_console: The first plugin shows the run, so the console shows only warnings.
    """

    def __init__(
        self, console: Subscriber, plugins: Sequence[Any], *, replaces_console: bool
    ) -> None:
        self._console = console
        self._plugins = plugins
        self._replaces_console = replaces_console
        self._calls: Calls | None = None
        self._hide: Callable[[str], str] = hide_plugin_secrets
        self._warnings: set[str] = set()

    def follow(self, run: RunState) -> None:
        """Take plays, tasks and variables from a run, whose events do not contain them."""
        self._calls = Calls(run) if self._plugins else None
        display = import_module("ansible.utils.display").Display()
        display.display = _printer(self._console, run.secrets.hide)
        self._hide = run.secrets.hide

    def __call__(self, event: Event) -> None:
        if not self._replaces_console or isinstance(event, Warned):
            self._console(event)
        for method, *arguments in self._calls_for(event):
            keyword = _KEYWORD_ARGUMENTS.get(method)
            keywords = {keyword: arguments.pop()} if keyword else {}
            self._call(method, arguments, keywords)
        if isinstance(event, RunFinished):
            # Let their finalizers run. They are part of a cycle, which nothing collects at exit.
            self._plugins = ()
            gc.collect()

    def _calls_for(self, event: Event) -> list[Call]:
        try:
            return list(self._calls.of(event)) if self._calls else []
        except Exception as error:  # noqa: BLE001 - a later ansible-core may change its classes
            version = import_module("ansible.release").__version__
            self._warn(
                f"callback plugins miss the event {type(event).__name__}, because provision cannot "
                f"create its objects with ansible-core {version}: {_describe(error)}"
            )
            return []

    def _call(self, method: str, arguments: Sequence[Any], keywords: Mapping[str, Any]) -> None:
        for plugin in self._plugins:
            if plugin.disabled:
                continue
            # Plugins modify results, so each plugin gets a copy, which reads its data on first use.
            plugin_arguments = [copy.copy(a) if _is_result(a) else a for a in arguments]
            plugin._current_task_result = next(filter(_is_result, plugin_arguments), None)
            try:
                getattr(plugin, method)(*plugin_arguments, **keywords)
                plugin.v2_on_any(*plugin_arguments, **keywords)
            except Exception as error:  # noqa: BLE001 - foreign code may raise anything
                name = getattr(plugin, "ansible_name", plugin._load_name)
                self._warn(f"{method} of the callback plugin '{name}' failed: {_describe(error)}")

    def _warn(self, message: str) -> None:
        if message not in self._warnings:
            self._warnings.add(message)
            self._console(Warned(message=self._hide(message)))


def _is_result(value: Any) -> bool:
    return hasattr(value, "is_changed")
