"""Filters that hide a value in the output of a run."""

import logging
from collections.abc import Callable
from typing import Any

from jinja2 import pass_context

from provision.errors import TemplateError
from provision.templating.scope import Secrets
from provision.templating.template_files import current_scope

_REACTIONS = ("error", "warn", "ignore")


def _secrets_of(context: Any) -> Secrets | None:
    # Imported macros have no variables of their own.
    scope = current_scope() if context.scope is None else context.scope
    return None if scope is None else scope.templar.secrets


@pass_context
def register_secret(context: Any, secret: Any, *, validation_action: str = "error") -> Any:
    """Return text unchanged, and hide it in all later output of the run.

    Parameters:
        validation_action: error, warn or ignore, for a value that is empty or no text.
    """
    if validation_action not in _REACTIONS:
        raise TemplateError(f"validation_action must be one of {', '.join(_REACTIONS)}")
    problem = "register_secret needs text that is not empty"
    if isinstance(secret, str) and secret.strip():
        if secrets := _secrets_of(context):
            secrets.add([secret])
    elif validation_action == "error":
        raise TemplateError(problem, hint="convert it with `| string`, or give it a value")
    elif validation_action == "warn":
        logging.getLogger("provision.lookup").warning(problem)
    return secret


@pass_context
def mask_secrets(context: Any, value: str, *, mask_placeholder: str = "$REDACTED$") -> str:
    """Return text with a placeholder for each secret that the run hides."""
    if not isinstance(value, str):
        raise TemplateError(f"mask_secrets needs text, not {type(value).__name__}")
    secrets = _secrets_of(context)
    return secrets.mask(value, mask_placeholder) if secrets else value


SECRETS: dict[str, Callable[..., Any]] = {
    "register_secret": register_secret,
    "mask_secrets": mask_secrets,
}
