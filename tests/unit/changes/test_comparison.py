"""Two records give the changes that count, and no others."""

import pytest

from provision.agent.record.files import File
from provision.rehearsal.changes.comparison import compare
from provision.rehearsal.changes.evidence import Secrets
from provision.rehearsal.changes.file_changes import GENERATED, PACKAGES, PROJECT, RUNTIME, Sides
from provision.rehearsal.changes.record import MachineRecord

FOLDER = File("drwxr-xr-x", "root:root")
NGINX = {"nginx": {"version": "1", "automatic": "no"}, "libx": {"version": "1", "automatic": "yes"}}
RUNNING = {"boot": "enabled", "state": "active", "start": "a", "reload": ""}


def text(content, **fields):
    return File("-rw-r--r--", "root:root", content, content, text=content)._replace(**fields)


def machine(files=(), **sections):
    parents = ("/etc", "/opt", "/var", "/var/lib", "/var/log")
    return MachineRecord(dict.fromkeys(parents, FOLDER) | dict(files), sections)


def lines(old, new, **options):
    changes = compare(Sides(old, new, **options))
    return [line for c in changes for line in (f"{c.sign} {c.text} {c.task}".strip(), *c.lines)]


def test_a_file_shows_its_changed_lines_its_mode_and_its_task():
    old, new = text("a\nsize 1m"), text("a\nsize 20m", mode="-rw-rw-r--")
    tasks = {("file", "/etc/shop"): "site.yml:3"}
    assert lines(machine({"/etc/shop": old}), machine({"/etc/shop": new}), tasks=tasks) == [
        "~ /etc/shop (-rw-r--r-- becomes -rw-rw-r--) site.yml:3",
        "- size 1m",
        "+ size 20m",
    ]


@pytest.mark.parametrize(
    ("old", "options"),
    [
        (text("first-secret", is_private=True, text=None), {}),
        (text("first-secret"), {"shows_content": False}),
        (text("first-secret"), {"secrets": Secrets({"FIRST-SECRET"}, {"Second-Secret"})}),
        (text("first-secret"), {"secrets": Secrets(in_files={"/etc/shop"})}),
        (text("first-secret"), {"secrets": Secrets({"first-secret"}, {"second-secret"})}),
    ],
)
def test_a_secret_on_either_side_is_not_shown(old, options):
    new = machine({"/etc/shop": text("second-secret")})
    shown = lines(machine({"/etc/shop": old}), new, **options)
    assert shown[0].startswith("~ /etc/shop") and "-secret" not in str(shown)


def test_a_secret_is_hidden_in_names_too():
    new = machine({"/opt/token-1234": FOLDER}, group={"token-1234": {"ID": "7"}})
    changes = compare(Sides(machine(), new, secrets=Secrets({"token-1234"})))
    assert len(changes) == 2 and "token-1234" not in repr(changes)


def test_a_package_stands_for_its_files_but_not_for_what_a_task_does_to_them():
    files = {
        "/etc/nginx": FOLDER._replace(package="nginx"),
        "/etc/nginx/mime.types": text("a", package="nginx", by_dpkg=True),
        "/etc/nginx/generated": text("a", by_dpkg=True),
        "/etc/nginx/nginx.conf": text("workers 8", package="nginx"),
    }
    sides = Sides(machine(package={}), machine(files, package=NGINX))
    texts = [change.text for change in compare(sides)]
    assert texts == ["/etc/nginx/nginx.conf", "package nginx, and 1 dependency"]
    assert sides.ignored == {PACKAGES: 3}


@pytest.mark.parametrize(
    ("path", "reason"),
    [
        ("/var/log/syslog", RUNTIME),
        ("/opt/app/__pycache__/a.pyc", RUNTIME),
        ("/opt/db/base", RUNTIME),
        ("/var/lib/chrony/drift", RUNTIME),
        ("/etc/docker/key.json", RUNTIME),
        ("/opt/app/releases/1", PROJECT),
    ],
)
def test_noise_is_counted_unless_a_task_names_it(path, reason):
    files = {"/opt/db/PG_VERSION": text("15"), "/var/lib/chrony": FOLDER._replace(package="chrony")}
    old, new = machine(files | {path: text("a")}), machine(files | {path: text("b")})
    sides = Sides(old, new, ignored_paths=["/opt/*/releases"])
    assert not compare(sides) and sides.ignored == {reason: 1}
    assert lines(old, new, tasks={("file", path): "site.yml:3"})


def test_two_machines_may_generate_their_own_values_but_one_machine_may_not_replace_them():
    old, new = (machine({"/etc/key": text(key, outline="key")}) for key in ("key 1", "key 2"))
    sides = Sides(old, new, is_same_machine=False)
    assert not compare(sides) and sides.ignored == {GENERATED: 1}
    assert lines(old, new)


def test_a_new_folder_with_many_files_is_one_change():
    files = {"/opt/app": FOLDER} | {f"/opt/app/{number}": text("") for number in range(9)}
    assert lines(machine(), machine(files))[:2] == ["+ /opt/app/, 9 files", "+ 0"]


@pytest.mark.parametrize(
    ("after", "effect", "leftover"),
    [
        ({"start": "b"}, "! a.service restarts", None),
        ({"reload": "7"}, "! a.service reloads", None),
        ({"state": "failed"}, "! a.service fails", "- a.service runs"),
        ({"boot": "disabled"}, "! a.service is disabled", "- a.service is enabled"),
    ],
)
def test_a_restart_is_an_effect_and_no_leftover(after, effect, leftover):
    old, new = (machine(unit={"a.service": unit}) for unit in (RUNNING, RUNNING | after))
    assert lines(old, new) == [effect]
    assert lines(old, new, is_same_machine=False) == [leftover] * bool(leftover)


def test_a_step_of_the_boot_is_no_leftover():
    booted = machine(unit={"systemd-modules-load.service": RUNNING | {"boot": "static"}})
    assert not lines(machine(unit={}), booted, is_same_machine=False)


def test_the_hash_of_a_password_or_a_value_is_never_shown():
    old, new = (machine(user={"a": {"hash": digest, "home": "/a"}}) for digest in ("12ab", "34cd"))
    assert lines(old, new) == ["~ user a (its password changes)"]


@pytest.mark.parametrize(
    ("chain", "first", "second", "counts"),
    [
        ("iptables -A INPUT", " --dport 80 -j ACCEPT", " -j DROP", True),
        ("nft inet filter input", ": tcp dport 80 accept", ": drop", True),
        ("iptables -A INPUT", " --dport 80 -j ACCEPT", " --dport 22 -j ACCEPT", False),
        ("iptables -A INPUT", " -j f2b-sshd", " -j f2b-nginx", False),
        ("iptables -A ", "INPUT -j ACCEPT", "OUTPUT -j DROP", False),
    ],
)
def test_the_order_of_firewall_rules_counts_if_they_decide_differently(
    chain, first, second, counts
):
    rules = [chain + first, chain + second]
    new, old = (machine(**{"firewall rule": {r: {} for r in own}}) for own in (rules, rules[::-1]))
    expected = [f"~ the order of the firewall rules in {chain}"]
    expected += [f"+ {rules[0]}", "  comes before", f"+ {rules[1]}"]
    assert lines(old, new, is_same_machine=False) == (expected if counts else [])
    assert not lines(new, new)


@pytest.mark.parametrize(
    ("program", "is_same_machine", "counts"),
    [("java", False, False), ("rpc.statd", True, False), ("java", True, True), ("", False, True)],
)
def test_another_random_port_of_the_same_program_is_no_change(program, is_same_machine, counts):
    port = {"address": "0.0.0.0", "program": program}
    old, new = (machine(port={name: port}) for name in ("40001/tcp", "50002/tcp"))
    assert len(lines(old, new, is_same_machine=is_same_machine)) == (2 if counts else 0)


def test_a_further_random_port_is_a_leftover():
    port = {"address": "*", "program": "java"}
    old, new = machine(port={"40001/tcp": port}), machine(port={"50002/tcp": port, "6/tcp": port})
    assert lines(old, new, is_same_machine=False) == ["+ port 6/tcp is open on *"]


@pytest.mark.parametrize(
    ("original", "suffixes"),
    [
        ("/etc/shop", ("370.2027-01-05@07:48:43~", "1170.2027-01-05@07:49:09~")),
        ("/etc/ufw/user.rules", ("20270105_074843", "20270105_074909")),
    ],
)
def test_a_backup_is_named_after_its_original_and_its_time_is_no_leftover(original, suffixes):
    first, second = ({f"{original}.{suffix}": text("token 1234")} for suffix in suffixes)
    tasks = {("file", original): "site.yml:3"}
    assert lines(machine(first), machine(first | second), tasks=tasks) == [
        f"+ 1 backup of {original} site.yml:3"
    ]
    assert lines(machine(first), machine(second), is_same_machine=False) == []
    assert lines(machine(), machine(first | second), is_same_machine=False) == [
        f"+ 2 backups of {original}"
    ]


def test_a_file_with_a_time_in_its_name_is_no_backup():
    assert lines(machine(), machine({"/opt/release.20270105_074843": FOLDER})) == [
        "+ /opt/release.20270105_074843/"
    ]


def test_a_pid_file_that_a_task_removes_counts_only_if_it_does_not_come_back():
    path = "/var/spool/postfix/pid/master.pid"
    old, tasks = machine({path: text("1")}), {("file", path): "site.yml:3"}
    assert lines(old, machine({path: text("2")}), tasks=tasks) == []
    assert lines(old, machine(), tasks=tasks) == [f"- {path} site.yml:3"]
