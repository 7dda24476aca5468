"""Describe the keys of real JSON output, and the names in real JUnit reports."""

import json
import re
import xml.etree.ElementTree as ET
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from tests.contract.facts import Facts, Key, one_of

TYPES = {dict: "object", list: "list", str: "text", bool: "boolean", int: "number", float: "number"}
ITEM = "[]"


def describe(section: str, outputs: Mapping[str, str], cluster: str = "") -> Facts:
    """Return the facts about each command's output: JSON, JSON lines or JUnit XML.

    Parameters:
        cluster: the cluster's name, which the facts leave out.
    """
    types: dict[Key, set[str]] = defaultdict(set)
    facts: Facts = {}
    for line, output in outputs.items():
        text = output
        if cluster:
            text = re.sub(rf"{cluster}-node-\d+", "NODE", text).replace(f'"{cluster}"', '"CLUSTER"')
        key = (section, line.format(cluster="CLUSTER"))
        if text.startswith("<"):
            facts.update((name, {}) for name in _junit(ET.fromstring(text), key))
            continue
        for document in _documents(text):
            # Each kind of event has its own keys.
            event = [document["event"]] if line == "play --json" else []
            for path, kind in _json(document, (*key, *event)):
                types[path].add(kind)
    return facts | {path: {"is": one_of(kinds)} for path, kinds in types.items()}


def _documents(text: str) -> list[Any]:
    try:
        return [json.loads(text)]
    except ValueError:
        return [json.loads(line) for line in text.splitlines()]


def _json(value: Any, key: Key) -> Iterator[tuple[Key, str]]:
    yield key, TYPES.get(type(value), "null")
    if isinstance(value, dict):
        for name, item in value.items():
            yield from _json(item, (*key, name))
    elif isinstance(value, list):
        for item in value:
            yield from _json(item, (*key, ITEM))


def _junit(element: ET.Element, key: Key) -> Iterator[Key]:
    if element.tag == "testcase":
        yield (*key, "names", f"{element.get('classname')}::{element.get('name')}")
    elif element.tag == "testsuite":
        yield (*key, "names", f"suite {element.get('name')}")
    for attribute in element.attrib:
        yield (*key, f"<{element.tag}>", attribute)
    for child in element:
        yield from _junit(child, key)
