"""Install the stand-ins and units. They are in /usr, where playbooks manage no files."""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
from pathlib import Path

import machine

UNITS = Path("/usr/lib/systemd/system")
SERVICE = "provision-simulation.service"
_DROP_IN = "provision-simulation.conf"
_DIVERSIONS = Path("/var/lib/dpkg/diversions")

_SERVICE = f"""\
[Unit]
Description=Simulation of what belongs to the host of this container
DefaultDependencies=no
IgnoreOnIsolate=yes
Before=systemd-journald.service systemd-modules-load.service systemd-sysctl.service
Before=local-fs-pre.target sysinit.target shutdown.target
Conflicts=shutdown.target

[Service]
Type=notify
ExecStart={machine.MAIN} serve
Restart=on-failure
"""

# The real daemon runs, so a mistake in its configuration fails. The calls that would set the clock,
# or keep the capability to do so, return 0 without reaching the kernel.
_WITHOUT_CLOCK = """\
[Unit]
ConditionCapability=

[Service]
AmbientCapabilities=
SystemCallFilter=
SystemCallFilter=~adjtimex:0 clock_adjtime:0 clock_settime:0 settimeofday:0 capset:0
"""
_TIME_SERVICES = ("systemd-timesyncd", "chrony", "ntp", "ntpsec", "openntpd")

_WITHOUT_EFFECT = f"""\
[Unit]
ConditionSecurity=
AssertPathIsReadWrite=

[Service]
Type=oneshot
RemainAfterExit=yes
Restart=no
PIDFile=
ExecStart=
ExecStart=+{machine.MAIN} note services %N
ExecStartPost=
ExecReload=
ExecReload=/bin/true
ExecStop=
ExecStopPost=
"""
_SERVICES_OF_KERNEL = ("apparmor", "audit-rules", "auditd", "nfs-server")
# These would load NFS into the host's kernel, or need it there.
_UNITS_OF_NFS = (
    "nfs-blkmap.service",
    "nfs-idmapd.service",
    "nfs-mountd.service",
    "nfsdcld.service",
    "proc-fs-nfsd.mount",
    "run-rpc_pipefs.mount",
    "var-lib-nfs-rpc_pipefs.mount",
)

_GRUB = """\
GRUB_DEFAULT=0
GRUB_TIMEOUT=5
GRUB_CMDLINE_LINUX_DEFAULT=""
GRUB_CMDLINE_LINUX=""
"""
_FILES_OF_SERVERS = {"/etc/default/grub": _GRUB, "/boot/grub/grub.cfg": "", "/etc/fstab": ""}
_FOLDERS_OF_SERVERS = ("/etc/default/grub.d", "/etc/modprobe.d", "/etc/udev/rules.d")
# Playbooks for Ubuntu use these without installing them. Debian's servers have few such packages.
_PACKAGES_OF_UBUNTU = (
    *("git", "gnupg", "rsync", "ufw", "wget"),
    *("python3-apt", "python3-cryptography", "python3-requests", "python3-yaml"),
)
_FIRST_UBUNTU_WITH_CHRONY = "25.10"

_TIMESYNCD = {
    "DEBIAN/control": """\
Package: systemd-timesyncd
Version: {version}
Architecture: {architecture}
Maintainer: provision
Provides: time-daemon
Conflicts: time-daemon
Replaces: time-daemon
Description: stand-in for the time service of a new server
""",
    "DEBIAN/conffiles": "/etc/systemd/timesyncd.conf\n",
    "DEBIAN/prerm": """\
#!/bin/sh
[ "$1" != remove ] || systemctl disable --now systemd-timesyncd.service || true
""",
    "etc/systemd/timesyncd.conf": "[Time]\n#NTP=\n#FallbackNTP=\n",
    "{units}/ntp-units.d/80-systemd-timesync.list": "systemd-timesyncd.service\n",
    "{units}/system/systemd-timesyncd.service": """\
[Unit]
Description=Network Time Synchronization
DefaultDependencies=no
Conflicts=shutdown.target

[Service]
ExecStart=/bin/sleep infinity

[Install]
WantedBy=sysinit.target
""",
}


def install() -> None:
    """Print "installed" unless the machine had the simulation. This can be interrupted."""
    os.umask(0o022)
    done = machine.NOTES.with_name("installed")
    if done.exists():
        _run("systemctl", "start", SERVICE)
        return
    done.parent.mkdir(exist_ok=True)
    _add_diversions([place for name in machine.PROGRAMS for place in machine.places(name)])
    for name in machine.PROGRAMS:
        _divert(name)
    _write_units()
    _add_files_of_servers()
    _add_packages_of_ubuntu()
    units = [SERVICE]
    if _lacks_time_service():
        _install_timesyncd()
        units.append("systemd-timesyncd.service")
    _run("systemctl", "daemon-reload")
    _run("systemctl", "start", *units)
    machine.NOTES.write_text("")
    done.touch()
    print("installed")


def _run(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def _add_diversions(places: list[str]) -> None:
    """Do what `dpkg-divert --local` does. It takes one path per call, which adds up to 0.5 s."""
    lines = machine.read(_DIVERSIONS).splitlines()
    for place in sorted(set(places) - set(lines[::3])):
        lines += [place, place + machine.DIVERTED, ":"]
    new = _DIVERSIONS.with_name("diversions-new")
    new.write_text("".join(f"{line}\n" for line in lines))
    new.replace(_DIVERSIONS)


def _divert(name: str) -> None:
    """Put a stand-in in the place of a program. dpkg then unpacks the real one beside it."""
    for place in machine.places(name):
        real = place + machine.DIVERTED
        if os.path.islink(place) and "provision-simulation" in os.readlink(place):
            continue
        if os.path.lexists(place):
            os.rename(place, real)
        if os.path.isdir(os.path.dirname(place)):
            os.symlink(_stand_in(name, os.path.lexists(real)), place)


def _stand_in(name: str, is_installed: bool) -> str:
    package = machine.PROGRAMS[name].package
    if is_installed or not package:
        return machine.MAIN
    # This link is broken until the package is installed, so a forgotten package still fails.
    return f"/usr/share/doc/{package}/../../../..{machine.MAIN}"


def _write_units() -> None:
    _write(UNITS / SERVICE, _SERVICE)
    _want(UNITS / "sysinit.target.wants", UNITS / SERVICE)
    drop_ins = {
        "systemd-timedated": _WITHOUT_CLOCK,
        "systemd-modules-load": "[Unit]\nConditionCapability=\n",
        **dict.fromkeys(_SERVICES_OF_KERNEL, _WITHOUT_EFFECT),
    }
    for name in _TIME_SERVICES:
        drop_ins[name] = f"{_WITHOUT_CLOCK}ExecStartPre=-+{machine.MAIN} note clock %N\n"
    for name, text in drop_ins.items():
        _write(UNITS / f"{name}.service.d" / _DROP_IN, text)
    for name in _UNITS_OF_NFS:
        _write(UNITS / f"{name}.d" / _DROP_IN, "[Unit]\nConditionVirtualization=!container\n")
    mask = Path("/etc/systemd/system/systemd-modules-load.service")
    if mask.is_symlink():
        mask.unlink()


def _want(folder: Path, unit: Path) -> None:
    folder.mkdir(exist_ok=True)
    if not (folder / unit.name).is_symlink():
        (folder / unit.name).symlink_to(unit)


def _add_files_of_servers() -> None:
    for folder in _FOLDERS_OF_SERVERS:
        os.makedirs(folder, exist_ok=True)
    for path, text in _FILES_OF_SERVERS.items():
        if not os.path.exists(path):
            _write(Path(path), text)


def _add_packages_of_ubuntu() -> None:
    system = dict(re.findall(r'(?m)^(\w+)="?([^"\n]*)', machine.read("/etc/os-release")))
    if system.get("ID") != "ubuntu":
        return
    packages = list(_PACKAGES_OF_UBUNTU)
    if system["VERSION_ID"] >= _FIRST_UBUNTU_WITH_CHRONY:
        packages.append("chrony")
    os.environ["DEBIAN_FRONTEND"] = "noninteractive"
    _run("dpkg", "--configure", "--pending")
    _run("apt-get", "update")
    _run("apt-get", "install", "--yes", "--no-install-recommends", *packages)


def _lacks_time_service() -> bool:
    return "time-daemon" not in _run("dpkg-query", "--show", "--showformat=${Provides}\n")


def _install_timesyncd() -> None:
    """Install a package with the name of the real one, which would take seconds to download.

    As on a server, apt removes it for another time service. An upgrade installs the real one.
    """
    fields = _run("dpkg-query", "--show", "--showformat=${Version} ${Architecture}", "systemd")
    version, architecture = fields.split()
    is_in_usr = "/usr/lib/systemd/systemd" in _run("dpkg-query", "--listfiles", "systemd").split()
    units = "usr/lib/systemd" if is_in_usr else "lib/systemd"
    with tempfile.TemporaryDirectory() as folder:
        root, package = Path(folder, "root"), f"{folder}/timesyncd.deb"
        for path, text in _TIMESYNCD.items():
            text = text.format(version=version, architecture=architecture)  # noqa: PLW2901
            _write(root / path.format(units=units), text)
        (root / "DEBIAN/prerm").chmod(0o755)
        _run("dpkg-deb", "-Znone", "--build", str(root), package)
        _run("dpkg", "--force-unsafe-io", "--install", package)
    unit = Path("/", units, "system/systemd-timesyncd.service")
    _want(Path("/etc/systemd/system/sysinit.target.wants"), unit)
