"""Import the optional Python packages of the extra ``filters``."""

from importlib import import_module
from typing import Any

from provision.errors import TemplateError
from provision.extras import install_command


def library(name: str) -> Any:
    """Return a package. Raises TemplateError if it is not installed."""
    try:
        return import_module(name)
    except ImportError:
        raise TemplateError(
            f"this filter needs the Python package {name}, which is not installed",
            hint=f"run `{install_command('filters')}`",
        ) from None
