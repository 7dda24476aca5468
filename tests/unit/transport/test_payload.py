import ast
import io
import os
import subprocess
import sys
import zipfile
from pathlib import Path

from provision.agent import catalog, loader
from provision.transport.payload import Payload, payload


def test_equal_files_give_equal_zips() -> None:
    first = payload()
    rebuilt_payload = Payload(dict(first.files), first.name, first.checksum)
    assert rebuilt_payload.zipped() == first.zipped()


def test_all_nodes_get_one_zip() -> None:
    assert payload().zipped() is payload().zipped()


def test_the_payload_only_contains_the_agent() -> None:
    names = zipfile.ZipFile(io.BytesIO(payload().zipped())).namelist()
    assert names == sorted(names)
    assert all(name.endswith(".py") for name in names)
    assert {name for name in names if not name.startswith("provision/agent/")} == {
        "provision/__init__.py"
    }
    for module in catalog.module_names():
        assert f"provision/agent/modules/{module}.py" in names


def test_the_node_computes_the_same_checksum(tmp_path: Path) -> None:
    zipfile.ZipFile(io.BytesIO(payload().zipped())).extractall(tmp_path)
    assert loader.checksum(str(tmp_path)) == payload().checksum


def test_the_command_passes_through_any_login_shell() -> None:
    command = payload().command("/usr/bin/python3")
    assert not set("'\n!") & set("".join(command))
    assert sum(len(part) for part in command) < 16_000


def test_every_file_is_python_3_7() -> None:
    for name, content in payload().files.items():
        ast.parse(content, name, feature_version=(3, 7))


def test_an_old_python_reports_its_version(tmp_path: Path) -> None:
    """Run the command with this Python, but let it read an old version number."""
    command = payload().command(sys.executable)
    patched_code = command[command.index("-c") + 1].replace("v=sys.version_info", "v=(3,5,2)")
    process = subprocess.run(
        [sys.executable, "-c", patched_code, "x", "y"], capture_output=True, check=True
    )
    assert process.stdout.decode() == f"{loader.MAGIC} old 3.5\n"


def test_modules_in_the_working_directory_are_not_imported(tmp_path: Path) -> None:
    (tmp_path / "json.py").write_text("raise SystemExit('hijacked')")
    (tmp_path / "zlib.py").write_text("raise SystemExit('hijacked')")
    command = payload().command(sys.executable)
    process = subprocess.run(
        command,
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(tmp_path)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=60,
    )
    assert b"PROVISION-AGENT" in process.stdout
    assert b"hijacked" not in process.stdout + process.stderr
