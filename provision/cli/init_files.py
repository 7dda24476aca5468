"""The files that `provision init` writes beside provision.yaml, and what a project can rehearse."""

import json
import os
import re
import shlex
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import click

from provision.errors import DataError, UsageError
lazy from provision import processes
lazy from provision.cli import starting_substitutes
lazy from provision.cli.ansible_repository import (
    find_inventory,
    find_playbook,
    has_role_groups,
    is_configured,
)
lazy from provision.cluster.project.project_file import FILE, ProjectFile, read_project_file
lazy from provision.inventory.substitutes import FILE as SUBSTITUTES_FILE
lazy from provision.located import dump_data
lazy from provision.resources import resource

_PLAYBOOK = {"site.yml": "templates/project/site.yml"}
FILES = {
    "playbook": _PLAYBOOK,
    "inventory": {"inventory.yml": "templates/project/inventory.yml"},
    "machines": {
        "inventory/hosts.ini": "templates/project/hosts.ini",
        "inventory/group_vars/all.yml": "templates/project/all.yml",
    },
    "github": {**_PLAYBOOK, ".github/workflows/cluster.yml": "templates/project/github.yml"},
    "gitlab": {**_PLAYBOOK, ".gitlab-ci.yml": "templates/project/gitlab.yml"},
    "jenkins": {**_PLAYBOOK, "Jenkinsfile": "ci/Jenkinsfile"},
    "substitutes": {},
    "servers": {},
}
"""Maps each value of --with to the files to write, as {path in the project: template}."""

_REHEARSING_JOBS = {
    "templates/project/github.yml": "templates/project/github-rehearsal.yml",
    "templates/project/gitlab.yml": "templates/project/gitlab-rehearsal.yml",
}
_JOBS = (".github/workflows/cluster.yml", ".gitlab-ci.yml")
"""These work only at the top of a repository. A Jenkins job names its file."""
_JENKINS_SETTING = re.compile(r"  // PROVISION_REHEARSE .*\n  // (environment \{.*)")


@dataclass(frozen=True, slots=True)
class Rehearsable:
    """The inventory and the playbook that a project can rehearse."""

    inventory: Path
    playbook: Path


def has_job(kinds: tuple[str, ...]) -> bool:
    return not {"github", "gitlab", "jenkins"}.isdisjoint(kinds)


def _project_file() -> ProjectFile:
    """Return the declaration, or an empty one. Other files can be written despite its mistakes."""
    try:
        return read_project_file(Path.cwd())
    except DataError:
        return ProjectFile()


def find_rehearsal(named: Path | None, kinds: tuple[str, ...]) -> Rehearsable | None:
    """Return what the project can rehearse, or None if it has no inventory of servers.

    Raises:
        UsageError: --with servers cannot apply.
    """
    inventory = named or _find_inventory(kinds)
    if "servers" in kinds and (inventory is None or "machines" in kinds):
        raise UsageError(
            "--with servers needs the inventory of your servers, and excludes --with machines",
            hint="name it, as in `provision init --with servers -i production`",
        )
    if inventory is None:
        return None
    return Rehearsable(Path(os.path.relpath(inventory)), find_playbook() or Path("site.yml"))


def _find_inventory(kinds: tuple[str, ...]) -> Path | None:
    file = _project_file()
    if file.machines or "machines" in kinds:
        return None
    if len(file.inventories) == 1:
        return Path(file.inventories[0])
    return find_inventory() or (Path("inventory.yml") if "inventory" in kinds else None)


def write_files(kinds: tuple[str, ...], rehearsal: Rehearsable | None, *, is_new: bool) -> None:
    """Write the files of --with, and the substitutes that a new project or job needs."""
    if has_job(kinds):
        rehearsal = rehearsal or _rehearsal_of_machines(kinds)
    _write_copies(kinds, rehearsal)
    if rehearsal and has_job(kinds):
        _explain_missing_groups(rehearsal.inventory)
    if "substitutes" in kinds or (rehearsal and (is_new or has_job(kinds))):
        _write_substitutes(rehearsal, is_requested="substitutes" in kinds)


def _rehearsal_of_machines(kinds: tuple[str, ...]) -> Rehearsable | None:
    """Return what the job of a project without servers rehearses, or None if it runs a test."""
    declared = _project_file().machines
    if not declared and "machines" not in kinds:
        return None
    inventory = Path(os.path.relpath(declared or "inventory"))
    # Without the four groups, a test makes all hosts nodes, but a rehearsal installs nothing.
    if inventory.exists() and not has_role_groups(inventory):
        return None
    return Rehearsable(inventory, find_playbook() or Path("site.yml"))


def _explain_missing_groups(inventory: Path) -> None:
    if _project_file().names_inventory(str(inventory)) and not has_role_groups(inventory):
        click.echo(
            "the job installs Docker and Consul only on the hosts in swarm_managers and "
            f"swarm_workers; add these groups to {inventory}"
        )


def _write_copies(kinds: tuple[str, ...], rehearsal: Rehearsable | None) -> None:

    copies = {path: source for kind in kinds for path, source in FILES[kind].items()}
    if rehearsal and rehearsal.playbook != Path("site.yml") and "playbook" not in kinds:
        copies.pop("site.yml", None)
    existing = find_inventory() if "machines" in kinds else None
    if existing and existing.is_relative_to("inventory"):  # The examples would add hosts to it.
        click.echo("inventory exists and was not changed")
        copies = {path: copies[path] for path in copies if path not in FILES["machines"]}
    subfolder = _git("rev-parse", "--show-prefix").removesuffix("/") if has_job(kinds) else ""
    top = Path(*[".."] * len(Path(subfolder).parts))
    for path, source in copies.items():
        template = _REHEARSING_JOBS.get(source, source) if rehearsal else source
        text = resource(template).read_text(encoding="utf-8")
        if path == "Jenkinsfile":
            text = _jenkinsfile(text, rehearsal, subfolder)
        elif path in _JOBS:
            text = _job(text, rehearsal, subfolder)
        write(os.path.relpath(top / path) if path in _JOBS else path, text)


def _git(*arguments: str) -> str:
    """Return what git prints, or "" outside of a repository."""
    with suppress(OSError):
        result = processes.run(["git", *arguments], capture_output=True)
        return "" if result.returncode else os.fsdecode(result.stdout).removesuffix("\n")
    return ""


def _job(template: str, rehearsal: Rehearsable | None, subfolder: str) -> str:
    """Return a job in YAML with the project's paths and branch in place of the examples."""

    def quoted(path: Path | str) -> str:
        is_plain = re.fullmatch(r"[\w./-]+", str(path))
        return dump_data([str(path)])[2:-1] if is_plain else json.dumps(str(path))

    def with_folder(play: re.Match[str]) -> str:
        key = "folder" if play[2] == "play" else "PROVISION_FOLDER"
        return f"{play[1]}{key}: {quoted(subfolder)}\n{play[0]}"

    text = template.replace("[main]", f"[{quoted(_default_branch())}]")
    if rehearsal:
        paths = {"site.yml": rehearsal.playbook, "inventory": rehearsal.inventory}
        text = re.sub(r"(?m)(?<=: )(site\.yml|inventory)$", lambda m: quoted(paths[m[0]]), text)
    return re.sub(r"(?m)^( +)(play|PROVISION_PLAY):", with_folder, text) if subfolder else text


def _default_branch() -> str:
    if of_remote := _git("symbolic-ref", "--short", "refs/remotes/origin/HEAD"):
        return of_remote.removeprefix("origin/")
    local = _git("branch", "--list", "--format=%(refname:short)", "main", "master")
    return next(iter(local.split()), "main")


def _jenkinsfile(template: str, rehearsal: Rehearsable | None, subfolder: str) -> str:
    """Return a project's copy. Existing jobs may run the shipped file, so that has no settings."""

    def quoted(path: Path | str) -> str:
        return "'{}'".format(re.sub(r"(['\\])", r"\\\1", str(path)))

    lines = [f"PROVISION_FOLDER = {quoted(subfolder)}"] if subfolder else []
    if rehearsal:
        lines.append(f"PROVISION_REHEARSE = {quoted(rehearsal.inventory)}")
        lines.append(f"PROVISION_PLAY = {quoted(rehearsal.playbook)}")
    setting = "\n    ".join(["  environment {", *lines]) + "\n  }"
    return _JENKINS_SETTING.sub(lambda match: setting, template) if lines else template


def _write_substitutes(rehearsal: Rehearsable | None, *, is_requested: bool) -> None:

    is_new = not Path(SUBSTITUTES_FILE).exists()
    text = starting_substitutes.propose(rehearsal.inventory if rehearsal else None)
    if text is None:
        if is_requested:
            click.echo(f"nothing in this folder is encrypted, so it needs no {SUBSTITUTES_FILE}")
        return
    write(SUBSTITUTES_FILE, text)
    if is_new:
        click.echo("rehearsals use its made-up values in place of the vault, and name missing ones")


def explain_servers(inventory: Path, kinds: tuple[str, ...], *, is_declared_now: bool) -> None:
    """Say how an inventory's hosts can become the cluster's servers, if they have not."""
    setting = f"`servers: [./{inventory}]`"
    if "servers" in kinds and not is_declared_now:
        click.echo(f"to use these servers, set {setting} in {FILE}")
    if "servers" not in kinds and is_declared_now:
        click.echo(f"found the inventory {inventory}; {FILE} declares none of its hosts")
        if has_role_groups(inventory):
            click.echo(f"to manage its swarm, replace `nodes` there with {setting}")


def rehearse_step(rehearsal: Rehearsable) -> tuple[str, str]:
    declared = _project_file().inventories
    is_declared = declared == [str(rehearsal.inventory.absolute())]
    is_found = is_declared or (not declared and is_configured(rehearsal.inventory))
    playbook = str(rehearsal.playbook) if rehearsal.playbook.exists() else "PLAYBOOK"
    options = [] if is_found else ["-i", str(rehearsal.inventory)]
    command = shlex.join(["provision", "rehearse", playbook, *options])
    return command, "try the playbook on new machines; no server is contacted"


def write(path: str, text: str) -> None:
    """Write a file of the project unless it exists."""
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    try:
        with Path(path).open("x", encoding="utf-8") as file:
            file.write(text)
    except FileExistsError:
        click.echo(f"{path} exists and was not changed")
    else:
        click.echo(f"wrote {path}")
