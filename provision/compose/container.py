"""Translate a service's container settings into the ContainerSpec of the Engine's API."""

from typing import Any

from provision.agent.docker.stack_specs import EARLIER_SOURCE, STACK_LABEL
from provision.compose.long_form import EARLIER_SOURCE_KEY, PROPAGATIONS
from provision.compose.names import Names
from provision.compose.section import Section, without_none
from provision.errors import DataError


def container_spec(section: Section, image: str, names: Names) -> dict[str, Any]:
    """Return the ContainerSpec of a service. Raises DataError."""
    environment, hosts = section.pairs("environment"), section.raw("extra_hosts") or {}
    return without_none(
        Image=image,
        Labels={**section.labels("labels"), STACK_LABEL: names.stack},
        Command=section.words("entrypoint") or None,
        Args=section.words("command") or None,
        Hostname=section.text("hostname"),
        Env=[f"{name}={value}" for name, value in sorted(environment.items())] or None,
        Dir=section.text("working_dir"),
        User=section.text("user"),
        Groups=section.texts("group_add") or None,
        StopSignal=section.text("stop_signal"),
        StopGracePeriod=section.duration("stop_grace_period"),
        TTY=section.flag("tty"),
        OpenStdin=section.flag("stdin_open"),
        ReadOnly=section.flag("read_only"),
        Init=section.flag("init"),
        OomScoreAdj=section.number("oom_score_adj"),
        Sysctls=section.labels("sysctls") or None,
        CapabilityAdd=_capabilities(section, "cap_add"),
        CapabilityDrop=_capabilities(section, "cap_drop"),
        Ulimits=_ulimits(section),
        Healthcheck=_healthcheck(section),
        Hosts=sorted(f"{ip} {name}" for name, ips in hosts.items() for ip in ips) or None,
        DNSConfig=without_none(
            Nameservers=section.texts("dns", single=True) or None,
            Search=section.texts("dns_search", single=True) or None,
            Options=section.texts("dns_opt") or None,
        )
        or None,
        Mounts=_mounts(section, names) or None,
        Secrets=_file_references(section, "secrets", "Secret", names),
        Configs=_file_references(section, "configs", "Config", names),
    )


def _capabilities(section: Section, key: str) -> list[str] | None:
    names = {name.upper() for name in section.texts(key)}
    return sorted(
        name if name == "ALL" or name.startswith("CAP_") else f"CAP_{name}" for name in names
    ) or None  # fmt: skip


def _ulimits(section: Section) -> list[dict[str, Any]] | None:
    ulimits = section.section("ulimits")
    specs = []
    for name in sorted(ulimits.names()):
        if isinstance(ulimits.raw(name), dict):
            limit = ulimits.section(name)
            limit.allow_only(("soft", "hard"))
            soft, hard = limit.number("soft"), limit.number("hard")
            if soft is None or hard is None:
                raise DataError(f"{limit.name} needs soft and hard", at=limit.at)
        else:
            soft = hard = ulimits.number(name)
        specs.append({"Name": name, "Soft": soft, "Hard": hard})
    return specs or None


def _healthcheck(section: Section) -> dict[str, Any] | None:
    if "healthcheck" not in section:
        return None
    check = section.section("healthcheck")
    check.allow_only(
        ("test", "interval", "timeout", "retries", "start_period", "start_interval", "disable")
    )
    test = check.raw("test")
    if isinstance(test, list):
        command = check.texts("test")
        if not command or command[0] not in ("NONE", "CMD", "CMD-SHELL"):
            raise check.invalid("test", "a list that begins with NONE, CMD or CMD-SHELL")
    else:
        command = ["CMD-SHELL", check.text("test") or ""] if test is not None else []
    if check.flag("disable"):
        if command and command != ["NONE"]:
            raise DataError(
                f"{check.name} has a test and is disabled",
                at=check.location("disable"),
                hint="remove either test or disable",
            )
        return {"Test": ["NONE"]}
    return without_none(
        Test=command or None,
        Interval=check.duration("interval"),
        Timeout=check.duration("timeout"),
        StartPeriod=check.duration("start_period"),
        StartInterval=check.duration("start_interval"),
        Retries=check.number("retries", 0),
    )


def _file_references(
    section: Section, kind: str, title: str, names: Names
) -> list[dict[str, Any]] | None:
    """Return the secrets or configs that a service uses, each with its target file."""
    references: list[dict[str, Any]] = []
    for entry in section.entries(kind):
        entry.allow_only(("source", "target", "uid", "gid", "mode"))
        source = entry.text("source")
        if source is None:
            raise DataError(f"{entry.name} has no source", at=entry.at)
        default = source if kind == "secrets" else f"/{source}"
        mode = entry.mode("mode")
        file = {
            "Name": entry.text("target") or default,
            "UID": entry.text("uid") or "0",
            "GID": entry.text("gid") or "0",
            "Mode": 0o444 if mode is None else mode,
        }
        if any(other["File"]["Name"] == file["Name"] for other in references):
            raise DataError(
                f"{section.name} has two {kind} at {file['Name']}",
                at=entry.at,
                hint="give one of them another target",
            )
        references.append({f"{title}Name": names.stored(kind, source, entry.at), "File": file})
    return sorted(references, key=lambda entry: (str(entry["File"]), str(entry))) or None


def _mounts(section: Section, names: Names) -> list[dict[str, Any]]:
    mounts: list[dict[str, Any]] = []
    for mount in section.entries("volumes"):
        mount.allow_only(
            ("type", "source", "target", "read_only", "consistency", "bind", "volume", "tmpfs")
        )
        kind = mount.choice("type", ("bind", "volume", "tmpfs"))
        target = mount.text("target")
        if kind is None or not target:
            raise DataError(f"{mount.name} needs type and target", at=mount.at)
        if any(earlier["Target"] == target for earlier in mounts):
            raise DataError(
                f"{section.name} has two volumes at {target}",
                at=mount.at,
                hint="remove one of them",
            )
        for other in ("bind", "volume", "tmpfs"):
            if other in mount and other != kind:
                raise DataError(
                    f"{mount.name} is a {kind} and has options of a {other}",
                    at=mount.location(other),
                    hint=f"remove {other}, or write type: {other}",
                )
        options = {"bind": _bind_options, "volume": _volume_options, "tmpfs": _tmpfs_options}[kind]
        mounts.append(
            without_none(
                Type=kind,
                Target=target,
                ReadOnly=mount.flag("read_only") or None,
                **options(mount, names),
            )
        )
    return sorted(mounts, key=lambda mount: str(mount["Target"]))


def _bind_options(mount: Section, names: Names) -> dict[str, Any]:
    source = mount.text("source")
    if not source:
        raise DataError(f"{mount.name}: a bind mount needs a source", at=mount.at)
    options = mount.section("bind")
    options.allow_only(("propagation", "create_host_path", "selinux"))
    propagation = options.choice("propagation", PROPAGATIONS)
    return {
        "Source": source,
        EARLIER_SOURCE: mount.raw(EARLIER_SOURCE_KEY),
        "BindOptions": {"Propagation": propagation} if propagation else None,
    }


def _volume_options(mount: Section, names: Names) -> dict[str, Any]:
    options = mount.section("volume")
    options.allow_only(("nocopy",))
    no_copy = options.flag("nocopy") or None
    source = mount.text("source")
    if not source:
        return {"VolumeOptions": without_none(NoCopy=no_copy) or None}
    volume = names.volume(source, mount.at)
    return {
        "Source": volume.name,
        "VolumeOptions": without_none(
            NoCopy=no_copy, Labels=volume.labels or None, DriverConfig=volume.driver
        )
        or None,
    }


def _tmpfs_options(mount: Section, names: Names) -> dict[str, Any]:
    if "source" in mount:
        raise DataError(f"{mount.name}: a tmpfs has no source", at=mount.location("source"))
    options = mount.section("tmpfs")
    options.allow_only(("size", "mode"))
    return {
        "TmpfsOptions": without_none(SizeBytes=options.size("size"), Mode=options.mode("mode"))
        or None
    }
