"""The rules of tests/conftest.py."""

import subprocess
import sys
from pathlib import Path

SCENARIO = """
import signal, pytest
pytestmark = pytest.mark.scenario
def test_ctrl_c():
    with pytest.raises(KeyboardInterrupt):
        signal.raise_signal(signal.SIGINT)
def test_broken(): assert False
def test_later(): assert False
"""


def test_a_scenario_in_the_background_gets_ctrl_c_and_stops_at_its_first_failure(tmp_path):
    (tmp_path / "test_steps.py").write_text(SCENARIO)
    script = '"$0" -m pytest -p tests.conftest -rs "$1" & wait $!'
    command = ["sh", "-c", script, sys.executable, tmp_path]
    result = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True)
    assert result.returncode == 1
    assert "1 failed, 1 passed, 1 skipped" in result.stdout
    assert "has failed at test_broken" in result.stdout
