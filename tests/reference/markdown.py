"""Write tables in Markdown."""

from collections.abc import Iterable, Iterator
from typing import Any

NOTE = "<!-- written by scripts/generate-docs; do not edit -->\n"


def replace_table(
    page: str, name: str, header: tuple[str, ...], rows: Iterable[tuple[Any, ...]]
) -> str:
    before, begin, rest = page.partition(f"<!-- {name}: begin -->")
    _, end, after = rest.partition(f"<!-- {name}: end -->")
    assert begin and end, "the page has no markers for this table"
    lines = "\n".join(table(header, rows))
    return f"{before}{begin}\n{lines}\n{end}{after}"


def table(header: tuple[str, ...], rows: Iterable[tuple[Any, ...]]) -> Iterator[str]:
    yield "| " + " | ".join(header) + " |"
    yield "| " + " | ".join("---" for _ in header) + " |"
    for row in rows:
        yield "| " + " | ".join(str(cell).replace("|", "\\|").strip() for cell in row) + " |"
