"""Read ansible.cfg and Ansible's environment variables.

The first existing file is used: $ANSIBLE_CONFIG, ./ansible.cfg, ~/.ansible.cfg or
/etc/ansible/ansible.cfg. Environment variables override the file, and command-line options override
both.

https://docs.ansible.com/ansible/latest/reference_appendices/config.html
"""

import io
import os
import re
import stat
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
lazy import configparser

from provision import text_files
from provision.agent.spec import FALSE_WORDS, TRUE_WORDS
from provision.errors import DataError, Location, UsageError
from provision.invocation.known_settings import (
    OTHER_PLACES,
    SETTINGS,
    UNUSED_VARIABLES,
    Setting,
    has_fixed_value,
    is_decisive,
    is_known,
)
from provision.printing import echo
lazy from provision import located
lazy from provision.playbook.values import STRATEGIES
lazy from provision.runner.fact_cache import FactCache, FactFiles, find_plugin_cache

AS_ANSIBLE = "PROVISION_AS_ANSIBLE"
"""The environment variable that turns off the runner's tolerances."""
HIDE_SECRETS = "PROVISION_HIDE_SECRETS"
"""The environment variable that shows the values of vaults and prompts if it is 0."""
OVERWRITE = "PROVISION_OVERWRITE"
"""The environment variable that lets a rehearsal replace fetched files."""
OPTIONS = {
    "become_method": "become_method",
    "become_password_file": "become_password_file",
    "become_user": "become_user",
    "connection_password_file": "connection_password_file",
    "forks": "forks",
    "private_key": "private_key_file",
    "skip_tags": "skip_tags",
    "tags": "run_tags",
    "timeout": "timeout",
    "user": "remote_user",
}
FLAGS = {
    "ask_become_pass": "become_ask_pass",
    "ask_pass": "ask_pass",
    "become": "become",
    "diff": "diff_always",
    "force_handlers": "force_handlers",
}
"""Maps options of `provision play` to the settings that provide their defaults."""
_CONNECTION_VARIABLES = {
    "become_exe": "ansible_become_exe",
    "become_flags": "ansible_become_flags",
    "executable": "ansible_shell_executable",
    "python_interpreter": "ansible_python_interpreter",
    "remote_port": "ansible_port",
    "ssh_args": "ansible_ssh_args",
    "ssh_common_args": "ansible_ssh_common_args",
    "ssh_executable": "ansible_ssh_executable",
    "ssh_extra_args": "ansible_ssh_extra_args",
}
"""Maps settings to the equivalent inventory variables."""
_FACTS_TIMEOUT = 86400
_ROLES_PATH = ("~/.ansible/roles", "/usr/share/ansible/roles", "/etc/ansible/roles")


@dataclass(eq=False, repr=False)
class AnsibleSettings:
    """The settings of ansible.cfg and the environment.

    Parameters:
        file: the ansible.cfg that was read, or None.
        unused: settings that have an effect in Ansible, but not in provision.
        values: the settings by ``Setting.field``.
        as_ansible: whether `AS_ANSIBLE` is on.
        lets_rehearsals_overwrite: whether `OVERWRITE` is on.
        hides_secrets: false if `HIDE_SECRETS` is off.
    """

    file: Path | None = None
    unused: list[str] = field(default_factory=list)
    values: dict[str, Any] = field(default_factory=dict)
    as_ansible: bool = False
    lets_rehearsals_overwrite: bool = False
    hides_secrets: bool = True

    def get(self, name: str, default: Any = None) -> Any:
        return self.values.get(name, default)

    @property
    def for_inventory(self) -> dict[str, Any]:
        """Return the keyword arguments of ``load_inventory`` that these settings determine."""
        return {
            "merges": self.get("hash_behaviour") == "merge",
            "group_names": self.get("transform_invalid_group_chars", "ignore"),
            "ignored_extensions": self.get("inventory_ignore"),
            "ignored_patterns": self.get("inventory_ignore_regex", ()),
        }

    @property
    def roles_path(self) -> tuple[Path, ...]:
        default = tuple(Path(path).expanduser() for path in _ROLES_PATH)
        return self.values.get("roles_path") or default

    def plugins(self, setting: str, kind: str) -> tuple[Path, ...]:
        """Return the folders to search for one plugin type, with the same defaults as Ansible."""
        default = (Path("~/.ansible/plugins").expanduser(), Path("/usr/share/ansible/plugins"))
        return self.values.get(setting) or tuple(folder / kind for folder in default)

    @property
    def caches_facts(self) -> bool:
        """Return whether facts are kept from one run to the next."""
        return bool(self.get("cache_plugin", "memory").rpartition(".")[2] != "memory")

    def fact_cache_in(self, folder: Path) -> FactCache | None:
        """Return a cache in a folder in place of the configured one, or None if that is off."""
        if not self.caches_facts:
            return None
        return FactFiles(folder, timeout=self.get("cache_plugin_timeout", _FACTS_TIMEOUT))

    @property
    def fact_cache(self) -> FactCache | None:
        """Return the fact cache, or None if it is off. Raises UsageError if no folder is set."""
        if not self.caches_facts:
            return None
        name = self.get("cache_plugin")
        if name.rpartition(".")[2] != "jsonfile":
            return find_plugin_cache(name)

        folder = self.get("cache_plugin_connection")
        if folder is None:
            raise UsageError(
                "the fact cache has no folder", hint="set fact_caching_connection in ansible.cfg"
            )
        prefix = self.get("cache_plugin_prefix", "")
        return FactFiles(Path(folder), prefix, self.get("cache_plugin_timeout", _FACTS_TIMEOUT))

    @property
    def strategy(self) -> str:
        """Return the default strategy. Mitogen's strategies count as the built-in ones."""
        name = str(self.get("strategy", "linear")).rpartition(".")[2].removeprefix("mitogen_")
        if name == "linear":  # Skip the import below, which would delay connecting to hosts.
            return name
        if name not in STRATEGIES:
            raise UsageError(
                f"the strategy '{name}' does not exist", hint=f"use one of: {', '.join(STRATEGIES)}"
            )
        return name

    @property
    def decisive(self) -> list[str]:
        """Return the unused settings without which a playbook could have other results."""
        return [text for text in self.unused if any(map(is_decisive, _names_in(text)))]

    @property
    def variables(self) -> dict[str, Any]:
        """Return the connection settings as variables."""
        return {
            variable: self.values[name]
            for name, variable in _CONNECTION_VARIABLES.items()
            if self.values.get(name)
        }


@contextmanager
def tolerating_duplicate_keys(reaction: str, hint: str) -> Iterator[None]:
    """Let a duplicate key in YAML be no error during a block. ``reaction`` is warn or ignore."""

    def report(error: DataError) -> None:
        if reaction == "warn":
            echo(
                f"[WARNING]: {error.at}: {error.message}; the last value is used{hint}", error=True
            )

    previous, located.report_duplicate_key = located.report_duplicate_key, report
    try:
        yield
    finally:
        located.report_duplicate_key = previous


def read_settings(
    environment: Mapping[str, str], *, trust_folder: bool = True, warn: bool = True
) -> AnsibleSettings:
    """Read the settings from ansible.cfg and the environment. Warn about unused ones.

    Parameters:
        trust_folder: read the current folder's ansible.cfg, which can name programs to run.
        warn: print the warning about unused settings.

    Raises:
        UsageError: the file is not valid, or a value has the wrong type.
    """
    settings = AnsibleSettings(_find_file(environment, trust_folder))
    settings.as_ansible = _flag(environment.get(AS_ANSIBLE) or "no", f"${AS_ANSIBLE}")
    settings.hides_secrets = _flag(environment.get(HIDE_SECRETS) or "yes", f"${HIDE_SECRETS}")
    overwrite = environment.get(OVERWRITE) or "no"
    settings.lets_rehearsals_overwrite = _flag(overwrite, f"${OVERWRITE}")
    file_values = _read_file(settings.file) if settings.file else {}
    for setting in SETTINGS:
        file_text = file_values.pop((setting.section, setting.key), None)
        if other_place := OTHER_PLACES.get(setting.key):
            file_text = file_values.pop(other_place, file_text)
        text = environment.get(setting.variable)
        folder, source = Path.cwd(), f"${setting.variable}"
        if text is None and settings.file:
            text = file_text and _value_in_file(setting, file_text)
            folder, source = settings.file.parent, f"{settings.file}: {setting.key}"
        if text:
            settings.values[setting.field] = _parse(setting, text, folder, source)
    settings.unused += [
        f"{key} in [{section}] of {settings.file}"
        for (section, key), text in file_values.items()
        if not (is_known(section, key) or has_fixed_value(key, text))
    ]
    settings.unused += [
        f"${name}"
        for name in sorted(UNUSED_VARIABLES & environment.keys())
        if not has_fixed_value(name.removeprefix("ANSIBLE_").lower(), environment[name])
    ]
    if settings.unused and warn:
        echo(f"[WARNING]: provision does not use {', '.join(settings.unused)}", error=True)
    return settings


def _names_in(unused: str) -> list[str]:
    """Return the key and the section in the description of an unused setting."""
    key, *place = unused.split()
    return [key.removeprefix("$ANSIBLE_").lower(), *(word.strip("[]") for word in place[1:2])]


def _find_file(environment: Mapping[str, str], trust_folder: bool) -> Path | None:
    if configured := environment.get("ANSIBLE_CONFIG"):
        path = Path(configured).expanduser()
        path = path / "ansible.cfg" if path.is_dir() else path
        if path.exists():
            return path
        echo(f"[WARNING]: $ANSIBLE_CONFIG is ignored: {path} does not exist", error=True)
    local = Path("ansible.cfg")
    if trust_folder and local.is_file():
        if not Path.cwd().stat().st_mode & stat.S_IWOTH:
            return local.absolute()
        echo(
            f"[WARNING]: {local} is ignored, because everybody can write to its folder", error=True
        )
    for path in (Path("~/.ansible.cfg").expanduser(), Path("/etc/ansible/ansible.cfg")):
        if path.is_file():
            return path
    return None


def _read_file(file: Path) -> dict[tuple[str, str], str]:
    """Return the values of the file by section and key."""
    parser = configparser.ConfigParser(interpolation=None, inline_comment_prefixes=(";",))
    try:
        text = text_files.decode(text_files.read_bytes(file), str(file), escape=True)
        parser.read_file(io.StringIO(text, newline=None), str(file))
    except DataError as error:
        raise UsageError(error.message, at=error.at, hint=error.hint) from None
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror}") from None
    except configparser.Error as error:
        line = getattr(error, "lineno", None)
        raise UsageError(
            "this is not a valid ansible.cfg: " + str(error).splitlines()[0],
            at=Location(str(file), line) if line else Location(str(file)),
        ) from None
    return {
        (section, key): value.strip()
        for section in parser.sections()
        for key, value in parser.items(section)
    }


def _value_in_file(setting: Setting, text: str) -> str:
    """Return the part of a value in ansible.cfg that counts.

    Ansible keeps the quotes around a path, except for the key, which its connections read as text.
    It reads each flag that is not exactly true as false, so `False # reason` and `"no"` work.
    """
    if setting.key.startswith("ssh_") and re.match(r"""(["'])-[^"']*\1\s""", text):
        return text  # The first quote belongs to the first of several options.
    if setting.kind == "text" or setting.key == "private_key_file":
        return _unquoted(text)
    word = _unquoted(text.partition("#")[0].strip())
    return word if setting.kind == "flag" and word.lower() in FALSE_WORDS else text


def _unquoted(text: str) -> str:
    """Remove the quotes around a value. Unlike in a task's arguments, backslashes stay."""
    for quote in "'\"":
        is_enclosed = len(text) > 1 and text.startswith(quote) and text.endswith(quote)
        if is_enclosed and not text.endswith(f"\\{quote}"):
            return text[1:-1]
    return text


def _parse(setting: Setting, text: str, folder: Path, source: str) -> Any:
    """Convert the text of a setting to its type.

    Parameters:
        folder: the base folder of relative paths.
        source: the origin of the text, for messages.
    """

    def path(name: str) -> Path:
        expanded = os.path.expandvars(name.replace("{{CWD}}", str(Path.cwd())))
        return folder / Path(expanded).expanduser()

    if setting.kind == "path":
        return str(path(text))
    if setting.kind == "paths":
        return tuple(filter(_can_be_searched, (path(part) for part in text.split(":") if part)))
    if setting.kind == "list":
        parts = [part.strip() for part in text.split(",") if part.strip()]
        if setting.field != "inventory" or not parts:
            return tuple(map(_unquoted, parts))
        # An inventory is a list of files, or a list of hosts.
        return tuple(str(path(part)) for part in parts) if path(parts[0]).exists() else (text,)
    if setting.kind in ("number", "limit", "count"):
        if not text.isdecimal() or (setting.kind == "number" and int(text) < 1):
            raise UsageError(f"{source}: '{text}' is not a positive number")
        return int(text) if setting.kind == "count" else int(text) or None
    return _flag(text, source) if setting.kind == "flag" else text


def _can_be_searched(folder: Path) -> bool:
    """Return False for a folder such as another user's, which Ansible treats as empty."""
    try:
        os.stat(f"{folder}/.")  # noqa: PTH116 - Path would drop the dot
    except (OSError, ValueError) as error:
        return not isinstance(error, PermissionError)
    return True


def _flag(text: str, source: str) -> bool:
    if text.lower() not in TRUE_WORDS | FALSE_WORDS:
        raise UsageError(f"{source}: '{text}' is neither true nor false")
    return text.lower() in TRUE_WORDS
