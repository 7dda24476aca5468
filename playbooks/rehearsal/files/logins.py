#!/usr/bin/python3 -IS
"""Give a machine of a rehearsal the logins of its server, and say what has become of them.

logins prepare       set up sshd and the accounts; the request is JSON on the standard input
logins first-run     the same for the first login of a playbook, unless one has run here
logins listen        move sshd to the inventory's port, and then report
logins report        print the state of sshd and of some users as JSON
logins ports         print the ports of sshd, for the driver
logins key USER KEY  sshd's AuthorizedKeysCommand

Each login is set up only once, so that a later `provision up` keeps what playbooks have done.
"""

from __future__ import annotations

import contextlib
import fnmatch
import glob
import grp
import json
import os
import pwd
import re
import stat
import subprocess
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, TypedDict  # novermin

    Json = dict[str, Any]
    Account = pwd.struct_passwd
    Settings = dict[str, list[str]]

    class Login(TypedDict):
        user: str
        password: str | None
        become_password: str | None
        method: str
        asks_for_roots: bool

    class State(TypedDict, total=False):
        key: str
        image: list[str]
        created: list[str]
        done: list[str]
        port: int
        first_port: int
        host_keys: list[str]
        is_forwarded: bool
        has_key_command: bool
        has_played: bool


PROGRAM = "/usr/lib/provision/logins.py"
STATE = "/var/lib/provision/rehearsal-logins"
SSHD_CONFIG = "/etc/ssh/sshd_config"
SERVICE = "/usr/lib/systemd/system/ssh.service.d/provision-rehearsal.conf"
SOCKET = "/usr/lib/systemd/system/ssh.socket.d/provision-rehearsal.conf"
KEY = re.compile(r"(?:^|\s)(?:ssh|ecdsa|sk)-\S+\s+(AAAA[A-Za-z0-9+/]+=*)(?:\s|$)")


class Failure(Exception):
    """A program has failed."""


def run(*argv: str, stdin: str = "") -> str:
    process = subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False)
    if process.returncode:
        raise Failure(f"{argv[0]} failed: {(process.stderr or process.stdout).strip()}")
    return process.stdout


def output(*argv: str) -> str:
    """Return what a program prints, or "" if it fails."""
    try:
        return run(*argv)
    except (Failure, OSError):
        return ""


def read(path: str) -> str:
    try:
        with open(path, encoding="utf-8", errors="surrogateescape") as file:
            return file.read()
    except OSError:
        return ""


def write(path: str, text: str, mode: int = 420) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path + ".new", "w", encoding="utf-8", errors="surrogateescape") as file:
        os.fchmod(file.fileno(), mode)
        file.write(text)
    os.replace(path + ".new", path)


def load_state() -> State:
    state: State = json.loads(read(STATE + "/state.json") or "{}")
    return state


def save_state(state: State) -> None:
    write(STATE + "/state.json", json.dumps(state))


def account_of(user: str) -> Account | None:
    try:
        return pwd.getpwnam(user)
    except KeyError:
        return None


# Accounts


def prepare(request: Json) -> Json:
    state = load_state()
    if not state:
        users = [account.pw_name for account in pwd.getpwall()]
        state = {"key": request["key"], "image": users, "created": [], "done": [], "port": 22}
        state.update({"host_keys": host_keys(), "is_forwarded": request["is_forwarded"]})
        save_state(state)
    is_changed = state["key"] != request["key"] or not state.get("has_key_command")
    state["key"] = request["key"]
    accounts = [wanted for wanted in request["accounts"] if is_to_set_up(wanted["user"], state)]
    needs_restart = any([set_up(wanted, state) for wanted in accounts])  # noqa: C419 - set up all
    if not state.get("has_key_command"):
        write_key_command(state)
        needs_restart = True
    if needs_restart:
        restart_sshd(state)
    state["done"] += [wanted["user"] for wanted in accounts]
    state["has_key_command"] = True
    save_state(state)
    return {"changed": is_changed or bool(accounts)}


def is_to_set_up(user: str, state: State) -> bool:
    """Return False for a login that is set up, and for an account that a playbook has created."""
    if user in state["done"]:
        return False
    if user in state["created"] or account_of(user) is None:
        return True
    return user in state["image"] and not state.get("has_played")


def first_run(request: Json) -> Json:
    state = load_state()
    if not state or state.get("has_played"):
        return {}
    for user in request["unused"]:
        if user in state["created"] and account_of(user):
            run("userdel", "--force", "--remove", user)
            remove_sudo_rule(user)
    needs_restart = False
    for wanted in request["accounts"]:
        has_password = wanted["password"] or wanted["become_password"]
        if has_password or wanted["user"] not in state["done"]:
            needs_restart |= set_up(wanted, state)
            state["done"].append(wanted["user"])
    if request["port"]:
        state["first_port"] = request["port"]
        configure("Port", request["port"])
    if needs_restart or request["port"]:
        restart_sshd(state)
    state["has_played"] = True
    save_state(state)
    return {"port": request["port"]}


def set_up(wanted: Login, state: State) -> bool:
    """Make a user the first one of a new server. Return whether sshd has to restart."""
    user = wanted["user"]
    if account_of(user) is None:
        state["created"].append(user)
        save_state(state)
        has_group = any(group.gr_name == user for group in grp.getgrall())
        group = ["--gid", user] if has_group else ["--user-group"]
        # With "!", sshd would take the account for locked after `UsePAM no`.
        run("useradd", "--create-home", "--shell", "/bin/bash", "--password", "*", *group, user)
    authorize(pwd.getpwnam(user), state["key"])
    passwords = {user: wanted["password"]}
    if user != "root":
        run("usermod", "--append", "--groups", "sudo", "--shell", "/bin/bash", user)
        passwords["root" if wanted["asks_for_roots"] else user] = (
            wanted["become_password"] or passwords[user]
        )
        write_sudo_rule(wanted, is_in_image=user in state["image"])
    if state.get("has_played"):
        passwords.pop("root", None)
    lines = [f"{name}:{digest}\n" for name, digest in passwords.items() if digest]
    if lines:
        run("chpasswd", "--encrypted", stdin="".join(lines))
    if not wanted["password"] or state.get("has_played"):
        return False
    configure("PasswordAuthentication", "yes")
    if user == "root":
        configure("PermitRootLogin", "yes")
    return True


def authorize(account: Account, key: str) -> None:
    folder = os.path.join(account.pw_dir, ".ssh")
    path = os.path.join(folder, "authorized_keys")
    os.makedirs(folder, mode=0o700, exist_ok=True)
    lines = read(path).splitlines()
    if key.split()[1] not in keys_in(lines):
        write(path, "\n".join([*lines, key]) + "\n", 0o600)
    for own in (folder, path):
        os.chown(own, account.pw_uid, account.pw_gid)


def sudo_file(user: str) -> str:
    """Return a name that sudo does not skip, and that most files of playbooks override."""
    return "/etc/sudoers.d/90-first-user-" + re.sub(r"[^\w-]", "_", user)


def write_sudo_rule(wanted: Login, *, is_in_image: bool) -> None:
    user = wanted["user"]
    name = user if re.fullmatch(r"[a-z_][\w.-]*", user) else f"#{pwd.getpwnam(user).pw_uid}"
    if not wanted["become_password"]:
        rule = f"{name} ALL=(ALL:ALL) NOPASSWD: ALL\n"
    elif wanted["asks_for_roots"] and wanted["method"] == "sudo":
        rule = f"Defaults:{name} rootpw\n"
    elif is_in_image:  # Its image may let it use sudo without a password.
        rule = f"{name} ALL=(ALL:ALL) ALL\n"
    else:  # The rule for the group sudo applies.
        remove_sudo_rule(user)
        return
    write(sudo_file(user), rule, 0o440)


def remove_sudo_rule(user: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.remove(sudo_file(user))


# The SSH server


def configure(keyword: str, value: str | int) -> None:
    """Change a setting of sshd on the line that has it, or that shows its default."""
    line = f"{keyword} {value}"
    in_use = re.compile(rf"(?mi)^{keyword}[ \t].*$")
    for path in glob.glob(SSHD_CONFIG + ".d/*.conf"):
        text, count = in_use.subn(line, read(path))
        if count:
            write(path, text, stat.S_IMODE(os.stat(path).st_mode))
    text, count = in_use.subn(line, read(SSHD_CONFIG), count=1)
    if not count:
        text, count = re.subn(rf"(?mi)^#{keyword} \S+$", line, text, count=1)
    write(
        SSHD_CONFIG,
        text if count else f"{line}\n{text}",
        stat.S_IMODE(os.stat(SSHD_CONFIG).st_mode),
    )


def write_key_command(state: State) -> None:
    """Give sshd its options outside of the files that playbooks manage."""
    options = f'-o "AuthorizedKeysCommand={PROGRAM} key %%u %%k" -o AuthorizedKeysCommandUser=root'
    if state["is_forwarded"]:  # This port adds to those in sshd_config.
        options += " -o Port=22"
    write(SERVICE, f"[Service]\nExecStart=\nExecStart=/usr/sbin/sshd -D $SSHD_OPTS {options}\n")


def has_socket() -> bool:
    return output("systemctl", "is-active", "ssh.socket").strip() == "active"


def restart_sshd(state: State) -> None:
    """Restart sshd, which keeps the open sessions."""
    units = ["ssh.socket", "ssh.service"] if has_socket() else ["ssh.service"]
    # Ubuntu's generator gives the socket the ports of sshd_config.
    has_generator = glob.glob("/usr/lib/systemd/system-generators/sshd-socket-generator")
    if "ssh.socket" in units and (state["is_forwarded"] or not has_generator):
        ports = {*configured_ports(), *([22] if state["is_forwarded"] else [])}
        streams = "".join(f"ListenStream=0.0.0.0:{port}\n" for port in sorted(ports))
        write(SOCKET, f"[Socket]\nListenStream=\n{streams}")
    run("systemctl", "daemon-reload")
    run("systemctl", "restart", *units)
    # These starts must not count against the limit for those of a playbook.
    output("systemctl", "reset-failed", *units)


def listen(request: Json) -> Json:
    state, port = load_state(), request["port"]
    if port != state["port"]:
        if port not in listening_ports():
            configure("Port", port)
            restart_sshd(state)
        state["port"] = port
        save_state(state)
    return report({"users": []})


def settings_for(user: str) -> Settings:
    """Return the words of each setting of sshd. There are none if its configuration is invalid."""
    os.makedirs("/run/sshd", exist_ok=True)
    client, _, server, port = os.environ.get("SSH_CONNECTION", "::1 0 ::1 22").split()
    connection = f"user={user},host={client},addr={client},laddr={server},lport={port}"
    settings: Settings = {}
    for line in output("/usr/sbin/sshd", "-T", "-C", connection).splitlines():
        keyword, _, value = line.partition(" ")
        settings.setdefault(keyword.lower(), []).extend(value.split())
    return settings


def configured_ports() -> list[int]:
    return [int(port) for port in settings_for("root").get("port", ())]


def listening_addresses() -> list[tuple[str, int]]:
    """Return pairs of an address and a port, without the loopback ports of X11 forwarding."""
    sockets = output("ss", "-Hltnp").splitlines()
    places = [line.split()[3] for line in sockets if '"sshd"' in line]
    if has_socket():
        places += re.findall(r"(\S+) \(Stream\)", output("systemctl", "show", "ssh.socket"))
    pairs = [place.replace("Listen=", "").rpartition(":")[::2] for place in places]
    return [
        (address, int(port))
        for address, port in pairs
        if port.isdigit() and not address.startswith(("127.", "[::1]"))
    ]


def listening_ports() -> list[int]:
    return sorted({port for _, port in listening_addresses()})


def host_keys() -> list[str]:
    keys = (read(path).split()[:2] for path in sorted(glob.glob("/etc/ssh/ssh_host_*_key.pub")))
    return [" ".join(key) for key in keys if len(key) == 2]


# Keys


def keys_in(lines: list[str]) -> list[str]:
    """Return the keys that allow a shell."""
    matches = (KEY.search(line) for line in lines if not line.lstrip().startswith("#"))
    return [m[1] for m in matches if m and "command=" not in m.string[: m.start()].lower()]


def usable_keys(account: Account, settings: Settings) -> list[str]:
    """Return the keys of a user that sshd would read."""
    tokens = {"%%": "%", "%h": account.pw_dir, "%u": account.pw_name, "%U": str(account.pw_uid)}
    keys = []
    for pattern in settings.get("authorizedkeysfile", [".ssh/authorized_keys"]):
        name = re.sub("%.", lambda token: tokens.get(token[0], token[0]), pattern)
        for path in glob.glob(os.path.join(account.pw_dir, name)):
            if settings.get("strictmodes") == ["no"] or is_protected(path, account):
                keys += keys_in(read_as(account, path).splitlines())
    return keys


def is_protected(path: str, account: Account) -> bool:
    """Return whether only the user and root can change a file. See StrictModes in sshd_config."""
    path, home = os.path.realpath(path), os.path.realpath(account.pw_dir)
    while True:
        info = os.stat(path)
        if info.st_uid not in (0, account.pw_uid) or info.st_mode & stat.S_IWOTH:
            return False
        # Debian's sshd accepts a group that has no other member.
        if info.st_mode & stat.S_IWGRP and members(info.st_gid) != {account.pw_name}:
            return False
        if path in (home, "/"):
            return True
        path = os.path.dirname(path)


def members(gid: int) -> set[str]:
    listed = [name for group in grp.getgrall() if group.gr_gid == gid for name in group.gr_mem]
    return {*listed, *(account.pw_name for account in pwd.getpwall() if account.pw_gid == gid)}


def read_as(account: Account, path: str) -> str:
    if os.geteuid() == account.pw_uid:
        return read(path)
    os.setgroups(os.getgrouplist(account.pw_name, account.pw_gid))
    os.setegid(account.pw_gid)
    os.seteuid(account.pw_uid)
    try:
        return read(path)
    finally:
        os.seteuid(0)
        os.setegid(0)


def has_operators_key(account: Account, settings: Settings, own_key: str) -> bool:
    """Return whether a user accepts a key that may be the operator's."""
    sources = (
        settings.get(name, ["none"]) for name in ("authorizedkeyscommand", "trustedusercakeys")
    )
    has_other_source = any(words != ["none"] for words in sources)
    return has_other_source or bool(set(usable_keys(account, settings)) - {own_key})


def stand_in(user: str, offered: str) -> None:
    """Accept the cluster's key for a user who has other keys, in place of the operator's."""
    line, account = load_state()["key"], account_of(user)
    own_key = line.split()[1]
    if offered != own_key or account is None:
        return
    settings = settings_for(user)
    if own_key in usable_keys(account, settings):
        return
    if has_operators_key(account, settings, own_key):
        print(line)
        with contextlib.suppress(OSError):  # Several logins may write it at the same time.
            write(f"{STATE}/stand-ins/{user}.used", "")


# Reports


def report(request: Json) -> Json:
    state = load_state()
    own_key = state["key"].split()[1]
    users, stand_ins = {}, glob.glob(STATE + "/stand-ins/*.used")
    for user in request["users"]:
        account, settings = account_of(user), settings_for(user)
        users[user] = {
            "has_key": account is not None and has_operators_key(account, settings, own_key),
            "obstacle": obstacle(account, settings) if account else "the user does not exist",
            "allows_passwords": allows_passwords(user, settings),
        }
    return {
        "listening": listening_addresses(),
        "configured_ports": configured_ports(),
        "first_port": state.get("first_port"),
        "host_keys": host_keys(),
        "has_new_host_keys": set(state["host_keys"]).isdisjoint(host_keys()),
        "stand_ins": sorted(os.path.basename(path).rpartition(".")[0] for path in stand_ins),
        "users": users,
    }


def allows_passwords(user: str, settings: Settings) -> bool:
    is_root_restricted = user == "root" and settings.get("permitrootlogin") != ["yes"]
    return settings.get("passwordauthentication") == ["yes"] and not is_root_restricted


def obstacle(account: Account, settings: Settings) -> str:
    """Return the likely reason why sshd refuses a user, or ""."""
    user = account.pw_name
    groups = [group.gr_name for group in grp.getgrall() if user in members(group.gr_gid)]
    if user == "root" and settings.get("permitrootlogin") in (["no"], ["forced-commands-only"]):
        return f"sshd has `PermitRootLogin {settings['permitrootlogin'][0]}`"
    for kind, names in (("Users", [user]), ("Groups", groups)):
        allowed, denied = (settings.get(f"{verb}{kind}".lower()) for verb in ("Allow", "Deny"))
        if denied and is_listed(names, denied):
            return f"sshd has `Deny{kind} {' '.join(denied)}`"
        is_by_address = any("@" in pattern for pattern in allowed or ())
        if allowed and (is_by_address or not is_listed(names, allowed)):
            return f"sshd has `Allow{kind} {' '.join(allowed)}`"
    return obstacle_of_account(account, settings) or obstacle_of_keys(account, settings)


def is_listed(names: list[str], patterns: list[str]) -> bool:
    return any(fnmatch.filter(names, pattern.partition("@")[0]) for pattern in patterns)


def obstacle_of_account(account: Account, settings: Settings) -> str:
    shell = account.pw_shell or "/bin/sh"
    if os.path.basename(shell) in ("nologin", "false") or not os.path.exists(shell):
        return f"the user's shell {shell} allows no login"
    shadow = output("getent", "shadow", account.pw_name).strip().split(":") + [""] * 8
    if shadow[7] and int(shadow[7]) <= time.time() / 86400:
        return "the account has expired"
    if shadow[2] == "0":
        return "the password has expired"
    if shadow[1].startswith("!") and settings.get("usepam") == ["no"]:
        return "the account's password is locked, and sshd has `UsePAM no`"
    return ""


def obstacle_of_keys(account: Account, settings: Settings) -> str:
    methods = settings.get("authenticationmethods", ["any"])
    if not {"any", "publickey"}.intersection(methods):
        return f"sshd has `AuthenticationMethods {' '.join(methods)}`"
    if settings.get("pubkeyauthentication") == ["no"]:
        return "sshd has `PubkeyAuthentication no`"
    if not usable_keys(account, settings):
        return "the user has no authorized key, or its file has the wrong owner or mode"
    return ""


def main(action: str, *arguments: str) -> None:
    os.umask(0o022)
    os.environ["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
    if action == "key":
        stand_in(*arguments)
    elif action == "ports":
        print("".join(f"port {port}\n" for port in listening_ports()), end="")
    else:
        actions = {"prepare": prepare, "first-run": first_run, "listen": listen, "report": report}
        print(json.dumps(actions[action](json.load(sys.stdin))))


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except Failure as error:
        sys.exit(str(error))
