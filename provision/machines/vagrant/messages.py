"""Turn the error output of Vagrant and of the hypervisors into errors with hints."""

import re

from provision.errors import MachineError

RELEASE_KVM = (
    "stop all VMs of KVM and run `sudo modprobe -r kvm_intel kvm_amd`; to keep KVM from taking the "
    "CPU at boot on Linux 6.12 and later, add the kernel option kvm.enable_virt_at_load=0"
)
ENABLE_VIRTUALIZATION = (
    "enable VT-x or AMD-V in the firmware (in a VM: nested virtualization), or use --driver docker"
)
LOAD_MODULE = (
    "run `sudo /sbin/vboxconfig`, or with a distribution's VirtualBox install virtualbox-dkms and "
    "the kernel's headers; with Secure Boot, also enroll the key that signs the module"
)
UPGRADE_VAGRANT = (
    "install the current Vagrant from https://developer.hashicorp.com/vagrant/install: "
    "VirtualBox 7.1 needs Vagrant 2.4.2, and 7.2 needs 2.4.9"
)
UNSUPPORTED_VERSION = r"version of VirtualBox installed that is not supported"

_EMULATE = "use --driver-option provider=libvirt --driver-option virtualization=qemu"
_NO_VT_X = r"VT-x is (not available|disabled)|VERR_VMX_|AMD-V|VERR_SVM|hardware virtualization"
_NO_BOX = (
    r"box '.*' could not be found|Could ?n.t (open file|resolve host)"
    r"|An error occurred while downloading|box metadata"
)
_HINTS = {
    UNSUPPORTED_VERSION: UPGRADE_VAGRANT,
    r"VERR_VMX_IN_VMX_ROOT_MODE|VERR_SVM_IN_USE": RELEASE_KVM,
    _NO_VT_X: f"{ENABLE_VIRTUALIZATION}, or {_EMULATE} to emulate the CPU",
    r"vboxdrv|vboxnetctl|VBoxNetAdpCtl|VERR_VM_DRIVER_|kernel module is not loaded": LOAD_MODULE,
    r"PLATFORM_ARCH_NOT_SUPPORTED": "use an --image for this machine's architecture, or omit it",
    r"could not access KVM|/dev/kvm|KVM kernel module": f"{_EMULATE} for emulation instead of KVM",
    _NO_BOX: "omit --image, or give it the URL or path of a box or of a cloud image; `provision "
    "image prepare` adds the default box again",
    r"Failed to connect to socket|virConnectOpen failed": "run `sudo systemctl start libvirtd`",
    r"not within the allowed ranges": "use a --subnet in 192.168.56.0/21, or in a range that "
    "/etc/vbox/networks.conf lists",
    r"(medium|hard disk|media registry).*(already exists|is locked|VERR_ALREADY_EXISTS)": "run "
    "`VBoxManage list hdds`, wait until that disk is not locked, and run the same command again; "
    "if its file is gone, first run `VBoxManage closemedium disk UUID`",
    r"already exists|already taken": "use --cluster with another name, because this one is in use",
    r"Timed out while waiting for the machine": "use --driver-option boot-timeout=1800",
    r"not enough space|No space left|VERR_DISK_FULL": "free disk space, or use a smaller --disk",
}
"""Maps error messages to hints. The first match counts."""

_ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")

# https://developer.hashicorp.com/vagrant/docs/cli/machine-readable
_RECORD = re.compile(r"\d+,[^,]*,(?P<type>[\w-]+),(?P<data>.*)")

# Vagrant's notices about Ruby and experimental features, and VBoxManage's progress and source code.
_NOISE = re.compile(
    r".*warning: .*\.rb|/\S+\.rb:|==> vagrant:|\d+%\.\.\.|Progress state: "
    r"|(Stderr: )?VBoxManage: error: Context: |\s+from \S+:\d+:in "
)

# If Vagrant crashes, the reason follows the first location of Ruby's backtrace.
_CRASH = re.compile(r"^/\S+:\d+:in [`'][^']*': ")


class CommandFailed(MachineError):
    """Vagrant or a hypervisor's tool has failed. ``output`` has its own words."""

    output = ""


def error_for(command_line: str, code: int, output: str) -> MachineError:
    """Return the error of a command that failed, with a hint if the problem is known."""
    lines = [_CRASH.sub("", clean(line)) for line in _decode(output).split("\n")]
    lines = [line.replace("VBoxManage: error: ", "") for line in lines if not _NOISE.match(line)]
    lines = [" ".join(line.split()) for line in lines if line.strip()]
    hints = [hint for pattern, hint in _HINTS.items() if re.search(pattern, " ".join(lines), re.I)]
    message = " ".join(lines[-14:]) or f"exit code {code}"
    error = CommandFailed(f"`{command_line}` failed: {message}", hint=hints[0] if hints else None)
    error.output = message
    return error


def clean(line: str) -> str:
    """Remove colors, carriage returns and progress meters from a line."""
    return _ESCAPES.sub("", line).replace("\r", "\n").strip("\n").rpartition("\n")[2].rstrip()


def _decode(output: str) -> str:
    """Return the error in Vagrant's machine-readable output, or else its lines of plain text."""
    lines = output.split("\n")
    records = [match for line in lines if (match := _RECORD.fullmatch(line))]
    errors = [record["data"] for record in records if record["type"] == "error-exit"]
    errors = errors or [record["data"] for record in records if record["data"].startswith("error,")]
    if not errors:
        return "\n".join(line for line in lines if not _RECORD.fullmatch(line))
    text = errors[-1].partition(",")[2]
    return text.replace("%!(VAGRANT_COMMA)", ",").replace("\\n", "\n").replace("\\r", "")
