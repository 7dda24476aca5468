"""The format of swarm-inventory.json, in which the role swarm records what an inventory has set."""

import json
from pathlib import Path

import pytest

from tests.unit.roles.selection import named_tasks, run_in_role

OF_0_7_0 = Path(__file__).parents[2] / "stored" / "data" / "0.7.0" / "swarm-inventory.json"
LABELS = {"tier": "web"}
SETTINGS = {"swarm_node_labels": LABELS, "swarm_certificate_hours": 2400, "swarm_task_history": 3}
"""The variables of the inventory for which 0.7.0 wrote that file."""


def run_role(folder: Path, text: str, settings: dict, **options):
    """Read the record, compare it with the inventory, and write it. Return the run and the file."""
    file = folder / "swarm-inventory.json"
    file.write_text(text)
    compare = "Find the labels that are new, and those that the inventory no longer has"
    tasks = [
        named_tasks("swarm", "main.yml")[0],
        *named_tasks("swarm", "inventory.yml", compare, "Record what the inventory has set"),
        {"debug": {"msg": {"record": "{{ swarm_record }}", "lost": "{{ swarm_lost_labels }}"}}},
    ]
    variables = {
        "swarm_record_file": str(file),
        "provision_inventory_settings": settings,
        "swarm_node_update": {"changed": False, "node": {"Spec": {"Labels": LABELS}}},
    }
    return run_in_role(folder, "swarm", tasks, extra_vars=variables, **options), file


@pytest.mark.parametrize("check", [True, False])
def test_the_file_of_0_7_0_opens_whole_and_is_no_change(tmp_path, check):
    run, file = run_role(tmp_path, OF_0_7_0.read_text(), SETTINGS, check=check)
    assert run.messages("a") == [{"record": SETTINGS, "lost": []}]
    assert not run.recap["a"].changed
    # 0.7.0 reads the new file, because its keys stay where they are.
    assert json.loads(file.read_text()) == SETTINGS | ({} if check else {"format": 1})


@pytest.mark.parametrize("number", [{}, {"format": 1}])
def test_a_label_that_either_release_has_recorded_is_undone(tmp_path, number):
    text = json.dumps(json.loads(OF_0_7_0.read_text()) | number)
    run, _ = run_role(tmp_path, text, {})
    assert run.messages("a")[0]["lost"] == ["tier"]


@pytest.mark.parametrize("number", [2, "2.1"])
def test_a_later_format_is_refused_and_stays(tmp_path, number):
    text = json.dumps({"format": number, "settings": []})
    run, file = run_role(tmp_path, text, SETTINGS)
    assert run.exit_code == 2
    assert f"has format {number}, which a later version of" in run.results("a")[-1]["msg"]
    assert file.read_text() == text
