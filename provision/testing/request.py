"""The request of a trial, and how `provision test` builds it for a playbook or a role."""

import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from provision.cluster.commands.throwaway import declare
from provision.cluster.inventories.links import ADDRESS_VARIABLES
from provision.cluster.project.project_file import ProjectFile
from provision.commands.cluster_inventory import has_inventory_machines
from provision.commands.play_request import PlayRequest
from provision.commands.up_options import UpOptions
from provision.commands.variables import parse_extra_vars
from provision.errors import UsageError
from provision.galaxy.checkout import is_role
from provision.inventory.rehearsal import Server
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.invocation.vault_passwords import configured_vault, vault_from
from provision.machines.store import ClusterStore
from provision.testing import discovery, project_servers
from provision.testing.runners import AnsibleRunner, OwnRunner, Runner

_COLLECTION_PLAYBOOK = re.compile(r"\w+\.\w+\.(?!ya?ml$)\w+")


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class TrialOptions:
    """What the user asks of a test or a rehearsal. Most fields are options of `provision test`.

    Parameters:
        play: its first playbook may be a role's folder. Without one, only checks run.
        up: the cluster's machines and software.
        uses_ansible: whether ansible-playbook plays.

    Raises:
        UsageError: the name of a cluster or of a group cannot be used.
    """

    play: PlayRequest = field(default_factory=PlayRequest)
    up: UpOptions = field(default_factory=UpOptions)
    groups: tuple[str, ...] = ()
    uses_ansible: bool = False
    no_idempotence: bool = False
    run_notest: bool = False
    tests: tuple[str, ...] = ()
    no_tests: bool = False
    keep_on_failure: bool = False
    on: str | None = None
    reports: Path = Path("reports")

    def __post_init__(self) -> None:
        if self.on == "":  # An unset variable must not select the default cluster.
            raise UsageError(
                "--on is empty", hint="name a cluster, or omit --on for a throwaway one"
            )
        for group in self.groups:
            if not re.fullmatch(r"\w[\w-]*", group) or group in ("all", "ungrouped"):
                raise UsageError(
                    f"--group cannot be {group!r}",
                    hint="name one group of the playbook's `hosts`, such as web; "
                    "repeat it for more",
                )


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class TrialRequest:
    """Everything that a trial needs, checked before any machine exists.

    Parameters:
        project: declares the cluster; None if the cluster of ``options.on`` keeps its own.
        tests, left_out: the tests for nodes, and those that pytest's configuration leaves out.
        notes: what the trial does not use.
        has_machines: whether the machines are those of an inventory, which have the guard anyway.
        shares_names: whether real hosts can have the machines' names.
        real_servers: the project's servers, from which the guard keeps other machines.
        environment: decides Ansible's settings, such as the tags to skip.
        command: for the title of the report.
    """

    options: TrialOptions
    project: ProjectFile | None
    runner: type[Runner]
    tests: Sequence[Path | str] = ()
    left_out: Sequence[Path] = ()
    notes: Sequence[str] = ()
    has_machines: bool = False
    shares_names: bool = False
    real_servers: Sequence[Server] | None = None
    environment: Environment = field(default_factory=Environment)
    command: str = "test"


def for_subject(options: TrialOptions, invocation: Invocation) -> TrialRequest:
    """Return the trial of a playbook or a role. Raises UsageError if it cannot run."""
    if options.play.playbooks:
        require_subject(options.play.playbooks[0])
        read_vault(options.play, invocation)
    request = with_tests(TrialRequest(options=options, project=None, runner=runner_of(options)))
    refuse_other_machines(options.play, options.up, invocation)
    request = with_declaration(request, invocation)
    if not request.has_machines:
        return with_real_servers(request, project_servers.find(invocation))
    if options.uses_ansible:
        raise unconfined_ansible()
    return request


def runner_of(options: TrialOptions) -> type[Runner]:
    return AnsibleRunner if options.uses_ansible else OwnRunner


def require_subject(subject: Path) -> None:
    """Raise UsageError unless a path is a playbook or a role."""
    hint = "name a playbook, such as site.yml, or a role's folder, such as roles/web"
    if _COLLECTION_PLAYBOOK.fullmatch(str(subject)):
        return
    if not subject.exists():
        raise UsageError(f"there is no playbook or role {subject}", hint=hint)
    if subject.is_dir() and not is_role(subject):
        raise UsageError(f"{subject} is not a role, because it has no tasks/main.yml", hint=hint)


def read_vault(play: PlayRequest, invocation: Invocation) -> None:
    """Read the vault's passwords for all stages, because a prompt or a pipe answers only once."""
    passwords = invocation.passwords
    passwords.vault = (
        passwords.vault
        or vault_from(play.vault_files, play.vault_ids, play.ask_vault_pass)
        or configured_vault(invocation.ansible)
    )


def with_tests(request: TrialRequest) -> TrialRequest:
    """Add the tests of the playbook or role. Raises UsageError if nothing at all would run."""
    options = request.options
    subject = next(iter(options.play.playbooks), None)
    notes = [] if subject else ["no playbook or role is named, so none runs"]
    notes += discovery.unused_scenarios(subject or Path())
    tests: Sequence[Path | str] = ()
    left_out: list[Path] = []
    if options.tests or not options.no_tests:
        tests = discovery.find_tests(subject, options.tests, notes.append, left_out.extend)
        if not tests:
            notes.append("there are no tests for nodes; add a file such as tests/test_web.py")
    if options.up.no_install and not (subject or tests):
        raise UsageError(
            "there is nothing to test on plain nodes",
            hint="name a playbook or a role, as in `provision test site.yml --plain`",
        )
    return replace(request, tests=tests, left_out=left_out, notes=[*request.notes, *notes])


def with_declaration(
    request: TrialRequest, invocation: Invocation, *, keeps_settings: bool = False
) -> TrialRequest:
    """Add the declaration of a new cluster, which has the settings of provision.yaml.

    Parameters:
        keeps_settings: add none, even if the cluster of --on does not exist yet.
    """
    on, up = request.options.on, request.options.up
    has_machines, is_declared = bool(up.create), False
    if on is not None:
        project_servers.refuse_cluster_of_servers(invocation, on)
        is_declared = on == invocation.default
        has_machines |= is_declared and bool(invocation.file.machines)
        has_machines |= has_inventory_machines(replace(invocation, named=on))
    exists = on is not None and ClusterStore(invocation.workspace, on).read() is not None
    if not (exists or is_declared or keeps_settings):
        project, omissions = declare(invocation.file, asdict(up))
        has_machines |= bool(project.machines)
        request = replace(request, project=project, notes=[*request.notes, *omissions])
    return replace(request, has_machines=has_machines, shares_names=has_machines)


def with_real_servers(request: TrialRequest, servers: tuple[Server, ...] | None) -> TrialRequest:
    project = request.project and replace(request.project, real_servers=servers)
    return replace(request, project=project, real_servers=servers)


def unconfined_ansible() -> UsageError:
    return UsageError(
        "ansible-playbook cannot be kept away from the real hosts of the inventory",
        hint="use `provision rehearse` with this runner, omit --runner, or test on numbered "
        "nodes with --nodes N",
    )


def refuse_other_machines(play: PlayRequest, up: UpOptions, invocation: Invocation) -> None:
    """Raise UsageError for options that would lead outside of a throwaway cluster."""
    vault = invocation.passwords.for_vault(str(Path.cwd()))
    variables = parse_extra_vars((*up.extra_vars, *play.extra_vars), vault)
    options = {
        "--inventory": play.sources,
        "--connection": play.connection not in (None, "ssh", "paramiko"),
        "a server in --up": up.servers,
        **{f"-e {name}": name in variables for name in ADDRESS_VARIABLES},
    }
    for option in (option for option, is_given in options.items() if is_given):
        raise UsageError(
            f"{option} would run the playbook outside of the throwaway cluster",
            hint="omit it, or use `provision play` for existing servers",
        )
