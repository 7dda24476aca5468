"""A Git repository on the node, managed with the git program."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from typing import Any, Dict, List, Mapping, NamedTuple, Optional

from provision.agent.filesystem import safe_path
from provision.agent.task import Completed, ModuleFailed, ModuleTask

_SHA = re.compile(r"^[0-9a-fA-F]{40}([0-9a-fA-F]{24})?$")
# This key is in a clone's configuration until its first checkout has finished.
_UNFINISHED = "provision.unfinished"


def environment(args: Mapping[str, Any]) -> Dict[str, str]:
    """Return variables that keep git from asking questions and configure how it uses SSH."""
    options = [] if args["ssh_opts"] is None else shlex.split(args["ssh_opts"])
    options += ["-o", "BatchMode=yes"]
    if args["accept_newhostkey"]:
        options += ["-o", "StrictHostKeyChecking=accept-new"]
    if args["accept_hostkey"]:
        options += ["-o", "StrictHostKeyChecking=no"]
    if args["key_file"]:
        options += ["-i", args["key_file"], "-o", "IdentitiesOnly=yes"]
    command = " ".join(shlex.quote(word) for word in ["ssh", *options])
    return {"GIT_SSH_COMMAND": command, "GIT_TERMINAL_PROMPT": "0", "LC_ALL": "C.UTF-8"}


def _normalize_url(url: str) -> str:
    """Return the path for a file: URL, because both name the same repository."""
    return re.sub("^file://", "", url.strip())


class Target(NamedTuple):
    """A revision to check out, and the local branch that follows it, if there is one."""

    revision: str
    branch: Optional[str]


class Repository:
    """The repository that the task's arguments describe.

    Every method raises ModuleFailed if git fails.
    """

    def __init__(self, task: ModuleTask) -> None:
        self.task = task
        self.args = task.args
        self.dest = (task.args["dest"] or "").rstrip("/")
        self.remote: str = task.args["remote"]
        self.url: str = task.args["repo"]
        self.version: str = task.args["version"]
        self.env = environment(task.args)
        # If dest is not a valid repository, git must not act on one that surrounds it.
        self._ceiling = {"GIT_CEILING_DIRECTORIES": os.path.dirname(os.path.realpath(self.dest))}

    def git(self, *words: str, inside: bool = True, must_succeed: bool = True) -> Completed:
        """Run git, in the repository unless ``inside`` is False."""
        command = [self.args["executable"] or "git", *words]
        if self.args["umask"] is not None:
            command = ["sh", "-c", 'umask "$0" && exec "$@"', str(self.args["umask"]), *command]
        with contextlib.ExitStack() as stack:
            cwd = stack.enter_context(safe_path.pinned(self.dest)) if inside else None
            env = dict(self.env, **self._ceiling) if inside else self.env
            return self.task.run(command, cwd=cwd, env=env, must_succeed=must_succeed)

    def exists(self) -> bool:
        """Return whether dest is a repository of the requested kind."""
        marker = "config" if self.args["bare"] else ".git"
        return os.path.exists(os.path.join(self.dest, marker))

    def is_unfinished(self) -> bool:
        """Return whether dest is a clone whose first checkout failed or was interrupted."""
        if self.args["bare"] or os.path.exists(os.path.join(self.directory(), "index")):
            return False
        # A missing index is not enough, because the files could contain local modifications.
        return (
            os.listdir(self.dest) == [".git"]
            or self.git("config", "--local", _UNFINISHED, must_succeed=False).rc == 0
        )

    def remove_index_lock(self) -> None:
        """Remove the lock that a killed checkout leaves behind."""
        with safe_path.pinned_name(os.path.join(self.directory(), "index.lock")) as lock:
            if os.path.lexists(lock):
                os.unlink(lock)

    def directory(self) -> str:
        """Return the absolute path of git's own files."""
        return self.git("rev-parse", "--absolute-git-dir").stdout.strip()

    def head(self) -> Optional[str]:
        """Return the commit that is checked out, or the version's commit in a bare repository."""
        revision = self.version if self.args["bare"] else "HEAD"
        completed = self.git(
            "rev-parse", "--verify", "-q", f"{revision}^{{commit}}", must_succeed=False
        )
        return completed.stdout.strip() or None

    def modified(self) -> bool:
        """Return whether files under version control differ from the commit."""
        if self.args["bare"]:
            return False
        status = self.git("status", "--porcelain", "--untracked-files=no")
        return bool(status.stdout.strip())

    def remote_head(self) -> Optional[str]:
        """Return the version's commit at the remote, or None if the remote does not have it."""
        if _SHA.match(self.version):
            return self.version.lower()
        names = [self.version]
        if self.version == "HEAD":
            branch = self._current_branch() if self.dest and self.exists() else ""
            names[:0] = [f"refs/heads/{branch}"] if branch else []
        else:
            names = [f"refs/tags/{self.version}^{{}}", f"refs/tags/{self.version}"]
            names.insert(0, f"refs/heads/{self.version}")
        completed = self.git("ls-remote", self.url, *names, inside=False)
        rows = [line.partition("\t") for line in completed.stdout.splitlines()]
        commits = {name: commit for commit, _, name in rows}
        return next((commits[name] for name in names if name in commits), None)

    def clone(self) -> None:
        """Clone the repository, and check out the version."""
        args = self.args
        words = ["clone", "--origin", self.remote]
        words += ["--bare"] if args["bare"] else ["--no-checkout", f"--config={_UNFINISHED}=true"]
        words += ["--reference", args["reference"]] if args["reference"] else []
        if args["separate_git_dir"] is not None:
            words += [f"--separate-git-dir={args['separate_git_dir']}"]
        is_named_ref = self.version != "HEAD" and not _SHA.match(self.version)
        if args["depth"] and args["depth"] > 0:
            words += ["--depth", str(args["depth"])]
        if (args["depth"] or args["single_branch"]) and is_named_ref and self.remote_head():
            words += ["--branch", self.version]
        words += ["--single-branch"] if args["single_branch"] else []
        safe_path.make_directories(os.path.dirname(self.dest) or ".")
        with safe_path.pinned_name(self.dest) as pinned_dest:
            try:
                self.git(*words, "--", self.url, pinned_dest, inside=False)
            except ModuleFailed as error:
                message = error.message.replace(pinned_dest, self.dest)
                raise ModuleFailed(message, **error.result) from None
        if args["bare"] and self.remote != "origin":
            self.git("remote", "add", self.remote, self.url, must_succeed=False)
        if args["refspec"] or (args["depth"] and _SHA.match(self.version)):
            self.fetch()
        if not args["bare"]:
            self.switch(force=True)

    def set_url(self) -> bool:
        """Set the remote's URL to repo, and return whether it has changed."""
        completed = self.git("remote", "get-url", self.remote, must_succeed=False)
        if completed.rc != 0:
            self.git("remote", "add", self.remote, self.url)
            return True
        if _normalize_url(completed.stdout) == _normalize_url(self.url):
            return False
        self.git("remote", "set-url", self.remote, self.url)
        return True

    def fetch(self) -> None:
        """Fetch everything that may be needed. A shallow clone stays shallow."""
        args = self.args
        words = ["fetch", "--force", self.remote]
        words += ["--depth", str(args["depth"])] if args["depth"] and args["depth"] > 0 else []
        refspecs = [args["refspec"]] if args["refspec"] else []
        if args["bare"]:
            refspecs += ["+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*"]
        elif args["depth"] and _SHA.match(self.version) and not refspecs:
            refspecs += [f"+{self.version}:refs/remotes/{self.remote}/{self.version}"]
        elif args["depth"] and self.version != "HEAD" and not refspecs:
            refspecs += self._shallow_refspecs()
        else:
            words += ["--tags"]
            refspecs += [f"+refs/heads/*:refs/remotes/{self.remote}/*"]
        self.git(*words, *refspecs)

    def _shallow_refspecs(self) -> List[str]:
        names = {
            f"refs/heads/{self.version}": f"refs/remotes/{self.remote}/{self.version}",
            f"refs/tags/{self.version}": f"refs/tags/{self.version}",
        }
        remote_refs = self.git("ls-remote", self.url, *names).stdout
        return [f"+{name}:{names[name]}" for name in names if f"\t{name}\n" in remote_refs + "\n"]

    def target(self) -> Target:
        """Return what the version stands for after a fetch. HEAD stays on the current branch."""
        branch = self.version
        if self.version == "HEAD":
            branch = self._current_branch()
            if not self._has_ref(f"refs/remotes/{self.remote}/{branch}"):
                branch = self._default_branch()
        tracking = f"refs/remotes/{self.remote}/{branch}"
        if self._has_ref(tracking) and not _SHA.match(self.version):
            return Target(tracking, branch)
        commit = f"{self.version}^{{commit}}"
        if self.git("rev-parse", "--verify", "-q", commit, must_succeed=False).rc != 0:
            raise self.task.fail(
                f"cannot check out '{self.version}' in {self.dest}: the repository has no such "
                "branch, tag or commit; correct version"
            )
        return Target(self.version, None)

    def switch(self, force: bool, target: Optional[Target] = None) -> None:
        """Check out the version. A branch tracks its remote branch; other versions detach HEAD.

        Parameters:
            force: discard local modifications, and overwrite untracked files that are in the way.
        """
        revision, branch = target or self.target()
        options = ["--force"] if force else []
        if branch:
            self.git("checkout", *options, "-B", branch, revision)
            self.git("branch", f"--set-upstream-to={self.remote}/{branch}", must_succeed=False)
        else:
            self.git("checkout", *options, revision, "--")
        self.git("config", "--local", "--unset", _UNFINISHED, must_succeed=False)

    def refuse_untracked(self, target: Target) -> None:
        """Fail if the first checkout of a branch would overwrite an untracked file."""
        if not target.branch or self._has_ref(f"refs/heads/{target.branch}"):
            return
        untracked = self.git("ls-files", "-z", "--others", "--exclude-standard").stdout
        incoming = self.git("ls-tree", "-rz", "--name-only", target.revision).stdout
        names = set(untracked.split("\0")) & set(incoming.split("\0")) - {""}
        if names:
            raise self.task.fail(
                f"cannot check out '{self.version}' in {self.dest}: the untracked file "
                f"{min(names)} would be overwritten; move it away"
            )

    def _current_branch(self) -> str:
        name = self.git("symbolic-ref", "-q", "HEAD", must_succeed=False).stdout.strip()
        return name[len("refs/heads/") :]

    def _has_ref(self, ref: str) -> bool:
        return self.git("show-ref", "--verify", "-q", ref, must_succeed=False).rc == 0

    def _default_branch(self) -> str:
        name = f"refs/remotes/{self.remote}/HEAD"
        self.git("remote", "set-head", self.remote, "--auto", must_succeed=False)
        branch = self.git("symbolic-ref", "-q", name, must_succeed=False).stdout.strip()
        prefix = f"refs/remotes/{self.remote}/"
        return branch[len(prefix) :] if branch.startswith(prefix) else "HEAD"

    def submodules(self, force: bool = True) -> bool:
        """Update the submodules, and return whether any has changed."""
        if self.args["bare"] or not os.path.exists(os.path.join(self.dest, ".gitmodules")):
            return False
        before = self.git("submodule", "status", "--recursive", must_succeed=False).stdout
        self.git("submodule", "sync", "--recursive")
        words = ["submodule", "update", "--init", "--recursive", *(["--force"] if force else [])]
        self.git(*words, *(["--remote"] if self.args["track_submodules"] else []))
        return before != self.git("submodule", "status", "--recursive").stdout

    def verify(self, commit: str = "HEAD") -> None:
        """Check that the commit or annotated tag has a valid signature from an allowed key."""
        kind = self.git("cat-file", "-t", self.version, must_succeed=False).stdout.strip()
        word = "verify-tag" if kind == "tag" else "verify-commit"
        revision = self.version if kind == "tag" else commit
        completed = self.git(word, "--raw", revision, must_succeed=False)
        if completed.rc != 0:
            raise self.task.fail(
                f"the signature of {revision} in {self.dest} is not valid: "
                f"{completed.stderr.strip()}"
            )
        allowed = [
            fingerprint.replace(" ", "").upper() for fingerprint in self.args["gpg_allowlist"]
        ]
        signers = re.findall(r"^\[GNUPG:\] VALIDSIG (\S+).* (\S+)$", completed.stderr, re.M)
        if allowed and not any(key.upper() in allowed for pair in signers for key in pair):
            keys = ", ".join(sorted({key for pair in signers for key in pair})) or "an unknown key"
            raise self.task.fail(f"{revision} is signed by {keys}, which gpg_allowlist lacks")
