"""Foreign modules: their files, parameters and results."""

import json
import stat
import textwrap
from pathlib import Path
from typing import Any

import pytest

from provision.agent import foreign as on_node
from provision.agent import foreign_start, loader
from provision.agent.task import ModuleTask
from provision.installed_ansible import InstalledAnsible
from provision.playbook.collections import Collections
from provision.runner.foreign.call import result_of
from provision.runner.foreign.imports import Closure, imported, mentioned
from provision.runner.foreign.program import Executable
from provision.transport.payload import Payload
from tests.compat import ansible_venv


def _completed(out: str = "", err: str = "", rc: int = 0) -> dict[str, Any]:
    return {"rc": rc, "module_stdout": out, "module_stderr": err}


def test_imports_in_functions_are_found() -> None:
    source = b"""
import ansible.module_utils.basic
from ansible.module_utils.common.text import converters
def later():
    try:
        from ..module_utils.other import thing
    except ImportError:
        from . import beside
"""
    modules = set(imported(source, "ansible_collections.a.b.plugins.modules"))
    assert {
        "ansible.module_utils.basic",
        "ansible.module_utils.common.text.converters",
        "ansible_collections.a.b.plugins.module_utils.other",
        "ansible_collections.a.b.plugins.modules.beside",
    } <= modules


def test_the_quick_search_finds_every_import_of_ansibles_own_files():
    site = next(ansible_venv.program("ansible").parents[1].glob("lib/*/site-packages"))
    folders = ("ansible/module_utils", "ansible_collections/community/crypto/plugins/module_utils")
    files = [file for folder in folders for file in (site / folder).rglob("*.py")]
    assert len(files) > 100
    for file in files:
        source, package = file.read_bytes(), ".".join(file.parent.relative_to(site).parts)
        names = {n for n in imported(source, package) if n.startswith("ansible") and "*" not in n}
        assert names <= set(mentioned(source, package)), file


def test_only_imported_files_are_packed(tmp_path: Path) -> None:
    utils = tmp_path / "ansible" / "module_utils"
    for name, text in {
        "__init__.py": "",
        "basic.py": "from ansible.module_utils.common import text\nimport json",
        "unused.py": "",
        "common/__init__.py": "",
        "common/text.py": "",
        "shouting.py": "core",
    }.items():
        (utils / name).parent.mkdir(parents=True, exist_ok=True)
        (utils / name).write_text(text)
    local_utils = tmp_path / "module_utils"
    local_utils.mkdir()
    (local_utils / "shouting.py").write_text("mine = 1")
    closure = Closure(
        InstalledAnsible(tmp_path / "ansible", "2.19.0"), Collections((tmp_path,)), (local_utils,)
    )
    closure.add_source(
        "ansible.modules.greet",
        b"from ansible.module_utils.basic import AnsibleModule\n"
        b"from ansible.module_utils import shouting, missing",
    )
    assert sorted(closure.files) == [
        "ansible/__init__.py",
        "ansible/module_utils/__init__.py",
        "ansible/module_utils/basic.py",
        "ansible/module_utils/common/__init__.py",
        "ansible/module_utils/common/text.py",
        "ansible/module_utils/shouting.py",
        "ansible/modules/greet.py",
    ]
    assert closure.files["ansible/module_utils/shouting.py"] == b"mine = 1"
    assert b"2.19.0" in closure.files["ansible/__init__.py"]


def test_a_result_is_found_in_other_output() -> None:
    assert result_of("m", _completed('noise {\n{"changed": true, "_ansible_x": 1}\n')) == {
        "ansible_parsed": True,
        "changed": True,
    }
    result_with_junk = result_of("m", _completed('{"changed": false}\nleft over\n'))
    assert result_with_junk["warnings"] == ["m also printed: left over"]
    assert result_of("m", _completed('{"invocation": {"module_args": {}}, "rc": 1}')) == {
        "rc": 1,
        "ansible_parsed": True,
    }


@pytest.mark.parametrize(
    "printed", ["", "[1, 2]", "{broken", "{" * 100_000, "null", "\x0c{}\x0b7", "a\x1c{}\n", "{}{}"]
)
def test_a_module_without_a_result_fails(printed: str) -> None:
    result = result_of("m", _completed(printed, "Segmentation fault\n", 139))
    assert result["failed"] and result["rc"] == 139
    assert result["msg"] == "m ended with status 139 and without a result: Segmentation fault"


def test_tagged_values_are_converted() -> None:
    event = {"__ansible_type": "Event", "msg": "mind the step"}
    output = {
        "warnings": [{"__ansible_type": "WarningSummary", "event": event}],
        "deprecations": [
            {
                "__ansible_type": "DeprecationSummary",
                "event": event,
                "version": "9.0",
                "deprecator": {"__ansible_type": "PluginInfo", "resolved_name": "a.b.c"},
            }
        ],
        "text": {"__ansible_type": "_AnsibleTaggedStr", "value": "x", "tags": []},
    }
    assert result_of("m", _completed(json.dumps(output))) == {
        "ansible_parsed": True,
        "warnings": ["mind the step"],
        "deprecations": [
            {
                "msg": "mind the step",
                "version": "9.0",
                "deprecator": {"resolved_name": "a.b.c"},
                "collection_name": "a.b",
            }
        ],
        "text": "x",
    }


def test_each_kind_of_program_gets_its_argument_format() -> None:
    params = {"word": "two words", "n": 3}
    assert Executable(b"#!/bin/sh", ("/bin/sh",)).arguments(params) == "word='two words' n=3"
    json_program = Executable(b"#!/bin/sh\n# WANT_JSON", ("/bin/sh",))
    assert json.loads(json_program.arguments(params)) == params
    assert json.loads(Executable(b"\x7fELF", ()).arguments(params)) == params
    embedded_args_program = Executable(b"x = '<<INCLUDE_ANSIBLE_MODULE_JSON_ARGS>>'", ("/bin/sh",))
    assert embedded_args_program.with_params({"a": 1}) == b"x = '{\"a\": 1}'"


BASIC = """
_ANSIBLE_ARGS = None
def params():
    import json
    return json.loads(_ANSIBLE_ARGS.decode())["ANSIBLE_MODULE_ARGS"]
"""
MODULE = """
import json, os, sys
from ansible.module_utils import basic
args = basic.params()
if args.get("crash"):
    raise ValueError("boom")
print(json.dumps({"args": args, "argv": sys.argv, "stdin": sys.stdin.read(), "name": _module_fqn,
                  "files": os.listdir(args["_ansible_tmpdir"]), "env": os.environ.get("GIVEN")}))
"""


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "cache"
    folder.mkdir(mode=0o700)
    monkeypatch.setattr(loader, "cache_directory", lambda: str(folder))
    monkeypatch.setattr(on_node, "_intact", set())
    return folder


def _payload() -> Payload:
    return Payload.of(
        {
            "__main__.py": Path(foreign_start.__file__).read_bytes(),
            "ansible/__init__.py": b"",
            "ansible/module_utils/__init__.py": b"",
            "ansible/module_utils/basic.py": BASIC.encode(),
            "ansible/modules/__init__.py": b"",
            "ansible/modules/greet.py": textwrap.dedent(MODULE).encode(),
        }
    )


def _call(payload: Payload, blob: bytes = b"", **params: Any) -> dict[str, Any]:
    arguments = {
        "name": "ansible.modules.greet",
        "bundle": payload.name,
        "checksum": payload.checksum,
        "params": params,
    }
    args = on_node.SPEC.validate(arguments, on_node=True)
    return on_node.run(ModuleTask(args, blob=blob, env={"GIVEN": "here"}))


def test_a_module_is_sent_once_and_its_parameters_are_private(cache: Path) -> None:
    payload = _payload()
    assert _call(payload)["need_content"]
    result = _call(payload, payload.zipped(), secret="s3cr3t")
    output = json.loads(result["module_stdout"])
    assert output["args"]["secret"] == "s3cr3t"
    assert "s3cr3t" not in str(output["argv"])
    assert output["name"] == "ansible.modules.greet" and output["env"] == "here"
    assert (output["stdin"], output["files"]) == ("", [])
    assert not Path(output["args"]["_ansible_tmpdir"]).exists()
    second_result = _call(payload)
    assert "need_content" not in second_result and second_result["rc"] == 0
    [cached_bundle] = cache.iterdir()
    assert cached_bundle.name == f"modules-{payload.name}"
    assert stat.S_IMODE(cached_bundle.stat().st_mode) == 0o700


def test_a_crashed_module_returns_a_result(cache: Path) -> None:
    payload = _payload()
    result = result_of("m", _call(payload, payload.zipped(), crash=True))
    assert result["failed"] and result["msg"] == "Task failed: Module failed: boom (ValueError)"
    assert "greet.py" in result["exception"] and "runpy" not in result["exception"]


def test_a_damaged_copy_is_replaced(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    payload = _payload()
    _call(payload, payload.zipped())
    (cache / f"modules-{payload.name}" / "ansible" / "modules" / "greet.py").write_text("")
    monkeypatch.setattr(on_node, "_intact", set())
    assert _call(payload)["need_content"]
    assert _call(payload, payload.zipped())["rc"] == 0


def test_a_module_runs_without_a_writable_cache(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(loader, "cache_directory", lambda: None)
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("tempfile.tempdir", None)
    payload = _payload()
    assert _call(payload)["need_content"]
    assert _call(payload, payload.zipped())["rc"] == 0
    assert not list(tmp_path.iterdir())


def test_a_program_reads_its_arguments_from_a_private_file(tmp_path: Path) -> None:
    script = b'#!/bin/sh\nstat -c %a "$1"; cat "$1"; exit 3\n'
    arguments = {"interpreter": ["/bin/sh"], "arguments": "a=1 b='x y'"}
    args = on_node.SPEC.validate(arguments, on_node=True)
    result = on_node.run(ModuleTask(args, blob=script))
    assert (result["rc"], result["module_stdout"]) == (3, "600\na=1 b='x y'")
