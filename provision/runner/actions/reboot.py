"""reboot: restart the machine, and wait until it can run tasks again."""

import shlex
import time

from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed, Unreachable
from provision.runner.actions.wait_for_connection import wait_until_reachable
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result

BOOT_ID = "cat /proc/sys/kernel/random/boot_id && cut -d' ' -f22 /proc/1/stat"
"""A command whose output differs after each boot.

A container has the boot ID of its host, so the output includes the start time of the init process.
"""
_PATHS = ("/sbin", "/bin", "/usr/sbin", "/usr/bin", "/usr/local/sbin")
# Run the command in the background, so that the reply arrives before the node restarts.
_COMMAND = "(sleep {delay}; {command}) >/dev/null 2>&1 </dev/null &"


def run(context: TaskContext) -> Result:
    args = context.args
    if context.connection.target.connection == "local":
        raise TaskFailed("reboot would restart this machine itself", at=context.task.at)
    if context.check:
        return {"changed": True, "rebooted": True, "elapsed": 0}
    started = time.monotonic()
    deadline = started + args["reboot_timeout"]
    old_boot_id = _shell(context, args["boot_time_command"])
    _request_reboot(context)
    context.report_progress(f"waiting up to {args['reboot_timeout']:g} s for the host to restart")
    context.sleep(args["pre_reboot_delay"] + 1)
    while True:
        context.reconnect()
        try:
            if _shell(context, args["boot_time_command"]) != old_boot_id:
                break
        except Unreachable, TaskFailed:
            pass
        if time.monotonic() >= deadline:
            raise TaskFailed(
                f"the host was still not ready {args['reboot_timeout']:g} seconds after the reboot",
                host=context.host,
                hint="raise reboot_timeout, or check the host's console",
            )
        context.sleep(1)
    if args["post_reboot_delay"]:
        context.report_progress(
            f"the host has restarted; waiting {args['post_reboot_delay']:g} s more"
        )
        context.sleep(args["post_reboot_delay"])
    wait_until_reachable(context, deadline, 1)
    if args["test_command"]:
        _shell(context, args["test_command"])
    return {"changed": True, "rebooted": True, "elapsed": int(time.monotonic() - started)}


def _request_reboot(context: TaskContext) -> None:
    args = context.args
    message = shlex.quote(args["msg"])
    command = args["reboot_command"] or (
        f"systemctl reboot --message={message} || shutdown -r now {message}"
    )
    path = shlex.quote(":".join(str(folder) for folder in args["search_paths"]))
    command = f'PATH="$PATH":{path}; {command}'
    line = _COMMAND.format(delay=args["pre_reboot_delay"] + 0.5, command=command)
    try:
        _shell(context, line)
    except Unreachable:
        return


def _shell(context: TaskContext, line: str) -> str:
    on_output, context.on_output = context.on_output, None  # hide the output of these commands
    try:
        result = context.call("shell", context.arguments_for("shell", {"cmd": line}), timeout=30)
    finally:
        context.on_output = on_output
    if result.get("failed") or result.get("rc"):
        raise TaskFailed(f"'{line}' failed: {result.get('stderr') or result.get('msg')}")
    return str(result.get("stdout", "")).strip()


ACTION = Action(
    Spec(
        name="reboot",
        summary="Restart the machine, and wait until it can run tasks again.",
        params=(
            Param("reboot_timeout", "Maximum time in seconds.", type="float", default=600),
            Param(
                "pre_reboot_delay",
                "Seconds to wait before the restart.",
                type="float",
                default=0,
            ),
            Param(
                "post_reboot_delay",
                "Seconds to wait after the restart.",
                type="float",
                default=0,
            ),
            Param(
                "test_command",
                "Command that must succeed after the restart.",
                default="whoami",
            ),
            Param("reboot_command", "Command that restarts the machine."),
            Param(
                "boot_time_command",
                "Command whose output differs after each boot.",
                default=BOOT_ID,
            ),
            Param("connect_timeout", "Accepted for compatibility. It has no effect.", type="float"),
            Param(
                "msg",
                "Message to users of the machine.",
                default="Reboot initiated by Ansible",
            ),
            Param(
                "search_paths",
                "Additional folders that contain the commands.",
                type="list",
                elements="str",
                default=list(_PATHS),
            ),
        ),
        returns=(
            ("rebooted", "whether the machine was restarted"),
            ("elapsed", "duration in seconds"),
        ),
    ),
    run,
)
