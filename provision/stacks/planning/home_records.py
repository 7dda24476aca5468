"""Keep the recorded home of a service if it still applies, or else plan to record a new one."""

from collections.abc import Collection
from dataclasses import replace

from provision.access.homes import Copies, Copy, Home, data_of, has_home, local_only
from provision.cluster.placement.rules import allowed
from provision.docker_types import ServiceSpec, replicas, service_labels
from provision.errors import UsageError
from provision.notices import Notice
from provision.stacks.planning.known_data import KnownData, refuse_silent_holders
from provision.stacks.planning.node_choice import NodeChoice, ServiceData
from provision.stacks.planning.plan import StackPlan
from provision.stacks.specs import STOPPED
from provision.stacks.steps.data import CloseHome, SetHome


class HomeRecords:
    """The homes that one plan keeps, records and closes.

    Attributes:
        new_homes: the steps that record homes.
        closures: the steps that keep services from starting at homes whose data is lost.
        moving: the running services whose new homes are on other nodes.
        waiting: why services cannot run at their homes, by service.
        advice: how to end the wait of the first of these services.
    """

    def __init__(self, plan: StackPlan, known: KnownData, node_choice: NodeChoice) -> None:
        self._plan = plan
        self._layout = plan.snapshot.layout
        self._known = known
        self._node_choice = node_choice
        self.new_homes: list[SetHome] = []
        self.closures: list[CloseHome] = []
        self.moving: list[str] = []
        self.waiting: dict[str, str] = {}
        self.advice: str | None = None

    def home_for(self, spec: ServiceSpec) -> Home | None:
        """Return a service's home after the plan, or None. Raises UsageError for a refusal."""
        service = self._service_data(spec)
        if not service.sources:
            return None
        home = self._recorded_home(service)
        if home is None:
            self._refuse_missing_disk(service)
            node = self._node_choice.node_for(service)
            return self._record(service, node) if node else None

        self._refuse_excluded_home(service, home)
        is_intact = _mounted_part(home, service).is_on(home.node, service.copies)
        is_renamed = home.service != service.name
        if is_renamed and not is_intact:
            raise UsageError(
                f"nothing was changed, because service {service.name} would take over from "
                f"{home.service}, whose data on {home.node} is lost or out of reach",
                hint="run `provision status` to see the ways out, and rename the service afterward",
            )
        self._warn_if_waiting(service, home, is_intact=is_intact)
        if not is_intact:
            self._close(service, home)
            return home  # A new record would declare whatever the node has now to be the data.
        if is_renamed or not self._is_up_to_date(home, service):
            return self._record(service, home.node)
        return home

    def _service_data(self, spec: ServiceSpec) -> ServiceData:
        """Return a service with its local data. Data that is remote on any node needs no home."""
        copies = _copies_of(data_of(spec), self._known.copies)
        local_sources = local_only(data_of(spec), copies)
        return ServiceData(spec, local_sources, copies, allowed(self._layout, spec))

    def _recorded_home(self, service: ServiceData) -> Home | None:
        """Return the home on record for a service, or its former name, if that still applies."""
        home = self._reservation(service)
        if home is None:
            home = self._layout.records.get(self._known.former_name(service.spec))
        if home is None:
            return None
        if home.node not in service.permitted and self._is_unused(home):
            return None  # New constraints may move a service that has no files to lose.
        if not self._still_applies(home, service):
            return None
        return home

    def _reservation(self, service: ServiceData) -> Home | None:
        """Return the node that was chosen for the new name of a service without a home."""
        old = self._known.old_spec(service.spec)
        home = self._layout.records.get(service.name)
        if old is None or has_home(old) or home is None:
            return None
        return None if home.data else home

    def _is_unused(self, home: Home) -> bool:
        """Return whether a home's data is intact, but nothing was ever written to it."""
        copies = self._known.copies
        if not home.data or not home.is_on(home.node, copies):
            return False
        return all(copies[home.node][source].is_empty for source in home.data)

    def _still_applies(self, home: Home, service: ServiceData) -> bool:
        """Return whether a record still applies. That of a removed service ends with its data."""
        mounted_part = _mounted_part(home, service)
        if home.data and not mounted_part.data:  # The service now has only other data.
            return False
        old = self._layout.specs.get(home.service)
        if old:
            if not has_home(old):  # It may have written elsewhere since.
                return False
            # If a deployment has stopped it, a record without a token may be that of other data.
            return bool(home.token) or STOPPED not in service_labels(old)
        if service.answers(home.node):
            return mounted_part.is_on(home.node, service.copies)
        # A node that does not answer may come back with the data, unless it has left the swarm.
        return self._is_in_swarm(home.node)

    def _is_in_swarm(self, node: str) -> bool:
        return node in dict(self._layout.entries)

    def _is_up_to_date(self, home: Home, service: ServiceData) -> bool:
        """Return whether a home has its token and its label, and lists just the service's data."""
        has_same_sources = list(home.data) == list(service.sources)
        return bool(home.token) and has_same_sources and not self._is_unfinished(home)

    def _is_unfinished(self, home: Home) -> bool:
        """Return whether a deployment ended between the record of a home and its node's label."""
        old = self._layout.specs.get(home.service)
        is_absent_or_stopped = not old or STOPPED in service_labels(old)
        return is_absent_or_stopped and not self._layout.labeled(home.service)

    def _refuse_missing_disk(self, service: ServiceData) -> None:
        """Raise UsageError if data is new to a service, and its home lacks the disk that has it."""
        snapshot = self._plan.snapshot
        old = self._known.old_spec(service.spec)
        present = data_of(old, disposable=True) if old else {}
        new_sources = [source for source in service.sources if source not in present]
        for home in self._layout.records.values():
            common = replace(home, data=snapshot.overlapping(home.data, new_sources))
            mount = common.missing_disk(home.node, snapshot.copies)
            if mount and home.node in service.permitted:
                raise UsageError(
                    f"nothing was changed, because service {service.name} has its data in "
                    f"{', '.join(common.data)} on {home.node}, and its disk is not mounted on "
                    f"{mount}",
                    hint="mount that disk, and deploy again; to start without that data, run "
                    f"`provision cluster home {service.name} --node NODE` first",
                )

    def _refuse_excluded_home(self, service: ServiceData, home: Home) -> None:
        """Raise UsageError if a service's constraints exclude its home, which is in the swarm."""
        if home.node not in service.permitted and self._is_in_swarm(home.node):
            raise UsageError(
                f"nothing was changed, because the constraints of service {service.name} exclude "
                f"{home.node}, which has its data in {', '.join(service.sources)}",
                hint=f"run `provision cluster home {home.service} --move --node NODE` to move the "
                "data, and deploy again",
            )

    def _warn_if_waiting(self, service: ServiceData, home: Home, *, is_intact: bool) -> None:
        """Warn if a service should have tasks but cannot run at its home, and remember why."""
        finding = self._layout.obstacle(_mounted_part(home, service), service.copies)
        if not finding or not replicas(service.spec):
            return
        if is_intact and self._is_unfinished(home):  # This plan adds the missing label.
            return
        self._plan.warn(str(finding))
        self.waiting[service.name] = f"{finding.node} {finding.problem}: {finding.reason}"
        if not self.advice:
            self.advice = finding.advice

    def _close(self, service: ServiceData, home: Home) -> None:
        """Plan to remove the label of a home that is not intact, if its node confirms the loss."""
        if not service.answers(home.node):
            return
        for node, row in self._layout.labeled(service.name):
            self.closures.append(CloseHome(service.name, node, row["ID"]))

    def _record(self, service: ServiceData, node: str) -> Home:
        """Plan to record a node as a service's home, and return that home. Raises UsageError."""
        name = service.name
        labels_by_source = {}  # The data to mark. A node that does not answer cannot mark any.
        if service.answers(node):
            for source in service.sources:
                self._check_source(service, source, node)
                labels_by_source[source] = data_of(service.spec)[source]

        last_node = self._plan.snapshot.last_node(name)
        if name in self._layout.specs and last_node and last_node != node:
            self.moving.append(name)
        home = Home(name, node, token="", data=service.sources)
        self.new_homes.append(SetHome(home, labels_by_source))
        return home

    def _check_source(self, service: ServiceData, source: str, node: str) -> None:
        """Refuse, or note a loss, if a source has its files elsewhere than at the new home."""
        is_settled_here = any(home.node == node for home in self._known.homes_of([source]))
        if not is_settled_here:
            refuse_silent_holders(self._known, service.spec, source)
        copies = _copies_with_files(source, service.copies)
        self._refuse_data_on_two_nodes(service, source, node, copies)
        if not copies or node in copies:
            return
        problem = (
            f"service {service.name} does not get the files that {source} has on "
            f"{', '.join(copies)}"
        )
        record = self._layout.records.get(service.name)
        is_chosen_by_user = record is not None and not record.data and record.node == node
        # Services that are constrained to a node each may use one name for their own files.
        other_homes = [home for home in self._layout.in_use() if source in home.data]
        taken = {h.node for h in other_homes if h.service != self._known.former_name(service.spec)}
        belongs_to_others = copies.keys() <= taken.difference(service.permitted)
        if is_settled_here or is_chosen_by_user or belongs_to_others:
            self._plan.leave(source, copies, Notice.warning(problem))
        else:
            self._plan.lose(source, copies, problem, "to keep them, let it run on that node")

    def _refuse_data_on_two_nodes(
        self, service: ServiceData, source: str, node: str, copies: dict[str, Copy]
    ) -> None:
        """Raise UsageError if a running service mounts a source whose home is another node.

        Parameters:
            copies: the source's copies that have files, by node. A token marks that of a home.
        """
        former_name = self._known.former_name(service.spec)
        if former_name not in self._layout.specs:
            return
        marked_nodes = [holder for holder, copy in copies.items() if copy.tokens]
        if node in marked_nodes:
            return
        for other in marked_nodes:
            if other in service.permitted:
                raise UsageError(
                    f"nothing was changed, because service {service.name} has data on {node}, and "
                    f"{source} is on {other}",
                    hint=f"run `provision cluster home {former_name} --move --node {other}`, "
                    "and deploy again",
                )


def _mounted_part(home: Home, service: ServiceData) -> Home:
    """Return a home with only the data that a service still mounts."""
    return replace(home, data=[source for source in home.data if source in service.sources])


def _copies_of(sources: Collection[str], copies: Copies) -> Copies:
    """Return what each node has of some sources."""
    selected: dict[str, dict[str, Copy]] = {node: {} for node in copies}
    for source in sources:
        by_node = _copies_by_node(source, copies)
        is_on_a_disk = any(copy.is_local for copy in by_node.values())
        for node, copy in by_node.items():
            # Where a disk below /run/media is not mounted, its path is a part of a tmpfs.
            is_unmounted_disk = is_on_a_disk and copy.is_tmpfs
            if not is_unmounted_disk:
                selected[node][source] = copy
    return selected


def _copies_by_node(source: str, copies: Copies) -> dict[str, Copy]:
    return {node: copies[node][source] for node in copies if source in copies[node]}


def _copies_with_files(source: str, copies: Copies) -> dict[str, Copy]:
    by_node = _copies_by_node(source, copies)
    return {node: copy for node, copy in by_node.items() if not copy.is_empty}
