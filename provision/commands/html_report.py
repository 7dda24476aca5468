"""Record a command, and write the record as a web page."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from provision import report
from provision.errors import EXIT_ABORTED, ProvisionError
from provision.invocation.invocation import Invocation
from provision.report.record import CommandRecord
from provision.waiting import attempts
lazy from provision.cluster.nodes.listing import overview

_SETTLE_TIMEOUT = 15.0
"""Seconds to wait until the nodes have reported to a new swarm leader."""


@contextmanager
def recorded(page: Path, title: str, common: Invocation) -> Iterator[CommandRecord]:
    """Write the page even if the block fails. The block sets the record's exit code."""
    with report.html(page, title) as record:
        common.record_in(record)
        try:
            yield record
        except EOFError:  # The user has declined.
            raise
        except ProvisionError as error:
            record.error, record.exit_code = common.with_cluster(error.render()), error.exit_code
            raise
        except Exception as error:
            record.error, record.exit_code = f"{type(error).__name__}: {error}", 1
            raise
        finally:
            record.ended = time.time()
            if record.exit_code not in (None, EXIT_ABORTED):
                _record_nodes(record, common)


def _record_nodes(record: CommandRecord, common: Invocation) -> None:
    """Record the nodes. After an election, the swarm calls them unknown for a few seconds."""
    for _ in attempts(0 if record.exit_code else _SETTLE_TIMEOUT):
        record.nodes = overview(common.workspace, common.cluster, record.hosts)
        record.cluster = common.cluster if record.nodes else ""
        if all(node.state != "unknown" for node in record.nodes):
            return
