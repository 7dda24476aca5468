"""Print lines to this process's terminal, and ask for passwords there."""

import re
import sys
lazy import getpass

from provision import layout
from provision.notices import announce
from provision.terminal import clean

_CODES = {"bold": 1, "red": 31, "green": 32, "yellow": 33}

_has_colors = True


def use_colors(*, is_on: bool) -> None:
    """Choose whether a terminal gets colors. Files and pipes never do."""
    global _has_colors
    _has_colors = is_on


def styled(text: str, *styles: str) -> str:
    """Return text that ``echo`` shows bold or in a color."""
    codes = "".join(f"\x1b[{_CODES[style]}m" for style in styles)
    return f"{codes}{text}\x1b[0m" if codes else text


def echo(text: str = "", *styles: str, error: bool = False) -> None:
    """Print a line at once, on stderr if it is an ``error``."""
    stream = sys.stderr if error else sys.stdout
    if stream is None:  # The caller has closed it.
        return
    text = styled(text, *styles)
    stream.write(f"{text if _has_colors and stream.isatty() else re.sub(layout.STYLE, '', text)}\n")
    stream.flush()


def inform(line: str) -> None:
    """Print a note or a warning, which also reaches the command's report."""
    announce(clean(line))


def heading(text: str) -> None:
    """Print a bold line."""
    paragraph(styled(text, "bold"))


def paragraph(text: str, indent: int = 2) -> None:
    """Print text, which a terminal shows wrapped at spaces and with a hanging indent."""
    echo(layout.fitted(text, indent))


def next_steps(commands: list[tuple[str, str]]) -> None:
    """Print suggested commands, each with its purpose."""
    width = max(len(command) for command, _ in commands)
    columns = layout.terminal_width()
    is_wide = any(width + len(purpose) + 5 > min(columns or 80, 80) for _, purpose in commands)
    echo()
    heading("next:")
    for command, purpose in commands:
        if is_wide:
            shown = layout.wrap_command(command, columns - 2, "    ") if columns else command
            echo(f"  {styled(shown, 'green')}")
            paragraph(f"      {purpose}", 6)
        else:
            echo(f"  {styled(command.ljust(width), 'green')}   {purpose}")


def ask_password(label: str, default: str | None = None) -> str:
    """Ask until the answer is not empty. Raises EOFError if the input ends."""
    while not (password := getpass.getpass(f"{label}: ") or default):
        pass
    return password
