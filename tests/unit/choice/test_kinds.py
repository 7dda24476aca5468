"""One host stands for those that differ from it only in names and addresses."""

from dataclasses import replace

import pytest

from tests.unit.choice.projects import DB, HOSTS, PLAYS, WEB, choose, commit, write

TASKS, TEMPLATE = "roles/web/tasks/main.yml", "roles/web/templates/web.j2"


def when(condition, **files):
    return {TASKS: [{"command": "a", "when": condition}], **files}


def own_values(value):
    return {
        f"host_vars/{name}.yml": {"workers": value.format(name=name, n=n)}
        for n, name in enumerate(WEB, 1)
    }


@pytest.fixture
def choice_for(tmp_path):
    def choice_for(files):
        commit(tmp_path / "shop", files)
        write(tmp_path / "shop", {"roles/web/files/new": ""})
        return choose(tmp_path / "shop")

    return choice_for


FURTHER_KINDS = {
    "nothing": ({}, []),
    "own names and addresses": (own_values("https://{name}.shop.test:443 10.0.0.{n}"), []),
    "an unread variable": ({"host_vars/web7.yml": {"rack": 1}}, []),
    "an unread group": ({"hosts": f"{HOSTS}[rack]\nweb7\n"}, []),
    "a variable": ({"host_vars/web7.yml": {"workers": 8}}, ["web7"]),
    "another host's address": (
        {f"host_vars/web{n}.yml": {"workers": f"198.51.100.10{n}"} for n in (2, 3)},
        ["web2", "web3"],
    ),
    "a system": ({"host_vars/web7.yml": {"machine_release": "trixie"}}, ["web7"]),
    "another play": ({"site.yml": [*PLAYS, {"hosts": "web9", "roles": ["db"]}]}, ["web9"]),
    "a group": (when("'rack' in group_names", hosts=f"{HOSTS}[rack]\nweb7\n"), ["web7"]),
    "a name": (when("inventory_hostname == 'web7'"), ["web7"]),
    "a place in a group": (when("a and inventory_hostname == groups.web | last"), ["web15"]),
    "a pattern": (when("ansible_hostname is match('web[0-9][0-9]')"), ["web10"]),
    "a derived value": (
        when("n | int > 12") | {"roles/web/vars/main.yml": {"n": "{{ inventory_hostname[3:] }}"}},
        ["web13"],
    ),
    "a template's condition": (
        {TEMPLATE: "{{ 'a' if inventory_hostname.endswith('4') else 'b' }}"},
        ["web4"],
    ),
    "a comparison in a filter": (
        {TEMPLATE: "{{ (inventory_hostname is search('7')) | ternary('a', 'b') }}"},
        ["web7"],
    ),
    "a part of a group": (
        {TEMPLATE: "{% for h in groups.web[4:9] %}{% if h == inventory_hostname %}"},
        ["web2", "web5", "web15"],
    ),
    "a picked host in a variable": (
        {
            "group_vars/web.yml": {
                "workers": "{{ (all_web | sort)[3] }}",
                "all_web": "{{ groups.web }}",
            }
        },
        ["web12"],
    ),
    "a comparison with an unknown value": (
        when("inventory_hostname == leader.stdout"),
        ["web2", "web15"],
    ),
    "an address": (when("ansible_default_ipv4.address.endswith('.9')"), ["web9"]),
    "a row of a file": (
        {TEMPLATE: "{{ lookup('csvfile', inventory_hostname) }}", "roles/web/files/a": "web7,8"},
        ["web7"],
    ),
    "a variable by name": (
        {
            TEMPLATE: "{{ vars['port_' ~ inventory_hostname] }}",
            "group_vars/web.yml": {"port_web7": 8},
        },
        ["web7"],
    ),
    "a table by name": ({"group_vars/web.yml": {"workers": {"web7": 1}}}, ["web7"]),
    "a file by name": ({"roles/web/templates/web7.conf.j2": ""}, ["web7"]),
    "run_once": ({TASKS: [{"command": "a", "run_once": True}]}, ["web2"]),
}


@pytest.mark.parametrize("case", FURTHER_KINDS)
def test_what_tells_kinds_apart(choice_for, case):
    files, further = FURTHER_KINDS[case]
    choice = choice_for(files)
    assert list(choice.stands_for) == ["web1", *further]
    assert sorted(name for names in choice.stands_for.values() for name in names) == sorted(WEB)


def test_a_condition_runs_no_lookup(choice_for, tmp_path):
    program = f"{{{{ lookup('pipe', 'touch {tmp_path}/ran') }}}}"
    choice_for(when("inventory_hostname == leader") | {"group_vars/web.yml": {"leader": program}})
    assert not (tmp_path / "ran").exists()


def test_hosts_that_differed_in_the_revision_are_of_two_kinds(tmp_path):
    commit(tmp_path / "shop", {"host_vars/web7.yml": {"workers": 8}})
    write(tmp_path / "shop", {TEMPLATE: "2"})
    assert list(choose(tmp_path / "shop").stands_for) == ["web1", "web7"]


def test_hosts_without_a_play_are_of_one_kind(tmp_path):
    commit(tmp_path / "shop", {"site.yml": PLAYS[:1], "host_vars/db2.yml": {"ansible_user": "a"}})
    assert list(choose(tmp_path / "shop", has_revision=False).stands_for) == ["web1", "db1"]


def test_each_of_a_few_reached_hosts_gets_a_machine(choice_for):
    choice = choice_for({"site.yml": [PLAYS[0] | {"hosts": "web[0:11]"}, PLAYS[1]]})
    assert [turn.servers for turn in choice.turns()] == [tuple(WEB[:12])]


def test_without_a_revision_each_kind_gets_a_machine(tmp_path):
    commit(tmp_path / "shop", {})
    choice = choose(tmp_path / "shop", has_revision=False)
    assert choice.stands_for == {"web1": WEB, "db1": DB}
    line = "there are 30 hosts, of 2 kinds; rehearsing web1 and db1"
    assert choice.headline(choice.turns(), has_revision=False) == line


NEEDS = {
    "a delegate": ({TASKS: [{"command": "a", "delegate_to": "{{ groups.db[2] }}"}]}, ["db3"]),
    "a delegate's address": ({TASKS: [{"command": "a", "delegate_to": "198.51.100.102"}]}, ["db2"]),
    "a delegate with a condition": ({TASKS: [{"ping": {}, "delegate_to": "db3", "when": "a"}]}, []),
    "a URL": ({TASKS: [{"uri": {"url": "http://db4:8080/"}}]}, ["db4"]),
    "facts": (
        {TEMPLATE: "{% for h in groups.db %}{{ hostvars[h].ansible_fqdn }}{% endfor %}"},
        ["db1"],
    ),
    "only variables": ({TEMPLATE: "{{ hostvars[groups.db[0]].ansible_host }}"}, []),
    "a result": (
        {TEMPLATE: "{{ hostvars[a].key }}", "roles/db/tasks/a.yml": [{"set_fact": {"key": 1}}]},
        ["db1"],
    ),
    "a host that sets its variables": (
        {"site.yml": PLAYS[::-1], "roles/db/tasks/a.yml": [{"add_host": {"name": "web1", "a": 1}}]},
        ["db1"],
    ),
    "a manager": (
        {"hosts": f"{HOSTS}[swarm_managers]\ndb2\n[swarm_workers:children]\nweb\n"},
        ["db2"],
    ),
}


@pytest.mark.parametrize("case", NEEDS)
def test_what_is_certain_to_be_needed_gets_a_machine_at_once(choice_for, case):
    files, needed = NEEDS[case]
    (turn,) = choice_for(files).turns()
    assert (turn.chosen, list(turn.needed)) == (("web1",), needed)


def test_the_first_host_of_a_batch_runs_its_run_once_tasks(tmp_path):
    plays = [PLAYS[0] | {"serial": 5, "tasks": [{"command": "a", "run_once": True}]}]
    commit(tmp_path / "shop", {"site.yml": plays})
    write(tmp_path / "shop", {"host_vars/web8.yml": {"workers": 8}})
    choice = choose(tmp_path / "shop")
    line = "the edit reaches 1 of 30 hosts, of 1 kind; rehearsing web8, with web6, which it needs"
    assert choice.headline(choice.turns(), has_revision=True) == line


def test_too_many_kinds_run_in_turns_that_each_have_what_they_need(choice_for):
    tasks = {TASKS: [{"command": "{{ workers }}", "delegate_to": "db2"}]}
    turns = replace(choice_for(own_values("{n}") | tasks), size=7).turns()
    assert [turn.servers for turn in turns] == [(*WEB[n : n + 6], "db2") for n in (0, 6, 12)]
