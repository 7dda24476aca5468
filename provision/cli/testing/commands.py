"""Run `up`, `bootstrap` and `verify` for a test, with their usual output."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import click

from provision.cli import up, verify
from provision.cli.ansible_cfg import AnsibleSettings, read_settings
from provision.cli.console import open_output
from provision.cli.context import Settings
from provision.cli.output import heading
from provision.cli.testing.runners import invoke
from provision.cli.variables import cluster_extra_vars
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.machines.store import ClusterStore
from provision.report.record import CommandRecord
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class ClusterCommands:
    """Implements ``provision.testing.tools.Commands`` for the cluster that ``common`` selects."""

    common: Settings

    @property
    def store(self) -> ClusterStore:
        return ClusterStore(self.common.workspace, self.common.cluster)

    def record_in(self, record: CommandRecord) -> None:
        self.common.record_in(record)
        record.cluster = self.common.cluster

    def ansible_config(self) -> AnsibleSettings:
        return read_settings(os.environ, warn=False)

    def announce(self, stage: str) -> None:
        click.echo()
        heading(clean(stage))

    def create_cluster(self, up_options: Mapping[str, Any]) -> Cluster:
        common = self.common
        with click.Context(up.command, obj=common) as ctx:
            cluster = up.bring_up(ctx, up_options).cluster
            if cluster.nodes and not up_options["no_install"]:
                with open_output(ctx) as output:
                    bootstrap(
                        common.workspace,
                        common.cluster,
                        output=output,
                        project=common.project,
                        variables=cluster_extra_vars(up_options["extra_vars"]),
                    )
        return cluster

    def verify(self, arguments: Sequence[str]) -> int:
        return invoke(self.common, verify.command, arguments)
