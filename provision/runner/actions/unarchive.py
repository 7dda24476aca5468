"""unarchive: unpack an archive from the controller or the node."""

from provision.agent.modules.unarchive import SPEC
from provision.errors import CannotRun
from provision.runner.context import Action, TaskContext
from provision.runner.files.lookup import find
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    if args["creates"] and context.exists(args["creates"]):
        return {
            "changed": False,
            "skipped": True,
            "msg": f"skipped, since {args['creates']} exists",
        }
    if args["remote_src"] or args["copy"] is False or "://" in str(args["src"]):
        return context.call("unarchive", {**args, "remote_src": True, "copy": None})
    path = find(context.search(), "files", str(args["src"]), at=context.task.at, error=CannotRun)
    content = context.run.contents.get(path, bool(args.get("decrypt", True)), context.task.at)
    module_args = {**args, "src": str(path), "content_follows": True}
    return context.call("unarchive", module_args, content.data)


ACTION = Action(SPEC, run)
