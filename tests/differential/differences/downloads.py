"""The deliberate differences of get_url and uri."""

from tests.differential.comparison import Difference, Example


def _reports_only_changes(example, ours, theirs):
    return (
        example.module == "uri"
        and not (ours.first.failed or ours.second.failed or ours.second.changed)
        and ours.first.changed == (ours.first.state != ours.before)
        and ours.first.state == ours.second.state == theirs.second.state
    )


def _refuses_truncated(example, ours, theirs):
    is_truncated = example.module == "uri" and example.args["url"].endswith("/short")
    return is_truncated and ours.first.failed and ours.second.state == ours.before


DIFFERENCES = (
    Difference(
        "`uri`",
        "With `dest`, the task reports a change only if the file changes. Ansible reports one "
        "after each download.",
        Example("uri", {"url": "/file", "dest": "same"}),
        _reports_only_changes,
    ),
    Difference(
        "`uri`",
        "A truncated answer fails the task. Ansible replaces `dest` with the part that arrived.",
        Example("uri", {"url": "/short", "dest": "old"}),
        _refuses_truncated,
    ),
)
