"""Two records give the changes that count, and no others."""

import pytest

from provision.rehearsal.changes.comparison import compare
from provision.rehearsal.changes.file_changes import GENERATED, PACKAGES, PROJECT, RUNTIME
from provision.rehearsal.secrecy import Secrets
from tests.unit.changes.records import FOLDER, RUNNING, lines, machine, text
from tests.unit.changes.records import sides as between

NGINX = {"nginx": {"version": "1", "automatic": "no"}, "libx": {"version": "1", "automatic": "yes"}}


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
    changes = compare(between(machine(), new, secrets=Secrets({"token-1234"})))
    assert len(changes) == 2 and "token-1234" not in repr(changes)


def test_a_package_stands_for_its_files_but_not_for_what_a_task_does_to_them():
    files = {
        "/etc/nginx": FOLDER._replace(package="nginx"),
        "/etc/nginx/mime.types": text("a", package="nginx", by_dpkg=True),
        "/etc/nginx/generated": text("a", by_dpkg=True),
        "/etc/nginx/nginx.conf": text("workers 8", package="nginx"),
    }
    sides = between(machine(package={}), machine(files, package=NGINX))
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
    sides = between(old, new, ignored_paths=["/opt/*/releases"])
    assert not compare(sides) and sides.ignored == {reason: 1}
    assert lines(old, new, tasks={("file", path): "site.yml:3"})


def test_two_machines_may_generate_their_own_values_but_one_machine_may_not_replace_them():
    old, new = (machine({"/etc/key": text(key, outline="key")}) for key in ("key 1", "key 2"))
    sides = between(old, new, is_same_machine=False)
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


@pytest.mark.parametrize(
    ("after", "change"),
    [
        (text("a", mode="-rw-------"), "~ /etc/a (-rw-r--r-- becomes -rw-------)"),
        (text("a", owner="shop:shop"), "~ /etc/a (root:root becomes shop:shop)"),
        (text("b", text=None), "~ /etc/a (its content changes, and is no small text)"),
        (text("b", text="a\n"), "~ /etc/a (its content changes, in its line endings)"),
        (
            text("b", is_private=True),
            "~ /etc/a (its content changes, and not everybody can read it)",
        ),
        (None, "- /etc/a"),
    ],
)
def test_each_property_of_a_file_counts_alone(after, change):
    assert lines(machine({"/etc/a": text("a")}), machine({"/etc/a": after} if after else {})) == [
        change
    ]


def test_a_new_file_names_an_unusual_mode_and_a_link_its_target():
    files = {
        "/etc/link": text("/opt", mode="lrwxrwxrwx", text=None),
        "/etc/plain": text("a"),
        "/etc/program": text("b", mode="-rwxr-xr-x"),
    }
    assert lines(machine(), machine(files)) == [
        *("+ /etc/link -> /opt", "+ /etc/plain", "+ a"),
        *("+ /etc/program (-rwxr-xr-x root:root)", "+ b"),
    ]


def test_a_very_long_diff_ends_with_the_number_of_its_other_lines():
    shown = lines(machine(), machine({"/etc/a": text("a\n" * 2003)}))
    assert (len(shown), shown[-1]) == (2002, "  ... and 3 more lines")


@pytest.mark.parametrize(("count", "changes"), [(4, 5), (5, 1)])
def test_only_many_files_of_a_new_folder_are_folded(count, changes):
    files = {"/opt/app": FOLDER} | {f"/opt/app/{number}": text("") for number in range(count)}
    assert len(compare(between(machine(), machine(files)))) == changes


def test_the_files_of_a_folder_that_a_task_names_are_folded_unless_it_is_at_the_top():
    def changes(folder):
        old, new = ({f"{folder}/{n}": text(word) for n in range(7)} for word in "ab")
        old, new = (machine({folder: FOLDER} | files) for files in (old, new))
        return compare(between(old, new, tasks={("file", folder): "site.yml:3"}))

    assert [(c.sign, c.text, c.task) for c in changes("/opt/app")] == [
        ("~", "/opt/app/, 7 files", "site.yml:3")
    ]
    assert len(changes("/opt")) == 7


def test_a_new_user_stands_for_its_group_its_home_and_its_keys():
    skeleton = {"/etc/skel/.profile": text("a"), "/home": FOLDER, "/etc/passwd": text("root")}
    home = {
        "/etc/passwd": text("root shop"),
        "/home/shop": FOLDER,
        "/home/shop/.profile": text("a"),
        "/home/shop/own": text("a"),
        "/home/shop/.ssh/authorized_keys": text("key"),
    }
    new = machine(
        skeleton | home,
        user={"shop": {"home": "/home/shop", "groups": "adm"}},
        group={"shop": {"ID": "7"}, "staff": {"ID": "8"}},
    )
    assert lines(machine(skeleton), new) == [
        *("+ /home/shop/own", "+ a", "+ user shop (groups: adm)", "+ group staff")
    ]


def test_the_mode_of_authorized_keys_counts_although_the_keys_tell_its_content():
    path = "/root/.ssh/authorized_keys"
    old = machine({path: text("a")})
    assert lines(old, machine({path: text("b")})) == []
    assert lines(old, machine({path: text("a", mode="-rw-rw-rw-")}))


def test_packages_are_listed_by_task_with_their_versions_and_holds():
    def package(version="1", automatic="no", held="no"):
        return {"version": version, "automatic": automatic, "held": held}

    old = {"gone": package(), "held": package(), "marked": package(), "newer": package()}
    new = {"held": package(held="yes"), "marked": package(automatic="yes"), "newer": package("2")}
    new |= {"a": package(), "b": package(), "c": package()}
    new |= {"liba": package(automatic="yes"), "libb": package(automatic="yes")}
    tasks = {("package", "a"): "site.yml:3", ("package", "b"): "site.yml:3"}
    assert lines(machine(package=old), machine(package=new), tasks=tasks) == [
        "+ packages a, b site.yml:3",
        "+ package c, and 2 dependencies",
        "- package gone",
        "~ package held (held: no becomes yes)",
        "~ package newer (version: 1 becomes 2)",
    ]


def test_the_files_of_a_removed_package_go_with_it_but_other_removals_count():
    files = {"/etc/a": text("a", package="nginx"), "/etc/b": text("b", by_dpkg=True)}
    old = machine(files | {"/etc/c": text("c")}, package=NGINX)
    assert lines(old, machine(package={})) == ["- /etc/c", "- package nginx, and 1 dependency"]
    assert lines(old, machine(package=NGINX)) == ["- /etc/a", "- /etc/b", "- /etc/c"]


@pytest.mark.parametrize(
    ("fresh", "changed", "counts"),
    [(True, True, False), (True, False, True), (False, True, True), (False, False, True)],
)
def test_a_file_is_a_leftover_unless_dpkg_has_written_it_on_both_machines(fresh, changed, counts):
    old, new = (
        machine({"/etc/a": text("a", by_dpkg=fresh)}),
        machine({"/etc/a": text("b", by_dpkg=changed)}),
    )
    assert bool(lines(old, new, is_same_machine=False)) == counts


@pytest.mark.parametrize(
    ("path", "owner", "counts"),
    [
        ("/var/lib/shop/state", "shop:shop", False),
        ("/var/lib/shop/state", "root:root", True),
        ("/var/lib/shop/a/b/state", "shop:shop", False),
        ("/var/lib/state", "shop:shop", True),
        ("/opt/db/postgresql.conf", "root:root", True),
    ],
)
def test_only_the_data_of_a_program_is_noise(path, owner, counts):
    files = {"/opt/db/PG_VERSION": text("15"), "/var/lib/shop": FOLDER._replace(owner=owner)}
    old, new = (machine(files | {path: text(word)}) for word in "ab")
    assert bool(lines(old, new)) == counts


@pytest.mark.parametrize(
    ("before", "after", "effect"),
    [
        (None, RUNNING, "! a.service is enabled and starts"),
        (RUNNING, None, "! a.service stops"),
        (None, RUNNING | {"boot": "static"}, "! a.service starts"),
        (RUNNING | {"state": "failed"}, RUNNING | {"start": "b"}, "! a.service starts"),
        (RUNNING | {"state": "failed"}, RUNNING | {"state": "failed", "start": "b"}, None),
        (RUNNING | {"reload": "7"}, RUNNING, None),
    ],
)
def test_a_unit_that_comes_or_goes_has_one_line(before, after, effect):
    old, new = (machine(unit={"a.service": unit} if unit else {}) for unit in (before, after))
    assert lines(old, new) == [effect] * bool(effect)


def test_a_port_opens_closes_or_moves():
    old = machine(port={"1/tcp": {"address": "*"}, "2/tcp": {"address": "127.0.0.1"}})
    new = machine(port={"2/tcp": {"address": "*"}, "3/udp": {"address": "*"}})
    assert lines(old, new) == [
        "- port 1/tcp closes on *",
        "~ port 2/tcp (address: 127.0.0.1 becomes *)",
        "+ port 3/udp opens on *",
    ]


@pytest.mark.parametrize(
    ("count", "first"), [(8, "+ firewall rule rule 0"), (9, "+ 9 firewall rules")]
)
def test_many_firewall_rules_are_one_change(count, first):
    new = machine(**{"firewall rule": {f"rule {number}": {} for number in range(count)}})
    assert lines(machine(), new)[0] == first


def test_a_kind_that_one_side_could_not_read_has_no_changes():
    whole = machine(unit={"cron.service": RUNNING}, group={"shop": {"ID": "7"}})
    broken = machine(unread={"unit": "systemctl exits with 1"}, group={})
    assert lines(broken, whole) == ["+ group shop"]
    assert lines(whole, broken) == ["- group shop"]


@pytest.mark.parametrize("kind", ["container", "service"])
def test_the_change_of_a_workload_names_its_settings_and_shows_public_values(kind):
    common = {"image": "shop:1", "ports": "", "replicas": "1", "start": "a"}
    before = common | {"environment WORKERS": "2", "environment ID": "40404", "Memory": "67108864"}
    after = common | {"environment WORKERS": "8", "environment PIN": "4711", "replicas": "3"}
    old, new = (machine(**{kind: {"web": settings}}) for settings in (before, after))
    title = f"~ {kind} web (Memory, environment ID, environment PIN, environment WORKERS, replicas)"
    assert lines(old, new, public="WORKERS 2 8") == [
        title,
        "- Memory: 67108864",
        "- environment ID: ********",
        "+ environment PIN: ********",
        *("- environment WORKERS: 2", "+ environment WORKERS: 8"),
        *("- replicas: 1", "+ replicas: 3"),
    ]
    assert lines(old, new, shows_content=False) == [title]
    restarted = machine(**{kind: {"web": before | {"start": "b"}}})
    assert lines(old, restarted) == [f"! {kind} web restarts"]
    assert lines(old, restarted, is_same_machine=False) == []
    assert lines(machine(), old)[0].startswith(f"+ {kind} web (image: shop:1")


def test_the_own_rules_and_policies_come_first_among_many():
    rules = [*(f"rule {number}" for number in range(9)), "ufw-user-input", "iptables -P INPUT DROP"]
    shown = lines(machine(), machine(**{"firewall rule": {rule: {} for rule in rules}}))
    assert shown[1:3] == ["+ ufw-user-input", "+ iptables -P INPUT DROP"]


def test_only_an_unchanged_file_is_still_from_dpkg():
    earlier = machine(
        {"/same": text("a", by_dpkg=True), "/edited": text("a", by_dpkg=True), "/own": text("a")}
    )
    now = machine({"/same": text("a"), "/edited": text("b"), "/own": text("a"), "/new": text("a")})
    assert [path for path, file in now.with_history(earlier).files.items() if file.by_dpkg] == [
        "/same"
    ]
