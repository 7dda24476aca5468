"""provision run: run one module or command on hosts, as the `ansible` command does."""

import json
import shlex
from contextlib import suppress
from pathlib import Path
from typing import Any

import click

from provision.cli.context import (
    check_option,
    common_options,
    complete_nodes,
    extra_vars_option,
    settings,
)
from provision.cli.inventory import sources_option
from provision.commands.cluster_inventory import (
    WholeInventory,
    configured_inventory,
    default_sources,
    guarded,
    job_sources,
    refuse_real_hosts,
    rehearsals_files,
    report_other_hosts,
)
from provision.commands.isolation import password_store
from provision.commands.variables import parse_extra_vars
from provision.commands.vaults import playbook_vault
from provision.errors import PlaybookError, UsageError
from provision.invocation.ansible_cfg import AnsibleSettings
lazy from provision.commands.playbook_reader import configured_catalog
lazy from provision.located import parse_yaml
lazy from provision.playbook import load_playbook
lazy from provision.playbook.model import Playbook
lazy from provision.report.results import failure_message, serialized
lazy from provision.report.text import diff_lines, one_line
lazy from provision.runner.events import Event, HostFinished, Status, Warned
lazy from provision.runner.options import RunOptions
lazy from provision.runner.run import run
lazy from provision.terminal import clean
lazy from provision.transport.pool import SessionPool

_COMMANDS = frozenset({"command", "raw", "script", "shell"})
"""Modules whose output is shown as text."""


@click.command("run")
@click.argument("pattern", shell_complete=complete_nodes)
@click.argument("words", nargs=-1, metavar="")
@click.option("-m", "--module-name", "module", default="command", show_default=True,
              metavar="MODULE", help="Module to run.")  # fmt: skip
@click.option("-a", "--args", "arguments", default="", metavar="ARGS",
              help="A command, or the module's parameters as NAME=VALUE or JSON.")  # fmt: skip
@sources_option
@click.option("-b", "--become", is_flag=True, help="Run as root.")
@click.option("-f", "--forks", type=click.IntRange(1), metavar="N",
              help="Number of hosts to run on in parallel. [default: 50]")  # fmt: skip
@click.option("-o", "--one-line", is_flag=True, help="Print one line per host.")
@check_option
@click.option("-D", "--diff", is_flag=True, help="Show the changes in files.")
@extra_vars_option
@common_options
@click.pass_context
def command(
    ctx: click.Context,
    /,
    pattern: str,
    words: tuple[str, ...],
    module: str,
    arguments: str,
    sources: tuple[str, ...],
    become: bool,
    forks: int | None,
    one_line: bool,
    check: bool = False,
    diff: bool = False,
    extra_vars: tuple[str, ...] = (),
) -> int:
    """Run a module or a command on hosts, like `ansible`.

    PATTERN selects hosts by name, group, or wildcard. The exit code is 2 if a host failed, and 4 if
    a host was unreachable. With --check, commands are skipped, because their effect is unknown.

    \b
    Examples:
      provision run all -a uptime
      provision run swarm_managers -m apt -a "name=htop state=present"
      provision run web -i hosts.ini -b -m service -a "name=nginx state=restarted"
      provision run all -CD -m template -a "src=motd.j2 dest=/etc/motd" -e a=1
    """
    if words or (module == "command" and not arguments):
        # A complete command would lack options such as --check and -i, and so do something else.
        example = shlex.join(["-a", " ".join(words) or "uptime"])
        raise UsageError(
            "the command to run must follow -a" if words else "the command to run is missing",
            hint=f"write `{example}`",
        )
    common = settings(ctx)
    configured = common.ansible
    given = common.passwords
    vault = playbook_vault(common, sources)
    variables = parse_extra_vars(extra_vars, vault)
    selected_sources = list(sources) or default_sources(common)
    of_job = job_sources(common, sources)
    whole = WholeInventory(as_written=bool(of_job), job_sources=of_job)
    inventory = configured_inventory(common, selected_sources, vault, whole)
    refuse_real_hosts(common, inventory)
    if not inventory.match(pattern):
        # Without an inventory, there was already a warning with a hint.
        hint = "run `provision inventory --graph` to list the hosts" if selected_sources else None
        if inventory.match_left_out(pattern):
            hint = "it selects only hosts that are no nodes; select their inventory with -i"
        raise UsageError(f"no host matches '{pattern}'", hint=hint)
    options = RunOptions(
        vault=vault,
        check=check,
        diff=diff,
        extra_vars=variables,
        forks=forks or configured.get("forks", 50),
        become=become or configured.get("become", False),
        become_user=configured.get("become_user"),
        become_method=configured.get("become_method"),
        password=given.for_login(str(Path.cwd())),
        become_password=given.for_become(str(Path.cwd())),
        remote_user=configured.get("remote_user"),
        private_key=configured.get("private_key_file"),
        host_key_checking=configured.get("host_key_checking", True),
        connection_variables=configured.variables,
        timeout=configured.get("timeout"),
        verbosity=common.verbosity,
        rehearsal=rehearsals_files(common, inventory),
        password_store=password_store(common, inventory),
        config_file=configured.file,
        hides_secrets=configured.hides_secrets,
    )
    playbook = _playbook(pattern, module, arguments, configured)
    output = _HostOutput(module.rpartition(".")[2] in _COMMANDS, one_line=one_line, diff=diff)
    with guarded(inventory, [playbook]), SessionPool(keep_logins=True) as pool:
        finished = run([playbook], inventory, options, sessions=pool, subscribers=[output])
    report_other_hosts(common, whole, finished)
    return finished.exit_code


def _playbook(pattern: str, module: str, arguments: str, configured: AnsibleSettings) -> Playbook:
    """Return a playbook with one task. Paths in it are relative to the current folder."""
    parameters: Any = arguments
    if arguments.startswith("{"):
        with suppress(ValueError):  # Templates and some commands begin with a brace, too.
            parameters = json.loads(arguments)
    play = {"hosts": pattern, "gather_facts": False, "tasks": [{module: parameters}]}
    modules = configured_catalog(configured)
    text = json.dumps([play], ensure_ascii=False)
    plays = parse_yaml(text, "the command line", trusted=True)
    try:
        return load_playbook(Path("the command line"), modules, read=lambda _: plays)
    except PlaybookError as error:
        error.at = None  # The playbook is generated, so a location would not help the user.
        raise


class _HostOutput:
    """Print the result of each host in the format of `ansible`."""

    def __init__(self, is_command: bool, *, one_line: bool, diff: bool) -> None:
        self._is_command = is_command
        self._diff = diff
        self._one_line = one_line

    def __call__(self, event: Event) -> None:
        if isinstance(event, Warned):
            click.echo(f"[WARNING]: {event.message}", err=True)
        elif isinstance(event, HostFinished):
            self._show(event)

    def _show(self, event: HostFinished) -> None:

        result = event.result
        failed = event.status in (Status.FAILED, Status.UNREACHABLE)
        color = "red" if failed else "yellow" if event.status is Status.CHANGED else "green"
        status = "SUCCESS" if event.status is Status.OK else event.status.name
        title = f"{clean(event.host)} | {status}"
        if self._diff and event.status is Status.CHANGED:
            for line in diff_lines(result.get("diff")):
                click.secho(line, fg={"+": "green", "-": "red"}.get(line[:1]))
        if event.status is Status.SKIPPED:
            click.secho(title, fg="cyan")
            return
        if self._is_command and "rc" in result:
            parts = [str(result.get(name) or "").strip("\n") for name in ("stdout", "stderr")]
            if failed:
                parts.append(failure_message(result))
            text = "\n".join(part for part in parts if part)
            output = f" {one_line(text)}" if self._one_line else f"\n{clean(text)}"
            title += f" | rc={result['rc']} >>{output}"
        else:
            text = serialized(result, pretty=not self._one_line)
            title += f"{'!' if failed else ''} => {clean(text)}"
        click.secho(title.rstrip(), fg=color)
