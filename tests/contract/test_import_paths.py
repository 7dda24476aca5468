"""Every module and top-level name of a release can be imported, unless it is listed as deleted."""

from __future__ import annotations

import subprocess
import sys
from collections import Counter
from pathlib import Path

from provision import deprecation
from tests.contract import python_api
from tests.contract.import_paths import DELETED, RECORD, load, missing

HOW_TO_FIX = """Add a moved module to provision/old_names/moved.txt, and a moved name to table.txt.
List an internal name without a successor in tests/contract/deleted_names.txt."""


def test_exactly_the_deleted_names_cannot_be_imported(monkeypatch):
    monkeypatch.setattr(deprecation, "warn", lambda old, new: None)
    lost = {}
    for module, names in load(RECORD).items():
        lost_names = missing(module, names)
        if lost_names is None or lost_names:
            lost[module] = lost_names or set()
    assert lost == load(DELETED), HOW_TO_FIX


def test_public_modules_have_lost_nothing():
    assert not load(DELETED).keys() & {*python_api.MODULES, *python_api.EARLIER_MODULES}


def test_old_paths_load_no_file_a_second_time():
    """The old paths come first, as in a program that knows no others."""
    program = (
        "import sys\n"
        "from provision.old_names import current_name\n"
        "from tests.contract.import_paths import RECORD, load, missing\n"
        "for name in sorted(load(RECORD), key=lambda name: current_name(name) == name):\n"
        "    missing(name, ())\n"
        "modules = {id(m): m for name, m in sys.modules.items() if name.startswith('provision')}\n"
        "print(*(vars(module).get('__file__', '') for module in modules.values()), sep='\\n')"
    )
    root = Path(__file__).parents[2]
    run = subprocess.run([sys.executable, "-c", program], cwd=root, capture_output=True, text=True)
    files = Counter(filter(None, run.stdout.splitlines()))
    assert len(files) > 500, run.stderr[-2000:]
    assert [file for file, count in files.items() if count > 1] == []
