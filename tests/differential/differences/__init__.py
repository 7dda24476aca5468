"""The deliberate differences between provision and the reference, one file per area.

Each file has a tuple ``DIFFERENCES``. `make docs` writes them to docs/reference/compatibility.md.
"""

import importlib
import pkgutil


def all_differences():
    for module in pkgutil.iter_modules(__path__):
        yield from importlib.import_module(f"{__name__}.{module.name}").DIFFERENCES
