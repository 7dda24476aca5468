"""Print the test files of suites for pytest, or update their durations. Reasons go to stderr."""

import json
import subprocess

import click

from tests.suites import changes, declared, durations


@click.group(help=__doc__)
def main():
    pass


def _print_files(files):
    click.echo("\n".join(sorted(set(files))))


@main.command()
def gate():
    """Print the files of `make test`."""
    _print_files(declared.gate().files)


@main.command()
def rest():
    """Print the files outside the gate that need neither VMs nor the internet."""
    _print_files(set(declared.local_files()) - set(declared.gate().files))


@main.command("all")
def everything():
    """Print the files that need neither VMs nor the internet."""
    for suite in declared.named_suites():
        if suite.needs:
            _say("left out", suite, f"it needs {suite.needs}; `{suite.command}` runs it")
    _print_files(declared.local_files())


@main.command()
@click.argument("names", nargs=-1)
def named(names):
    """Print the files of some suites."""
    suites = {suite.name: suite for suite in declared.named_suites() if not suite.needs}
    unknown = [name for name in names if name not in suites]
    if unknown or not names:
        problem = f"there is no suite '{unknown[0]}'" if unknown else "no suite is named"
        raise click.ClickException(f"{problem}; set SUITE to some of these: {' '.join(suites)}")
    _print_files(path for name in names for path in suites[name].files)


@main.command()
@click.argument("base")
def changed(base):
    """Print the files that the difference from a commit can affect."""
    try:
        paths = changes.changed_files(base)
    except subprocess.CalledProcessError:
        raise click.ClickException(
            f"cannot compare this checkout with '{base}'; set BASE to a commit or a branch"
        ) from None
    click.echo(f"files that differ from {base}: {len(paths)}", err=True)
    files = []
    for decision in sorted(changes.decide(paths), key=lambda decision: not decision.files):
        suite, reason = decision.suite, decision.reason
        if not decision.files:
            _say("left out", suite, reason)
        elif suite.needs:
            _say("left out", suite, f"{reason}, but it needs {suite.needs}; run `{suite.command}`")
        else:
            _say("runs", suite, f"{len(decision.files)} of {len(suite.files)} files; {reason}")
            files += decision.files
    _say("left out", declared.gate(), "any change can affect it; run `make test`")
    _print_files(files)


def _say(verdict, suite, reason):
    click.echo(f"  {verdict:<9} {suite.name:<17} {reason}", err=True)


@main.command("durations")
def update_durations():
    """Write this machine's latest measurements to durations.txt."""
    try:
        costs = durations.updated(durations.read(), json.loads(durations.MEASURED.read_text()))
    except (FileNotFoundError, ValueError) as error:
        raise click.ClickException(f"{error}; run `make test` first") from None
    durations.write(costs)
    share = sum(costs[path].short or 0 for path in declared.gate().files if path in costs)
    click.echo(f"the gate has a share of {share:.1f}%, and a budget of {declared.budget()}%")


if __name__ == "__main__":
    main()
