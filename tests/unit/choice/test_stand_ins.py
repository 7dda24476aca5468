"""Hosts without a machine keep their places in a run, which notices the ones that it needs."""

import json
from pathlib import Path

import pytest

from provision.cluster.inventories import description
from provision.commands.play import play
from provision.commands.play_request import PlayRequest
from provision.errors import ProvisionError
from provision.inventory import load_inventory
from provision.inventory.rehearsal import Rehearsal
from provision.invocation.invocation import Invocation
from provision.machines.driver import DoesNotFit
from provision.rehearsal.choice.stand_ins import Absentees, NeedsMoreHosts
from provision.rehearsal.choice.turns import Choice, Turn
from provision.rehearsal.schedule import Schedule
from provision.report.changes import Change, ChangeReport, HostGroup, markdown, terminal_lines
from provision.testing.trial import Passed
from tests.unit.choice.projects import DB, HOSTS, WEB, request_for

FACTS = {
    "ansible_hostname": "{{ inventory_hostname }}",
    "ansible_default_ipv4": {"address": "{{ ansible_host }}"},
}


def choice_of(size=24, kinds=None):
    hosts = {name: (name,) for name in WEB + DB}
    kinds = kinds or {name: int(name in DB) for name in hosts}
    return Choice(hosts, kinds, dict.fromkeys(WEB, ""), assigned=frozenset(["key"]), size=size)


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Play on this machine as web1, and return the absentees and what the last task has shown."""
    monkeypatch.chdir(tmp_path)
    Path("hosts").write_text(HOSTS)

    def run(*tasks, shown="1", choice=None, **keywords):
        servers = description.describe(load_inventory(["hosts"]), "web1")
        rehearsal = Rehearsal(tmp_path, tuple(servers))
        absentees = Absentees(choice or choice_of(), Turn(("web1",)), rehearsal)
        first = [{"setup": {"gather_subset": "min"}}, {"set_fact": FACTS | {"cacheable": True}}]
        last = {"copy": {"content": f"{{{{ [{shown}] | to_json }}}}", "dest": "shown"}}
        own = {"hosts": "all", "gather_facts": True, "tasks": [*first, *tasks, last], **keywords}
        Path("site.yml").write_text(json.dumps([own]))
        request = PlayRequest(
            playbooks=(Path("site.yml"),),
            sources=("hosts",),
            connection="local",
            stand_ins=absentees,
        )
        assert play(request, Invocation()).exit_code == 0
        return absentees, json.loads(Path("shown").read_text())

    return run


def needed(absentees):
    try:
        absentees.require_machines()
    except NeedsMoreHosts as more:
        return list(more.turn.needed)
    return []


def test_a_host_gets_the_facts_and_results_of_its_kind_with_its_own_names(run):
    absentees, shown = run(
        {"set_fact": {"key": "key of {{ inventory_hostname }} at {{ ansible_host }}"}},
        shown="hostvars.web7.ansible_facts.hostname, hostvars.web7.key",
    )
    assert shown == ["web7", "key of web7 at 198.51.100.7"]
    assert needed(absentees) == []
    assert "of web7 are those of another host of the same kind" in next(absentees.differences())


def test_the_facts_of_another_kind_need_one_machine_of_that_kind(run):
    addresses = "groups.db | map('extract', hostvars, ['ansible_default_ipv4', 'address'])"
    absentees, (shown,) = run(shown=addresses)
    assert shown == [f"198.51.100.{n}" for n in range(101, 116)]
    assert needed(absentees) == ["db1"]


def test_a_result_is_never_taken_from_another_kind(run):
    absentees, shown = run({"set_fact": {"key": 1}}, shown="hostvars.db3.key is defined")
    assert (shown, needed(absentees)) == ([False], ["db3"])


def test_the_inventorys_variables_need_no_machine(run):
    absentees, shown = run(shown="hostvars.db3.ansible_host, hostvars.db3.other is defined")
    assert (shown, needed(absentees)) == (["198.51.100.103", False], [])
    assert not list(absentees.differences())


def test_the_lists_and_batches_of_a_play_are_those_of_a_real_run(run):
    lists = "ansible_play_hosts, ansible_play_batch, ansible_limit is defined"
    assert run(shown=lists, serial=3)[1] == [WEB + DB, WEB[:3], False]


def test_group_by_also_adds_the_other_hosts_of_a_kind(run):
    assert run({"group_by": {"key": "linux"}}, shown="groups.linux")[1] == [WEB]


@pytest.mark.parametrize("delegate", ["db3", "198.51.100.103"])
def test_a_delegate_is_needed_itself(run, delegate):
    absentees, _ = run({"command": "touch ran", "delegate_to": delegate})
    assert needed(absentees) == ["db3"]
    assert not Path("ran").exists()


def test_too_many_delegates_are_named_as_unmeasured(run):
    task = {"command": "true", "delegate_to": "{{ item }}", "loop": "{{ groups.web[1:] }}"}
    absentees, _ = run(task, choice=choice_of(size=4))
    assert (needed(absentees), absentees.unmeasured) == ([], WEB[1:])
    assert "delegated to web2 to web15 did not run" in next(absentees.differences())


def test_a_host_that_a_failure_names_is_needed(run):
    absentees, _ = run()
    absentees.note_failure("cannot connect to 198.51.100.104:5432, nor to db30.")
    assert needed(absentees) == ["db4"]


def schedule_of(size):
    choice = choice_of(size, {name: n for n, name in enumerate(WEB + DB)})
    return Schedule(request_for(), choice, has_revision=True)


def test_a_turn_starts_again_with_the_hosts_that_it_needs():
    turns = []

    def rehearse(request):
        turns.append((len(request.turn.servers), str(request.options.reports)))
        if len(turns) == 1:
            raise NeedsMoreHosts(Turn(request.turn.chosen, {"db1": "a task delegates to it"}))
        return Passed("passed", request.options.reports)

    assert schedule_of(10).run(rehearse).summary == "all 2 turns passed, on 16 machines"
    assert turns == [(10, "reports"), (11, "reports"), (5, "reports/turn-2")]


def test_machines_that_do_not_fit_run_in_smaller_turns():
    rehearsed = []

    def rehearse(request):
        if len(request.turn.servers) > 4:
            raise DoesNotFit("too many")
        rehearsed.extend(request.turn.servers)
        return Passed("passed", request.options.reports)

    schedule_of(24).run(rehearse)
    assert rehearsed == WEB


def test_the_turns_after_a_failure_are_named():
    def rehearse(request):
        raise ProvisionError("failed")

    schedule = schedule_of(10)
    with pytest.raises(ProvisionError):
        schedule.run(rehearse)
    assert schedule.unfinished == WEB[10:]


def test_the_report_joins_turns_and_says_for_which_hosts_a_machine_stands():
    change = Change("~", "file", "/etc/web", "/etc/web")
    first, second = (
        ChangeReport("main", "0", is_measured=True, effects=[HostGroup((host,), (change,))], **more)
        for host, more in (("web1", {}), ("web9", {"stands_for": {"web1": WEB[1:8]}}))
    )
    report = first.followed_by(second)
    title = "web1, web9, for 9 hosts of their kinds"
    assert ("", title) in terminal_lines(report)
    assert title in markdown(report, 9000)
    assert report.summary == "1 change on 2 hosts since main; 7 more hosts of the same kinds"
