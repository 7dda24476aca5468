"""The request of a rehearsal, and the trial that it becomes."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from provision.cluster.commands import throwaway
from provision.cluster.model.declaration import Declaration
from provision.cluster.project.project_file import FILE
from provision.commands.cluster_inventory import is_rehearsal
from provision.commands.machine_source import declaration_of, only_inventory
from provision.commands.vaults import use_for_rehearsal
from provision.errors import UsageError
from provision.inventory.substitutes import VARIABLE, Substitutes
from provision.invocation.invocation import Invocation
from provision.machines.store import ClusterStore
from provision.rehearsal.choice.turns import Choice, Turn
from provision.rehearsal.confined_ansible import ConfinedAnsible
from provision.testing.discovery import scenario_at
from provision.testing.request import (
    TrialOptions,
    TrialRequest,
    refuse_other_machines,
    require_subject,
    with_tests,
)
from provision.testing.runners import OwnRunner


@dataclass(frozen=True, slots=True, repr=False)
class RehearsalRequest:
    """A rehearsal as the user asks for it. It can be sent to another process.

    Parameters:
        inventories: the values of -i.
        command: `provision test` also rehearses, on the cluster of a kept rehearsal. It needs no
            playbook, and keeps that cluster's limit.
        all_hosts: every host gets a machine, so nothing is chosen.
        choice, turn: the servers that get machines, once they are chosen.
    """

    options: TrialOptions
    inventories: Sequence[str] = ()
    command: str = "rehearse"
    all_hosts: bool = False
    choice: Choice | None = None
    turn: Turn | None = None

    def changing(self, **options: object) -> RehearsalRequest:
        """Return the request with other values for some of its options."""
        return replace(self, options=replace(self.options, **options))  # type: ignore[arg-type]


def needs_rehearsal(options: TrialOptions, invocation: Invocation) -> bool:
    """Return whether the machines of a test are those of a rehearsal."""
    is_kept = options.on is not None and is_rehearsal(replace(invocation, named=options.on))
    return is_kept or bool(options.up.rehearse)


def require_playbook(request: RehearsalRequest) -> None:
    """Raise UsageError unless the request names a playbook or a role."""
    subject = next(iter(request.options.play.playbooks), None)
    if request.command == "rehearse" and (subject is None or scenario_at(subject)):
        raise UsageError(
            "there is no playbook to rehearse",
            hint="name one, as in `provision rehearse site.yml`; `provision test` runs scenarios",
        )
    if subject:
        require_subject(subject)


def for_rehearsal(request: RehearsalRequest, invocation: Invocation) -> TrialRequest:
    """Return the trial of a rehearsal, and choose its vault. Raises UsageError if it cannot run."""
    require_playbook(request)
    inventory = inventory_of(request, invocation)
    options = _with_machines(request, invocation)
    vault = use_for_rehearsal(invocation, inventory)
    if options.uses_ansible and isinstance(vault, Substitutes):
        raise UsageError(
            f"ansible-playbook decrypts files itself, so it cannot use {vault.name}",
            hint=f"omit --runner, or set {VARIABLE}=off and give the vault's password",
        )
    trial = TrialRequest(
        options=options,
        project=throwaway.like(invocation.file, inventory, asdict(options.up)),
        runner=ConfinedAnsible if options.uses_ansible else OwnRunner,
        has_machines=True,
        shares_names=True,
        command=request.command,
    )
    trial = with_tests(trial)
    refuse_other_machines(options.play, options.up, invocation)
    if invocation.file.exists and options.on == invocation.default:
        raise UsageError(
            f"a rehearsal needs a cluster of its own, but '{options.on}' is the one that {FILE} "
            "declares",
            hint="omit --on, or give it another name",
        )
    if options.up.nodes:
        raise UsageError(
            "the inventory decides the nodes of the test, so their number cannot be set",
            hint="omit --nodes; `--up '--limit PATTERN'` selects some of its hosts",
        )
    return trial


def inventory_of(request: RehearsalRequest, invocation: Invocation) -> str:
    """Return the path of the inventory to rehearse. Raises UsageError if there is none."""
    kept = _kept(request, invocation)
    remembered = [machine.inventory for machine in kept.inventory_machines[:1]] if kept else []
    configured = [str(path) for path in invocation.ansible.get("inventory", ())]
    sources = request.inventories or remembered or invocation.file.inventories or configured
    if not sources:
        raise UsageError(
            f"there is no inventory to rehearse, because neither {FILE} nor ansible.cfg names one",
            hint="name the inventory of your servers, as in `provision rehearse site.yml -i hosts`",
        )
    return only_inventory(list(sources))


def _kept(request: RehearsalRequest, invocation: Invocation) -> Declaration | None:
    on = request.options.on
    return declaration_of(ClusterStore(invocation.workspace, on)) if on else None


def _with_machines(request: RehearsalRequest, invocation: Invocation) -> TrialOptions:
    """Return the options with which `up` creates the machines of a rehearsal."""
    play, up = request.options.play, request.options.up
    limit = up.limit or play.limit
    kept = _kept(request, invocation)
    has_earlier_limit = bool(kept and kept.limit)
    if has_earlier_limit and not limit and request.command == "rehearse":
        limit = "all"  # `up` would remember the earlier one.
    choice, turn = request.choice, request.turn
    if choice and turn and choice.leaves_out(turn):
        limit = ",".join(choice.hosts[name][0] for name in turn.servers)
        up = replace(up, is_chosen=True)
    up = replace(up, rehearse=True, limit=limit, playbook_folder=playbook_folder(request))
    return replace(request.options, up=up)


def playbook_folder(request: RehearsalRequest) -> str:
    playbooks = request.options.play.playbooks
    return str(next((path.parent for path in playbooks if path.is_file()), Path()).absolute())
