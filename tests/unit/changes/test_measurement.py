"""A measurement turns the records of three sets of machines into a verdict and a report."""

import json
from contextlib import contextmanager, nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.commands.play_request import PlayRequest
from provision.errors import ProvisionError
from provision.inventory import load_inventory
from provision.inventory.rehearsal import Rehearsal, Server
from provision.invocation.invocation import Invocation
from provision.playbook import load_playbook
from provision.rehearsal import health
from provision.rehearsal.changes import record
from provision.rehearsal.changes.measurement import Baseline, Measurement
from provision.rehearsal.changes.record import MachineRecord, Record, State
from provision.rehearsal.changes.recording import Recording
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.health import Problem, Unhealthy
from provision.rehearsal.observer import Observer
from provision.rehearsal.settings import Settings
from provision.report.changes import CLUSTER, markdown
from provision.report.record import CommandRecord
from provision.runner import private_values
from provision.runner.catalog import catalog
from provision.runner.options import RunOptions
from provision.runner.run import run
from provision.testing.request import TrialOptions
from provision.testing.stages import failure
from provision.testing.verdict import tasks_of
from tests.unit.changes.records import machine, text
from tests.unit.changes.test_revision import git
from tests.unit.runner.local_sessions import LocalSessions

SERVERS = (
    Server(name="web", hosts=("web",), address="a"),
    Server(name="db", hosts=("db",), address="b", absence="the limit leaves it out"),
)


class Machines:
    """Takes the place of the cluster. The playbook runs on this machine."""

    def __init__(self):
        self.records, self.problems = {"web": machine(), CLUSTER: MachineRecord()}, []
        self.variables, self.command = {}, CommandRecord()
        self.trial = SimpleNamespace(
            title="site.yml",
            options=TrialOptions(),
            differences=[],
            excused_checks=set(),
            reports=Path("reports"),
            invocation=Invocation(),
        )

    def take(self, cluster, replacements, names=None, kept=None):
        return dict.fromkeys(names, machine()) if names else self.records

    def watch(self, cluster, played, began, is_ignored):
        return [problem for problem in self.problems if not is_ignored(problem.key)]

    def settings(self, cluster, rehearsal):
        names = ("ignored_paths", "ignored_services", "public_paths", "public_values")
        return Settings(*({"web": self.variables.get(name, [])} for name in names))

    @contextmanager
    def observed(self, observer):
        with observer.observing(self.trial, Rehearsal(Path(), SERVERS), self.command):
            yield lambda *tasks: self.play(observer, tasks)

    def play(self, observer, tasks):
        lines = "".join(f"\n  - {task}" for task in tasks or ["ping:"])
        Path("site.yml").write_text(f"- hosts: all\n  gather_facts: false\n  tasks:{lines}")
        recorder = observer.new_run(self.command)
        playbooks, hosts = [load_playbook(Path("site.yml"), catalog())], load_inventory(["web,"])
        run(playbooks, hosts, RunOptions(), sessions=LocalSessions(), subscribers=[recorder])
        recorder.before_report()
        return list(tasks_of(recorder))

    def measure(self, *tasks, old=None, fresh=None, knows_secrets=True, **attributes):
        measurement = Measurement(Revision.find("HEAD"), knows_secrets=knows_secrets)
        old = (
            Record([State({"web": machine(), CLUSTER: MachineRecord()})] * 2)
            if old is None
            else old
        )
        measurement.old = Baseline(old, old.machines) if old else None
        measurement.fresh = fresh
        vars(measurement).update(attributes)
        try:
            with self.observed(measurement) as play:
                play(*tasks)
                measurement.after_first_run()
            measurement.conclude()
        except ProvisionError as error:
            return measurement.report(error)
        return measurement.report("it has passed")


@pytest.fixture
def machines(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("README").write_text("workers 8 shop a no")
    Path("site.yml").touch()
    for words in (("init", "--quiet"), ("add", "."), ("commit", "--quiet", "--message=first")):
        git(*words)
    machines = Machines()
    cluster = SimpleNamespace(capabilities=SimpleNamespace(shares_kernel=True))
    monkeypatch.setattr(Observer, "cluster", cluster)
    monkeypatch.setattr(Settings, "read", machines.settings)
    monkeypatch.setattr(record, "take", machines.take)
    monkeypatch.setattr(health, "problems", machines.watch)
    monkeypatch.setattr(private_values, "_answers", set())
    return machines


def texts(groups):
    return [line for group in groups for c in group.changes for line in (c.text, *c.lines)]


def broken(name, *log, kind="unit", host="web"):
    return Problem(host, kind, name, f"{name} has failed", log)


def test_the_report_has_the_effects_with_their_tasks_and_names_what_is_left_out(machines, tmp_path):
    Path("unused.yml").write_text("")
    Path("requirements.yml").write_text("")
    machines.trial.differences.append("no machine for db")
    machines.records["web"] = machine({f"{tmp_path}/a": text("workers 8 Zx81Qq")})
    fresh = Record([State({"web": machine({"/etc/new": text("")})})])
    report = machines.measure(f"copy: {{dest: {tmp_path}/a, content: a}}", fresh=fresh)
    assert (report.verdict, report.reason) == ("passed", "it has passed")
    assert (
        texts(report.effects)
        == texts(report.left_behind)
        == [f"{tmp_path}/a", "+ workers 8 ********"]
    )
    assert report.effects[0].changes[0].task == "site.yml:4"
    assert texts(report.missing) == ["/etc/new"] and report.has_leftovers
    assert (report.unmeasured_hosts, report.differences) == (["db"], ["no machine for db"])
    assert report.notes == ["the playbook has not read these edited files: unused.yml"]
    assert machines.command.changes.effects == report.effects


def test_a_changed_task_without_an_effect_is_named_and_so_are_tags(machines):
    machines.trial.options = TrialOptions(play=PlayRequest(tags=("web",)))
    report = machines.measure("{name: Migrate, command: 'true'}")
    assert report.notes == [
        "these tasks say that they have changed something that is not measured: Migrate",
        "--tags web leaves out tasks",
    ]
    assert not report.has_leftovers
    machines.records[CLUSTER] = MachineRecord(sections={"label": {"a": {"value": "b"}}})
    assert machines.measure("command: 'true'").notes == report.notes[1:]


def test_new_hosts_removed_hosts_and_silent_programs_are_named(machines):
    machines.records["web"] = machine(unread={"unit": "timed out", "port": "timed out"})
    assert machines.measure(
        old=Record([State({"gone": machine(), CLUSTER: MachineRecord()})] * 2)
    ).notes == [
        "new in the inventory, so they start empty: web",
        "no longer in the inventory, so they keep everything: gone",
        "cannot measure the units, ports of web: timed out",
    ]


def test_only_what_the_edit_breaks_fails_and_its_log_has_no_secret(machines):
    old = Record([State(machines.records, [broken("mail")])] * 2)
    machines.problems = [broken("mail")]
    assert machines.measure(old=old).has_passed
    machines.problems.append(broken("shop", "cannot log in with Zx81Qq"))
    report = machines.measure(old=old)
    assert (report.verdict, report.reason) == ("failed", "site.yml has left shop broken")
    assert texts(report.broken) == ["shop has failed", "  cannot log in with ********"]
    assert texts(report.already_broken) == ["mail has failed"]
    other_runner = machines.measure(old=old, knows_secrets=False)
    assert texts(other_runner.broken) == ["shop has failed"]
    assert "no content is shown" in other_runner.notes[-1]


def test_without_the_revision_nothing_is_measured_but_health_counts(machines):
    failures = {"failure_of_old": "no role", "failure_if_new": "it fails"}
    report = machines.measure(old=False, **failures)
    assert report.has_passed and not report.is_measured and not report.notes
    assert report.failure_of_revision == "no role"
    machines.problems = [broken("shop")]
    assert not machines.measure(old=False).has_passed


def test_a_failure_on_new_machines_fails_the_measurement(machines):
    report = machines.measure(failure_if_new="it fails")
    assert report.reason == "the working tree works only on top of HEAD; it fails"
    assert not report.has_passed and report.notes == ["the working tree fails on new machines"]


@pytest.mark.parametrize(("exit_code", "has_message"), [(2, True), (3, False)])
def test_the_message_of_a_failed_task_is_in_the_report_without_values_from_outside(
    machines, monkeypatch, exit_code, has_message
):
    monkeypatch.setenv("OUTER", "swordfish")
    measurement = Measurement(Revision.find("HEAD"), knows_secrets=True)
    with machines.observed(measurement) as play:
        (task,) = play("fail: {msg: \"no {{ lookup('env', 'OUTER') }}\"}")
    assert task.outcomes[0].message == "no ********"
    report = measurement.report(failure("site.yml failed", exit_code))
    assert report.reason == "site.yml failed" + "\n    no ********" * has_message


def test_no_report_has_what_a_failed_task_prints_of_secrets(machines):
    Path(".git/info/exclude").write_text("local.yml")
    Path("local.yml").write_text("phrase: workers horse shop")
    machines.trial.options = TrialOptions(play=PlayRequest(extra_vars=("pin=60417",)))
    problems = Path("reports/code-quality.json")
    problems.parent.mkdir()
    problems.write_text('[{"description": "no Zx81Qq", "severity": "major"}]')
    measurement = Measurement(Revision.find("HEAD"), knows_secrets=True)
    with machines.observed(measurement) as play:
        _, task = play(
            "include_vars: local.yml", "shell: echo {{ phrase }} 60417 Zx81Qq >&2; false"
        )
    printed = f"{task.outcomes[0].message} {task.outcomes[0].details}"
    assert "******** ******** ********" in printed
    assert not [text for text in ("workers", "60417", "Zx81Qq") if text in printed]
    assert json.loads(problems.read_text()) == [{"description": "no ********", "severity": "major"}]


def test_the_diffs_of_tasks_stay_out_of_the_reports(machines, tmp_path):
    measurement = Measurement(Revision.find("HEAD"), knows_secrets=True)
    with machines.observed(measurement) as play:
        (task,) = play(f"{{copy: {{dest: {tmp_path}/a, content: workers 8 Zx81Qq}}, diff: true}}")
    assert task.outcomes[0].status.name == "CHANGED" and not task.outcomes[0].diff


def test_the_project_can_show_a_value_from_outside(machines, monkeypatch):
    monkeypatch.setenv("OUTER", "Zx81Qq")
    machines.variables = {"public_values": ["Zx81Qq"], "ignored_paths": ["/etc/b"]}
    machines.records["web"] = machine({"/etc/a": text("Zx81Qq"), "/etc/b": text("")})
    report = machines.measure("debug: {msg: \"{{ lookup('env', 'OUTER') }}\"}")
    assert "+     Zx81Qq" in markdown(report, 9999) and "/etc/b" not in texts(report.effects)


def test_a_task_may_repeat_if_it_or_its_file_did_so_in_the_revision(machines, tmp_path):
    stamp = f"{{dest: {tmp_path}/stamp, content: '{{{{ 10000000 | random }}}}'}}"
    recording = Recording(tmp_path, [("a", "b")], lambda event: None, is_revision=True)
    with machines.observed(recording) as play:
        for after in (recording.after_first_run, recording.after_second_run):
            tasks = play("command: 'true'", f"{{name: Stamp, copy: {stamp}}}")
            after()
        assert all(recording.excuses(task, "web") for task in tasks)
    measurement = Measurement(Revision.find("HEAD"), knows_secrets=True)
    old = Record.load(recording.result().dump())
    measurement.old = Baseline(old, old.machines)
    with machines.observed(measurement) as play:
        tasks = play(f"{{name: Renamed, copy: {stamp}}}", "command: 'true'", "command: 'true'")
        assert not measurement.excuses(tasks[0], "db")
        assert [measurement.excuses(task, "web") for task in tasks] == [True, True, False]
    assert measurement.report("").notes == [
        "as in HEAD, these tasks change something in each run: Renamed; command"
    ]


def test_a_recording_has_the_inputs_from_outside_of_its_project(machines, tmp_path):
    recording = Recording(tmp_path, (), lambda event: None, is_revision=False)
    lookups = "{{ lookup('file', '/etc/passwd') | length }}{{ lookup('env', 'lower') }} $NAMED"
    with recording.inputs.recording(), machines.observed(recording) as play:
        play(f'debug: {{msg: "{lookups}"}}', "{command: date, delegate_to: localhost}")
        recording.after_first_run()
    result = recording.result()
    site = str(tmp_path / "site.yml")
    assert "/etc/passwd" in result.paths and site not in result.paths and site in result.played
    assert result.unrecorded == ["a task on this machine"]
    assert result.variables == ["NAMED", "lower"]
    assert {"workers", "readme", "web"} <= result.secrets.public_words


@pytest.mark.parametrize(
    ("problem", "difference"),
    [
        (broken("agent.service"), "is in machine_ignored_services"),
        (broken("agent", kind="service", host=CLUSTER), "is in machine_ignored_services"),
        (broken("smartmontools.service"), "a container has no devices"),
        (broken("a.service", "cannot find an unused loop device"), "has no loop devices"),
        (Problem(CLUSTER, "service", "a", "0/1 (no suitable node)"), "hosts that have no machine"),
        (broken("smartd", kind="container"), None),
        (broken("shop.service", "its log"), None),
    ],
)
def test_a_problem_fails_each_rehearsal_unless_it_is_named_as_a_difference(
    machines, problem, difference
):
    machines.problems, machines.variables = [problem], {"ignored_services": ["ag*t"]}
    with machines.observed(observer := Observer()) as play:
        play()
        with nullcontext() if difference else pytest.raises(Unhealthy, match="has left"):
            observer.after_first_run()
    assert [difference in line for line in machines.trial.differences] == [True] * bool(difference)
    assert bool(machines.trial.excused_checks) == (problem.kind == "service")
