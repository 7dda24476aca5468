"""Check out Git repositories."""

from __future__ import annotations

import os
import shutil
import tempfile
from typing import Any, Dict

from provision.agent.filesystem import archives, files
from provision.agent.filesystem.gitrepo import Repository
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="git",
    summary="Check out a version of a Git repository.",
    params=(
        Param("repo", "The URL, or a path on the node.", required=True, aliases=("name",)),
        Param("dest", "The directory. Not required with clone=false.", type="path"),
        Param(
            "version",
            "A branch, a tag, a full SHA-1, or HEAD for the current or default branch.",
            default="HEAD",
        ),
        Param("remote", "The remote's name.", default="origin"),
        Param("update", "Update an existing checkout.", type="bool", default=True),
        Param("clone", "Clone if there is no repository.", type="bool", default=True),
        Param(
            "force",
            "Discard local modifications. Untracked files in the way are overwritten, except by "
            "the first checkout of a branch.",
            type="bool",
            default=False,
        ),
        Param("depth", "Fetch only this many commits.", type="int"),
        Param("single_branch", "Only clone the version's branch.", type="bool", default=False),
        Param("bare", "Clone without a working tree.", type="bool", default=False),
        Param("refspec", "An additional refspec to fetch."),
        Param("reference", "A local repository to copy objects from."),
        Param("separate_git_dir", "The folder for git's own files, outside dest.", type="path"),
        Param("recursive", "Include submodules.", type="bool", default=True),
        Param(
            "track_submodules",
            "Check out the latest commits of submodules' branches, not the recorded commits.",
            type="bool",
            default=False,
        ),
        Param("verify_commit", "Require a good signature.", type="bool", default=False),
        Param(
            "gpg_allowlist",
            "Fingerprints of allowed keys. Default: any known key.",
            type="list",
            elements="str",
            default=[],
        ),
        Param("archive", "Also write the version to this zip, tar, tgz or tar.gz.", type="path"),
        Param("archive_prefix", "A prefix for names in the archive."),
        Param("ssh_opts", "Options for ssh."),
        Param("key_file", "The private SSH key on the node.", type="path"),
        Param("accept_hostkey", "Accept any host key.", type="bool", default=False),
        Param(
            "accept_newhostkey", "Accept host keys of unknown hosts.", type="bool", default=False
        ),
        Param("executable", "The git program.", type="path"),
        Param("umask", "The umask, in octal.", type="raw"),
    ),
    diff=True,
    returns=(
        ("before", "the previous commit; none for a new checkout"),
        ("after", "the current commit"),
        ("remote_url_changed", "whether the remote's URL has changed"),
        ("git_dir_before", "the previous folder of git's own files, if they were moved"),
        ("git_dir_now", "their new folder, if they were moved"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/git_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    if args["dest"] is None and args["clone"]:
        raise task.fail("dest is required, unless clone=false")
    if args["separate_git_dir"] and args["bare"]:
        raise task.fail("separate_git_dir and bare cannot be combined")
    if args["archive_prefix"] and not args["archive"]:
        raise task.fail("archive_prefix needs archive")
    if args["archive"]:
        _archive_format(task)
    if isinstance(args["umask"], int):
        # YAML reads 0022 as a number.
        args["umask"] = f"{args['umask']:o}"
    if shutil.which(args["executable"] or "git") is None:
        raise task.fail("there is no git on the node; install the package git first")
    repository = Repository(task)
    result: Dict[str, Any] = {"changed": False, "before": None}
    if not repository.dest or not repository.exists():
        return _clone(task, repository, result)
    if repository.is_unfinished():
        return _archive(task, repository, _update(task, repository, result, unfinished=True))
    result["before"] = repository.head()
    if not args["update"]:
        result["after"] = result["before"]
        return _archive(task, repository, result)
    return _archive(task, repository, _update(task, repository, result))


def _clone(task: ModuleTask, repository: Repository, result: Dict[str, Any]) -> Dict[str, Any]:
    args = task.args
    if task.check or not args["clone"]:
        result.update(changed=True, after=repository.remote_head())
        if task.diff:
            result["diff"] = _diff(result)
        return result
    if os.path.isdir(repository.dest) and os.listdir(repository.dest):
        raise task.fail(f"{repository.dest} is not empty and not a git repository")
    repository.clone()
    if args["recursive"]:
        repository.submodules()
    if args["verify_commit"]:
        repository.verify()
    result.update(changed=True, after=repository.head())
    if task.diff:
        result["diff"] = _diff(result)
    return _archive(task, repository, result)


def _update(
    task: ModuleTask, repository: Repository, result: Dict[str, Any], unfinished: bool = False
) -> Dict[str, Any]:
    args = task.args
    # Git reports all files of an unfinished clone as deleted.
    modified = not unfinished and repository.modified()
    if modified and not args["force"]:
        raise task.fail(
            f"Local modifications exist in the destination: {repository.dest} (force=no).",
            before=result["before"],
        )
    if task.check:
        after = repository.remote_head() or result["before"]
        result.update(changed=modified or after != result["before"], after=after)
        result["remote_url_changed"] = False
        if task.diff and result["changed"]:
            result["diff"] = _diff(result)
        return result
    _move_git_dir(task, repository, result)
    if unfinished:
        repository.remove_index_lock()
    result["remote_url_changed"] = repository.set_url()
    repository.fetch()
    # Local modifications are only discarded once the version is known to exist and be trusted.
    target = None if args["bare"] else repository.target()
    if args["verify_commit"]:
        repository.verify(target.revision if target else "HEAD")
    force = args["force"] or unfinished
    if target and not unfinished:
        repository.refuse_untracked(target)
    if target:
        repository.switch(force, target)
    if modified:
        result["msg"] = f"Local modifications exist in the destination: {repository.dest}"
    submodules_changed = repository.submodules(force) if args["recursive"] else False
    result["after"] = repository.head()
    result["changed"] = (
        result["changed"]
        or modified
        or submodules_changed
        or result["remote_url_changed"]
        or result["before"] != result["after"]
    )
    if task.diff and result["before"] != result["after"]:
        result["diff"] = _diff(result)
    return result


def _diff(result: Dict[str, Any]) -> Dict[str, str]:
    return {
        "before": f"{result['before'] or ''}\n".lstrip("\n"),
        "after": f"{result['after']}\n",
        "before_header": "commit",
        "after_header": "commit",
    }


def _move_git_dir(task: ModuleTask, repository: Repository, result: Dict[str, Any]) -> None:
    """Move git's own files to ``separate_git_dir`` if they are elsewhere."""
    git_dir = task.args["separate_git_dir"]
    if not git_dir:
        return
    current_dir = repository.directory()
    if os.path.realpath(current_dir) == os.path.realpath(git_dir):
        return
    if os.path.lexists(git_dir):
        raise task.fail(f"cannot move {current_dir} to {git_dir}, which already exists")
    repository.git("init", f"--separate-git-dir={git_dir}")
    result.update(changed=True, git_dir_before=current_dir, git_dir_now=repository.directory())


def _archive_format(task: ModuleTask) -> str:
    path = task.args["archive"]
    kinds = {".zip": "zip", ".tar.gz": "tar.gz", ".tgz": "tgz", ".tar": "tar"}
    kind = next((kinds[end] for end in kinds if path.endswith(end)), None)
    if kind is None:
        raise task.fail(f"archive {path} has to end in one of {', '.join(kinds)}")
    return kind


def _archive(task: ModuleTask, repository: Repository, result: Dict[str, Any]) -> Dict[str, Any]:
    """Write the ``archive``, unless one with the same content exists."""
    path = task.args["archive"]
    if not path or task.check:
        return result
    kind = _archive_format(task)
    with tempfile.TemporaryDirectory(prefix="provision-git-") as folder:
        archive = os.path.join(folder, "archive." + kind)
        words = ["archive", f"--format={kind}", f"--output={archive}"]
        words += [f"--prefix={task.args['archive_prefix']}"] if task.args["archive_prefix"] else []
        repository.git(*words, repository.version)
        if not os.path.isfile(path) or archives.contents(archive) != archives.contents(path):
            files.existing_parent(task, path)
            files.replace(path, archive)
            result["changed"] = True
    return result
