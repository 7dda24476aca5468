"""Functions of `provision test` that have become methods of ``Commands``."""

from __future__ import annotations

from typing import Any

import click

from provision.cli.output import heading
from provision.cli.testing.commands import ClusterCommands
from provision.cli.testing.runners import AnsibleRunner
from provision.cluster.cluster import Cluster
from provision.terminal import clean
from provision.testing.stages import Trial


def convert_common(keywords: dict[str, Any]) -> None:
    """Derive the arguments of ``Trial`` that have replaced ``common``."""
    common = keywords.pop("common")
    keywords["commands"] = ClusterCommands(common)
    keywords.setdefault("vault", common.passwords.vault)
    keywords.setdefault("uses_ansible", isinstance(keywords.get("runner"), AnsibleRunner))


def announce(text: str) -> None:
    click.echo()
    heading(clean(text))


def create_cluster(trial: Trial) -> Cluster:
    return trial.commands.create_cluster(trial.up_options)
