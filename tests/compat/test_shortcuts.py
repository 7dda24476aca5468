"""The shortcuts through ansible-core's private names take effect, and change no result."""

import json
from pathlib import Path

LOOKUP = """
import inspect
import json
import yaml
from ansible.module_utils._internal import _deprecator
from ansible.plugins.lookup import LookupBase
from ansible.utils.collection_loader._collection_finder import _get_collection_metadata

class LookupModule(LookupBase):
    def run(self, terms, variables=None):
        slow_steps = []
        frame_info, load = inspect.getframeinfo, yaml.load
        inspect.getframeinfo = lambda *args: slow_steps.append("source") or frame_info(*args)
        yaml.load = lambda *args, **kwargs: slow_steps.append("yaml") or load(*args, **kwargs)
        try:
            caller = _deprecator.get_caller_plugin_info().resolved_name
            metadata = _get_collection_metadata("own.other")
        finally:
            inspect.getframeinfo, yaml.load = frame_info, load
        with open("seen.json", "w") as file:
            json.dump([caller, metadata, slow_steps], file)
        return [1]
"""


def test_deprecations_read_no_source_and_metadata_is_parsed_once(play, tmp_path: Path) -> None:
    collections = tmp_path / "collections/ansible_collections/own"
    lookup, metadata = collections / "one/plugins/lookup/spy.py", collections / "other/meta"
    lookup.parent.mkdir(parents=True)
    lookup.write_text(LOOKUP)
    metadata.mkdir(parents=True)
    for edition, slow_steps in (("first", ["yaml"]), ("first", []), ("second", ["yaml"])):
        expected = {"note": f"{edition} of {tmp_path}"}
        (metadata / "runtime.yml").write_text(json.dumps(expected))
        result = play(tmp_path, """[debug: {msg: "{{ lookup('own.one.spy') }}"}]""", "-i", "one,")
        assert result.returncode == 0, result.stdout + result.stderr
        seen = json.loads((tmp_path / "seen.json").read_text())
        assert seen == ["own.one.spy", expected, slow_steps]


RENDERING = """
from ansible.plugins.lookup import LookupBase
from ansible.template import trust_as_template

class LookupModule(LookupBase):
    def run(self, terms, variables=None):
        return [self._templar.template(trust_as_template("{{ hostvars.one.group_names[0] }}"))]
"""


def test_a_lookups_templar_has_the_variables(play, tmp_path: Path) -> None:
    (tmp_path / "lookup_plugins").mkdir()
    (tmp_path / "lookup_plugins/own.py").write_text(RENDERING)
    result = play(tmp_path, """[assert: {that: "lookup('own') == 'ungrouped'"}]""", "-i", "one,")
    assert result.returncode == 0, result.stdout
    assert "WARNING" not in result.stdout + result.stderr
