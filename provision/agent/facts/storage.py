"""Facts about block devices, mounted file systems, LVM and storage networks."""

from __future__ import annotations

import os
import re
import threading
import time
from typing import Any, Dict, Iterator, List, Set, Union

from provision.agent.facts import sources
from provision.agent.facts.sources import Programs, list_folder

SYS_BLOCK = "/sys/block"
DEV_DISK = "/dev/disk"
_SECTOR = 512
_UNITS = ("YB", "ZB", "EB", "PB", "TB", "GB", "MB", "KB")


def block_devices() -> Dict[str, Any]:
    links = {
        "ids": _links("by-id"),
        "uuids": _links("by-uuid"),
        "labels": _links("by-label"),
        "paths": _links("by-path"),
        "masters": _masters(),
    }
    return {
        "device_links": links,
        "devices": {name: _device(name, links) for name in list_folder(SYS_BLOCK)},
    }


def uuids() -> Dict[str, str]:
    """Return device name -> UUID of the file system, as far as udev knows them."""
    return {device: names[0] for device, names in _links("by-uuid").items()}


def _links(kind: str) -> Dict[str, List[str]]:
    """Return device name -> its names in one folder of /dev/disk."""
    names: Dict[str, List[str]] = {}
    folder = os.path.join(DEV_DISK, kind)
    for name in list_folder(folder):
        try:
            target = os.readlink(os.path.join(folder, name))
        except OSError:
            continue
        names.setdefault(os.path.basename(target), []).append(name)
    return names


def _masters() -> Dict[str, List[str]]:
    """Return device name -> the devices that are built on it."""
    masters: Dict[str, List[str]] = {}
    for master in list_folder(SYS_BLOCK):
        for slave in list_folder(os.path.join(SYS_BLOCK, master, "slaves")):
            masters.setdefault(slave, []).append(master)
    return masters


def _device(name: str, links: Dict[str, Dict[str, List[str]]]) -> Dict[str, Any]:
    path = os.path.join(SYS_BLOCK, name)
    facts: Dict[str, Any] = {
        # /sys/block has links since Linux 2.6.26, and Ansible then reports 1 for all devices.
        "virtual": 1,
        "links": {kind: names.get(name, []) for kind, names in links.items()},
        "removable": _text(path, "removable"),
        "support_discard": _text(path, "queue/discard_granularity"),
        "rotational": _text(path, "queue/rotational"),
        "scheduler_mode": _scheduler(path),
        "host": "",
        "holders": _holders(path),
        "partitions": {
            part: _partition(os.path.join(path, part), part, links)
            for part in list_folder(path)
            if _is_partition(part, name)
        },
    }
    for key in ("vendor", "model", "sas_address", "sas_device_handle"):
        facts[key] = _text(path, "device/" + key)
    facts.update(_size(path))
    return facts


def _is_partition(part: str, device: str) -> bool:
    # The device's name is not in the pattern, because compiling one pattern per device is slow.
    return part.startswith(device) and re.fullmatch(r"p?\d+", part[len(device) :]) is not None


def _partition(path: str, name: str, links: Dict[str, Dict[str, List[str]]]) -> Dict[str, Any]:
    uuid = links["uuids"].get(name)
    return dict(
        _size(path),
        start=_text(path, "start") or 0,
        uuid=uuid[0] if uuid else None,
        holders=_holders(path),
        links={kind: names.get(name, []) for kind, names in links.items()},
    )


def _text(folder: str, name: str) -> Any:
    return sources.read_text(os.path.join(folder, name)) or None


def _size(path: str) -> Dict[str, Any]:
    sectors = int(sources.read_text(path + "/size", "0") or 0)
    block_size = sources.read_text(path + "/queue/logical_block_size")
    return {
        "sectors": sectors,
        "sectorsize": block_size or _SECTOR,
        "size": format_size(sectors * _SECTOR),
    }


def format_size(size: float) -> str:
    """Format a number of bytes with two decimals, in the largest unit that gives at least 1."""
    for power, unit in zip(range(len(_UNITS), 0, -1), _UNITS):
        if size >= 1024**power:
            return "{:.2f} {}".format(size / 1024.0**power, unit)
    return "{:.2f} Bytes".format(size)


def _scheduler(path: str) -> str:
    match = re.search(r"\[(.*?)\]", sources.read_text(path + "/queue/scheduler"))
    return match.group(1) if match else ""


def _holders(path: str) -> List[str]:
    """Return the devices that use this one, by their device mapper names if they have one."""
    holders = []
    for holder in list_folder(path + "/holders"):
        name = sources.read_text(os.path.join(path, "holders", holder, "dm/name"))
        holders.append(name if holder.startswith("dm-") and name else holder)
    return holders


MOUNTS, MOUNTINFO = "/proc/self/mounts", "/proc/self/mountinfo"


def mounted_file_systems(timeout: float) -> List[Dict[str, Any]]:
    """Return mounted file systems in the kernel's order.

    Parameters:
        timeout: seconds to wait for the sizes of all file systems, because an unavailable server
            never answers. Such an entry has a ``note`` instead of sizes.
    """
    bind_mounts, uuids_by_device = _bind_mounts(), uuids()
    entries = []
    for line in sources.read_lines(MOUNTS):
        device, mount, kind, options, dump, passno = (_unescape(part) for part in line.split()[:6])
        if not device.startswith("/") and ":/" not in device:
            continue
        if mount in bind_mounts and "bind" not in options.split(","):
            options += ",bind"
        entries.append(
            {
                "device": device,
                "mount": mount,
                "fstype": kind,
                "options": options,
                "dump": int(dump),
                "passno": int(passno),
                "uuid": uuids_by_device.get(os.path.basename(os.path.realpath(device)), "N/A"),
            }
        )
    _add_sizes(entries, time.monotonic() + timeout)
    return entries


def _bind_mounts() -> Set[str]:
    """Return the mount points at which only a part of a file system is mounted."""
    rows = (line.split() for line in sources.read_lines(MOUNTINFO))
    return {_unescape(row[4]) for row in rows if len(row) > 4 and row[3] != "/"}


def _add_sizes(entries: List[Dict[str, Any]], deadline: float) -> None:
    sizes: Dict[str, Dict[str, int]] = {}
    # Local disks answer at once. Other file systems may block forever, so threads query them.
    threads = [
        _start_size_query(e["mount"], sizes) for e in entries if not e["device"].startswith("/dev/")
    ]
    for entry in entries:
        if entry["device"].startswith("/dev/"):
            entry.update(_sizes(entry["mount"]))
    for thread in threads:
        thread.join(max(0.0, deadline - time.monotonic()))
    for entry in entries:
        if not entry["device"].startswith("/dev/"):
            entry.update(
                sizes.get(entry["mount"], {"note": "the file system did not answer in time"})
            )


def _start_size_query(mount: str, sizes: Dict[str, Dict[str, int]]) -> threading.Thread:
    thread = threading.Thread(target=lambda: sizes.update({mount: _sizes(mount)}), daemon=True)
    thread.start()
    return thread


def _sizes(mount: str) -> Dict[str, int]:
    try:
        state = os.statvfs(mount)
    except OSError:
        return {}
    return {
        "size_total": state.f_frsize * state.f_blocks,
        "size_available": state.f_frsize * state.f_bavail,
        "block_size": state.f_bsize,
        "block_total": state.f_blocks,
        "block_available": state.f_bavail,
        "block_used": state.f_blocks - state.f_bavail,
        "inode_total": state.f_files,
        "inode_available": state.f_favail,
        "inode_used": state.f_files - state.f_favail,
    }


def _unescape(text: str) -> str:
    for code, char in (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")):
        text = text.replace(code, char)
    return text


_OPTIONS = ("--noheadings", "--nosuffix", "--units", "g", "--separator", ",")
_VGS = ("vgs", *_OPTIONS, "-o", "vg_name,pv_count,lv_count,vg_size,vg_free")
_LVS = ("lvs", *_OPTIONS, "-o", "vg_name,lv_name,lv_size")
_PVS = ("pvs", *_OPTIONS, "-o", "pv_name,vg_name,pv_size,pv_free")
LVM_COMMANDS = (_VGS, _LVS, _PVS)


def lvm_volumes(programs: Programs) -> Union[str, Dict[str, Any]]:
    """Return the LVM facts with sizes in GiB, or "N/A" without root privileges or LVM."""
    output = {command: programs.answer(command) for command in LVM_COMMANDS}
    if os.geteuid() != 0 or not os.path.exists("/sbin/vgs"):
        return "N/A"
    groups: Dict[str, Any] = {}
    for name, pv_count, lv_count, size, free in _rows(output[_VGS], 5):
        groups[name] = {"size_g": size, "free_g": free, "num_lvs": lv_count, "num_pvs": pv_count}
        groups[name]["lvs"] = {}
    volumes = {}
    for group, name, size in _rows(output[_LVS], 3):
        volumes[name] = {"size_g": size, "vg": group}
        if group in groups:
            groups[group]["lvs"][name] = {"size_g": size}
    disks = {}
    for name, group, size, free in _rows(output[_PVS], 4):
        disks[name] = {"size_g": size, "free_g": free, "vg": group}
    return {"lvs": volumes, "vgs": groups, "pvs": disks}


def _rows(text: str, width: int) -> Iterator[List[str]]:
    for line in text.splitlines():
        cells = [cell.strip() for cell in line.split(",")]
        if len(cells) == width:
            yield cells


FC_HOSTS = "/sys/class/fc_host"


def iscsi() -> Dict[str, Any]:
    for line in sources.read_lines("/etc/iscsi/initiatorname.iscsi"):
        if line.startswith("InitiatorName="):
            return {"iscsi_iqn": line.partition("=")[2].strip()}
    return {"iscsi_iqn": ""}


def nvme() -> Dict[str, Any]:
    names = [
        line.strip() for line in sources.read_lines("/etc/nvme/hostnqn") if line.startswith("nqn.")
    ]
    return {"hostnqn": names[0] if names else ""}


def fibre_channel() -> Dict[str, Any]:
    hosts = list_folder(FC_HOSTS)
    ports = [sources.read_text(f"{FC_HOSTS}/{host}/port_name") for host in hosts]
    return {"fibre_channel_wwn": [port[2:] for port in ports if port]}
