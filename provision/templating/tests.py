"""The tests that templates can use, such as ``x is defined`` and ``result is changed``."""

import functools
import math
import os
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from jinja2.tests import TESTS as JINJA_TESTS

from provision import outside
from provision.agent.spec import FALSE_WORDS
from provision.errors import TemplateError
from provision.inventory.vault import is_encrypted
from provision.located import DecryptedText
from provision.templating.filters.text import compile_regex
from provision.templating.undefined import Undefined, takes_undefined
from provision.templating.versions import version


@takes_undefined
def defined(value: Any) -> bool:
    """Return whether a variable, attribute or item exists."""
    if isinstance(value, Undefined):
        if value.broken:
            value.use()
        return False
    return True


@takes_undefined
def undefined(value: Any) -> bool:
    """Return whether a variable, attribute or item does not exist."""
    return not defined(value)


def regex(
    value: Any,
    pattern: str = "",
    ignorecase: bool = False,
    multiline: bool = False,
    match_type: str = "search",
) -> bool:
    """Return whether a regular expression matches.

    Parameters:
        match_type: search (anywhere), match (at the beginning) or fullmatch (the whole text).
    """
    if match_type not in ("search", "match", "fullmatch"):
        raise TemplateError(
            f"match_type cannot be '{match_type}'", hint="use search, match or fullmatch"
        )
    compiled = compile_regex(pattern, ignorecase, multiline)
    return getattr(compiled, match_type)(str(value)) is not None


def match(value: Any, pattern: str = "", ignorecase: bool = False, multiline: bool = False) -> bool:
    """Return whether a regular expression matches at the beginning."""
    return regex(value, pattern, ignorecase, multiline, "match")


def search(
    value: Any, pattern: str = "", ignorecase: bool = False, multiline: bool = False
) -> bool:
    """Return whether a regular expression matches anywhere."""
    return regex(value, pattern, ignorecase, multiline)


def contains(values: Any, item: Any) -> bool:
    """Return whether a list, mapping or text contains an item."""
    return item in values


def subset(a: Iterable[Any], b: Iterable[Any]) -> bool:
    """Return whether the second list contains all items of the first."""
    members = list(b)
    return all(item in members for item in a)


def superset(a: Iterable[Any], b: Iterable[Any]) -> bool:
    """Return whether the first list contains all items of the second."""
    return subset(b, a)


def truthy(value: Any, convert_bool: bool = False) -> bool:
    """Return whether a value is truthy; with ``convert_bool``, text such as "no" is falsy."""
    means_no = convert_bool and isinstance(value, str) and value.strip().lower() in FALSE_WORDS
    return bool(value) and not means_no


def falsy(value: Any, convert_bool: bool = False) -> bool:
    """Return whether a value is falsy."""
    return not truthy(value, convert_bool)


def nan(value: Any) -> bool:
    """Return whether a value is the floating-point value NaN."""
    return isinstance(value, float) and math.isnan(value)


def vault_encrypted(value: Any) -> bool:
    """Return whether a value is vault-encrypted in the file that contains it."""
    return isinstance(value, DecryptedText) or (isinstance(value, str) and is_encrypted(value))


def uri(value: Any, schemes: list[str] | None = None) -> bool:
    """Return whether text is a valid URI with one of the schemes, if any are given."""
    try:
        scheme = urlsplit(value).scheme
    except ValueError, TypeError, AttributeError:
        return False
    return not schemes or scheme in schemes


def url(value: Any, schemes: list[str] | None = None) -> bool:
    """Return whether text is a URL with one of the schemes, if any are given."""
    return uri(value, schemes) and bool(urlsplit(value).netloc or urlsplit(value).scheme == "file")


def urn(value: Any) -> bool:
    """Return whether text is a URN."""
    return uri(value, ["urn"])


def _result(value: Any) -> Mapping[str, Any]:
    if not isinstance(value, Mapping):
        raise TemplateError(
            "this test needs the result of a task",
            hint="store the result with 'register: name', and test that name",
        )
    return value


def failed(result: Any) -> bool:
    """Return whether a task failed."""
    return bool(_result(result).get("failed", False))


def success(result: Any) -> bool:
    """Return whether a task did not fail."""
    return not failed(result)


def changed(result: Any) -> bool:
    """Return whether a task, or one of its loop items, changed something."""
    values = _result(result)
    if "changed" in values:
        return bool(values["changed"])
    return any(bool(item.get("changed")) for item in values.get("results", ()))


def skipped(result: Any) -> bool:
    """Return whether a task was skipped."""
    return bool(_result(result).get("skipped", False))


def unreachable(result: Any) -> bool:
    """Return whether the host was unreachable."""
    return bool(_result(result).get("unreachable", False))


def reachable(result: Any) -> bool:
    """Return whether the host was reachable."""
    return not unreachable(result)


def timedout(result: Any) -> bool:
    """Return whether a task timed out."""
    timeout = _result(result).get("timedout", False)
    return bool(timeout.get("period")) if isinstance(timeout, Mapping) else bool(timeout)


def finished(result: Any) -> bool:
    """Return whether an asynchronous task has finished."""
    return bool(_result(result).get("finished", True))


def started(result: Any) -> bool:
    """Return whether an asynchronous task has started."""
    return bool(_result(result).get("started", True))


def same_file(f1: Any, f2: Any) -> bool:
    """Return whether two paths lead to the same file."""
    return Path(f1).samefile(f2)


def vaulted_file(path: Any) -> bool:
    """Return whether a file is vault-encrypted."""
    with Path(str(path)).open("rb") as file:
        return is_encrypted(file.read(32))


def _of_path(test: Callable[[Any], bool]) -> Callable[[Any], bool]:
    @functools.wraps(test)
    def noted(path: Any) -> bool:
        outside.note(outside.PATH_TEST, [path])
        return test(path)

    return noted


_OWN_TESTS: dict[str, Callable[..., Any]] = {
    "defined": defined,
    "undefined": undefined,
    "regex": regex,
    "match": match,
    "search": search,
    "contains": contains,
    **dict.fromkeys(("subset", "issubset"), subset),
    **dict.fromkeys(("superset", "issuperset"), superset),
    "truthy": truthy,
    "falsy": falsy,
    **dict.fromkeys(("nan", "isnan"), nan),
    "vault_encrypted": vault_encrypted,
    "uri": uri,
    "url": url,
    "urn": urn,
    "any": any,
    "all": all,
    **dict.fromkeys(("version", "version_compare"), version),
    # Results of tasks
    **dict.fromkeys(("failed", "failure"), failed),
    **dict.fromkeys(("success", "succeeded", "successful"), success),
    **dict.fromkeys(("changed", "change"), changed),
    **dict.fromkeys(("skipped", "skip"), skipped),
    "unreachable": unreachable,
    "reachable": reachable,
    "timedout": timedout,
    "finished": finished,
    "started": started,
    # Paths on the controller. With pathlib, an empty string would mean the current folder.
    **dict.fromkeys(("file", "is_file"), _of_path(os.path.isfile)),
    **dict.fromkeys(("directory", "is_dir"), _of_path(os.path.isdir)),
    **dict.fromkeys(("link", "is_link"), _of_path(os.path.islink)),
    "exists": _of_path(os.path.exists),
    "link_exists": _of_path(os.path.lexists),
    **dict.fromkeys(("mount", "is_mount"), os.path.ismount),
    **dict.fromkeys(("abs", "is_abs"), os.path.isabs),
    **dict.fromkeys(("same_file", "is_same_file"), same_file),
    "vaulted_file": vaulted_file,
}
_ALL_TESTS: dict[str, Any] = {**JINJA_TESTS, **_OWN_TESTS}

TESTS: dict[str, Callable[..., Any]] = {
    **_ALL_TESTS,
    **{f"ansible.builtin.{name}": function for name, function in _ALL_TESTS.items()},
}
