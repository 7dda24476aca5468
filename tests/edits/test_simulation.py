"""Thousands of generated edits keep the promises of a deployment on simulated machines."""

import io
import os
import secrets
import shutil
from collections import Counter
from contextlib import chdir, redirect_stderr, redirect_stdout, suppress

import pytest
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from provision.agent.engine_api import Engine
from provision.cli.app import run
from provision.compose.service import _DEPLOY_KEYS, _SUPPORTED_KEYS, IGNORED_KEYS
from tests.edits.project import NESTED
from tests.edits.settings import OWN_EDITS, SETTINGS
from tests.edits.story import BEGINNINGS, EDITS, Edit, Sight, Story, Task
from tests.examples import examples


class Killed(BaseException):
    pass


class Simulation:
    stack, port, registry, no_registry = "shop", 8000, "public-", "own-"

    def __init__(self, lab):
        lab.reset()
        lab.form()
        self.lab, self.managers = lab, [Engine(lab[1].name, api_version="1.45")]

    def run(self, folder, arguments, kill=0):
        code, first = None, len(self.lab.events)

        def die():
            changes = [event for event in self.lab.events[first:] if " GET " not in event]
            if sum("'examine'" not in e and "'existing'" not in e for e in changes) > kill + 1:
                raise Killed

        self.lab._hooks = {"POST|DELETE|probe|sync": die} if kill else {}
        with (
            chdir(folder),
            redirect_stdout(io.StringIO()) as output,
            redirect_stderr(output),
            suppress(Killed),
        ):
            code = run(arguments)
        self.lab._hooks = {}
        for row in list(self.lab.swarm.rows["configs"].values()):  # Its process has ended.
            if row["Spec"]["Name"].startswith("provision-lock"):
                del self.lab.swarm.rows["configs"][row["ID"]]
        return code, output.getvalue()

    def look(self):
        tasks = []
        for container in self.lab.running():
            rows, row, version = [], "", container.build.split()[0]
            if target := container.environment.get("DATA"):
                folder, row = container.folder(target), f"ack-{secrets.token_hex(6)}"
                rows = [file.name for file in folder.iterdir()]
                (folder / row).touch()
            tasks.append(Task(container.name, container.environment, version, rows, row))
        stored = {name for *_, names in os.walk(self.lab.folder / "machines") for name in names}
        return Sight(tasks, stored, set(self.lab.overlaps))

    def publish(self, image, version):
        content = f"{version} {NESTED}" if "nested" in image else version
        if image.startswith(self.registry):
            self.lab.registry[image].append(content)
        else:
            self.lab.push(image, content)

    def crash(self, task):
        next(c for c in self.lab.running() if c.name == task.name).is_running = False
        self.lab.sleep(0)


def tell(lab, beginning, edits):
    shutil.rmtree(lab.folder / "story", ignore_errors=True)
    story = Story(Simulation(lab), lab.folder / "story")
    story.tell(beginning, edits)
    return story.counts


@pytest.mark.timeout(3600)
def test_no_sequence_of_edits_loses_a_row_or_adds_a_writer(unformed):
    counts = Counter()

    @examples(200, derandomize=True, suppress_health_check=list(HealthCheck))
    @given(BEGINNINGS, st.lists(EDITS, min_size=10, max_size=10))
    def check(beginning, edits):
        counts.update(tell(unformed, beginning, edits))

    check()
    print(counts)
    assert counts["rows"] > counts["killed"] > counts["refused"]


def test_the_edits_cover_every_setting_of_a_service():
    keys = {*_SUPPORTED_KEYS, *IGNORED_KEYS, *(f"deploy.{key}" for key in _DEPLOY_KEYS)}
    assert keys <= {*OWN_EDITS, *SETTINGS, *(key.partition(".")[0] for key in SETTINGS)}


def test_each_setting_can_be_added_changed_and_removed(unformed):
    edits = []
    for key, values in SETTINGS.items():
        edits += [*(Edit("change", 0, n, key) for n in range(len(values))), Edit("unset")]
    assert tell(unformed, ([2], False), edits)["refused"] == 1  # the mode
