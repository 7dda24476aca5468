"""The lookups, which read files, environment variables, variables and the output of programs.

``with_NAME`` loops use them through ``look_up``.
"""

from collections.abc import Mapping, Sequence
from typing import Any
lazy import logging

from jinja2 import pass_context

from provision import outside
from provision.errors import TemplateError, did_you_mean
from provision.templating.lookups.base import Lookup, Request
from provision.templating.lookups.external import EXTERNAL
from provision.templating.lookups.files import FILES
from provision.templating.lookups.lists import LISTS
from provision.templating.lookups.passwords import PASSWORDS, passwordstore
from provision.templating.lookups.variables import VARIABLES
from provision.templating.plugins import PLUGINS, how_to_get
from provision.templating.reads import current
from provision.templating.scope import Scope
from provision.templating.template_files import current_scope
from provision.templating.undefined import Undefined

LOOKUPS: dict[str, Lookup] = {**EXTERNAL, **FILES, **LISTS, **PASSWORDS, **VARIABLES}


def find_lookup(name: str) -> Lookup:
    """Return the function of a lookup.

    Raises:
        TemplateError: the lookup does not exist or needs something that is not installed.
    """
    short_name = name.removeprefix("ansible.legacy.")
    if not PLUGINS.has_local_lookup(short_name):
        builtin = LOOKUPS.get(short_name.removeprefix("ansible.builtin."))
        if builtin is not None:
            return builtin
    run = PLUGINS.lookup(short_name)
    if run is None:
        raise TemplateError(
            f"The lookup plugin '{name}' was not found",
            hint=how_to_get(name) or did_you_mean(short_name, LOOKUPS),
        )

    def plugin(request: Request) -> list[Any]:
        return list(run(request.terms, request.options, request.scope))

    if short_name.rpartition(".")[2] == "passwordstore":
        return lambda request: passwordstore(request, plugin)
    return plugin


def undefined_argument(
    name: str, terms: Sequence[Any], options: Mapping[str, Any]
) -> Undefined | None:
    """Return the first undefined argument, unless the lookup accepts undefined arguments."""
    short_name = name.rpartition(".")[2]
    if short_name in ("first_found", "env"):
        return None
    undefined = next(
        (argument for argument in (*terms, *options.values()) if isinstance(argument, Undefined)),
        None,
    )
    if undefined is not None and short_name not in LOOKUPS and PLUGINS.accepts_undefined(name):
        return None
    return undefined


def look_up(
    name: str, terms: Sequence[Any], options: Mapping[str, Any], scope: Scope | None
) -> list[Any] | None:
    """Return the results of a lookup.

    Parameters:
        terms: the positional arguments.
        options: the lookup's options, and ``errors``: strict (the default), warn or ignore.
        scope: the variables and the search path.

    Returns:
        None if the lookup failed and ``errors`` is warn or ignore.

    Raises:
        TemplateError: the lookup does not exist or failed.
    """
    short_name = name.removeprefix("ansible.builtin.").removeprefix("ansible.legacy.")
    function = find_lookup(name)
    lookup_options = dict(options)
    errors = str(lookup_options.pop("errors", "strict"))
    if (undefined := undefined_argument(name, terms, lookup_options)) is not None:
        undefined.use()
    if scope is None:
        raise TemplateError(f"the lookup '{name}' is called without variables")
    request = Request(short_name, list(terms), lookup_options, scope)
    results = []
    try:
        results = list(function(request))
    except (TemplateError, OSError, ValueError, TypeError, LookupError) as error:
        if errors == "ignore":
            return None
        if errors == "warn":
            secrets = scope.templar.secrets
            reason = secrets.hide(str(error)) if secrets else error
            logging.getLogger("provision.lookup").warning(
                "the lookup '%s' failed: %s", name, reason
            )
            return None
        if isinstance(error, TemplateError):
            raise
        raise TemplateError(f"The lookup plugin '{name}' failed: {error}") from None
    finally:
        outside.note(short_name, request.terms, results)
    if current.reads is not None:
        current.reads.lookups.append(results)
    return results


@pass_context
def lookup(context: Any, name: str, /, *terms: Any, **options: Any) -> Any:
    """Return the results of a lookup. Join strings with commas unless ``wantlist`` is set.

    Parameters:
        name: the lookup, with or without ``ansible.builtin.``.
        options: the lookup's options, ``wantlist``, and ``errors``: strict, warn or ignore.
    """
    wantlist = bool(options.pop("wantlist", False))
    results = _call(context, name, terms, options)
    if wantlist or not isinstance(results, list):
        return results
    if len(results) == 1:
        return results[0]
    if results and all(isinstance(result, str) for result in results):
        return ",".join(results)
    return results


@pass_context
def query(context: Any, name: str, /, *terms: Any, **options: Any) -> Any:
    """Return the results of a lookup as a list."""
    options.pop("wantlist", None)
    results = _call(context, name, terms, options)
    return [] if results is None else results


def _call(context: Any, name: str, terms: Sequence[Any], options: Mapping[str, Any]) -> Any:
    undefined = undefined_argument(name, terms, options)
    if undefined is not None:
        return undefined
    # Imported macros have no variables of their own.
    scope = current_scope() if context.scope is None else context.scope
    return look_up(name, terms, options, scope)
