"""Lookups of files on the controller."""

import csv
import io
import re
from glob import glob
from pathlib import Path
from typing import Any
lazy import configparser

from provision.errors import Location, TemplateError, did_you_mean
from provision.located import LocatedStr
from provision.templating.filters.basics import to_bool
from provision.templating.filters.lists import flatten
from provision.templating.header import DELIMITERS, with_header
from provision.templating.lazy import finalize
from provision.templating.lookups.base import Lookup, Request
from provision.templating.template_files import with_file_variables
from provision.templating.undefined import Undefined


def file(request: Request) -> list[Any]:
    """Return the text of files without trailing whitespace."""
    options = request.take(rstrip=True, lstrip=False)
    texts = []
    for name in request.texts():
        text = request.read(_rehearsals_password(request, name) or request.find(name))
        text = text.rstrip() if options["rstrip"] else text
        texts.append(text.lstrip() if options["lstrip"] else text)
    return texts


def _rehearsals_password(request: Request, name: str) -> Path | None:
    """Return the file that the lookup ``password`` has written in place of this one, if any."""
    store = request.scope.templar.password_store
    if store is None:
        return None
    places = (Path(store.file_for(str(place))) for place in request.places(name, "files"))
    return next(filter(Path.is_file, places), None)


def unvault(request: Request) -> list[Any]:
    """Return the text of files, decrypted if necessary."""
    request.take()
    return [request.read(request.find(name)) for name in request.texts()]


def template(request: Request) -> list[Any]:
    """Return rendered template files. A file that is a single expression keeps its type.

    ``template_vars`` adds variables. The options for Jinja are those of the module ``template``.
    """
    options = request.take(
        template_vars={},
        convert_data=True,
        jinja2_native=False,
        trim_blocks=True,
        lstrip_blocks=False,
        **dict.fromkeys(DELIMITERS),
    )
    scope = request.scope
    if options["template_vars"]:
        scope = scope.child(options["template_vars"])
    values = []
    for name in request.texts():
        path = request.find(name, "templates")
        text = LocatedStr(with_header(request.read(path), options), Location(str(path)))
        file_scope = with_file_variables(scope, path, name)
        values.append(file_scope.templar.render_file_value(text, file_scope, name=str(path)))
    return values


def fileglob(request: Request) -> list[Any]:
    """Return the files that match patterns, sorted by name."""
    request.take()
    matches: list[str] = []
    for pattern in request.texts():
        for path in request.places(pattern, "files"):
            paths = sorted(match for match in glob(str(path.absolute())) if Path(match).is_file())  # noqa: PTH207
            if paths:
                matches.extend(paths)
                break
    return matches


def first_found(request: Request) -> list[Any]:
    """Return the first path that exists. If there is none, raise an error unless ``skip`` is set.

    In each role or playbook folder, the subfolder for the task's module is searched first.
    """
    options = request.take(files=[], paths=[], skip=False)
    skip = options["skip"]
    names: list[tuple[str, list[str]]] = []
    for term in flatten(request.terms):
        if isinstance(term, Undefined):
            continue
        if isinstance(term, dict):
            values = finalize(term)
            skip = values.get("skip", skip)
            paths = _split(values.get("paths", []))
            names.extend((name, paths) for name in _split(values.get("files", [])))
        elif not isinstance(term, str):
            raise TemplateError(
                f"first_found needs file names or dictionaries, not '{type(term).__name__}'"
            )
        else:
            parts = dict.fromkeys([str(term), *re.split("[,;]", term)])  # It may be a list.
            names.extend((name, _split(options["paths"])) for name in parts if name)
    names.extend((name, _split(options["paths"])) for name in _split(options["files"]))
    candidates = [str(Path(path, name)) for name, paths in names for path in paths or [""]]
    kind = next((kind for kind in ("template", "var") if kind in request.scope.action), "file")
    for name in candidates:
        for location in request.places(name, f"{kind}s"):
            if location.exists():
                return [str(location.absolute())]
    if to_bool(skip):
        return []
    names_text = ", ".join(name for name, _ in names)
    raise TemplateError(
        f"none of these files exists: {names_text}", hint="create one of them, or set skip=True"
    )


def _split(value: Any) -> list[str]:
    if isinstance(value, str):
        for separator in (",", ";"):
            value = value.replace(separator, ":")
        return [part.strip() for part in value.split(":") if part.strip()]
    return [str(item) for item in flatten(value or [])]


def csvfile(request: Request) -> list[Any]:
    """Return cells of a CSV file: ``key file=x.csv delimiter=, col=1``."""
    defaults: dict[str, Any] = {
        "col": "1",
        "keycol": "0",
        "default": None,
        "delimiter": "TAB",
        "file": "ansible.csv",
        "encoding": "utf-8",
    }
    cells: list[Any] = []
    for term in request.texts() or [""]:
        words, term_options = _words(term, defaults)
        options = request.take(**{**defaults, **term_options})
        key = " ".join(words)
        if not key:
            raise TemplateError("Search key is required but was not found: name the key of a row")
        delimiter = "\t" if options["delimiter"] in ("TAB", "\\t") else str(options["delimiter"])
        text = request.read(request.find(str(options["file"])), str(options["encoding"]))
        column, key_column = _column("col", options), _column("keycol", options)
        for row in csv.reader(io.StringIO(text), delimiter=delimiter):
            if len(row) > key_column and row[key_column] == key:
                if column >= len(row):
                    raise TemplateError(f"the row of '{key}' has no column {column}")
                cells.append(row[column])
                break
        else:
            default = options["default"]
            if default is not None:
                cells += map(str, default if isinstance(default, list) else [default])
    return cells


def _column(name: str, options: dict[str, Any]) -> int:
    try:
        return int(options[name])
    except ValueError:
        raise TemplateError(
            f"{name} has an invalid value: '{options[name]}' is not a number"
        ) from None


def ini(request: Request) -> list[Any]:
    """Return values of an INI or properties file: ``key section=web file=x.ini``."""
    defaults: dict[str, Any] = {
        "type": "ini",
        "file": "ansible.ini",
        "section": "global",
        "re": False,
        "encoding": "utf-8",
        "default": "",
        "case_sensitive": False,
        "allow_no_value": False,
        "allow_none": False,
        "interpolation": True,
    }
    values: list[Any] = []
    for term in request.texts():
        words, term_options = _words(term, defaults)
        if not words:
            raise TemplateError(
                "No key to look up was provided as first term within string inline options"
            )
        options = request.take(**{**defaults, **term_options})
        text = request.read(request.find(str(options["file"])), str(options["encoding"]))
        section = str(options["section"])
        if options["type"] == "properties":
            text, section = f"[java_properties]\n{text}", "java_properties"
        parser = configparser.ConfigParser(
            interpolation=configparser.BasicInterpolation() if options["interpolation"] else None,
            allow_no_value=bool(options["allow_no_value"] or options["allow_none"]),
        )
        if options["case_sensitive"]:
            parser.optionxform = str  # type: ignore[assignment,method-assign]
        try:
            parser.read_string(text)
            values.extend(_ini_values(parser, " ".join(words), section, options))
        except configparser.DuplicateOptionError as error:
            raise TemplateError(
                f"Duplicate option in {options['file']}: {error.option} in [{error.section}]"
            ) from None
        except configparser.Error as error:
            raise TemplateError(f"{options['file']}: {error}") from None
    return values


def _ini_values(
    parser: configparser.ConfigParser, key: str, section: str, options: dict[str, Any]
) -> list[Any]:
    if options["re"]:
        return [value for name, value in parser.items(section) if re.match(key, name)]
    if parser.has_option(section, key):
        value = parser.get(section, key)
        return [] if value is None else [value]
    if not parser.has_section(section):
        raise TemplateError(
            f"No section '{section}' in {options['file']}",
            hint=did_you_mean(section, parser.sections()),
        )
    return [options["default"]]


def _words(term: str, defaults: dict[str, Any]) -> tuple[list[str], dict[str, Any]]:
    """Return the words of a term that are not options, and the ``option=value`` words.

    Raises:
        TemplateError: there is no such option.
    """
    words, options = [], {}
    for word in re.findall(r"""(?:"[^"]*"|'[^']*'|\S)+""", term):
        name, equals, value = word.partition("=")
        if not equals:
            words.append(word)
        elif name in defaults:
            quoted = len(value) > 1 and value[0] in "'\"" and value[0] == value[-1]
            options[name] = value[1:-1] if quoted else value
            if isinstance(defaults[name], bool):
                options[name] = to_bool(options[name])
        else:
            raise TemplateError(
                f"'{name}' is not a valid option", hint=did_you_mean(name, defaults)
            )
    return words, options


FILES: dict[str, Lookup] = {
    "file": file,
    "unvault": unvault,
    "template": template,
    "fileglob": fileglob,
    "first_found": first_found,
    "csvfile": csvfile,
    "ini": ini,
}
