"""Filters for text, URLs, regular expressions and paths. Paths refer to the controller's files."""

import ntpath
import os
import re
import shlex
from collections.abc import Callable
from glob import glob
from typing import Any
from urllib.parse import unquote_plus, urlsplit

from jinja2.filters import do_indent

from provision.errors import TemplateError, did_you_mean
from provision.templating.lazy import finalize

_STYLES = {
    "plain": {"decoration": "# "},
    "erlang": {"decoration": "% "},
    "c": {"decoration": "// "},
    "cblock": {"beginning": "/*", "decoration": " * ", "end": " */"},
    "xml": {"beginning": "<!--", "decoration": " - ", "end": "-->"},
}
_URL_PARTS = (
    *("scheme", "netloc", "path", "query", "fragment"),
    *("username", "password", "hostname", "port"),
)


def quote(value: Any) -> str:
    """Quote text as a single word of a shell command."""
    return shlex.quote("" if value is None else str(value))


def split(value: Any, sep: str | None = None, maxsplit: int = -1) -> list[str]:
    """Split text at a separator, by default at white space."""
    return _require_text(value, "split").split(sep, maxsplit)


def comment(text: Any, style: str = "plain", **options: Any) -> str:
    """Turn text into a comment.

    Parameters:
        style: plain, erlang, c, cblock or xml.
        options: replacements for parts of the style: beginning, prefix, prefix_count, decoration,
            postfix, postfix_count, end, newline.
    """
    if style not in _STYLES:
        raise TemplateError(
            f"there is no comment style '{style}'",
            hint=did_you_mean(str(style), _STYLES) or f"use one of {', '.join(_STYLES)}",
        )
    style_parts: dict[str, Any] = {"beginning": "", "end": "", "newline": "\n", **_STYLES[style]}
    style_parts.update(options)
    decoration, newline = style_parts["decoration"], style_parts["newline"]
    bare_decoration = decoration.rstrip()
    # An empty prefix gives no line, a prefix that is a newline gives an empty line, and an empty
    # postfix gives a line.
    prefix_line = style_parts.get("prefix", bare_decoration)
    prefix = ["" if prefix_line == newline else prefix_line] * int(
        style_parts.get("prefix_count", 1) if prefix_line else 0
    )
    postfix = [style_parts.get("postfix", bare_decoration)] * int(
        style_parts.get("postfix_count", 1)
    )
    body = [
        decoration + line if line else bare_decoration
        for line in _require_text(text, "comment").split(newline)
    ]
    if body[-1] == bare_decoration:
        body[-1] = decoration
    beginning = [style_parts["beginning"]] if style_parts["beginning"] else []
    end = [style_parts["end"]] if style_parts["end"] else []
    return str(newline.join([*beginning, *prefix, *body, *postfix, *end]))


def split_url(value: Any, query: str = "") -> Any:
    """Return the parts of a URL as a mapping, or one part."""
    try:
        parts = urlsplit(_require_text(value, "urlsplit"))
        values = {name: getattr(parts, name) for name in _URL_PARTS}
    except ValueError as error:
        raise TemplateError(f"'{value}' is not a URL: {error}") from None
    if not query:
        return values
    if query not in values:
        raise TemplateError(
            f"unknown URL component: {query}",
            hint=did_you_mean(query, _URL_PARTS) or f"use one of {', '.join(_URL_PARTS)}",
        )
    return values[query]


def urldecode(value: Any) -> str:
    """Decode URL-encoded text."""
    return unquote_plus(_require_text(value, "urldecode"))


def indent(s: Any, width: int | str = 4, first: bool = False, blank: bool = False) -> str:
    """Indent the lines of text, except the first unless ``first`` is true."""
    # Jinja's own filter would append a newline to a list, and so change the variable.
    return do_indent(_require_text(s, "indent"), width, first, blank)


def _require_text(value: Any, name: str) -> str:
    if not isinstance(value, str):
        raise TemplateError(
            f"{name} needs text, not {finalize(value)!r}", hint="convert it with | string"
        )
    return value


def compile_regex(pattern: str, ignorecase: bool, multiline: bool) -> re.Pattern[str]:
    """Compile the pattern of a filter or test. Raises TemplateError."""
    flags = (re.IGNORECASE if ignorecase else 0) | (re.MULTILINE if multiline else 0)
    try:
        return re.compile(str(pattern), flags)
    except re.error as error:
        raise TemplateError(f"'{pattern}' is not a regular expression: {error}") from None


def regex_replace(
    value: Any = "",
    pattern: str = "",
    replacement: str = "",
    ignorecase: bool = False,
    multiline: bool = False,
    count: int = 0,
    mandatory_count: int = 0,
) -> str:
    """Replace the matches of a regular expression.

    Parameters:
        replacement: the new text, which may refer to groups: ``\\1``, ``\\g<name>``.
        count: the maximum number of replacements; 0 for all.
        mandatory_count: raise an error unless there are exactly this many replacements.
    """
    try:
        text, replacements = compile_regex(pattern, ignorecase, multiline).subn(
            str(replacement), _text(value), count=count
        )
    except (re.error, IndexError) as error:
        raise TemplateError(f"'{replacement}' cannot replace '{pattern}': {error}") from None
    if mandatory_count and replacements != mandatory_count:
        raise TemplateError(
            f"'{pattern}' should match {mandatory_count} times, but matches {replacements} times"
        )
    return text


def regex_search(
    value: Any, regex: str, *args: str, ignorecase: bool = False, multiline: bool = False
) -> Any:
    """Return the first match, or a list of its groups if some are given, such as ``'\\1'``.

    Returns:
        None if there is no match.
    """
    groups: list[str | int] = []
    for arg in args:
        if match := re.fullmatch(r"\\g<(\S+)>", str(arg)):
            groups.append(int(match[1]) if match[1].isdigit() else match[1])
        elif match := re.fullmatch(r"\\(\d+)", str(arg)):
            groups.append(int(match[1]))
        else:
            raise TemplateError(
                f"'{arg}' is not a group", hint="write groups like '\\\\1' or '\\\\g<name>'"
            )
    match = compile_regex(regex, ignorecase, multiline).search(_text(value))
    if not match:
        return None
    try:
        return [match.group(group) for group in groups] if groups else match.group()
    except IndexError:
        raise TemplateError(f"'{regex}' has no such group: {', '.join(args)}") from None


def regex_findall(
    value: Any, regex: str, multiline: bool = False, ignorecase: bool = False
) -> list[Any]:
    """Return all matches, or the groups of all matches if the expression has groups."""
    return compile_regex(regex, ignorecase, multiline).findall(_text(value))


def regex_escape(string: Any, re_type: str = "python") -> str:
    """Escape text for use in a regular expression.

    Parameters:
        re_type: ``python``, ``posix_basic`` or ``posix_extended``.
    """
    if re_type == "python":
        return re.escape(_text(string))
    if re_type == "posix_basic":
        return re.sub(r"([].[^$*\\])", r"\\\1", _text(string))
    if re_type == "posix_extended":
        return re.sub(r"[][.^$*+?|(){}\\]", r"\\\g<0>", _text(string))
    hint = "use python, posix_basic or posix_extended"
    raise TemplateError(f"re_type cannot be '{re_type}'", hint=hint)


def _text(value: Any) -> str:
    return value if isinstance(value, str) else str(value)


TEXT: dict[str, Callable[..., Any]] = {
    "quote": quote,
    "split": split,
    "comment": comment,
    "indent": indent,
    "urlsplit": split_url,
    "urldecode": urldecode,
    "regex_replace": regex_replace,
    "regex_search": regex_search,
    "regex_findall": regex_findall,
    "regex_escape": regex_escape,
}


# Use os.path, because pathlib would normalize the paths that the user wrote.


def path_join(parts: Any) -> str:
    """Join the parts of a path."""
    return os.path.join(*[str(parts)] if isinstance(parts, str) else map(str, parts))  # noqa: PTH118


def fileglob(pattern: str) -> list[str]:
    """Return the files that match a pattern."""
    return [path for path in glob(pattern) if os.path.isfile(path)]  # noqa: PTH113, PTH207


def _splitext(path: str) -> list[str]:
    return list(os.path.splitext(path))  # noqa: PTH122  - keeps a URL unchanged


def _win_splitdrive(path: str) -> list[str]:
    return list(ntpath.splitdrive(path))


PATHS: dict[str, Callable[..., Any]] = {
    "basename": os.path.basename,
    "dirname": os.path.dirname,
    "splitext": _splitext,
    "expanduser": os.path.expanduser,
    "expandvars": os.path.expandvars,
    "realpath": os.path.realpath,
    "relpath": os.path.relpath,
    "normpath": os.path.normpath,
    "commonpath": os.path.commonpath,
    "path_join": path_join,
    "fileglob": fileglob,
    "win_basename": ntpath.basename,
    "win_dirname": ntpath.dirname,
    "win_splitdrive": _win_splitdrive,
}
