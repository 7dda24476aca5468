"""The options of a run."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from provision.errors import UsageError
from provision.runner.fact_cache import FactCache
from provision.runner.files.fetched import FetchedFiles

if TYPE_CHECKING:
    from provision.agent.guard.password_store import PasswordStore
from provision.runner.stand_ins import StandIns


@dataclass(frozen=True, eq=False, repr=False)
class RunOptions:
    """The options of a run, most of which come from the command line.

    Parameters:
        check: Report what would change, but change nothing.
        diff: Show the differences in files.
        tags, skip_tags: Select tasks. By default, all tasks run except those tagged ``never``.
        limit: A host pattern that applies to every play.
        extra_vars: Variables of ``-e``, which take precedence over all others.
        forks: How many hosts run tasks at the same time.
        start_at_task: The name of the first task to run, or a pattern.
        step: Called with the title of each task. Returns "y" to run it, "n" to skip it, or "c" to
            run it and all that follow.
        force_handlers: Run notified handlers on hosts that failed.
        error_on_missing_handler: Fail a task that notifies an unknown handler. False only warns.
        exit_on_change: Exit with 3 if anything changed, for example to detect drift in CI.
        vault: Decrypts vault values and files, if there is a password.
        remote_user, private_key, connection, become, become_user, become_method: Defaults that
            plays, tasks and variables override, as in Ansible.
        password: The password to log in with, unless a variable sets one.
        become_password: The password for sudo or su. It is sent over stdin.
        timeout: How long a connection may take, in seconds.
        task_timeout: How long a task without ``timeout`` may take on a host, in seconds.
        open_files_limit: The soft limit on open files for modules. 0 keeps the node's limit.
        no_log: The default for tasks that do not set ``no_log``.
        verbosity: The number of ``-v`` options.
        trace: Publish each call of a module, and the start of handlers at the end of a section.
        pending_handlers: The file that keeps notified handlers for the next run if they have not
            run. With None, they are not saved.
        resume_handlers: Run the handlers in that file. False discards them.
        roles_path: Folders with roles, after the playbook's own.
        replaced_roles: Absolute paths of folders that replace the roles of these names.
        host_key_checking: Whether to check host keys, unless a variable says otherwise.
        connection_variables: Defaults for connection variables. Variables and keywords override
            them.
        gather_facts: Whether plays without ``gather_facts`` gather facts.
        smart_gathering: Skip hosts whose facts have been gathered before.
        facts_modules: The modules that gather facts, unless a variable names them.
        fact_cache: Keeps facts for the next run.
        unknown_names: What happens if a pattern names an unknown host: "warning", "error" or
            "ignore".
        private_role_vars: Hide the variables of roles from tasks outside of them. By default, this
            only applies to ``include_role``. False hides no variables.
        any_errors_fatal, strategy: Defaults for plays and tasks.
        allow_broken_conditionals: Accept conditions whose value is not a boolean.
        ansible_managed: The text of ``ansible_managed`` in templates. It can contain ``{file}``,
            ``{host}``, ``{uid}`` and codes such as ``%Y`` for the template's modification time.
        strict: Treat an unknown tag or a missing file of ``vars_files`` as an error.
        as_ansible: Fail and report changes where Ansible does, without provision's tolerances.
        remote_tmp: The default of ``ansible_remote_tmp``.
        inject_facts: Also offer facts as variables, such as ``ansible_hostname``.
        rehearsal: Set if the hosts have the names of real ones. ``fetch`` then replaces only these
            files.
        password_store: Replaces the stored passwords of real hosts.
        stand_ins: The hosts on which a real run would have tasks, but this one has none.
        config_file: The ansible.cfg that these options follow.
        hides_secrets: Hide the values of vaults and prompts in all events, and the diffs of tasks
            that use them.
        outlives_connection: A node finishes its running task if the connection is lost.
    """

    check: bool = False
    diff: bool = False
    tags: Sequence[str] = ()
    skip_tags: Sequence[str] = ()
    limit: str | None = None
    extra_vars: Mapping[str, Any] = field(default_factory=dict)
    forks: int = 50
    start_at_task: str | None = None
    step: Callable[[str], str] | None = None
    force_handlers: bool = False
    error_on_missing_handler: bool = True
    exit_on_change: bool = False
    vault: Any = None
    remote_user: str | None = None
    private_key: str | None = None
    connection: str | None = None
    become: bool = False
    become_user: str | None = None
    become_method: str | None = None
    password: str | None = field(default=None, repr=False)
    become_password: str | None = field(default=None, repr=False)
    timeout: float | None = None
    task_timeout: float | None = None
    open_files_limit: int = 0
    no_log: bool = False
    verbosity: int = 0
    trace: bool = False
    pending_handlers: Path | None = None
    resume_handlers: bool = True
    roles_path: Sequence[Path] = ()
    replaced_roles: Mapping[str, Path] = field(default_factory=dict)
    host_key_checking: bool = True
    connection_variables: Mapping[str, Any] = field(default_factory=dict)
    gather_facts: bool = True
    smart_gathering: bool = False
    facts_modules: Sequence[str] = ()
    fact_cache: FactCache | None = None
    private_role_vars: bool | None = None
    any_errors_fatal: bool = False
    strategy: str = "linear"
    unknown_names: str = "warning"
    allow_broken_conditionals: bool = False
    ansible_managed: str = "Ansible managed"
    strict: bool = False
    as_ansible: bool = False
    remote_tmp: str | None = None
    inject_facts: bool = True
    rehearsal: FetchedFiles | None = None
    password_store: PasswordStore | None = None
    stand_ins: StandIns | None = None
    config_file: Path | None = None
    hides_secrets: bool = True
    outlives_connection: bool = True

    def __post_init__(self) -> None:
        if self.forks < 1:
            raise UsageError(f"forks is {self.forks}; it has to be 1 or more")
