"""Generate a repository for many hosts with an edit, in which hosts depend on each other.

Each ``@`` in the files is a place that an edit can change. Tasks write below ``root``, in a folder
per host, so the same playbook runs on machines and, with ``-c local``, on this one.
"""

import json
import random
import re
from pathlib import Path

from tests.integration.cluster.rehearsal.random_projects import git

GROUPS = ("web", "app", "db", "lb")


def _write(name, content, **keywords):
    dest = f"{{{{ root }}}}/{{{{ inventory_hostname }}}}-{name}"
    return {"copy": {"dest": dest, "content": content, "mode": "0644"}, **keywords}


def _template(name, source):
    dest = f"{{{{ root }}}}/{{{{ inventory_hostname }}}}-{name}"
    return {"template": {"dest": dest, "src": source, "mode": "0644"}}


def _role(name, *tasks, **files):
    own = {f"roles/{name}/{path.replace('__', '/')}.yml": text for path, text in files.items()}
    return {f"roles/{name}/tasks/main.yml": list(tasks), **own}


def _loop(group, expression):
    return f"{{% for h in {group} %}}{{{{ {expression} }}}} {{% endfor %}}"


def _features(a, b):
    """Return each feature's plays and files, for two different groups."""

    def play(hosts, *roles, **keywords):
        return {"hosts": hosts, "gather_facts": False, "roles": list(roles), **keywords}

    return {
        "dynamic tasks": (
            [play(a, "flavors")],
            _role(
                "flavors",
                {"include_tasks": "{{ flavor }}.yml"},
                tasks__mild=[_write("flavor", "mild @")],
                tasks__hot=[_write("flavor", "hot @ {{ heat }}")],
            )
            | {"group_vars/all/flavor.yml": {"flavor": "mild", "heat": "@"}}
            | {f"host_vars/{a}3/flavor.yml": {"flavor": "hot"}},
        ),
        "dynamic role": (
            [play(f"{a},{b}", tasks=[{"include_role": {"name": "site_{{ site }}"}}])],
            _role("site_east", _write("site", "east @"))
            | _role(
                "site_west", _write("site", "west @ {{ coast }}"), defaults__main={"coast": "@"}
            ),
        ),
        "variables of others": (
            [play(b, "peers")],
            _role("peers", _write("peers", _loop(f"groups.{a}", "hostvars[h].port")))
            | {f"group_vars/{a}/port.yml": {"port": "{{ base_port }}", "base_port": "@"}}
            | {f"host_vars/{a}2/port.yml": {"port": "@"}},
        ),
        "facts of all": (
            [{"hosts": "all", "tasks": []}, play(b, "facts")],
            _role(
                "facts", _write("facts", "@" + _loop("groups.all", "hostvars[h].ansible_system"))
            ),
        ),
        "results of others": (
            [play(a, "secret"), play(b, "reader")],
            _role("secret", {"command": "echo @", "register": "token", "changed_when": False})
            | _role("reader", _write("token", f"{{{{ hostvars[groups.{a}[-1]].token.stdout }}}}")),
        ),
        "delegation": (
            [play(a, "client")],
            _role(
                "client",
                _write("client", "@", delegate_to=f"{{{{ groups.{b}[1] }}}}"),
                _write("rare", "@", delegate_to=f"{b}3", when="site == 'west'"),
            ),
        ),
        "run_once": ([play(a, "once")], _role("once", _write("once", "@", run_once=True))),
        "serial": (
            [play(b, "rolling", serial=2)],
            _role(
                "rolling",
                _write("batch", "@", run_once=True),
                _write("members", "@ {{ ansible_play_hosts_all | length }}"),
            ),
        ),
        "group_by": (
            [
                play(
                    f"{a},{b}",
                    tasks=[{"group_by": {"key": "in_{{ site }}"}, "changed_when": False}],
                ),
                play("in_west", "western"),
            ],
            _role("western", _write("western", "@ {{ sunset }}"))
            | {"group_vars/in_west.yml": {"sunset": "@"}},
        ),
        "plugin's group": (
            [play("site_west", "plugged")],
            _role("plugged", _write("plugged", "@ {{ tide }}"))
            | {"group_vars/site_west.yml": {"tide": "@"}},
        ),
        "conditions on names": (
            [play(a, "primary")],
            _role(
                "primary",
                _write("last", "@", when=f"inventory_hostname == groups['{a}'][-1]"),
                _write("odd", "number {% if number | int is odd %}@{% endif %}"),
                defaults__main={"number": "{{ inventory_hostname[-1] }}"},
            ),
        ),
        "files by host": (
            [play(b, "motd")],
            _role(
                "motd",
                _template("motd", "{{ lookup('first_found', [own, 'motd/default']) }}"),
                vars__main={"own": "motd/{{ inventory_hostname }}"},
            )
            | {"motd/default": "@", f"motd/{b}2": "@"},
        ),
        "shared files": (
            [play(a, "sharing", vars_files=["vars/shared.yml"])],
            _role(
                "sharing", _template("shared", "shared.j2"), meta__main={"dependencies": ["base"]}
            )
            | _role("base", _write("base", "@"))
            | {"templates/shared.j2": "@ {{ shared }} {% include 'part.j2' %}"}
            | {"templates/part.j2": "@", "vars/shared.yml": {"shared": "@"}},
        ),
        "variables by name": (
            [play(b, "extras")],
            _role("extras", _write("extras", "{{ q('vars', *q('varnames', '^extra_')) }}"))
            | {f"group_vars/{b}/extra.yml": {"extra_a": "@"}}
            | {f"host_vars/{b}3/extra.yml": {"extra_b": "@"}},
        ),
        "failure": (
            [play(f"{a},{b}", "checks")],
            _role("checks", {"fail": {}, "when": "quota == 'v2'"})
            | {
                "group_vars/all/quota.yml": {"quota": "v1"},
                f"host_vars/{b}4/quota.yml": {"quota": "@"},
            },
        ),
    }


FEATURES = tuple(_features("a", "b"))


def _edit_structure(chance, hosts, plays):
    group = chance.choice(GROUPS)
    names = list(hosts[group])
    match chance.randrange(5):
        case 0:
            hosts[group][f"{group}9"] = {"site": "west"}
        case 1:
            del hosts[group][names[-1]]
        case 2:
            hosts[group][chance.choice(names[:2])]["site"] = "west"
        case 3:
            hosts[group] = {names[-1]: hosts[group][names[-1]], **hosts[group]}
        case 4:
            plays.insert(-1, {"hosts": f"{group}[1:]", "gather_facts": False, "roles": ["unused"]})


def _save(root, hosts, plays, files, edited):
    inventory = {
        group: {
            "hosts": {
                name: {"ansible_host": f"198.51.100.{10 * n + int(name[-1])}", **variables}
                for name, variables in hosts[group].items()
            }
        }
        for n, group in enumerate(GROUPS, 1)
    }
    plugin = {"plugin": "constructed", "keyed_groups": [{"key": "site", "prefix": "site"}]}
    own = {"site.yml": plays, "inventory/hosts.yml": inventory, "inventory/more.yml": plugin}
    places = []

    def value(name):
        places.append((name, sum(other == name for other, _ in places)))
        return "v2" if places[-1] in edited else "v1"

    for name, content in (files | own).items():
        text = content if isinstance(content, str) else json.dumps(content, indent=1)
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(re.sub("@", lambda _, name=name: value(name), text))
    return places


def generate(seed, root: Path, size=5, features=None):
    """Commit a repository, and edit its working tree. The first feature always has an edit."""
    chance = random.Random(seed)
    hosts = {
        group: {f"{group}{n}": {"site": "west" if n == 3 else "east"} for n in range(1, size + 1)}
        for group in GROUPS
    }
    folder = {"file": {"path": "{{ root }}", "state": "directory", "mode": "0755"}}
    plays = [{"hosts": "all", "gather_facts": False, "tasks": [folder]}]
    files = {
        "ansible.cfg": "[defaults]\ninventory = inventory\n",
        "README.md": "@",
        ".gitignore": "reports\n.provision\n",
        "group_vars/all/root.yml": {"root": "/srv/fleet", "ansible_user": "root", "unread": "@"},
        **_role("unused", _write("unused", "@")),
    }
    first = FEATURES[seed % len(FEATURES)]
    names = features or dict.fromkeys([first, *chance.sample(FEATURES, 3)])
    parts = [_features(*chance.sample(GROUPS, 2))[name] for name in names]
    for own_plays, own_files in parts:
        plays += own_plays
        files |= own_files
    plays.append({"hosts": "all", "gather_facts": False, "tasks": [_write("done", "done")]})
    places = _save(root, hosts, plays, files, ())
    git(root, "init", "--quiet")
    git(root, "add", ".")
    git(root, "commit", "--quiet", "--message=old")
    edited = [chance.choice([place for place in places if place[0] in own]) for _, own in parts]
    if not features and chance.random() < 0.4:
        _edit_structure(chance, hosts, plays)
        edited = [] if chance.random() < 0.7 else edited
    _save(root, hosts, plays, files, edited if features else edited[: chance.choice((1, 1, 2))])
