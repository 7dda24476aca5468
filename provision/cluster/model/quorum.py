"""Check how many failures a raft group tolerates before and after a change."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from provision.errors import UsageError


@dataclass(frozen=True, slots=True)
class Quorum:
    """A raft group: the managers of the swarm, or the servers of Consul.

    Parameters:
        name: the name of the group in messages, such as ``managers``.
        members: maps each member's name to whether it answers.
    """

    name: str
    members: Mapping[str, bool]

    @property
    def total(self) -> int:
        """Return the number of members."""
        return len(self.members)

    @property
    def unreachable(self) -> int:
        """Return the number of members that do not answer."""
        return self.total - sum(self.members.values())

    @property
    def tolerated(self) -> int:
        """Return how many more members may fail, or a negative number if there is no quorum."""
        return self.total - self.unreachable - (self.total // 2 + 1)

    def without(self, member: str) -> Quorum:
        """Return the group without a member."""
        return Quorum(self.name, {k: v for k, v in self.members.items() if k != member})

    def tolerance(self) -> str:
        """Return how many more members may fail, as text."""
        if self.tolerated < 0:
            return "no quorum"
        return f"{_format_failures(self.tolerated)} tolerated"

    def cost(self, after: Quorum) -> str:
        """Return the effect of a change as text."""
        unreachable = f", {after.unreachable} of them unreachable" if after.unreachable else ""
        remaining = f"{after.total} of {self.total} {self.name} would remain{unreachable}"
        return f"{remaining}: {after.tolerance()}"

    def require(self, after: Quorum, *, force: bool, doing: str) -> None:
        """Refuse a change after which the group has no quorum or tolerates no failure.

        Parameters:
            force: accept a group that tolerates no failure. A quorum is always required.
            doing: the change, such as ``demote n1``.

        Raises:
            UsageError: the change is refused.
        """
        if after.total < 1:
            raise UsageError(
                f"cannot {doing}: no other {self.name} would remain",
                hint="run `provision node promote` for another node first",
            )
        if after.tolerated < 0:
            raise UsageError(
                f"cannot {doing}: {self.cost(after)}",
                hint="start the unreachable nodes; if they are permanently lost, run `provision "
                "recover`",
            )
        if self.tolerated > 0 and after.tolerated == 0 and not force:
            raise UsageError(
                f"refused to {doing}: {self.cost(after)}",
                hint="run `provision node promote` for a worker or new node first, or use --force",
            )


def require_without(quorums: Iterable[Quorum], node: str, verb: str, *, force: bool) -> list[str]:
    """Return what the loss of a node costs its groups. Raises UsageError as ``require`` does."""
    affected = [quorum for quorum in quorums if node in quorum.members]
    for quorum in affected:
        quorum.require(quorum.without(node), force=force, doing=f"{verb} {node}")
    return [quorum.cost(quorum.without(node)) for quorum in affected]


def _format_failures(number: int) -> str:
    if number == 0:
        return "no further failure"
    return "1 failure" if number == 1 else f"{number} failures"
