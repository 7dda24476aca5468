"""provision completion: print the code that lets a shell complete commands and names."""

import click
lazy from click.shell_completion import get_completion_class

from provision.cli.context import common_options


@click.command("completion")
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@common_options
@click.pass_context
def command(ctx: click.Context, /, shell: str) -> None:
    """Print code that lets a shell complete provision commands.

    Commands, options, clusters, and nodes are completed.

    \b
    Add one of these lines to your shell's configuration:
      eval "$(provision completion bash)"
      eval "$(provision completion zsh)"
      provision completion fish | source
    """
    completion = get_completion_class(shell)
    assert completion is not None
    root = ctx.find_root().command
    click.echo(completion(root, {}, "provision", "_PROVISION_COMPLETE").source())
