"""The option --json of commands that list something."""

import json

import click

json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")


def print_json(document: object) -> None:
    """Print a document. Paths, dates and other values that JSON lacks become strings."""
    click.echo(json.dumps(document, indent=2, default=str))
