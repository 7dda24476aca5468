"""Survey the working tree and a revision, and choose the servers of a rehearsal."""

import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from provision.cluster.inventories import description, passwords, source
from provision.commands import worker
from provision.commands.playbook_reader import PlaybookReader
from provision.commands.variables import cluster_extra_vars, parse_extra_vars
from provision.commands.vaults import use_for_rehearsal
from provision.errors import EXIT_ABORTED, ProvisionError, UsageError
from provision.inventory.rehearsal import Server
from provision.inventory.substitutes import Substitutes
from provision.inventory.vault import Vault
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.playbook.collections import DEFAULT_PATH, Collections
from provision.printing import heading
from provision.rehearsal import old_tree
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.choice import reach
from provision.rehearsal.choice.plays import Play, Project, Reader
from provision.rehearsal.choice.survey import Edit, HostSurvey, Survey, survey
from provision.rehearsal.choice.turns import MOST_WITHOUT_SAMPLING, Choice, Needs
from provision.rehearsal.choice.variables import CONTROLLER, Variables
from provision.rehearsal.request import (
    RehearsalRequest,
    inventory_of,
    playbook_folder,
    require_playbook,
)
from provision.terminal import quantity
from provision.testing.stages import with_requirements


@dataclass(frozen=True, slots=True, repr=False)
class _Order:
    """What to survey. ``edited`` is relative to ``root``."""

    request: RehearsalRequest
    root: Path
    edited: Sequence[str] = ()


def choose(
    request: RehearsalRequest, invocation: Invocation, revision: Revision | None = None
) -> Choice | None:
    """Return the choice, or None if the rehearsal has all hosts without one.

    That also applies to a project with a mistake, which its rehearsal then reports.
    """
    try:
        with _environment(request, invocation) as inside:
            servers = _servers(request, inside)
            count = sum(not server.absence for server in servers)
            if not count or (revision is None and count <= MOST_WITHOUT_SAMPLING):
                return None
            if count > MOST_WITHOUT_SAMPLING:
                heading(f"Choosing among {quantity(count, 'host')}")
            order = _order(request, revision)
            new = _survey(order, inside, servers)
    except ProvisionError:
        return None
    if request.options.uses_ansible and _involves_others(new):
        return None  # Only provision's runner can answer for hosts without a machine.
    return _compared(order, invocation, revision, servers, new)


def planned(request: RehearsalRequest, invocation: Invocation, revision: Revision | None) -> Choice:
    """Return the choice, whatever the size. Raises ProvisionError for a mistake in the project."""
    require_playbook(request)
    with _environment(request, invocation) as inside:
        servers, order = _servers(request, inside), _order(request, revision)
        if all(server.absence for server in servers):
            raise UsageError(
                "no host of the inventory can get a machine",
                hint="name an inventory and a limit that select servers which are reached by SSH",
            )
        new = _survey(order, inside, servers)
    return _compared(order, invocation, revision, servers, new)


def _order(request: RehearsalRequest, revision: Revision | None) -> _Order:
    if revision is None:
        return _Order(request, Path.cwd().resolve())
    reports = request.options.reports.resolve()
    edited = (revision.root / name for name in revision.edited_names())
    names = [str(p.relative_to(revision.root)) for p in edited if reports not in p.parents]
    return _Order(request, revision.root, names)


@contextmanager
def _environment(request: RehearsalRequest, invocation: Invocation) -> Iterator[Invocation]:
    """Yield an invocation that finds the project's requirements, and has its own passwords.

    Each revision chooses its vault itself, and only a run can lack a substitute.
    """
    given, path = invocation.passwords, inventory_of(request, invocation)
    own = replace(given, keeps_inventories=True)
    with tempfile.TemporaryDirectory(prefix="provision-") as scratch, passwords.using(own):
        environment, subject = Environment(), request.options.play.playbooks[0]
        with suppress(ProvisionError):  # A missing role counts as reading everything.
            environment = with_requirements(subject, environment, Path(scratch))
        with replace(invocation, passwords=own, is_quiet=True).within(environment) as inside:
            if isinstance(vault := use_for_rehearsal(inside, path), Substitutes):
                own.vault = vault.apart()
            elif not given.vault and inside.ansible.get("ask_vault_pass"):
                given.vault = Vault(vault.secrets)  # The user is asked only once.
            yield inside


def _compared(
    order: _Order,
    invocation: Invocation,
    revision: Revision | None,
    servers: Sequence[Server],
    new: Survey,
) -> Choice:
    """Return the choice for the working tree's survey, and survey the revision if that matters."""
    if revision is None:
        return _choice(servers, new, None, dict.fromkeys(new.hosts, "it is the first of its kind"))
    reasons = reach.directly_reached(new, new)
    reaches_all = all(not reasons.keys().isdisjoint(server.hosts) for server in servers)
    if reaches_all and len(servers) <= MOST_WITHOUT_SAMPLING:
        return _choice(servers, new, None, reasons)
    old = _survey_of_revision(order, invocation, revision) if order.edited else new
    doubt = f"{revision.name} cannot be read"
    if old and not (doubt := next(reach.doubts(order.edited, old, new), "")):
        return _choice(servers, new, old, reach.reached(old, new))
    reasons = dict.fromkeys(new.hosts, "in doubt, every host is reached")
    reasons |= reach.directly_reached(old or new, new)
    return replace(_choice(servers, new, old, reasons), doubt=doubt)


def _involves_others(new: Survey) -> bool:
    return any(host.used for host in new.hosts.values()) or any(
        play.reads_others or play.used or play.leaders for play in new.plays
    )


def _servers(request: RehearsalRequest, invocation: Invocation) -> list[Server]:
    options, path = request.options, inventory_of(request, invocation)
    cluster_extra_vars(options.up.extra_vars)
    limit = options.up.limit or options.play.limit or ""
    return description.read(invocation.store, path, playbook_folder(request), limit)


def _survey(order: _Order, invocation: Invocation, servers: Sequence[Server]) -> Survey:
    """Return the survey of the current folder. Raises ProvisionError if only a run can tell."""
    options, path = order.request.options, inventory_of(order.request, invocation)
    vault, configured = invocation.passwords.vault, invocation.ansible
    inventory = source.of_cluster(invocation.store, path)
    extra = parse_extra_vars(options.play.extra_vars, vault)
    playbooks = [file for file in options.play.playbooks if not file.is_dir()]
    has_vars_plugins = bool(playbooks) and (
        PlaybookReader(playbooks, vault, configured, extra).has_vars_plugins()
    )
    collections = Collections(configured.get("collections_path") or DEFAULT_PATH)
    reader = Reader(vault)
    plays = [play for file in playbooks for play in reader.plays(file)]
    for role in filter(Path.is_dir, options.play.playbooks):
        keywords = {"hosts": "all", "roles": [str(role.resolve())]}
        plays.insert(0, Play(Path("role.yml").absolute(), keywords, ()))
    folders = list(dict.fromkeys(play.file.parent for play in plays))
    for folder in folders:
        collections.add_playbook(folder)
    with source.without_excerpts():
        variables = Variables(inventory, servers, folders or [Path.cwd()], extra, options.groups)
    project = Project(
        order.root,
        Path(path) if Path(path).is_dir() else Path(path).parent,
        [folder.absolute() for folder in configured.roles_path],
        collections,
        variables.mentions,
        frozenset(variables.names),
        variables.busy_groups,
    )
    reader.complete(plays, project)
    edit = Edit(order.root, order.edited, reader.playbooks, Path(path).resolve(), has_vars_plugins)
    return survey(plays, variables, servers, edit)


def _survey_of_revision(order: _Order, invocation: Invocation, revision: Revision) -> Survey | None:
    """Let a worker survey a revision in its own checkout. Return None if that fails."""
    with tempfile.TemporaryDirectory(prefix="provision-since-") as scratch:
        tree = old_tree.place(Path(scratch).resolve(), revision)
        try:
            request, folder = old_tree.unpack(order.request, revision, tree)
        except ProvisionError:
            return None
        with old_tree.for_worker(request) as (request, descriptors):
            finished = worker.call(
                _work,
                replace(order, request=request, root=tree),
                replace(invocation, root=invocation.workspace),
                environment={**revision.environment(tree), "PWD": str(folder), "TMPDIR": scratch},
                folder=folder,
                descriptors=descriptors,
            )
    if finished.exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    return finished.result


def _work(order: _Order, invocation: Invocation) -> Survey:
    with _environment(order.request, invocation) as inside:
        return _survey(order, inside, _servers(order.request, inside))


def _choice(
    servers: Sequence[Server], new: Survey, old: Survey | None, reasons: Mapping[str, str]
) -> Choice:
    """Return the choice among the servers, given the reason for each reached host."""
    hosts = {server.name: server.hosts for server in servers if not server.absence}
    numbers: dict[object, int] = {}
    kinds, reached = {}, {}
    for name, own in hosts.items():
        sides = [
            side.hosts.get(host, HostSurvey()).kind for side in (new, old or new) for host in own
        ]
        if found := [reasons[host] for host in own if host in reasons]:
            reached[name] = found[0]
        kinds[name] = numbers.setdefault((*sides, bool(found)), len(numbers))
    absent = [host for server in servers if server.absence for host in server.hosts]
    choice = Choice(
        hosts,
        kinds,
        reached,
        assigned=frozenset().union(*(play.assigned for play in new.plays)),
        uses_controller=any(play.uses_controller for play in new.plays),
        out_of_reach=[host for host in absent if host in reasons],
        removed=[host for host in old.hosts if host not in new.hosts] if old else (),
        earlier=frozenset(old.hosts) if old else None,
    )
    return replace(choice, needs=_NeedFinder(choice, new).of_all())


class _NeedFinder:
    """Finds what is certain to be needed. A run notices the rest, but then has to start again."""

    def __init__(self, choice: Choice, new: Survey) -> None:
        self._choice, self._survey = choice, new
        self._server_of = {host: name for name, own in choice.hosts.items() for host in own}
        self._informants = [
            self._one_per_kind([*play.informants, *self._hosts_with_results(play.of_others)])
            for play in new.plays
        ]

    def of_all(self) -> dict[str, Needs]:
        needs: dict[str, Needs] = {}
        queue = [*self._choice.stands_for, *self._choice.first_of_kind.values()]
        while queue:
            if (name := queue.pop()) not in needs:
                needs[name] = self._of_server(name)
                queue += [*needs[name].servers, *needs[name].informants]
        return needs

    def _of_server(self, name: str) -> Needs:
        survey, informants = self._survey, []
        wanted: dict[str, str] = {}
        for host in self._choice.hosts[name]:
            wanted |= dict.fromkeys(survey.hosts[host].needed, f"tasks of {name} use it")
            for position in survey.hosts[host].plays:
                if leader := survey.plays[position].leaders.get(host):
                    wanted.setdefault(leader, f"it runs the run_once tasks for {name}")
                informants += self._informants[position]
            if host in survey.nodes:
                is_small = len(survey.nodes) <= MOST_WITHOUT_SAMPLING
                members = survey.nodes if is_small else survey.managers
                wanted |= dict.fromkeys(members, f"it is in the swarm of {name}")
        servers = {self._server_of[h]: why for h, why in wanted.items() if h in self._server_of}
        return Needs(servers, informants)

    def _hosts_with_results(self, read: frozenset[str]) -> Iterable[str]:
        plays = (play for play in self._survey.plays if not read.isdisjoint(play.assigned))
        return (host for play in plays for host in play.hosts if host != CONTROLLER)

    def _one_per_kind(self, hosts: Collection[str]) -> list[str]:
        first: dict[int, str] = {}
        for name in filter(None, map(self._server_of.get, hosts)):
            first.setdefault(self._choice.kinds[name], name)
        return list(first.values())
