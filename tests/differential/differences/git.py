"""The deliberate differences of git."""

from tests.differential.comparison import Difference, Example


def _validates_first(example, ours, theirs):
    is_invalid = example.args["version"] == "missing" or "archive" in example.args
    # A failed first checkout leaves a clone, which the next run finishes.
    is_kept = example.state == "absent" or ours.second.state == ours.before
    is_refused = theirs.first.failed or example.args.get("update") is False
    return is_invalid and is_refused and ours.first.failed and is_kept


def _foresees_the_reset(example, ours, theirs):
    is_foreseen = ours.check.changed and ours.first.changed and not theirs.check.changed
    return example.args.get("force") and is_foreseen and ours[2:] == theirs[2:]


DIFFERENCES = (
    Difference(
        "`git`",
        "Check mode reports a change if `force` would discard local modifications. Ansible reports "
        "it only in the real run.",
        Example("git", {"version": "v1", "force": True}, "modified"),
        _foresees_the_reset,
    ),
    Difference(
        "`git`",
        "With an unknown `version` or an invalid `archive` name, the task fails before `force` "
        "discards anything. Ansible discards local modifications first.",
        Example("git", {"version": "missing", "force": True}, "modified"),
        _validates_first,
    ),
)
