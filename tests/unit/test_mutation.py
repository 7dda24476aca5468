"""`make mutants` finds its files, sees which statements run, and never runs as root."""

import pytest

from tests.mutation import probes, records, sandbox, scope


def test_the_scope_names_only_files_that_exist():
    assert "provision/stacks/planning/plan.py" in scope.files(scope.SOURCES + scope.TESTS)
    with pytest.raises(FileNotFoundError):
        scope.files(["provision/moved.py"])


def test_mutants_do_not_run_as_root(monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 0)
    with pytest.raises(SystemExit, match="do not run as root"):
        sandbox.require()


def test_probes_mark_only_the_statements_that_run(tmp_path, monkeypatch):
    hits, places, names = tmp_path / "probes", [], {}
    monkeypatch.setattr(probes, "PROBES", str(hits))
    source = "import os\ndef sign(n):\n    if n < 0:\n        return -1\n    return 1"
    code = probes.instrumented("sign.py", source, places)
    hits.write_bytes(bytes(len(places)))
    exec(code, names)
    assert names["sign"](5) == 1
    reached = [number for (_, number), hit in zip(places, hits.read_bytes(), strict=True) if hit]
    assert (reached, len(places)) == ([0, 1], 3)


def test_a_record_that_was_cut_off_does_not_damage_the_next_one(tmp_path):
    (path := tmp_path / "results").write_text('["whole"]\n["cut')
    records.append(path, ["next"])
    assert records.read(path) == [["whole"], ["next"]]
