"""An edit reaches the hosts that it can change, and in doubt all of them."""

from pathlib import Path

import pytest

from provision.errors import UsageError
from provision.inventory import substitutes
from provision.inventory.vault import Vault
from tests.unit.choice.projects import DB, HOSTS, PLAYS, WEB, choose, commit, write

ALL = WEB + DB
TEMPLATE, DB_TASKS = "roles/web/templates/web.j2", "roles/db/tasks/main.yml"
NOOP = [{"debug": {}}]


def db_runs(*tasks, **files):
    return {DB_TASKS: list(tasks), **files}


def db_reads(expression):
    return db_runs({"copy": {"content": f"{{{{ {expression} }}}}", "dest": "/etc/db"}})


@pytest.fixture
def after(tmp_path):
    def after(old, edit, **options):
        commit(tmp_path / "shop", old)
        write(tmp_path / "shop", edit)
        return choose(tmp_path / "shop", **options)

    return after


NOBODY = {
    "the README": ({}, {"README.md": "new"}),
    "a deleted page": ({"docs/a.md": ""}, {"docs/a.md": None}),
    "a role's README": ({}, {"roles/web/README.md": "new"}),
    "a role's scenario": ({}, {"roles/web/molecule/default/converge.yml": "new"}),
    "a workflow": ({}, {".github/workflows/ci.yml": "new"}),
    "another playbook": ({}, {"other.yml": "---\n# Backups\n- name: a\n  hosts: all\n"}),
    "an unused role": ({}, {"roles/mail/tasks/main.yml": NOOP}),
    "an unread variable": ({}, {"group_vars/web.yml": {"unread": 1}}),
    "an overridden variable": (
        {"group_vars/web.yml": {"workers": 4}},
        {"group_vars/all.yml": {"workers": 8, "cache": 1}},
    ),
    "a comment in the inventory": ({}, {"hosts": f"# Servers\n{HOSTS}"}),
    "a removed host": ({"hosts": f"{HOSTS}db16\n"}, {"hosts": HOSTS}),
    "the README beside a program": (db_reads("lookup('pipe', 'date')"), {"README.md": "new"}),
    "the reports of an earlier call": ({}, {"reports/changes.json": "{}", "README.md": ""}),
}

SOME = {
    "a template": ({}, {TEMPLATE: "new"}, WEB),
    "a deleted file": ({"roles/web/files/a": ""}, {"roles/web/files/a": None}, WEB),
    "a variable of all": ({}, {"group_vars/all.yml": {"workers": 2, "cache": 2}}, DB),
    "a host's variable": ({}, {"host_vars/web7.yml": {"workers": 8}}, ["web7"]),
    "a variable in a variable": (
        {"group_vars/web.yml": {"workers": "{{ cpus }}", "cpus": 1}},
        {"group_vars/web.yml": {"workers": "{{ cpus }}", "cpus": 2}},
        WEB,
    ),
    "a login": ({}, {"host_vars/db2.yml": {"ansible_user": "deploy"}}, ["db2"]),
    "a new host": ({}, {"hosts": f"{HOSTS}db16\n"}, ["db16"]),
    "a play": ({}, {"site.yml": [PLAYS[0], PLAYS[1] | {"become": True}]}, DB),
    "a deleted play": ({}, {"site.yml": PLAYS[:1]}, DB),
    "a wider pattern": ({}, {"site.yml": [PLAYS[0] | {"hosts": "web,db3"}, PLAYS[1]]}, ["db3"]),
    "an imported playbook": (
        {"site.yml": [PLAYS[0], {"import_playbook": "db.yml"}], "db.yml": PLAYS[1:]},
        {"db.yml": [PLAYS[1] | {"become": True}]},
        DB,
    ),
    "a dependency": (
        {"roles/db/meta/main.yml": {"dependencies": [{"role": "base"}]}, "roles/base/files/a": ""},
        {"roles/base/files/a": "new"},
        DB,
    ),
    "a computed role": (
        db_runs({"include_role": {"name": "db_{{ flavor }}"}}) | {"roles/db_a/tasks/main.yml": []},
        {"roles/db_a/tasks/main.yml": NOOP},
        DB,
    ),
    "another role's file": (
        db_runs({"template": {"src": "../../web/templates/web.j2", "dest": "/a"}}),
        {TEMPLATE: "new"},
        ALL,
    ),
    "a link": ({"roles/db/templates/a": Path("../../web/templates/web.j2")}, {TEMPLATE: "a"}, ALL),
    "a README that is copied": (db_runs({"copy": "src=README.md dest=/a"}), {"README.md": "a"}, DB),
    "a README in a role's files": ({}, {"roles/db/files/README.md": "new"}, DB),
    "a copy of the whole project": (
        db_runs({"synchronize": {"src": "{{ playbook_dir }}/", "dest": "/a"}}),
        {"README.md": "new"},
        DB,
    ),
    "a joined path": (
        db_reads("lookup('file', playbook_dir + '/keys/' + name)") | {"keys/ann": ""},
        {"keys/ann": "new"},
        DB,
    ),
    "a path in a variable": (
        db_reads("lookup('file', key)")
        | {"keys/ann": "", "group_vars/db.yml": {"key": "keys/ann"}},
        {"keys/ann": "new"},
        DB,
    ),
    "a page beside a program": (
        db_runs({"command": "hugo", "delegate_to": "localhost"}),
        {"docs/a.md": "new"},
        DB,
    ),
    "the commit's hash": (db_reads("lookup('pipe', 'git describe')"), {"README.md": "new"}, DB),
    "a variable of another host": (
        db_reads("hostvars[groups.web[0]].workers"),
        {"host_vars/web1.yml": {"workers": 8}},
        ["web1", *DB],
    ),
    "an extracted variable": (
        db_reads("groups.web | map('extract', hostvars, 'port')"),
        {"host_vars/web1.yml": {"port": 8}},
        DB,
    ),
    "all variables of another host": (
        db_reads("hostvars.web1 | to_json"),
        {"host_vars/web1.yml": {"any": 8}},
        DB,
    ),
    "a computed variable": (db_reads("vars[name]"), {"host_vars/db2.yml": {"any": 8}}, ["db2"]),
    "variables by prefix": (
        db_reads("q('vars', *q('varnames', '^users_'))"),
        {"host_vars/db2.yml": {"users_a": 8}, "host_vars/db3.yml": {"other": 8}},
        ["db2"],
    ),
    "the members of a group": (
        db_reads("groups['web']"),
        {"hosts": f"{HOSTS}[web]\na\n"},
        ["a", *DB],
    ),
    "a group that a condition names": (
        db_reads("'backed_up' in group_names"),
        {"hosts": f"{HOSTS}[backed_up]\ndb4\nweb4\n"},
        ["db4"],
    ),
    "a result of another host": (
        db_reads("hostvars.web1.version.stdout")
        | {"roles/web/handlers/main.yml": [{"command": "a", "register": "version"}]},
        {TEMPLATE: "new"},
        ALL,
    ),
    "only the facts of other hosts": (db_reads("hostvars.web1.ansible_fqdn"), {TEMPLATE: "a"}, WEB),
    "an address in the facts of another host": (
        db_reads("groups.web | map('extract', hostvars, 'ansible_default_ipv4')"),
        {"hosts": HOSTS.replace("100.9\n", "100.99\n")},
        ["web9", *DB],
    ),
    "merged variables": (
        db_reads("lookup('community.general.merge_variables', '__users')"),
        {"host_vars/db2.yml": {"a__users": [1]}},
        ["db2"],
    ),
    "a fact that is set for another host": (
        {
            "roles/web/tasks/a.yml": [
                {"set_fact": "a=1", "delegate_to": "db1", "delegate_facts": True}
            ]
        },
        {TEMPLATE: "new"},
        ALL,
    ),
    "a fetched file": (
        db_runs({"copy": {"src": "/tmp/exchange/key", "dest": "/a"}})
        | {"roles/web/tasks/key.yml": [{"fetch": {"src": "/key", "dest": "/tmp/exchange/"}}]},
        {TEMPLATE: "new"},
        ALL,
    ),
    "a delegate": (db_runs({"command": "a", "delegate_to": "web3"}), {TEMPLATE: "new"}, ALL),
    "a delegate that stays": (
        db_runs({"command": "a", "delegate_to": "{{ groups.web[0] }}"}),
        {"host_vars/web7.yml": {"workers": 8}},
        ["web7"],
    ),
    "delegates in a loop": (
        db_runs({"command": "a", "delegate_to": "{{ item }}", "loop": "{{ groups.web }}"}),
        {"host_vars/web7.yml": {"workers": 8}},
        ["web7", *DB],
    ),
    "a server that is awaited": (db_runs({"wait_for": "host=web3 port=80"}), {TEMPLATE: "a"}, ALL),
    "a group of group_by": (
        db_runs({"group_by": {"key": "os_{{ ansible_system }}"}})
        | {"site.yml": [*PLAYS, {"hosts": "os_Linux", "roles": ["os"]}], "roles/os/files/a": ""},
        {"roles/os/files/a": "new"},
        DB,
    ),
    "the variables of such a group": (
        db_runs({"group_by": {"key": "{{ ansible_system }}"}}),
        {"group_vars/Linux.yml": {"cache": 8}},
        DB,
    ),
    "a variable for a missing role": (
        db_runs({"import_role": {"name": "someone.postgres"}}),
        {"host_vars/db2.yml": {"any": 8}},
        ["db2"],
    ),
    "an encrypted file with substitutes": (
        {
            "group_vars/db.yml": Vault({"a": b"a"}).encrypt("cache: 2"),
            "vault-substitutes.yml": {"group_vars/db.yml": {"cache": 0}},
        },
        {"group_vars/db.yml": Vault({"a": b"a"}).encrypt("cache: 3")},
        DB,
    ),
}

DOUBTS = {
    "no edit": ({}, {}),
    "can change any task": ({}, {"roles/mail/filter_plugins/a.py": ""}),
    "ansible.cfg can change": ({}, {"ansible.cfg": "[defaults]\ninventory=hosts\nforks=2\n"}),
    "which hosts read bin/deploy": ({}, {"bin/deploy": "new"}),
    "which hosts read tests/test_web.py": ({}, {"tests/test_web.py": ""}),
    "which hosts read host_vars": ({"vars_plugins/a.py": ""}, {"host_vars/web1.sops.yml": "a: 1"}),
    "which hosts read bin/key": (db_reads("lookup('pipe', 'date')"), {"bin/key": "new"}),
    "which hosts read roles/mail": (
        {"site.yml": [*PLAYS, {"hosts": "mail", "roles": ["mail"]}], "roles/mail/files/a": ""},
        {"roles/mail/tasks/main.yml": "["},
    ),
    "the order of the plays": ({}, {"site.yml": PLAYS[::-1]}),
    "has no hosts": ({}, {"site.yml": [*PLAYS, {"hosts": "wbe", "tasks": NOOP}]}),
    "a play on this machine": ({}, {"site.yml": [*PLAYS, {"hosts": "localhost", "tasks": NOOP}]}),
}


@pytest.mark.parametrize("case", NOBODY)
def test_an_edit_reaches_no_host(after, case):
    assert after(*NOBODY[case]).reasons == {}


@pytest.mark.parametrize("case", SOME)
def test_an_edit_reaches_the_hosts_that_can_read_it(after, case):
    old, edit, hosts = SOME[case]
    choice = after(old, edit)
    assert (set(choice.reasons), choice.doubt) == (set(hosts), "")


@pytest.mark.parametrize("reason", DOUBTS)
def test_in_doubt_every_host_is_reached(after, reason):
    choice = after(*DOUBTS[reason])
    assert list(choice.reasons) == ALL
    assert reason in choice.doubt


def test_the_survey_leaves_the_substitutes_to_the_run(after, tmp_path):
    files = {
        "roles/db/vars/unused.yml": Vault({"a": b"a"}).encrypt("a: 1"),
        "vault-substitutes.yml": {},
    }
    after(files, {TEMPLATE: "new"})
    substitutes.find(str(tmp_path / "shop/hosts")).require_complete()
    assert not substitutes.find(str(tmp_path / "shop/hosts")).differences()


def test_the_data_of_an_inventory_script_reaches_the_hosts_that_it_changes(tmp_path):
    def servers(workers):
        return {"web": WEB, "db": DB, "_meta": {"hostvars": {"web7": {"workers": workers}}}}

    folder = tmp_path / "shop"
    write(folder, {"list": "#!/bin/sh\ncat 'servers.json'\n"})
    (folder / "list").chmod(0o755)
    commit(folder, {"ansible.cfg": "[defaults]\ninventory = list\n", "servers.json": servers(2)})
    write(folder, {"servers.json": servers(8)})
    assert list(choose(folder).reasons) == ["web7"]


def test_a_limit_without_hosts_is_refused(after):
    with pytest.raises(UsageError, match="no host"):
        after({}, {}, limit="wbe")


def test_a_reached_host_outside_of_the_limit_is_named(after):
    choice = after({}, {TEMPLATE: "new"}, limit="db")
    assert (choice.reasons, choice.out_of_reach) == ({}, WEB)
