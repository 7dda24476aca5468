"""A record that a later version has written stops a command before any change."""

import json

import pytest

from provision.access.usage import RECORD
from provision.agent.cluster import disk_notes
from tests.simulator.lab import DB

CHANGED = DB | {"environment": {"LEVEL": "debug"}}
COMMANDS = ["deploy stack shop", "deploy rollback shop --to 1", "deploy rm shop --yes"]


def labels_with(lab, label):
    rows = lab.swarm.rows["configs"].values()
    return next(row["Spec"]["Labels"] for row in rows if label in row["Spec"]["Labels"])


@pytest.mark.parametrize("command", COMMANDS)
def test_a_later_record_of_a_stacks_data_is_refused(shop, command):
    labels = labels_with(shop, RECORD)
    labels[RECORD] = json.dumps(json.loads(labels[RECORD]) | {"format": 3})
    shop.compose(db=CHANGED)
    shop.refuse(command, "a later version of provision", 4)


@pytest.mark.parametrize("command", COMMANDS)
def test_a_later_release_is_refused(shop, command):
    labels_with(shop, "provision.release")["provision.release"] = "3"
    shop.compose(db=CHANGED)
    shop.refuse(command, "a later version of provision")


@pytest.mark.parametrize("command", COMMANDS)
def test_a_later_record_of_a_disk_is_refused(shop, command):
    note = shop[2].path("data").parent / disk_notes.NOTE
    note.write_text(json.dumps({"format": 2, "disks": []}))
    shop.compose(db=CHANGED)
    shop.refuse(command, "on lab-node-2, a later version of provision", 4)


def test_the_agent_neither_reads_nor_replaces_a_later_record_of_a_disk(tmp_path):
    note, notes = tmp_path / disk_notes.NOTE, str(tmp_path)
    note.write_text(text := json.dumps({"mount": "/mnt", "uuid": "", "time": 0, "format": 2}))
    for action in (
        lambda: disk_notes.missing_disk(notes, "/mnt/rows", ["/"]),
        lambda: disk_notes.write(notes, "/mnt/rows", "/mnt"),
        lambda: disk_notes.forget(notes),
    ):
        with pytest.raises(OSError, match=r"later version .* format 2"):
            action()
    assert note.read_text() == text
