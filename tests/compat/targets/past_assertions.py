"""Run provision, but let each `assert` pass whose result the playbook does not look at.

A difference in wording ends a target, and can hide a later difference in behavior. Each assertion
that fails is printed after the word DIFFERS, to the descriptor 9 if the target's script has one.
Secrets get the placeholder of ansible-core.
"""

import os
from contextlib import suppress

from provision.cli import main
from provision.errors import ProvisionError
from provision.runner import censor, run_secrets
from provision.runner.actions import assert_

_strict = assert_.run


def _report(text):
    line = f"DIFFERS {text}\n".encode(errors="replace")
    with suppress(OSError):
        os.write(9, line)
        return
    os.write(2, line)


def _run(context):
    task = context.task
    if task.register or task.settings.ignore_errors:
        return _strict(context)
    for condition in assert_._conditions(context.args["that"], context):
        try:
            if not context.run.templar.condition(condition, context.scope, at=task.at):
                _report(f"{task.at}: {condition}")
        except ProvisionError as error:
            _report(f"{task.at}: {condition}: {error}")
    return {"changed": False, "msg": context.args["success_msg"] or "All assertions passed"}


if __name__ == "__main__":
    assert_.ACTION = assert_.ACTION._replace(run=_run)
    censor.HIDDEN = run_secrets.HIDDEN = "$REDACTED$"
    main()
