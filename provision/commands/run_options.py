"""Combine the request of `play` and Ansible's settings into the runner's options."""

from collections.abc import Mapping
from typing import Any

from provision.cluster.project.workspace import pending_handlers_file
from provision.commands.cluster_inventory import rehearsals_files
from provision.commands.isolation import Isolation, password_store
from provision.commands.play_request import PlayRequest
from provision.inventory import Inventory
from provision.invocation.invocation import Invocation
from provision.invocation.vault_passwords import password_from, prompt
from provision.runner.options import RunOptions
lazy from provision.inventory.vault import Vault


def run_options(
    request: PlayRequest,
    invocation: Invocation,
    inventory: Inventory,
    isolation: Isolation | None,
    vault: Vault | None,
    variables: Mapping[str, Any],
) -> RunOptions:
    """Return the options of a run. This reads the passwords that the request names.

    Raises:
        UsageError: a password or a setting cannot be used.
    """
    configured = invocation.ansible
    password, become_password = _passwords(request)
    if isolation:
        pending_handlers = isolation.pending_handlers
        fact_cache = configured.fact_cache_in(isolation.facts)
    else:
        pending_handlers = request.pending_handlers or pending_handlers_file(request.sources)
        fact_cache = configured.fact_cache
    ssh_arguments = {
        "ansible_ssh_common_args": request.ssh_common_args,
        "ansible_ssh_extra_args": request.ssh_extra_args,
    }
    verbosity = max(invocation.verbosity, configured.get("log_verbosity", 0))
    return RunOptions(
        vault=vault,
        step=_ask_step if request.step else None,
        check=request.check,
        diff=request.diff,
        tags=split_tags(request.tags),
        skip_tags=split_tags(request.skip_tags),
        limit=request.limit,
        extra_vars=variables,
        forks=request.forks or 50,
        timeout=request.timeout,
        task_timeout=configured.get("task_timeout"),
        open_files_limit=configured.get("python_module_rlimit_nofile", 0),
        trace=configured.get("debug", False) or verbosity > 2,
        no_log=configured.get("no_log", False),
        roles_path=configured.roles_path,
        host_key_checking=configured.get("host_key_checking", True),
        connection_variables=configured.variables
        | {name: text for name, text in ssh_arguments.items() if text},
        private_role_vars=configured.get("private_role_vars"),
        any_errors_fatal=configured.get("any_errors_fatal", False),
        strategy=configured.strategy,
        unknown_names=configured.get("host_pattern_mismatch", "warning"),
        allow_broken_conditionals=configured.get("allow_broken_conditionals", False),
        ansible_managed=configured.get("managed", "Ansible managed"),
        gather_facts=configured.get("gathering") != "explicit",
        smart_gathering=configured.get("gathering") == "smart",
        facts_modules=configured.get("facts_modules", ()),
        fact_cache=fact_cache,
        rehearsal=rehearsals_files(invocation, inventory),
        password_store=password_store(invocation, inventory),
        stand_ins=request.stand_ins,
        start_at_task=request.start_at_task,
        force_handlers=request.force_handlers,
        error_on_missing_handler=configured.get("error_on_missing_handler", True),
        pending_handlers=pending_handlers,
        resume_handlers=request.resume_handlers,
        exit_on_change=request.exit_on_change,
        remote_user=request.user,
        private_key=request.private_key,
        become=request.become,
        become_user=request.become_user,
        become_method=request.become_method,
        password=password or invocation.passwords.password,
        become_password=become_password
        or invocation.passwords.become_password
        or configured.get("become_pass"),
        connection=request.connection,
        verbosity=invocation.verbosity,
        strict=request.strict,
        as_ansible=configured.as_ansible,
        inject_facts=configured.get("inject_fact_vars", True),
        remote_tmp=configured.get("remote_tmp"),
        config_file=configured.file,
        hides_secrets=configured.hides_secrets,
    )


def split_tags(values: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(tag.strip() for value in values for tag in value.split(",") if tag.strip())


def _passwords(request: PlayRequest) -> tuple[str | None, str | None]:
    """Return the passwords for SSH and become. At a prompt, the second defaults to the first."""
    password = become_password = None
    if request.connection_password_file:
        password = password_from(request.connection_password_file, "connection")
    elif request.ask_pass:
        password = prompt("SSH password", "--connection-password-file")
    if request.become_password_file:
        become_password = password_from(request.become_password_file, "become")
    elif request.ask_become_pass:
        label = "BECOME password[defaults to SSH password]" if password else "BECOME password"
        become_password = prompt(label, "--become-password-file", password)
    return password, become_password


def _ask_step(task: str) -> str:
    """Ask whether to run a task, for --step. Return y(es), n(o) or c(ontinue without asking)."""
    answer = input(f"Perform task: {task} (N)o/(y)es/(c)ontinue: ") or "n"
    return answer.strip().lower()[:1]
