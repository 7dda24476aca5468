"""The ``provision`` command.

``app`` lists the commands, and most of them have a module of the same name. These modules only read
options, call functions of other packages, and print the results. The remaining modules contain
shared options, settings and output.
"""

import sys

from provision.errors import EXIT_ABORTED


def main() -> None:
    """Run the command line of this process."""
    try:
        from provision.cli.app import main as run
    except KeyboardInterrupt:  # The user pressed Ctrl-C before the program had started.
        sys.exit(EXIT_ABORTED)
    run()
