"""Make text safe for terminals and reports."""

import re

from provision.notices import Notice

# These patterns are compiled on first use, because most commands do not need them.

# Escape sequences in a node's output could change the title, colors or text of our terminal.
_ESCAPES = r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[@-Z\\-_])"

# Control characters, invisible characters, and characters that change the direction of text. They
# can make a line look like another one.
# https://www.unicode.org/reports/tr36/#Bidirectional_Text_Spoofing
_CONTROL = (
    "[\x00-\x08\x0b-\x1f\x7f-\x9f"
    "\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180e\u200b\u200e\u200f\u2028-\u202e"
    "\u2060-\u206f\u3164\ufeff\uffa0\ufff0-\ufffb\U0001bca0-\U0001bca3\U0001d173-\U0001d17a"
    "\U000e0000-\U000e007f]"
    # Emoji and several writing systems need zero-width (non-)joiners between non-ASCII characters.
    "|(?<![^\x00-\x7f])[\u200c\u200d]|[\u200c\u200d](?![^\x00-\x7f])"
)


def clean(text: str) -> str:
    """Remove escape sequences, and replace control, invisible and invalid characters."""
    if text.isprintable():
        return text
    if isinstance(text, Notice):
        return text.rewritten(clean)
    text = re.sub(_ESCAPES, "", text.replace("\r\n", "\n"))
    text = re.sub(_CONTROL, "\N{REPLACEMENT CHARACTER}", text)
    return text.encode("utf-8", "replace").decode("utf-8")


def quantity(number: int, noun: str) -> str:
    """Return a number with a noun in singular or plural, such as ``1 node`` or ``3 nodes``."""
    return f"{number} {noun}{'s' * (number != 1)}"
