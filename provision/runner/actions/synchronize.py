"""synchronize: run rsync on this machine, or on the host that the task is delegated to."""

import re
import shlex
from dataclasses import replace
from pathlib import Path

from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed
from provision.playbook.model import Settings
from provision.runner.connections import resolver
from provision.runner.connections.confinement import confine
from provision.runner.connections.resolver import Connection
from provision.runner.context import Action, TaskContext
from provision.runner.files.lookup import find
from provision.runner.outcome import Result
from provision.transport import docker_exec, openssh
from provision.transport.pool import SessionPool
from provision.transport.target import Target

_ITEM = re.compile(r"(?m)^(?:[<>ch.][fdLDS]\S{9}|\*deleting) ")
_SWITCHES = (
    ("delay_updates", ("--delay-updates", "-F")),
    ("compress", ("--compress",)),
    ("delete", ("--delete-after",)),
    ("existing_only", ("--existing",)),
    ("checksum", ("--checksum",)),
    ("copy_links", ("--copy-links",)),
    ("archive", ("--archive",)),
    ("dirs", ("--dirs",)),
    ("partial", ("--partial",)),
)
_PARTS_OF_ARCHIVE = ("recursive", "links", "perms", "times", "owner", "group")


def run(context: TaskContext) -> Result:
    args = context.args
    if not args["src"] or not args["dest"]:
        raise TaskFailed("src and dest must not be empty", at=context.task.at)
    pushes = args["mode"] == "push"
    delegated = context.delegate is not None
    on_node = delegated and context.connection.target.connection != "local"
    # `local` is the path on the machine that runs rsync, and `remote` is the path on the host.
    local, remote = (args["src"], args["dest"]) if pushes else (args["dest"], args["src"])
    if not on_node:
        local = _local(context, local, must_exist=pushes)
    command = ["rsync", "--out-format=%i %n%L", *_options(context)]
    host = context.connection
    if delegated:
        # context.scope has the connection variables of the delegate.
        scope = context.play.scope(context.host, context.task, context.extras)
        host = resolver.resolve(context.host, scope, Settings(), context.run.options)
        connections = context.run.connections
        host = confine(host, connections.confined_to, connections.rehearsal)
    if host.target.connection != "local" and context.delegate != context.host:
        command += [f"--rsh={_rsync_words(_ssh(context, host.target, on_node))}"]
        become = context.connection.become
        if args["rsync_path"] or become:
            program = f"sudo -n -u {become.user} rsync" if become else ""
            command.append(f"--rsync-path={args['rsync_path'] or program}")
        remote = _remote(host.target, remote, args["set_remote_user"])
    elif not on_node:
        remote = _local(context, remote, must_exist=not pushes)
    rsync_context = context
    if not on_node:
        controller = Target(
            "localhost", connection="local", directory=str(context.scope["playbook_dir"])
        )
        rsync_context = replace(
            context, connect=lambda: Connection(controller), opened=None, _connection=None
        )
    paths = (local, remote) if pushes else (remote, local)
    command_args = context.arguments_for("command", {"argv": [*command, "--", *paths]})
    rsync = rsync_context.call("command", command_args, check=False)
    output = str(rsync.get("stdout", ""))
    result: Result = {"cmd": shlex.join(rsync.get("cmd") or command), "rc": rsync.get("rc")}
    if rsync.get("failed"):
        return {**result, "failed": True, "msg": rsync.get("stderr") or rsync.get("msg")}
    changed = bool(_ITEM.search(output))
    return {**result, "changed": changed, "msg": output, "stdout_lines": output.splitlines()}


def _options(context: TaskContext) -> list[str]:
    args = context.args
    options = ["--dry-run"] if context.check else []
    for name, words in _SWITCHES:
        options += words if args[name] else ()
    for name in _PARTS_OF_ARCHIVE:
        if args[name] is not None and args[name] is not args["archive"]:
            options.append(f"--{name}" if args[name] else f"--no-{name}")
    if args["rsync_timeout"]:
        options.append(f"--timeout={args['rsync_timeout']}")
    if args["link_dest"]:
        options += ["-H", "-vv", *(f"--link-dest={path}" for path in args["link_dest"])]
    return [*options, *args["rsync_opts"]]


def _ssh(context: TaskContext, target: Target, on_node: bool) -> list[str]:
    """Return an ssh command that connects to the host with the settings of the task's session."""
    if target.connection == docker_exec.NAME:
        return docker_exec.command(target)
    args = context.args
    port = args["dest_port"] or target.port
    keys: tuple[str, ...] = (args["private_key"],) if args["private_key"] else ()
    connections = context.run.connections
    if connections.rehearsal and not on_node and (args["dest_port"] or keys):
        # They are the server's port and key, and the machine's may differ.
        wanted = Connection(replace(target, port=port, key_files=(*keys, *target.key_files)))
        target = confine(wanted, connections.confined_to, connections.rehearsal).target
        port, keys = target.port, target.key_files
    if on_node:
        # The session's keys and known hosts are on this machine, not on the node.
        checking = "yes" if args["verify_host"] else "accept-new"
        command = ["ssh", *openssh.as_options("BatchMode=yes", f"StrictHostKeyChecking={checking}")]
        return command + (["-p", str(port)] if port else []) + (["-i", *keys] if keys else [])
    first = openssh.as_options("BatchMode=yes", "ControlMaster=no", "ClearAllForwardings=yes")
    is_same_login = port == target.port and not keys and args["set_remote_user"]
    if is_same_login and isinstance(context.run.sessions, SessionPool):
        first += context.run.sessions.shared_login(target)
    if target.known_hosts and target.host_key_checking:
        # The first value wins, so this excludes only a master that nothing has checked.
        first += openssh.as_options("ControlPath=none")
        first += openssh.pin_options(target, openssh.settings(target))
    # rsync names the user itself.
    target = replace(target, port=port, user=None, key_files=keys or target.key_files)
    return [target.ssh_executable, *first, *openssh.options(target)]


def _rsync_words(words: list[str]) -> str:
    """Join words for --rsh. rsync has no backslash escapes, and reads two quotes as one."""
    return " ".join(
        word if word == shlex.quote(word) else "'" + word.replace("'", "''") + "'" for word in words
    )


def _remote(target: Target, path: str, with_user: bool) -> str:
    if path.startswith("rsync://"):
        return path
    with_user &= target.connection != docker_exec.NAME
    address = f"[{target.address}]" if ":" in target.address else target.address
    return f"{target.user}@{address}:{path}" if with_user and target.user else f"{address}:{path}"


def _local(context: TaskContext, path: str, must_exist: bool) -> str:
    """Return the full path of a file or folder on this machine."""
    if ":" in path or Path(path).is_absolute():
        return path
    ending = "/" if path.rpartition("/")[2] in ("", ".") else ""
    if must_exist:
        return (
            str(find(context.search(), "files", path, at=context.task.at, directory=None)) + ending
        )
    return str(Path(str(context.scope["playbook_dir"]), Path(path).expanduser())) + ending


ACTION = Action(
    Spec(
        name="synchronize",
        collection="ansible.posix",
        summary="Copy files and folders with rsync, which must be installed on both machines.",
        params=(
            Param("src", "File or folder to copy.", required=True),
            Param("dest", "Destination.", required=True),
            Param(
                "mode",
                "`push` copies to the host, and `pull` from it.",
                default="push",
                choices=("push", "pull"),
            ),
            Param("archive", "Copy folders with all attributes.", type="bool", default=True),
            Param(
                "delete", "Delete files that the source does not have.", type="bool", default=False
            ),
            Param("checksum", "Compare checksums instead of times.", type="bool", default=False),
            Param("compress", "Compress the data in transit.", type="bool", default=True),
            Param("existing_only", "Only update existing files.", type="bool", default=False),
            Param("dirs", "Copy folders without their content.", type="bool", default=False),
            Param("partial", "Keep partially copied files.", type="bool", default=False),
            Param("delay_updates", "Replace all files at the end.", type="bool", default=True),
            Param("copy_links", "Copy the targets of links.", type="bool", default=False),
            *(
                Param(name, f"rsync's --{name}. [default: same as `archive`]", type="bool")
                for name in _PARTS_OF_ARCHIVE
            ),
            Param(
                "link_dest",
                "Folders with unchanged files, to which rsync creates hard links.",
                type="list",
                elements="str",
                default=[],
            ),
            Param("rsync_opts", "Additional options.", type="list", elements="str", default=[]),
            Param("rsync_path", "Path of rsync on the host."),
            Param("rsync_timeout", "I/O timeout in seconds.", type="int", default=0),
            Param("dest_port", "SSH port of the host.", type="int"),
            Param("private_key", "File with the SSH key.", type="path"),
            Param("set_remote_user", "Log in as ansible_user.", type="bool", default=True),
            Param("verify_host", "Check the host's key.", type="bool", default=False),
            Param(
                "use_ssh_args",
                "No effect, because the SSH options of the host always apply.",
                type="bool",
                default=False,
            ),
            Param(
                "ssh_connection_multiplexing",
                "Accepted for compatibility. It has no effect.",
                type="bool",
                default=False,
            ),
        ),
        diff=True,
        returns=(("cmd", "the command line"), ("rc", "exit status"), ("msg", "output")),
        source="https://docs.ansible.com/ansible/latest/collections/ansible/posix/synchronize_module.html",
    ),
    run,
)
