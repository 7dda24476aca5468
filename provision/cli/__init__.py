"""The ``provision`` command.

``app`` lists the commands, and most of them have a module of the same name. These modules only read
options, call functions of other packages, and print the results. The remaining modules contain
shared options, settings and output.
"""

import gc
import sys
from collections.abc import Sequence

from provision import GC_THRESHOLDS
from provision.cli import quick_exit
from provision.errors import EXIT_ABORTED
lazy from provision.cli import app

_ON_WINDOWS = (
    "error: provision does not run on Windows itself, because it needs a POSIX system\n"
    "hint: run `wsl --install`, and install provision in WSL 2; nodes can be containers there, "
    "but not VMs"
)


def program() -> None:
    """Run the installed ``provision`` program, which has its process to itself."""
    gc.set_threshold(*GC_THRESHOLDS)
    with quick_exit.after_system_exit():
        main()


def main(arguments: Sequence[str] | None = None) -> None:
    """Run a command line, by default that of this process, and exit."""
    # The other modules cannot be imported on Windows, which has no fcntl, pwd and grp.
    if sys.platform == "win32":
        sys.exit(_ON_WINDOWS)
    try:
        run = app.main
    except KeyboardInterrupt:  # The user pressed Ctrl-C before the program had started.
        sys.exit(EXIT_ABORTED)
    run(arguments)
