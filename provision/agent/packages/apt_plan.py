"""Decide which apt-get commands a task needs, using only dpkg's records where possible."""

from __future__ import annotations

import fnmatch
import os
import re
from typing import List, Tuple

from provision.agent.packages import aptget, dpkg
from provision.agent.task import ModuleTask


def requests(task: ModuleTask) -> List[dpkg.Request]:
    """Return the packages that a task names. Patterns expand to the matching packages.

    Raises:
        ModuleFailed: a name is invalid, or no package matches a pattern.
    """
    requested: List[dpkg.Request] = []
    apt_names: List[str] = []
    for text in task.args["name"]:
        request = dpkg.parse_request(text)
        if request.for_apt.endswith("-") and task.args["state"] != "absent":
            raise task.fail(
                f"'{text}' ends with a hyphen, which would make apt remove the package; complete "
                "the name, or use state=absent"
            )
        if not any(c in request.name for c in "*?["):
            requested.append(request)
            continue
        if task.args["state"] == "absent":
            known_names = [package.name for package in dpkg.packages()]
        else:
            known_names = apt_names = apt_names or aptget.known_names(task)
        matching = sorted(set(fnmatch.filter(known_names, request.name)))
        if not matching and task.args["state"] != "absent":
            raise task.fail(f"no package matches the pattern '{text}'")
        requested += [request._replace(name=name) for name in matching]
    return requested


def installation(task: ModuleTask, requested: List[dpkg.Request]) -> List[List[str]]:
    """Plan state=present and latest. Packages that are already installed need no command."""
    packages = dpkg.packages()
    missing = []
    present = []
    for request in requested:
        package = packages.installed(request.name)
        if package and request.satisfied_by(package.version):
            present.append(request)
        elif not package and _is_provided(task, packages, request):
            continue
        elif package or not task.args["only_upgrade"]:
            missing.append(request)
    if present and not task.check:
        _mark_manual(task, [request.name for request in present])
    install = ["install", "--auto-remove"] if task.args["autoremove"] else ["install"]
    if task.args["state"] == "latest":
        to_install = [
            request
            for request in requested
            if request in missing or (request in present and not _is_exact(request))
        ]
        return [[*install, *(request.for_apt for request in to_install)]] if to_install else []
    _check_satisfiable(task, missing)
    return [[*install, *(request.for_apt for request in missing)]] if missing else []


def _is_exact(request: dpkg.Request) -> bool:
    """Return whether only one version satisfies a request, and not a pattern such as 1.2.*."""
    return request.relation == "=" and "*" not in request.version


def _is_provided(task: ModuleTask, packages: dpkg.Packages, request: dpkg.Request) -> bool:
    """Return whether an installed package provides this purely virtual package."""
    if request.relation or request.name not in packages.providers:
        return False
    return _candidate(task, request.name) == ""


def _candidate(task: ModuleTask, name: str) -> str:
    """Return the version that apt would install, or "" if there is none."""
    aptget.need_lists(task)
    release = task.args.get("default_release")
    options = ["-o", f"APT::Default-Release={release}"] if release else []
    completed = task.run(["apt-cache", *options, "policy", name], env=aptget.ENVIRONMENT)
    for line in completed.stdout.splitlines():
        if line.strip().startswith("Candidate:"):
            return line.split(":", 1)[1].strip().replace("(none)", "")
    return ""


def _check_satisfiable(task: ModuleTask, missing: List[dpkg.Request]) -> None:
    """Check ">=" before installing, because apt-get does not support this operator."""
    for request in missing:
        if request.relation != ">=":
            continue
        candidate = _candidate(task, request.name)
        if not candidate or not request.satisfied_by(candidate):
            raise task.fail(
                f"no version of {request.name} at or above {request.version} is available; "
                f"the candidate is {candidate or 'none'}"
            )


def _mark_manual(task: ModuleTask, names: List[str]) -> None:
    """Mark packages as manually installed, so that autoremove keeps them."""
    automatic = dpkg.auto_installed_names()
    names = [name for name in names if name.partition(":")[0] in automatic]
    if names:
        task.run(["apt-mark", "-qq", "manual", *names], env=aptget.ENVIRONMENT)


def removal(task: ModuleTask, unwanted: List[dpkg.Request]) -> List[List[str]]:
    """Plan state=absent."""
    packages = dpkg.packages()
    removable = []
    for request in unwanted:
        package = packages.find(request.name)
        if not package:
            continue
        left_over = package.configured_only and task.args["purge"]
        if left_over or (package.installed and request.satisfied_by(package.version)):
            removable.append(request.name)
    if not removable:
        return []
    options = ["--purge"] if task.args["purge"] else []
    options += ["--auto-remove"] if task.args["autoremove"] else []
    return [["remove", *options, *removable]]


def deb(task: ModuleTask, folder: str, options: Tuple[str, ...]) -> List[List[str]]:
    """Plan the installation of a .deb file, and download it first if it is a URL.

    Parameters:
        folder: where to store a download. It must exist until apt-get has finished.
        options: apt-get's options for this task.

    Raises:
        ModuleFailed: the file cannot be downloaded, is not a package, or conflicts with one.
    """
    path = task.args["deb"]
    if "://" in path:
        url = path
        path = os.path.join(folder, os.path.basename(url.split("?")[0]) or "package.deb")
        from provision.agent.web import http, http_request

        http.download(task, http_request.Request(url), path)
    elif not os.path.isfile(path):
        if task.check:
            return []
        raise task.fail(f"there is no file {path} on the node")
    fields = aptget.deb_fields(task, path)
    name = fields["Package"]
    if fields.get("Architecture", "all") != "all":
        name += ":" + fields["Architecture"]
    package = dpkg.packages().installed(name)
    if package:
        order = dpkg.compare(fields["Version"], package.version)
        if order == 0 or (order < 0 and not task.args["allow_downgrade"]):
            return []
    words = ["install", os.path.abspath(path)]
    if not task.args["force"]:
        _check_conflicts(task, words, options, fields.get("Replaces", ""))
    return [words]


def _check_conflicts(
    task: ModuleTask, words: List[str], options: Tuple[str, ...], replaces: str
) -> None:
    """Refuse a .deb file for which apt would remove packages that the file does not replace."""
    completed = aptget.run(task, words, task.args["lock_timeout"], (*options, "--simulate"))
    replaced = set(re.findall(r"(?:^|,)\s*([^\s,(:]+)", replaces))
    packages = dpkg.packages()
    for virtual_name in list(replaced):
        replaced.update(package.name for package in packages.providers.get(virtual_name, ()))
    lost = [
        step.name
        for step in aptget.parse_simulation(completed.stdout)
        if step.action != "Inst" and step.name.partition(":")[0] not in replaced
    ]
    if lost:
        raise task.fail(
            f"{os.path.basename(words[1])} conflicts with the installed packages "
            f"{', '.join(lost)}; if you no longer need them, remove them in an earlier task"
        )
