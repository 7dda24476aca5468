"""Hints that tell users how to install a program on this machine's operating system."""

import platform

_INSTALLERS = {
    "debian": "sudo apt-get install",
    "ubuntu": "sudo apt-get install",
    "fedora": "sudo dnf install",
    "rhel": "sudo dnf install",
    "arch": "sudo pacman -S",
    "macos": "brew install",
}

_APT = {
    "dnsmasq": "dnsmasq-base",
    "docker": "docker.io",
    "docker-cli": "docker.io",
    "libvirt": "libvirt-daemon-system libvirt-clients",
    "mmdebstrap": "mmdebstrap",
    "qemu": "qemu-system-{family} qemu-utils",
    "restic": "restic",
    "rsync": "rsync",
    "ssh": "openssh-client",
    "sshfs": "sshfs",
}
_DNF = {
    "dnsmasq": "dnsmasq",
    "libvirt": "libvirt",
    "qemu": "qemu-kvm qemu-img",
    "restic": "restic",
    "rsync": "rsync",
    "ssh": "openssh-clients",
    "sshfs": "fuse-sshfs",
}
_PACKAGES = {
    "debian": {**_APT, "vagrant-libvirt": "vagrant vagrant-libvirt"},
    "ubuntu": _APT,
    "fedora": {
        **_DNF,
        "docker": "moby-engine",
        "docker-cli": "docker-cli",
        "vagrant-libvirt": "vagrant vagrant-libvirt",
    },
    "rhel": _DNF,
    "arch": {
        "dnsmasq": "dnsmasq",
        "docker": "docker",
        "docker-cli": "docker",
        "libvirt": "libvirt",
        "qemu": "qemu-base",
        "restic": "restic",
        "rsync": "rsync",
        "ssh": "openssh",
        "sshfs": "sshfs",
    },
    "macos": {
        "docker": "--cask docker-desktop",
        "docker-cli": "docker",
        "restic": "restic",
        "rsync": "rsync",
        "ssh": "openssh",
        "virtualbox": "--cask virtualbox",
    },
}
"""Maps a system and a program to the packages that contain the program."""

_WITHOUT_PACKAGE = {
    "docker": "install Docker from https://docs.docker.com/get-started/get-docker/",
    "docker-cli": "install Docker from https://docs.docker.com/get-started/get-docker/",
    # No system's package is listed for Vagrant: Debian's and Ubuntu's end at VirtualBox 7.0.
    "vagrant": "install Vagrant 2.4.9 or newer from https://developer.hashicorp.com/vagrant/install",
    "vagrant-libvirt": "install libvirt's development files, and run "
    "`vagrant plugin install vagrant-libvirt`",
    "virtualbox": "install VirtualBox from https://www.virtualbox.org/wiki/Downloads",
}
_ONLY_ON_LINUX = frozenset({"dnsmasq", "libvirt", "qemu", "vagrant-libvirt"})
"""provision uses these programs only for libvirt's system daemon."""


def how_to_install(program: str) -> str:
    """Return a hint that installs a program here, such as "run `sudo dnf install rsync`"."""
    system, version = _system()
    if system == "macos" and program in _ONLY_ON_LINUX:
        return "use VirtualBox instead, because provision supports libvirt only on Linux"
    packages = _PACKAGES.get(system, {}).get(program)
    if packages is None:
        return _WITHOUT_PACKAGE.get(program, f"install {program}")
    # Debian 13 moved the client to its own package. Testing and unstable have no version.
    if (system, program) == ("debian", "docker-cli") and version not in ("11", "12"):
        packages = "docker-cli"
    family = "arm" if platform.machine() in ("aarch64", "arm64") else "x86"
    return f"run `{_INSTALLERS[system]} {packages.format(family=family)}`"


def _system() -> tuple[str, str]:
    """Return the known system that this one is or derives from, and its version."""
    if platform.system() == "Darwin":
        return "macos", ""
    try:
        release = platform.freedesktop_os_release()
    except OSError:
        return "", ""
    names = [release["ID"], *release.get("ID_LIKE", "").split()]
    return next((name for name in names if name in _INSTALLERS), ""), release.get("VERSION_ID", "")
