"""uri: send an HTTP request from the node. The body can contain files from the controller."""

from provision.agent.modules.uri import SPEC
from provision.agent.task import ModuleFailed
from provision.agent.web import multipart
from provision.errors import TaskFailed
from provision.runner.context import Action, TaskContext
from provision.runner.files.lookup import find, read
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    if context.check:
        return {"changed": False, "skipped": True, "msg": "uri is skipped in check mode"}
    body_is_file = args["src"] is not None
    if args["remote_src"] or not (body_is_file or args["body_format"] == "form-multipart"):
        return context.call("uri", args)

    def content(name: str) -> bytes:
        path = find(context.search(), "files", name, at=context.task.at)
        return read(path, context.run.options.vault, True, context.task.at)

    if body_is_file:
        body, content_type = content(str(args["src"])), None
    else:
        try:
            body, content_type = multipart.encode(args["body"], content)
        except ModuleFailed as error:
            raise TaskFailed(error.message, at=context.task.at) from None
    changes = {"content_follows": True, "content_type": content_type, "body": None, "src": None}
    return context.call("uri", {**args, **changes}, body)


ACTION = Action(SPEC, run)
