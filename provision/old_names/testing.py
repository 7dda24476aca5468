"""Functions of `provision test` that have become methods of ``Commands``."""

from __future__ import annotations

import click

from provision.cli.output import heading
from provision.cluster.cluster import Cluster
from provision.terminal import clean
from provision.testing.stages import Trial


def announce(text: str) -> None:
    click.echo()
    heading(clean(text))


def create_cluster(trial: Trial) -> Cluster:
    return trial.commands.create_cluster(trial.up_options)
