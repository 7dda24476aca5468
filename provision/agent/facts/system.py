"""Facts about the running system: kernel, Python, user, date, service manager and security."""

from __future__ import annotations

import os
import pwd
import socket
import sys
import threading
import time
from contextlib import suppress
from typing import Any, Dict

from provision.agent.facts import sources
from provision.agent.facts.sources import Programs

RESOLVER_SECONDS = 3.0


def platform_facts() -> Dict[str, Any]:
    uname = os.uname()
    facts: Dict[str, Any] = {
        "system": uname.sysname,
        "kernel": uname.release,
        "kernel_version": uname.version,
        "machine": uname.machine,
        "architecture": uname.machine,
        "userspace_bits": "64" if sys.maxsize > 2**32 else "32",
        "nodename": uname.nodename,
        "hostname": uname.nodename.split(".")[0],
        "python_version": "{}.{}.{}".format(*sys.version_info[:3]),
    }
    facts["userspace_architecture"] = _userspace(uname.machine, facts["userspace_bits"])
    machine_id = sources.read_text("/etc/machine-id") or sources.read_text(
        "/var/lib/dbus/machine-id"
    )
    if machine_id:
        facts["machine_id"] = machine_id
    facts.update(_fqdn(uname.nodename))
    return facts


def _userspace(machine: str, bits: str) -> str:
    """Return the architecture of programs. A 64-bit kernel may run 32-bit programs."""
    if machine in ("x86_64", "i386", "i486", "i586", "i686"):
        return "x86_64" if bits == "64" else "i386"
    return machine


def _fqdn(nodename: str) -> Dict[str, Any]:
    """Return the FQDN and domain. If the resolver does not answer in time, use the node's name."""
    names = [nodename]
    thread = threading.Thread(target=lambda: names.append(socket.getfqdn(nodename)), daemon=True)
    thread.start()
    thread.join(RESOLVER_SECONDS)
    name = names[-1]
    return {"fqdn": name, "domain": name.partition(".")[2]}


def python() -> Dict[str, Any]:
    version = sys.version_info
    return {
        "python": {
            "executable": sys.executable,
            "type": sys.implementation.name,
            "version": {
                "major": version.major,
                "minor": version.minor,
                "micro": version.micro,
                "releaselevel": version.releaselevel,
                "serial": version.serial,
            },
            "version_info": list(version),
            "has_sslcontext": True,
        },
    }


def kernel_command_line() -> Dict[str, Any]:
    """Return ``cmdline`` with each option's last value, and ``proc_cmdline`` with all values."""
    last_values: Dict[str, Any] = {}
    all_values: Dict[str, Any] = {}
    for word in sources.read_text("/proc/cmdline").split():
        key, equals, value = word.partition("=")
        last_values[key] = value if equals else True
        if key in all_values and equals:
            before = all_values[key]
            all_values[key] = [*(before if isinstance(before, list) else [before]), value]
        else:
            all_values[key] = last_values[key]
    return {"cmdline": last_values, "proc_cmdline": all_values}


def chroot() -> Dict[str, Any]:
    """Return whether our root differs from that of process 1, as far as permissions allow."""
    is_chroot = "debian_chroot" in os.environ
    with suppress(OSError):
        is_chroot = is_chroot or not os.path.samestat(os.stat("/"), os.stat("/proc/1/root/."))
    return {"is_chroot": is_chroot}


def environment() -> Dict[str, Any]:
    """Return the environment of the login, without the agent's locale."""
    words = (word.partition("=") for word in sources.read_text("/proc/self/environ").split("\0"))
    variables = {name: value for name, equals, value in words if equals}
    if "PATH" in variables:  # the agent adds folders that programs need
        variables["PATH"] = os.environ["PATH"]
    return {"env": variables or dict(os.environ)}


def user() -> Dict[str, Any]:
    uid = os.geteuid()
    facts: Dict[str, Any] = {
        "user_uid": uid,
        "user_gid": os.getegid(),
        "real_user_id": os.getuid(),
        "effective_user_id": uid,
        "real_group_id": os.getgid(),
        "effective_group_id": os.getegid(),
    }
    try:
        entry = pwd.getpwuid(uid)
    except KeyError:
        return dict(facts, user_id=str(uid))
    return dict(
        facts,
        user_id=entry.pw_name,
        user_gid=entry.pw_gid,
        user_gecos=entry.pw_gecos,
        user_dir=entry.pw_dir,
        user_shell=entry.pw_shell,
    )


def ssh_host_keys() -> Dict[str, Any]:
    keys = {}
    for kind in ("dsa", "rsa", "ecdsa", "ed25519"):
        parts = sources.read_text("/etc/ssh/ssh_host_{}_key.pub".format(kind)).split()
        if len(parts) >= 2:
            keys["ssh_host_key_{}_public".format(kind)] = parts[1]
            keys["ssh_host_key_{}_public_keytype".format(kind)] = parts[0]
    return keys


def date_time() -> Dict[str, Any]:
    # Importing datetime would add 3 ms to the start of every agent.
    time.tzset()  # the time zone may have changed since the agent started
    epoch, microseconds = divmod(time.time_ns() // 1000, 1_000_000)
    now, utc = time.localtime(epoch), time.gmtime(epoch)
    fraction = "%06d" % microseconds
    return {
        "date_time": {
            "year": time.strftime("%Y", now),
            "month": time.strftime("%m", now),
            "weekday": time.strftime("%A", now),
            "weekday_number": time.strftime("%w", now),
            "weeknumber": time.strftime("%W", now),
            "day": time.strftime("%d", now),
            "hour": time.strftime("%H", now),
            "minute": time.strftime("%M", now),
            "second": time.strftime("%S", now),
            "epoch": str(epoch),
            "epoch_int": str(epoch),
            "date": time.strftime("%Y-%m-%d", now),
            "time": time.strftime("%H:%M:%S", now),
            "iso8601_micro": time.strftime("%Y-%m-%dT%H:%M:%S.", utc) + fraction + "Z",
            "iso8601": time.strftime("%Y-%m-%dT%H:%M:%SZ", utc),
            "iso8601_basic": time.strftime("%Y%m%dT%H%M%S", now) + fraction,
            "iso8601_basic_short": time.strftime("%Y%m%dT%H%M%S", now),
            "tz": time.strftime("%Z"),
            "tz_dst": time.tzname[1],
            "tz_offset": time.strftime("%z"),
        }
    }


SYSTEMCTL = ("systemctl", "--version")


def service_manager() -> str:
    if os.path.isdir("/run/systemd/system"):
        return "systemd"
    if os.path.isdir("/run/openrc"):
        return "openrc"
    init_name = sources.read_text("/proc/1/comm")
    if init_name not in ("", "init") and not init_name.endswith("sh"):
        return init_name
    # Process 1 of a container is often a shell, so only the installed files can tell.
    if os.path.exists("/sbin/openrc"):
        return "openrc"
    if os.path.realpath("/sbin/init").endswith("/systemd"):
        return "systemd"
    return "sysvinit" if os.path.isdir("/etc/init.d") else "service"


def systemd(programs: Programs) -> Dict[str, Any]:
    """Return systemd's version and compiled-in features, if it runs."""
    output = programs.answer(SYSTEMCTL).splitlines()
    words = output[0].split() if output else []
    if service_manager() != "systemd" or len(words) < 2 or not words[1].isdigit():
        return {}
    return {"systemd": {"version": int(words[1]), "features": " ".join(output[1:])}}


CAPSH = ("capsh", "--print")


def apparmor() -> Dict[str, Any]:
    is_enabled = os.path.isdir("/sys/kernel/security/apparmor")
    return {"apparmor": {"status": "enabled" if is_enabled else "disabled"}}


def fips() -> Dict[str, Any]:
    return {"fips": sources.read_text("/proc/sys/crypto/fips_enabled") == "1"}


def selinux() -> Dict[str, Any]:
    return {"selinux": _selinux(), "selinux_python_present": True}


def _selinux() -> Dict[str, Any]:
    if not os.path.exists("/sys/fs/selinux/enforce"):
        return {"status": "disabled"}
    mode = "enforcing" if sources.read_text("/sys/fs/selinux/enforce") == "1" else "permissive"
    config = sources.read_assignments("/etc/selinux/config")
    return {
        "status": "enabled",
        "mode": mode,
        "config_mode": config.get("SELINUX", "unknown"),
        "type": config.get("SELINUXTYPE", "unknown"),
        "policyvers": sources.read_text("/sys/fs/selinux/policyvers"),
    }


def capabilities(programs: Programs) -> Dict[str, Any]:
    """Parse the "Current" line of capsh up to its second "=". "NA" means that capsh is missing."""
    enforced, names = "NA", []
    for line in programs.answer(CAPSH).splitlines():
        if line.startswith("Current:"):
            current = line.partition(":")[2].strip()
            if current == "=ep":
                enforced = "False"
            else:
                enforced = "True"
                names = [
                    name.strip() for name in current.partition("=")[2].split("=")[0].split(",")
                ]
    return {"system_capabilities": names, "system_capabilities_enforced": enforced}
