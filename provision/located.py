"""Read YAML with the location of each value, so that errors can show the file, line and column.

Strings, mappings and sequences are subclasses of ``str``, ``dict`` and ``list`` with an attribute
``at``. Other values are those of PyYAML's safe loader.
"""

import copy
import functools
import re
from collections.abc import Callable, Hashable
from pathlib import Path
from typing import Any, Final, Self, final

import yaml

from provision import text_files
from provision.errors import DataError, Location
from provision.notices import Notice

OPTIONS_PREFIX = "#jinja2:"
"""Begins a first line that sets Jinja's options. Any text with that line is a template."""

_STRING_TAG = "tag:yaml.org,2002:str"
_Base: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

ALIASED_LIMIT = 250_000
"""How many values the aliases of a document may repeat. Without a limit, ten lines with aliases
could expand to billions of values and exhaust the memory."""
_CHARACTERS_PER_VALUE = 64
"""The number of characters in a string that count as one value toward ALIASED_LIMIT."""
_ANCHOR = re.compile(r"&[^\s&]")


class LocatedStr(str):
    """Text that a user of this machine wrote, with its location. It may be a template.

    Only text of this type is evaluated as a template. It comes from the user's files and command
    line. Results of templates and data from nodes are plain ``str``, which is never evaluated.

    Parameters:
        unsafe: never evaluate this text either (``!unsafe``).
    """

    __slots__ = ("at", "unsafe")
    at: Location | None
    unsafe: bool

    def __new__(cls, text: str, at: Location | None = None, unsafe: bool = False) -> Self:
        instance = super().__new__(cls, text)
        instance.at = at
        instance.unsafe = unsafe
        return instance


def is_trusted(text: str) -> bool:
    """Return whether text may be evaluated as a template or an expression."""
    return isinstance(text, LocatedStr) and not text.unsafe


def trust(value: Any, at: Location | None = None) -> Any:
    """Return a copy of the data whose strings may be templates.

    Use it only for text that a user of this machine wrote outside of YAML files, such as ``-e``.

    Parameters:
        at: the location of the text.
    """
    if isinstance(value, str):
        return value if isinstance(value, LocatedStr) else LocatedStr(value, at)
    if isinstance(value, dict):
        return {trust(key, at): trust(item, at) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [trust(item, at) for item in value]
    return value


class VaultText(LocatedStr):
    """An encrypted value (``!vault``). It is decrypted when it is used."""

    __slots__ = ()


class DecryptedText(LocatedStr):
    """The decrypted text of a ``!vault`` value, and that value as ``ciphertext``."""

    __slots__ = ("ciphertext",)
    ciphertext: str


class Ciphertext(LocatedStr):
    """Text that a template has encrypted for output as ``!vault``. It is never decrypted."""

    __slots__ = ()


@final
class Omit:
    """The type of OMIT."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "omit"

    def __str__(self) -> str:
        return ""


OMIT: Final = Omit()
"""The value of the variable ``omit``. Parameters and list items with this value are dropped."""


class LocatedDict(dict[Any, Any]):
    """A mapping with its location and the locations of its keys."""

    at: Location | None = None

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.key_at: dict[Any, Location] = {}


class LocatedList(list[Any]):
    """A sequence with its location."""

    at: Location | None = None


def location_of(value: Any) -> Location | None:
    """Return the location of a value, or None if it has none."""
    at = getattr(value, "at", None)
    return at if isinstance(at, Location) else None


class _BoundedLoader(_Base):  # type: ignore[misc]
    """Load built-in types. Raises DataError if aliases repeat too many values."""

    def __init__(self, text: str, file: str) -> None:
        super().__init__(text)
        self.file = file
        self._has_aliases = "*" in text and _ANCHOR.search(text) is not None

    def get_single_node(self) -> yaml.Node | None:
        return self._bounded(super().get_single_node())

    def get_node(self) -> yaml.Node | None:
        return self._bounded(super().get_node())

    def _bounded(self, root: yaml.Node | None) -> yaml.Node | None:
        if root is not None and self._has_aliases:
            self._written_size = 0
            self._measure(root, {}, set())
        return root

    def _measure(self, node: yaml.Node, sizes: dict[int, int], parents: set[int]) -> int:
        """Return how many values a node contains after its aliases are expanded.

        Parameters:
            sizes: the sizes of nodes that have already been measured.
            parents: the nodes that contain this one.
        """
        key = id(node)
        if key in parents:
            raise DataError("this recursive alias contains itself", at=self.place(node))
        if key in sizes:
            return sizes[key]
        if isinstance(node, yaml.ScalarNode):
            own_size, children = 1 + len(node.value) // _CHARACTERS_PER_VALUE, []
        elif isinstance(node, yaml.MappingNode):
            own_size, children = 1, [part for pair in node.value for part in pair]
        else:
            own_size, children = 1, node.value
        self._written_size += own_size
        parents.add(key)
        size = own_size + sum(self._measure(child, sizes, parents) for child in children)
        parents.remove(key)
        if size - self._written_size > ALIASED_LIMIT:
            raise DataError(
                f"the aliases in this YAML repeat more than {ALIASED_LIMIT} values",
                at=self.place(node),
                hint="write the values out, or generate them with a template",
            )
        sizes[key] = size
        return size

    def place(self, node: yaml.Node) -> Location:
        mark = node.start_mark
        return Location(self.file, mark.line + 1, mark.column + 1)


class _Loader(_BoundedLoader):
    def __init__(self, text: str, file: str, trusted: bool) -> None:
        super().__init__(text, file)
        self.unsafe = not trusted

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        # Most nodes are text. Skipping PyYAML's bookkeeping for them saves a sixth of the time.
        if node.tag == _STRING_TAG and type(node) is yaml.ScalarNode:
            return LocatedStr(node.value, self.place(node), self.unsafe)
        return super().construct_object(node, deep)


class Replacement:
    """A Compose value that replaces earlier ones: ``!override``, or None for ``!reset``."""

    def __init__(self, value: Any) -> None:
        self.value = value


class _ComposeLoader(_Loader):
    """Read ``53:53``, ``yes``, ``=`` and ``2024-13-45`` as text, as Docker does."""

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        if node.tag in ("!reset", "!override"):
            is_kept, plain = node.tag == "!override", copy.copy(node)
            plain.tag = self.resolve(type(node), node.value, (not getattr(node, "style", ""), True))
            return Replacement(self.construct_object(plain, deep=True) if is_kept else None)
        if node.tag.endswith((":value", ":timestamp")):
            node.tag = _STRING_TAG
        if node.tag.endswith((":int", ":float")) and ":" in node.value:
            node.tag = _STRING_TAG
        if node.tag.endswith(":bool") and node.value.lower() not in ("true", "false"):
            node.tag = _STRING_TAG
        return super().construct_object(node, deep)


def _string(loader: _Loader, node: yaml.ScalarNode) -> LocatedStr:
    _expect(loader, node, yaml.ScalarNode, "string")
    return LocatedStr(node.value, loader.place(node), loader.unsafe)


def _unsafe(loader: _Loader, node: yaml.Node) -> Any:
    """Return a value whose text is never evaluated.

    As in Ansible, even a quoted ``!unsafe "5"`` is a number.
    """
    untagged = copy.copy(node)
    untagged.tag = loader.resolve(type(node), node.value, (True, False))
    was_unsafe, loader.unsafe = loader.unsafe, True
    try:
        return loader.construct_object(untagged, deep=True)
    finally:
        loader.unsafe = was_unsafe


def _vault(loader: _Loader, node: yaml.ScalarNode) -> VaultText:
    _expect(loader, node, yaml.ScalarNode, "string")
    return VaultText(node.value, loader.place(node), loader.unsafe)


def _expect(loader: _Loader, node: yaml.Node, node_type: type[yaml.Node], kind: str) -> None:
    if not isinstance(node, node_type):
        raise DataError(f"the tag {node.tag} needs a {kind}", at=loader.place(node))


def _sequence(loader: _Loader, node: yaml.SequenceNode) -> Any:
    _expect(loader, node, yaml.SequenceNode, "list")
    items = LocatedList()
    items.at = loader.place(node)
    yield items
    items.extend(loader.construct_object(child, deep=True) for child in node.value)


def _refuse(error: DataError) -> None:
    raise error


report_duplicate_key: Callable[[DataError], None] = _refuse
"""Called for a key that a mapping contains twice. If it returns, the last value is used."""


def _mapping(loader: _Loader, node: yaml.MappingNode) -> Any:
    _expect(loader, node, yaml.MappingNode, "mapping")
    mapping = LocatedDict()
    mapping.at = loader.place(node)
    yield mapping
    has_merge_key = any(key.tag == "tag:yaml.org,2002:merge" for key, _ in node.value)
    if has_merge_key:
        loader.flatten_mapping(node)
    for key_node, value_node in node.value:
        key = loader.construct_object(key_node, deep=True)
        if not isinstance(key, Hashable):
            raise DataError(
                "a mapping's key cannot be a list or mapping",
                at=loader.place(key_node),
                hint='a value that starts with {{ needs quotes: key: "{{ variable }}"',
            )
        if key in mapping and not has_merge_key:
            report_duplicate_key(
                DataError(
                    f"Found duplicate mapping key '{key}'",
                    at=loader.place(key_node),
                    hint=f"it was first given at {mapping.key_at[key]}; keep one of them",
                )
            )
        mapping[key] = loader.construct_object(value_node, deep=True)
        mapping.key_at[key] = loader.place(key_node)


_Loader.add_constructor(_STRING_TAG, _string)
_Loader.add_constructor("tag:yaml.org,2002:seq", _sequence)
_Loader.add_constructor("tag:yaml.org,2002:map", _mapping)
_Loader.add_constructor("!unsafe", _unsafe)
_Loader.add_constructor("!vault", _vault)
_Loader.add_constructor("!vault-encrypted", _vault)


def parse_yaml(text: str, file: str, *, trusted: bool = False) -> Any:
    """Parse text with a single YAML document.

    Parameters:
        file: the file's name in locations.
        trusted: a user of this machine wrote the text, so its strings may be templates.

    Raises:
        DataError: the text is not YAML, or has several documents, a duplicate key or aliases that
            repeat too many values.
    """
    make_loader = functools.partial(_Loader, trusted=trusted)
    return _parse(make_loader, text, file, lambda loader: loader.get_single_data())


def parse_compose(text: str, file: str) -> Any:
    """Parse a compose file. Raises the errors of parse_yaml."""
    make_loader = functools.partial(_ComposeLoader, trusted=False)
    return _parse(make_loader, text, file, lambda loader: loader.get_single_data())


class OwnTemplate(str):
    """A template from provision's code, which ``dump_data`` writes as a template."""

    __slots__ = ()


class _DataDumper(yaml.SafeDumper):
    pass


def _represent_text(dumper: _DataDumper, value: str) -> yaml.ScalarNode:
    has_braces = "{{" in value or "{%" in value or "{#" in value
    tag = "!unsafe" if has_braces or value.startswith(OPTIONS_PREFIX) else _STRING_TAG
    return dumper.represent_scalar(tag, value)


_DataDumper.add_representer(str, _represent_text)
_DataDumper.add_representer(OwnTemplate, lambda dumper, text: dumper.represent_str(str(text)))
# Programs may write their progress lines as YAML. This is here because `--help` imports no PyYAML.
for _representer in (yaml.representer.SafeRepresenter, yaml.representer.Representer):
    _representer.add_representer(Notice, lambda dumper, line: dumper.represent_str(str(line)))
_BoundedLoader.add_constructor("!unsafe", _Base.construct_scalar)


def dump_data(value: Any) -> str:
    """Return YAML in which no text is a template, for files that provision writes itself.

    Text in these files can come from elsewhere, such as the comment of an SSH key, or contain the
    braces of another language, such as Docker's ``{{.Name}}``.
    """
    dumped: str = yaml.dump(value, Dumper=_DataDumper, sort_keys=False, default_flow_style=False)
    return dumped


def plain_yaml(text: str, file: str) -> Any:
    """Parse text with a single document into built-in types. Raises the errors of parse_yaml."""
    return _parse(_BoundedLoader, text, file, lambda loader: loader.get_single_data())


class _TextLoader(_BoundedLoader):
    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        if type(node) is yaml.ScalarNode:
            return node.value
        return super().construct_object(node, deep)


def yaml_as_written(text: str, file: str) -> Any:
    """Parse a document, but keep each scalar as its text: ``1.20`` does not become 1.2."""
    return _parse(_TextLoader, text, file, lambda loader: loader.get_single_data())


def plain_documents(text: str, file: str) -> list[Any]:
    """Parse all documents in text into built-in types. Raises the errors of parse_yaml."""

    def read(loader: Any) -> list[Any]:
        data = []
        while loader.check_data():
            data.append(loader.get_data())
        return data

    documents: list[Any] = _parse(_BoundedLoader, text, file, read)
    return documents


def _parse(make_loader: Any, text: str, file: str, read: Callable[[Any], Any]) -> Any:
    text_files.check_size(len(text), file)
    loader = None
    try:
        loader = make_loader(text, file)
        return read(loader)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        at = Location(file, mark.line + 1, mark.column + 1) if mark else Location(file)
        problem = " ".join(part for part in (error.context, error.problem) if part)
        problem = problem[:1].upper() + problem[1:]
        raise DataError(
            f"YAML parsing failed: {problem}", at=at, hint=_yaml_hint(text, at)
        ) from None
    except yaml.YAMLError as error:
        raise DataError(f"YAML parsing failed: {error}", at=Location(file)) from None
    except MemoryError:
        pass  # The error is raised below, when the values that were read have been freed.
    except RecursionError:
        raise DataError("this YAML nests too deeply", at=Location(file)) from None
    except (ValueError, KeyError, AttributeError, TypeError) as error:
        # PyYAML does not validate values before it converts them, such as the date 2020-13-01.
        raise DataError(f"a value does not match its tag: {error}", at=Location(file)) from None
    finally:
        if loader is not None:
            loader.dispose()
    del loader
    raise DataError(
        "this machine ran out of memory while it read this file",
        at=Location(file),
        hint="split the file, or give provision more memory: YAML needs up to 400 times its size",
    )


def load_yaml(path: Path) -> Any:
    """Read and parse a user's file. Raises DataError if it cannot be read or parsed."""
    try:
        text = text_files.decode(text_files.read_bytes(path), str(path))
    except OSError as error:
        reason = error.strerror or str(error)
        raise DataError(f"cannot read this file: {reason}", at=Location(str(path))) from None
    return parse_yaml(text, str(path), trusted=True)


def _yaml_hint(text: str, at: Location) -> str | None:
    lines = text.splitlines()
    line = lines[at.line - 1] if 0 < at.line <= len(lines) else ""
    if "\t" in line:
        return "indent with spaces; this line has a tab"
    if at.column and re.fullmatch(r"[ -]*[\w.]+", line[: at.column - 1]):
        return "indent all keys of a mapping to the same column"
    if at.column and re.match(r"\s", line[at.column :]) and line[at.column - 1] == ":":
        return "text with a colon and a space in it needs quotes"
    if re.search(r""":\s+(".*"|'.*')\s+\S""", line):
        return "put quotes around the whole value, because it begins with a quote"
    if "{{" in line and ': "' not in line and ": '" not in line:
        return 'a value that starts with {{ needs quotes: key: "{{ variable }}"'
    return None
