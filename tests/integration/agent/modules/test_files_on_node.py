"""Test modules for downloads, archives, files, kernel settings and host names on a real node."""

import hashlib
import importlib
import io
import pkgutil
import tarfile
from collections.abc import Iterator
from typing import Any

import pytest

from provision.agent import modules

pytestmark = pytest.mark.node

ROOT = "/var/tmp/provision-test"
SERVER_UNIT = f"""[Service]
ExecStart=/usr/bin/python3 -m http.server --bind 127.0.0.1 --directory {ROOT}/www 18080
"""


@pytest.fixture(scope="module", autouse=True)
def http_server(call: Any) -> Iterator[None]:
    call("file", path=ROOT, state="absent")
    call("file", path=f"{ROOT}/www", state="directory", mode="0755")
    call("copy", dest=f"{ROOT}/www/data", content="data\n")
    call("copy", dest="/etc/systemd/system/provision-test-www.service", content=SERVER_UNIT)
    call("systemd", name="provision-test-www", state="started", daemon_reload=True)
    yield
    call("systemd", name="provision-test-www", state="stopped")
    call("file", path="/etc/systemd/system/provision-test-www.service", state="absent")
    call("systemd", daemon_reload=True)
    call("file", path=ROOT, state="absent")


def test_get_url_and_uri_download_files(call: Any) -> None:
    assert not call("wait_for", port=18080, timeout=30)["changed"]
    digest = hashlib.sha256(b"data\n").hexdigest()
    args = {"url": "http://127.0.0.1:18080/data", "dest": f"{ROOT}/got"}
    download = call("get_url", checksum=f"sha256:{digest}", mode="0640", group="adm", **args)
    assert download["changed"] and (download["mode"], download["group"]) == ("0640", "adm")
    assert not call("get_url", checksum=f"sha256:{digest}", mode="0640", **args)["changed"]
    assert call("uri", url=args["url"], return_content=True)["content"] == "data\n"
    assert call("uri", url=args["url"] + "-not")["status"] == 404


def test_uri_connects_to_a_unix_socket(call: Any) -> None:
    server = (
        "import http.server as h, socketserver as s\n"
        "class H(h.BaseHTTPRequestHandler):\n"
        " address_string = lambda self: ''\n"
        " def do_GET(self):\n"
        "  self.send_response(200); self.send_header('Content-Type', 'application/json')\n"
        "  self.end_headers(); self.wfile.write(b'[1, 2]')\n"
        f"s.UnixStreamServer('{ROOT}/socket', H).handle_request()\n"
    )
    call("copy", dest=f"{ROOT}/server.py", content=server)
    call("command", cmd=f"systemd-run --collect /usr/bin/python3 {ROOT}/server.py")
    call("wait_for", path=f"{ROOT}/socket", timeout=30)
    result = call("uri", url="http://engine/", unix_socket=f"{ROOT}/socket")
    assert result["json"] == [1, 2]


def test_unarchive_keeps_or_sets_owners(call: Any) -> None:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        info = tarfile.TarInfo("tool-1.0/bin/tool")
        info.mode, info.size, info.uname, info.mtime = 0o755, 1, "daemon", 1_600_000_000
        archive.addfile(info, io.BytesIO(b"x"))
    args = {"src": "tool.tgz", "dest": ROOT, "extra_opts": ["--strip-components=1"]}
    content = {"content_follows": True, "blob": buffer.getvalue()}
    assert call("unarchive", **args)["need_content"]
    assert call("unarchive", **args, **content)["changed"]
    assert not call("unarchive", **args, **content)["changed"]
    stat = call("stat", path=f"{ROOT}/bin/tool")["stat"]
    assert (stat["mode"], stat["pw_name"]) == ("0755", "daemon")
    assert call("unarchive", **args, **content, owner="root")["changed"]
    assert not call("unarchive", **args, **content, owner="root")["changed"]
    assert call("stat", path=f"{ROOT}/bin/tool")["stat"]["pw_name"] == "root"


def test_owners_and_modes_are_set_and_kept(call: Any) -> None:
    path = f"{ROOT}/owned"
    created = call("copy", dest=path, content="x", owner="daemon", group="adm", mode="u=rw,g=r,o=")
    assert (created["owner"], created["group"], created["mode"]) == ("daemon", "adm", "0640")
    assert not call("file", path=path, owner="daemon", group="adm", mode="0640")["changed"]
    assert call("file", path=path, owner="root", check=True)["changed"]
    assert call("file", path=path, owner="root", mode="u+s")["changed"]
    assert call("stat", path=path)["stat"]["mode"] == "4640"
    changed = call("lineinfile", path=path, line="y")
    assert changed["changed"] and call("stat", path=path)["stat"]["gr_name"] == "adm"


def test_sysctl_sets_kernel_parameters_and_refuses_unknown_ones(call: Any) -> None:
    args = {"name": "net.ipv4.ip_default_ttl", "sysctl_file": f"{ROOT}/99-test.conf"}
    old_value = call("command", cmd="sysctl -n net.ipv4.ip_default_ttl")["stdout"]
    assert call("sysctl", value="63", sysctl_set=True, **args)["changed"]
    assert not call("sysctl", value="63", sysctl_set=True, **args)["changed"]
    assert call("command", cmd="sysctl -n net.ipv4.ip_default_ttl")["stdout"] == "63"
    assert call("sysctl", value=old_value, sysctl_set=True, **args)["changed"]
    unknown = call("sysctl", name="no.such", value="1", sysctl_set=True, reload=False)
    assert unknown["failed"] and "the kernel has no such parameter" in unknown["msg"]
    call("lineinfile", path="/etc/sysctl.conf", regexp="^no.such", state="absent")


def test_hostname_changes_the_name_once(call: Any) -> None:
    name = call("command", cmd="hostname")["stdout"]
    assert not call("hostname", name=name)["changed"]
    assert call("hostname", name="another-name", check=True)["changed"]
    assert call("hostname", name="another-name")["changed"]
    assert call("command", cmd="hostname")["stdout"] == "another-name"
    assert call("hostname", name=name)["changed"]
    assert "is not a valid host name" in call("hostname", name="a b")["msg"]


def test_modprobe_reports_a_missing_module(call: Any) -> None:
    missing = call("modprobe", name="no_such_kernel_module")
    assert missing["failed"] and "no_such_kernel_module" in missing["msg"]
    absent = {"name": "no_such_kernel_module", "state": "absent"}
    assert not call("modprobe", **absent)["changed"]
    assert call("modprobe", persistent="present", **absent)["changed"]
    assert not call("modprobe", persistent="present", **absent)["changed"]
    assert call("modprobe", persistent="absent", **absent)["changed"]


def test_modprobe_keeps_other_lines_of_its_files(call: Any) -> None:
    file = "/etc/modprobe.d/missing.conf"
    call("shell", cmd=f"mkdir -p /etc/modprobe.d; echo blacklist other > {file}")
    args = {"name": "missing", "state": "absent", "params": "a=1"}
    call("modprobe", persistent="present", **args)
    assert call("command", cmd=f"cat {file}")["stdout"] == "blacklist other\noptions missing a=1"
    call("modprobe", persistent="absent", **args)
    assert call("shell", cmd=f"cat {file}; rm {file}")["stdout"] == "blacklist other"


HOME = "/home/provtest-mallory"
SECRETS = f"{ROOT}/secrets"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEl2ZXJ5IHJlYWwga2V5IGZvciBhIHRlc3Qgb2Yga2V5"
OWNED_BY_USER = {"owner": "provtest-mallory", "mode": "0666"}
URL = {"url": "http://127.0.0.1:18080/data", "force": True}

# Module calls whose paths contain the user's symbolic links. FILE and FOLDER stand for a file and a
# folder of root. Each call runs twice: with a direct link to them, and with a link to their parent.
SYMLINK_ATTACKS: dict[str, list[dict[str, Any]]] = {
    "archive": [
        {"path": ["FILE"], "dest": f"{HOME}/out", "format": "zip", **OWNED_BY_USER},
        {"path": ["FILE"], "dest": f"{HOME}/out", "remove": True, **OWNED_BY_USER},
        {"path": [f"{HOME}/own"], "dest": "FILE", **OWNED_BY_USER},
        {"path": [f"{HOME}/own"], "dest": "FOLDER/new", **OWNED_BY_USER},
    ],
    "assemble": [
        {"src": f"{HOME}/parts", "dest": "FILE", "backup": True, **OWNED_BY_USER},
        {"src": "FOLDER", "dest": f"{HOME}/out", **OWNED_BY_USER},
    ],
    "authorized_key": [
        {"user": "provtest-mallory", "key": KEY, "path": "FILE"},
        {"user": "provtest-mallory", "key": KEY, "path": "FILE", "follow": True},
        {"user": "provtest-mallory", "key": KEY, "path": "FOLDER/authorized_keys"},
    ],
    "blockinfile": [{"path": "FILE", "block": "x", "backup": True, **OWNED_BY_USER}],
    "copy": [
        {"dest": "FILE", "content": "x", "backup": True, **OWNED_BY_USER},
        {"dest": "FILE", "content": "x", "follow": True, **OWNED_BY_USER},
        {"dest": "FOLDER/new/", "content": "x", "original_basename": "x", **OWNED_BY_USER},
        {"dest": f"{HOME}/out", "src": "FILE", "remote_src": True, **OWNED_BY_USER},
        {"dest": f"{HOME}/out", "src": "FOLDER", "remote_src": True, **OWNED_BY_USER},
        {"dest": "FOLDER", "src": f"{HOME}/parts", "remote_src": True, **OWNED_BY_USER},
    ],
    "cron": [
        {"cron_file": "FILE", "name": "x", "job": "x", "user": "root"},
        {"cron_file": "FILE", "name": "x", "state": "absent"},
    ],
    "file": [
        {"path": "FILE", **OWNED_BY_USER},
        {"path": "FILE", "state": "touch", "modification_time": "now", **OWNED_BY_USER},
        {"path": "FILE", "state": "absent"},
        {"path": "FILE", "state": "link", "src": f"{ROOT}/x.tar", "force": True},
        {"path": "FOLDER", "state": "directory", "recurse": True, **OWNED_BY_USER},
        {"path": "FOLDER", "state": "absent"},
        {"path": "FOLDER/new/new", "state": "directory", **OWNED_BY_USER},
        {"path": "FOLDER/new", "state": "touch", **OWNED_BY_USER},
        {"path": "FOLDER/new", "state": "link", "src": f"{ROOT}/x.tar", **OWNED_BY_USER},
        {"path": f"{HOME}/out", "state": "hard", "src": "FILE", **OWNED_BY_USER},
    ],
    "get_url": [
        {"dest": "FILE", "backup": True, **URL, **OWNED_BY_USER},
        {"dest": "FOLDER/new", **URL},
    ],
    "ini_file": [{"path": "FILE", "section": "a", "option": "b", "value": "c", **OWNED_BY_USER}],
    "known_hosts": [{"path": "FILE", "name": "host", "key": f"host {KEY}"}],
    "lineinfile": [
        {"path": "FILE", "line": "x", "backup": True, **OWNED_BY_USER},
        {"path": "FOLDER/new", "line": "x", "create": True, **OWNED_BY_USER},
    ],
    "replace": [
        {"path": "FILE", "regexp": "root", "replace": "x", "backup": True, **OWNED_BY_USER}
    ],
    "slurp": [{"src": "FILE"}],
    "sysctl": [{"name": "a.b", "value": "1", "sysctl_file": "FILE", "reload": False}],
    "tempfile": [{"path": "FOLDER"}],
    "unarchive": [{"src": f"{ROOT}/x.tar", "remote_src": True, "dest": "FOLDER", **OWNED_BY_USER}],
    "uri": [{"dest": "FILE", **URL, **OWNED_BY_USER}],
    "user": [
        {"name": "provtest-mallory", "generate_ssh_key": True, "ssh_key_file": "FOLDER/new"},
        {"name": "provtest-mallory", "generate_ssh_key": True, "ssh_key_file": "FILE"},
    ],
    "yum_repository": [
        {"name": "x", "description": "x", "baseurl": "http://192.0.2.1/", "reposdir": "FOLDER"},
        {"name": "x", "state": "absent", "reposdir": "FOLDER", "file": "file"},
    ],
}
READ_ONLY_MODULES = {"async_status", "find", "setup", "stat", "wait_for"}
PROGRAM_MODULES = {"apt", "apt_key", "command", "git", "pip", "shell"}
"""Modules that run programs, which open the paths themselves."""


@pytest.fixture(scope="module")
def unprivileged_user(call: Any) -> Iterator[None]:
    """Create an unprivileged user, and files that only root can read."""
    call("user", name="provtest-mallory", shell="/bin/sh")
    call("file", path=f"{SECRETS}/folder", state="directory", mode="0755")
    for path in (f"{SECRETS}/file", f"{SECRETS}/folder/file"):
        call("copy", dest=path, content="root's secret\n", mode="0600")
    call("command", argv=["tar", "-cf", f"{ROOT}/x.tar", "-C", f"{ROOT}/www", "data"])
    yield
    call("user", name="provtest-mallory", state="absent", remove=True, force=True)


def run_as_user(call: Any, script: str) -> str:
    result = call("command", argv=["runuser", "-u", "provtest-mallory", "--", "sh", "-ec", script])
    assert result["rc"] == 0, result
    return str(result["stdout"])


def test_every_module_with_paths_is_tested_with_symbolic_links() -> None:
    modules_with_paths = set()
    for module in pkgutil.iter_modules(modules.__path__):
        spec = importlib.import_module(f"{modules.__name__}.{module.name}").SPEC
        if any("path" in (param.type, param.elements) for param in spec.params):
            modules_with_paths.add(module.name)
    services = {name for name in modules_with_paths if name.startswith(("consul", "docker_"))}
    assert (
        modules_with_paths - services - set(SYMLINK_ATTACKS) == READ_ONLY_MODULES | PROGRAM_MODULES
    )


@pytest.mark.parametrize("module", SYMLINK_ATTACKS)
def test_modules_do_not_follow_a_users_links_to_other_files(
    call: Any, unprivileged_user: None, module: str
) -> None:
    def state() -> str:
        command = f"find {SECRETS} -printf '%p %y %u %g %m %n %T@ %l\\n' | sort; cat {SECRETS}/file"
        return str(call("shell", cmd=command)["stdout"])

    locations = {
        "the link itself": {"FILE": f"{HOME}/file", "FOLDER": f"{HOME}/folder"},
        "below a link": {"FILE": f"{HOME}/all/file", "FOLDER": f"{HOME}/all/folder"},
    }
    original = state()
    for args in SYMLINK_ATTACKS[module]:
        for location, names in locations.items():
            run_as_user(
                call,
                f"cd; rm -rf * ; mkdir parts; echo mine | tee own parts/own; ln -s {SECRETS} all; "
                f"ln -s {SECRETS}/file file; ln -s {SECRETS}/folder folder",
            )
            result = call(module, **_replace_paths(args, names))
            assert state() == original, (location, args, result)
            assert "cm9vdCdzIHNlY3JldA" not in str(result), (location, args)
            print_files = "find . -type f -exec sh -c 'gzip -dcf $0 2>/dev/null' {} ';'"
            assert "secret" not in run_as_user(call, f"cd; {print_files}"), (location, args, result)


def _replace_paths(value: Any, names: dict[str, str]) -> Any:
    if isinstance(value, dict):
        return {name: _replace_paths(item, names) for name, item in value.items()}
    if isinstance(value, list):
        return [_replace_paths(item, names) for item in value]
    if isinstance(value, str):
        for name, path in names.items():
            value = value.replace(name, path)
    return value


def test_modules_follow_a_users_links_to_the_users_own_files(
    call: Any, unprivileged_user: None
) -> None:
    run_as_user(call, "cd; rm -rf *; mkdir -p releases/1; ln -s releases/1 current; ln -s a b")
    path = f"{HOME}/current/conf"
    assert call("copy", dest=path, content="x\n", owner="provtest-mallory")["changed"]
    assert call("lineinfile", path=path, line="y")["changed"]
    assert run_as_user(call, "cat ~/releases/1/conf") == "x\ny"
    call("file", path=f"{HOME}/shared", src=SECRETS, state="link")
    assert not call("slurp", src=f"{HOME}/shared/file").get("failed")  # root created this link
    for path in (f"{HOME}/b", f"{HOME}/current/../../../x"):
        refused = call("lineinfile", path=path, line="x", create=True)
        assert "is a symbolic link of provtest-mallory that does not lead" in refused["msg"], (
            refused
        )


def test_modules_refuse_hard_links_in_a_users_folder(call: Any, unprivileged_user: None) -> None:
    """root creates the hard link, because the kernel does not let the user do it."""
    path = f"{HOME}/hard"
    call("file", path=path, src=f"{SECRETS}/folder/file", state="hard")
    for module, args in {
        "file": OWNED_BY_USER,
        "lineinfile": {"line": "x", **OWNED_BY_USER},
        "slurp": {},
    }.items():
        refused = call(module, **{"src" if module == "slurp" else "path": path}, **args)
        assert "is a hard link" in refused["msg"], module
    assert call("stat", path=path)["stat"]["pw_name"] == "root"
    call("file", path=path, state="absent")
