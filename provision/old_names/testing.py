"""The stages of `provision test` as they were when they used the command line's settings."""

from __future__ import annotations

from typing import Any

import click

from provision import deprecation
from provision.cli.output import heading
from provision.cli.testing.commands import ClusterCommands
from provision.cli.testing.runners import AnsibleRunner
from provision.cluster.cluster import Cluster
from provision.terminal import clean
from provision.testing import stages


def convert_common(keywords: dict[str, Any]) -> None:
    """Derive the arguments of ``Trial`` that have replaced ``common``."""
    common = keywords.pop("common")
    keywords["commands"] = ClusterCommands(common)
    keywords.setdefault("vault", common.passwords.vault)
    keywords.setdefault("uses_ansible", isinstance(keywords.get("runner"), AnsibleRunner))


@deprecation.keywords(convert_common, common="commands")
class Trial(stages.Trial):
    """A trial that accepts and returns the command line's settings."""

    @property
    def common(self) -> Any:
        deprecation.warn("Trial.common", "Trial.commands")
        commands: Any = self.commands
        return commands.common


def announce(text: str) -> None:
    click.echo()
    heading(clean(text))


def create_cluster(trial: stages.Trial) -> Cluster:
    return trial.commands.create_cluster(trial.up_options)
