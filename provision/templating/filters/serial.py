"""Filters for JSON, YAML and Base64."""

import base64
import binascii
import json
from collections.abc import Callable
from datetime import date
from typing import Any

import yaml

from provision.errors import DataError, TemplateError
from provision.located import Ciphertext, DecryptedText, parse_yaml, plain_documents
from provision.templating.lazy import finalize

_VAULT_BEHAVIORS = ("decrypt", "keep_encrypted", "redact", "fail")


def _fallback(value: Any) -> Any:
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, bytes):
        return value.decode("utf-8", "surrogateescape")
    return str(value)


def to_json(value: Any, **options: Any) -> str:
    """Return a value as JSON on one line. The options are those of Python's json.dumps."""
    for ansible_option in ("vault_to_text", "preprocess_unsafe"):
        options.pop(ansible_option, None)
    try:
        return json.dumps(_with_text_keys(finalize(value)), default=_fallback, **options)
    except (TypeError, ValueError) as error:
        raise TemplateError(f"cannot convert this value to JSON: {error}") from None


def _with_text_keys(value: Any) -> Any:
    """Convert keys to their JSON text, so that they can be sorted."""
    if isinstance(value, dict):
        return {
            key if isinstance(key, str) else json.dumps(key): _with_text_keys(item)
            for key, item in value.items()
        }
    return [_with_text_keys(item) for item in value] if isinstance(value, list) else value


def pprint(value: Any) -> str:
    """Return a value in Python's notation."""
    return repr(finalize(value))


def to_nice_json(value: Any, indent: int = 4, sort_keys: bool = True, **options: Any) -> str:
    """Return a value as indented JSON with sorted keys."""
    return to_json(
        value, indent=indent, sort_keys=sort_keys, **{"separators": (",", ": "), **options}
    )


def from_json(value: Any, **options: Any) -> Any:
    """Parse JSON. The options are those of Python's json.loads."""
    options.pop("profile", None)  # only affects ansible-core's own marks, which provision drops
    if not isinstance(value, str | bytes):
        raise TemplateError(f"from_json needs text, not {type(value).__name__}")
    try:
        return json.loads(value, **options)
    except ValueError as error:
        raise TemplateError(f"this is not JSON: {error}") from None


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """Represents subclasses of str, dict and list like their base classes."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


_Dumper.add_multi_representer(str, lambda d, v: d.represent_str(str(v)))
_Dumper.add_representer(Ciphertext, lambda d, v: d.represent_scalar("!vault", str(v), style="|"))


def to_yaml(value: Any, default_flow_style: bool | None = None, **options: Any) -> str:
    """Return a value as YAML with sorted keys. The options are those of PyYAML's dump."""
    behavior = options.pop("vault_behavior", None) or "decrypt"
    if behavior not in _VAULT_BEHAVIORS:
        raise TemplateError(f"vault_behavior must be one of {', '.join(_VAULT_BEHAVIORS)}")
    value = finalize(value)
    try:
        text = yaml.dump(
            value if behavior == "decrypt" else _without_decrypted(value, behavior),
            Dumper=_Dumper,
            default_flow_style=default_flow_style,
            **{"allow_unicode": True, **options},
        )
    except (yaml.YAMLError, TypeError) as error:
        raise TemplateError(f"cannot convert this value to YAML: {error}") from None
    return str(text)


def _without_decrypted(value: Any, behavior: str) -> Any:
    if isinstance(value, dict):
        return {key: _without_decrypted(item, behavior) for key, item in value.items()}
    if isinstance(value, list):
        return [_without_decrypted(item, behavior) for item in value]
    if not isinstance(value, DecryptedText):
        return value
    if behavior == "fail":
        raise TemplateError("this value has a part from a vault, and vault_behavior is fail")
    return Ciphertext(value.ciphertext) if behavior == "keep_encrypted" else "<redacted>"


def to_nice_yaml(value: Any, indent: int = 4, **options: Any) -> str:
    """Return a value as YAML with one entry per line."""
    return to_yaml(value, **{"default_flow_style": False, "indent": indent, **options})


def from_yaml(value: Any) -> Any:
    """Parse YAML. Return values other than text unchanged."""
    if not isinstance(value, str):
        return value
    # Only a plain dict lets a LazyDict on the right of == render its templates first.
    return finalize(_parse(parse_yaml, value, "from_yaml"))


def from_yaml_all(value: Any) -> Any:
    """Parse YAML with several documents. Return them as a list."""
    if not isinstance(value, str):
        return [] if value is None else value
    return _parse(plain_documents, value, "from_yaml_all")


def _parse(parse: Callable[[str, str], Any], text: str, name: str) -> Any:
    try:
        return parse(str(text), name)
    except DataError as error:
        raise TemplateError(f"{error.message} (at {error.at})", hint=error.hint) from None


def b64encode(string: Any, encoding: str = "utf-8", urlsafe: bool = False) -> str:
    """Encode text in Base64."""
    encode = base64.urlsafe_b64encode if urlsafe else base64.b64encode
    return encode(_bytes(string, encoding)).decode("ascii")


def b64decode(string: str, encoding: str = "utf-8", urlsafe: bool = False) -> str:
    """Decode Base64.

    Bytes that are invalid in the encoding are kept, so that a file written from the result still
    contains them.
    """
    decode = base64.urlsafe_b64decode if urlsafe else base64.b64decode
    try:
        return decode(string).decode(encoding, "surrogateescape")
    except (binascii.Error, ValueError) as error:
        raise TemplateError(f"this is not Base64 of {encoding} text: {error}") from None


def _bytes(value: Any, encoding: str) -> bytes:
    return value if isinstance(value, bytes) else str(value).encode(encoding, "surrogateescape")


SERIAL: dict[str, Callable[..., Any]] = {
    "to_json": to_json,
    "to_nice_json": to_nice_json,
    "from_json": from_json,
    "to_yaml": to_yaml,
    "to_nice_yaml": to_nice_yaml,
    "from_yaml": from_yaml,
    "from_yaml_all": from_yaml_all,
    "pprint": pprint,
    "b64encode": b64encode,
    "b64decode": b64decode,
}
