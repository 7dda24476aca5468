"""What `play` is asked for."""

from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import Any

from provision.commands.isolation import Isolation
from provision.invocation.ansible_cfg import FLAGS, OPTIONS, AnsibleSettings
from provision.invocation.environment import Environment
from provision.runner.stand_ins import StandIns


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class PlayRequest:
    """A run of playbooks. Most fields are the options of `provision play`.

    Parameters:
        sources, json_lines: the values of --inventory and --json.
        verbosity: added to that of the invocation.
        isolation: replaces the places in which a run stores data by host name.
        pending_handlers: the file for them, if the inventory is temporary.
        is_supervised: the caller installs a rehearsal's requirements, follows its logins, and
            explains its failures.
        stand_ins: see ``RunOptions``.
    """

    playbooks: tuple[Path, ...] = ()
    sources: tuple[str, ...] = ()
    limit: str | None = None
    tags: tuple[str, ...] = ()
    skip_tags: tuple[str, ...] = ()
    extra_vars: tuple[str, ...] = ()
    check: bool = False
    diff: bool = False
    exit_on_change: bool = False
    forks: int | None = None
    start_at_task: str | None = None
    force_handlers: bool = False
    resume_handlers: bool = True
    flush_cache: bool = False
    strict: bool = False
    step: bool = False

    syntax_check: bool = False
    list_tasks: bool = False
    list_tags: bool = False
    list_hosts: bool = False

    connection: str | None = None
    user: str | None = None
    private_key: str | None = None
    timeout: float | None = None
    ssh_common_args: str | None = None
    ssh_extra_args: str | None = None
    become: bool = False
    become_user: str | None = None
    become_method: str | None = None
    scheduler: str | None = None
    scheduler_ca: str | None = None
    scheduler_cert: str | None = None
    scheduler_key: str | None = None

    ask_pass: bool = False
    ask_become_pass: bool = False
    ask_vault_pass: bool = False
    connection_password_file: str | None = None
    become_password_file: str | None = None
    vault_files: tuple[str, ...] = ()
    vault_ids: tuple[str, ...] = ()

    verbosity: int = 0
    junit: Path | None = None
    json_lines: Path | None = None
    html: Path | None = None
    code_quality: Path | None = None
    profile: str | None = None

    environment: Environment = field(default_factory=Environment)
    isolation: Isolation | None = None
    pending_handlers: Path | None = None
    is_supervised: bool = False
    stand_ins: StandIns | None = None

    @property
    def given(self) -> dict[str, Any]:
        """Return the fields that differ from their defaults."""
        defaults = PlayRequest()
        values = {entry.name: getattr(self, entry.name) for entry in fields(self)}
        return {name: value for name, value in values.items() if value != getattr(defaults, name)}

    def followed_by(self, later: PlayRequest) -> PlayRequest:
        """Return the request of a command line that has the options of both."""
        values = later.given
        for name, value in values.items():
            if isinstance(value, tuple):
                values[name] = (*getattr(self, name), *value)
        return replace(self, **values)

    def with_defaults(self, configured: AnsibleSettings) -> PlayRequest:
        """Return the request with Ansible's settings for the options that it lacks."""
        values = {
            option: configured.get(name)
            for option, name in (OPTIONS | FLAGS).items()
            if configured.get(name) is not None
        }
        if configured.get("transport") != "smart":
            values["connection"] = configured.get("transport")
        return replace(self, **(values | self.given))
