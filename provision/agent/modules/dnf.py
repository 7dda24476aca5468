"""Manage packages on Fedora, RHEL and their derivatives with dnf."""

from __future__ import annotations

import shutil
from typing import Any, Dict, List, Tuple

from provision.agent.packages import rpm
from provision.agent.spec import Param, Spec
from provision.agent.task import Completed, ModuleFailed, ModuleTask

SPEC = Spec(
    name="dnf",
    summary="Manage packages of Fedora, RHEL and their derivatives.",
    aliases=("yum", "dnf5"),
    params=(
        Param(
            "name",
            "Packages: name, name-1.2, name >= 1.2, @group, a file that a package provides, or the "
            "path or URL of an .rpm file. With state=latest, * stands for all.",
            type="list",
            elements="str",
            default=[],
            aliases=("pkg",),
        ),
        Param(
            "state",
            "The default is present, or absent with autoremove.",
            choices=("absent", "installed", "latest", "present", "removed"),
        ),
        Param("list", "Return packages: installed, updates, available, repos, or a name."),
        Param("enablerepo", "Repositories to enable.", type="list", elements="str", default=[]),
        Param("disablerepo", "Repositories to disable.", type="list", elements="str", default=[]),
        Param("conf_file", "Another configuration file."),
        Param("disable_gpg_check", "Do not check signatures.", type="bool", default=False),
        Param("installroot", "Install below this folder.", default="/"),
        Param("releasever", "The release to install packages from."),
        Param(
            "autoremove",
            "Remove packages that were installed as dependencies and are no longer needed.",
            type="bool",
            default=False,
        ),
        Param("exclude", "Packages to exclude.", type="list", elements="str", default=[]),
        Param("skip_broken", "Skip packages that cannot be installed.", type="bool", default=False),
        Param(
            "update_cache",
            "Fetch the repositories' metadata first.",
            type="bool",
            default=False,
            aliases=("expire-cache",),
        ),
        Param("update_only", "Upgrade, but install nothing new.", type="bool", default=False),
        Param("security", "Only security upgrades.", type="bool", default=False),
        Param("bugfix", "Only upgrades that fix bugs.", type="bool", default=False),
        Param("enable_plugin", "Plugins to enable.", type="list", elements="str", default=[]),
        Param("disable_plugin", "Plugins to disable.", type="list", elements="str", default=[]),
        Param("disable_excludes", "Ignore exclusions: all, main or a repository."),
        Param("validate_certs", "Check certificates of .rpm URLs.", type="bool", default=True),
        Param("sslverify", "Check the repositories' certificates.", type="bool", default=True),
        Param("allow_downgrade", "Allow an older version.", type="bool", default=False),
        Param("allowerasing", "Remove packages that conflict.", type="bool", default=False),
        Param("best", "Fail rather than install an older version.", type="bool"),
        Param("nobest", "The opposite of best.", type="bool"),
        Param("install_weak_deps", "Install recommended packages.", type="bool", default=True),
        Param("download_only", "Download, but do not install.", type="bool", default=False),
        Param("download_dir", "The folder for download_only."),
        Param("cacheonly", "Use only cached metadata.", type="bool", default=False),
        Param("lock_timeout", "Not used: dnf waits for its lock.", type="int", default=30),
        Param("auto_install_module_deps", "Not used.", type="bool", default=True),
        Param(
            "use_backend",
            "The version of dnf to use.",
            default="auto",
            choices=("auto", "yum", "yum4", "dnf", "dnf4", "dnf5"),
            aliases=("use",),
        ),
    ),
    mutually_exclusive=(("name", "list"), ("best", "nobest")),
    returns=(
        ("results", "the installed and removed packages, or the packages that list selects"),
        ("msg", "a summary"),
        ("rc", "0 for success"),
        ("failures", "the packages that could not be installed"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/dnf_module.html",
)

_PROGRAMS = {"dnf5": ("dnf5",), "dnf4": ("dnf-3", "dnf"), "auto": ("dnf", "dnf5", "yum")}
_FLAG_OPTIONS = (
    ("skip_broken", "--skip-broken"),
    ("allowerasing", "--allowerasing"),
    ("security", "--security"),
    ("bugfix", "--bugfix"),
    ("download_only", "--downloadonly"),
)
_VALUE_OPTIONS = (
    ("exclude", "--exclude"),
    ("enable_plugin", "--enableplugin"),
    ("disable_plugin", "--disableplugin"),
    ("conf_file", "--config"),
    ("releasever", "--releasever"),
    ("installroot", "--installroot"),
)
_LIST_OPTIONS = {
    "installed": "--installed",
    "updates": "--upgrades",
    "upgrades": "--upgrades",
    "available": "--available",
}
_FIELDS = ("name", "arch", "epoch", "release", "version", "repo")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    names = _words(args["name"])
    for name in names:
        if " " in name and not any(sign in name for sign in "@<>="):
            raise task.fail(f"'{name}' has spaces: give several packages as a list")
    if args["list"]:
        return {"changed": False, "msg": "", "results": _list_packages(task)}
    if args["update_cache"] and not task.check:
        _run_checked(task, ["makecache", "--refresh"])
    if args["update_cache"] and not names:
        return {"changed": False, "msg": "Cache updated", "results": [], "rc": 0}
    state = args["state"] or ("absent" if args["autoremove"] else "present")
    removing = state in ("absent", "removed")
    if args["autoremove"] and not removing:
        raise task.fail("autoremove needs state=absent, or no state", results=[])
    if args["download_only"] and removing:
        raise task.fail(
            "download_only changes no packages, so it cannot remove any; omit it, or omit "
            "state=absent and autoremove",
            results=[],
        )
    before = rpm.installed(task, args["installroot"])
    if removing:
        steps, notes = _removal(task, names, before)
    else:
        steps, notes = _installation(task, names, before, state == "latest")
    added: List[str] = []
    removed: List[str] = []
    for words in steps:
        completed = _run_checked(task, words)
        if task.check or args["download_only"]:
            installs, removals = rpm.parse_transaction(completed.stdout, before)
            added += installs
            removed += removals
    if steps and not task.check and not args["download_only"]:
        after = rpm.installed(task, args["installroot"])
        added = [str(package) for package in after if package not in before]
        removed = [str(package) for package in before if package not in after]
    verb = "Downloaded" if args["download_only"] else "Installed"
    changed = bool(added or removed)
    message = "" if changed else "Nothing to do"
    if changed and task.check:
        message = "Check mode: No changes made, but would have if not in check mode"
    notes += [f"{verb}: {package}" for package in added]
    notes += [f"Removed: {package}" for package in removed]
    return {"changed": changed, "msg": message, "results": notes, "rc": 0}


def _installation(
    task: ModuleTask, names: List[str], installed_packages: List[rpm.Package], latest: bool
) -> Tuple[List[List[str]], List[str]]:
    """Return the dnf commands for state=present and latest, and notes for the results."""
    if names == ["*"] and latest:
        return [["upgrade"]], []
    installed_specs = {spec for package in installed_packages for spec in package.specs()}
    installed = [name for name in names if _is_installed(task, name, installed_specs)]
    missing = [name for name in names if name not in installed]
    if not task.args["allow_downgrade"]:
        missing = [name for name in missing if not _is_older(task, name, installed_packages)]
    notes = [f"Installed {name}" for name in names if _is_file(name)]
    if task.args["update_only"]:
        reason = "not installed due to update_only specified"
        notes += [f"Packages providing {name} {reason}" for name in missing]
        missing, latest = [], True
    steps = [["upgrade", *installed]] if latest and installed else []
    return steps + ([["install", *missing]] if missing else []), notes


def _removal(
    task: ModuleTask, names: List[str], installed_packages: List[rpm.Package]
) -> Tuple[List[List[str]], List[str]]:
    """Return the dnf commands for state=absent, and notes for the results."""
    if any(map(_is_file, names)):
        message = "Cannot remove paths -- please specify package name."
        raise task.fail(message, results=[])
    installed_specs = {spec for package in installed_packages for spec in package.specs()}
    removable = [
        name for name in names if _is_pattern(name) or _is_installed(task, name, installed_specs)
    ]
    notes = [f"No match for argument: {name}" for name in names if name not in removable]
    steps = [["remove", *removable]] if removable else []
    return steps + ([["autoremove"]] if task.args["autoremove"] else []), notes


def _is_pattern(name: str) -> bool:
    return name.startswith("@") or any(character in name for character in "*?[<>=")


def _is_file(name: str) -> bool:
    return name.endswith(".rpm") or "://" in name


def _is_installed(task: ModuleTask, name: str, installed_specs: "set[str]") -> bool:
    """Return whether a package is installed, or another one that provides that name or file."""
    if name in installed_specs:
        return True
    if _is_pattern(name) or _is_file(name):
        return False
    command = ["rpm", "--root", task.args["installroot"], "-q", "--whatprovides", name]
    return task.run(command).rc == 0


def _is_older(task: ModuleTask, name: str, installed_packages: List[rpm.Package]) -> bool:
    """Return whether installing this package would replace a newer version."""
    file = name.rpartition("/")[2]
    if not any(file.startswith(package.name + "-") for package in installed_packages):
        return False
    return "\nDowngrading:" in _dnf(task, ["install", name], plan=True).stdout


def _run_checked(task: ModuleTask, words: List[str]) -> Completed:
    """Run dnf. Raises ModuleFailed with the reason that dnf gives."""
    completed = _dnf(task, words, plan=task.check)
    text = completed.stdout + completed.stderr
    if completed.rc == 0 or "Operation aborted" in text:
        return completed
    raise _failure(task, words, completed.rc, text)


def _failure(task: ModuleTask, words: List[str], rc: int, text: str) -> ModuleFailed:
    marker = "No match for argument: "
    lines = text.splitlines()
    missing = [line.partition(marker)[2] for line in lines if marker in line]
    failures = [f"No package {name} available." for name in dict.fromkeys(missing)]
    if failures:
        message = "Failed to install some of the specified packages"
    elif "Problem" in text:
        problem = text[text.index("Problem") :].partition("\n(try")[0].partition("\nYou can")[0]
        message = "Depsolve Error occurred: \n " + problem
    else:
        message = f"dnf {words[0]} failed: " + "\n".join(lines[-5:])
    return task.fail(message, rc=rc, results=[], failures=failures)


def _dnf(task: ModuleTask, words: List[str], plan: bool = False) -> Completed:
    """Run dnf with the task's options. With ``plan``, this is a dry run."""
    answer = "--assumeno" if plan else "--assumeyes"
    command = [_program(task), words[0], answer, *_options(task, words[0]), *words[1:]]
    return task.run(command, env={"LC_ALL": "C.UTF-8", "LANGUAGE": "C", "COLUMNS": "200"})


def _program(task: ModuleTask) -> str:
    backend = task.args["use_backend"]
    for name in _PROGRAMS.get(backend, _PROGRAMS["auto"]):
        if shutil.which(name):
            return name
    raise task.fail("there is no dnf on this node; 'package' uses the distribution's own tool")


def _options(task: ModuleTask, command: str) -> List[str]:
    """Return the options for one of dnf's commands, in the form that versions 4 and 5 share."""
    args = task.args
    settings = {
        "install_weak_deps": args["install_weak_deps"],
        "clean_requirements_on_remove": args["autoremove"],
        "sslverify": args["sslverify"],
        "best": args["best"] if args["nobest"] is None else not args["nobest"],
        "destdir": args["download_dir"],
        "disable_excludes": {"all": "*"}.get(args["disable_excludes"], args["disable_excludes"]),
    }
    if not args["disable_gpg_check"]:
        # By default, dnf does not check the signatures of local .rpm files.
        settings.update(gpgcheck=True, localpkg_gpgcheck=True)
    if args["installroot"] != "/":
        settings["reposdir"] = "/etc/yum.repos.d"
    for name, enabled in (("disablerepo", False), ("enablerepo", True)):
        settings.update({f"{repository}.enabled": enabled for repository in _words(args[name])})
    options = ["--nogpgcheck"] if args["disable_gpg_check"] else []
    options += ["--cacheonly"] if args["cacheonly"] else []
    if command in ("install", "upgrade"):
        options += [option for name, option in _FLAG_OPTIONS if args[name]]
    for name, option in _VALUE_OPTIONS:
        options += [f"{option}={value}" for value in _words(args[name])]
    for name, value in settings.items():
        if value is not None:
            options.append(f"--setopt={name}={int(value) if isinstance(value, bool) else value}")
    return options


def _words(value: Any) -> List[str]:
    """Return the items of a comma-separated string, or of a list of such strings."""
    texts = value if isinstance(value, list) else [value or ""]
    return [part.strip() for text in texts for part in text.split(",") if part.strip()]


def _list_packages(task: ModuleTask) -> List[Dict[str, str]]:
    """Return the packages that the parameter ``list`` selects."""
    pattern = task.args["list"]
    if pattern in ("repos", "repositories"):
        rows = _run_checked(task, ["repolist", "--enabled"]).stdout.splitlines()
        names = [row.split()[0] for row in rows if row.strip() and not row.startswith("repo id")]
        return [{"repoid": name, "state": "enabled"} for name in names]
    query_format = "|".join(f"%{{{'repoid' if name == 'repo' else name}}}" for name in _FIELDS)
    query = ["repoquery", "--quiet", "--queryformat", query_format + "\\n"]
    selection = [_LIST_OPTIONS.get(pattern, pattern)]
    results = []
    for option in (["--installed"], ["--available"]) if pattern not in _LIST_OPTIONS else ([],):
        for row in _run_checked(task, [*query, *option, *selection]).stdout.splitlines():
            if row.count("|") == len(_FIELDS) - 1:
                package = dict(zip(_FIELDS, row.split("|")))
                package["envra"] = "{epoch}:{name}-{version}-{release}.{arch}".format(**package)
                package["nevra"] = package["envra"]
                is_installed = package["repo"].startswith("@")
                package["yumstate"] = "installed" if is_installed else "available"
                results.append(package)
    return results
