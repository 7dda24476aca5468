"""Read and write what the deployments of a stack know beyond its services and homes.

The record is a label of a config that outlasts the stack, as its volumes do.
docs/reference/formats.md describes it.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from typing import Any

from provision.errors import DataError

FORMAT = 1
FORMAT_WITH_FOLDERS = 2
RECORD = "provision.usage"


@dataclass(frozen=True, slots=True)
class Usage:
    """What a stack has used.

    Parameters:
        nodes: for each volume or path of a service without a home, the nodes that may have files.
        files: for each service with data, the Compose files that deployed it last.
        folders: for each volume that binds a folder with data, that folder on any of the nodes.
    """

    stack: str
    nodes: Mapping[str, Sequence[str]] = field(default_factory=dict)
    files: Mapping[str, Sequence[str]] = field(default_factory=dict)
    folders: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def config_name(self) -> str:
        return f"provision-usage-{hashlib.sha256(self.stack.encode()).hexdigest()[:16]}"

    @property
    def labels(self) -> dict[str, str]:
        fields = {"format": FORMAT_WITH_FOLDERS, **asdict(self)}
        if not self.folders:
            del fields["folders"]
            fields["format"] = FORMAT
        return {RECORD: json.dumps(fields, sort_keys=True)}


def read_usage(configs: Iterable[Mapping[str, Any]]) -> dict[str, Usage]:
    """Return the records among a swarm's configs, by stack.

    Raises:
        DataError: a record has a later format.
    """
    records = {}
    for row in configs:
        with suppress(ValueError, LookupError, TypeError):
            fields = json.loads(row["Spec"]["Labels"][RECORD])
            if fields["format"] > FORMAT_WITH_FOLDERS:
                raise DataError(
                    f"a later version of provision has written config {row['Spec']['Name']}: "
                    f"format {fields['format']}",
                    hint="upgrade provision",
                )
            stack, nodes, files = fields["stack"], fields["nodes"], fields["files"]
            records[stack] = Usage(stack, nodes, files, fields.get("folders", {}))
    return records
