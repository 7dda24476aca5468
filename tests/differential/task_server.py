"""Run Ansible's action plugins on request, on a local connection and without a playbook.

The protocol is that of server.py. The modules that a plugin calls run in forks of this process,
which saves packing them and starting Python.
"""

import json
import os
import sys

from ansible.parsing.dataloader import DataLoader
from ansible.playbook.play_context import PlayContext
from ansible.playbook.task import Task
from ansible.plugins import loader as plugins
from ansible.plugins.action import ActionBase
from ansible.template import Templar
from server import run_module


def execute_module(action, module_name, module_args=None, ignore_unknown_opts=False, **_):
    args = action._task.args if module_args is None else module_args
    name = module_name.rpartition(".")[2]
    args = {**args, "_ansible_check_mode": action._task.check_mode, "_ansible_module_name": name}
    args["_ansible_ignore_unknown_opts"] = ignore_unknown_opts
    return run_module(f"ansible.modules.{name}", args)


def run_action(name, args, check, variables):
    loader, context, task = DataLoader(), PlayContext(), Task()
    task.set_loader(loader)
    task.action, task.args, task.check_mode, task.diff = name, args, check, False
    connection = plugins.connection_loader.get("local", context)
    connection._shell.set_options(direct={"remote_tmp": os.environ["ANSIBLE_REMOTE_TMP"]})
    action = plugins.action_loader.get(
        name,
        task=task,
        connection=connection,
        play_context=context,
        loader=loader,
        templar=Templar(loader, variables),
        shared_loader_obj=plugins,
    )
    try:
        return action.run(task_vars=variables)
    except Exception as error:  # noqa: BLE001 - plugins report most failures this way
        return {"failed": True, "msg": repr(error)}


if __name__ == "__main__":
    os.umask(0o022)
    plugins.init_plugin_loader()
    ActionBase._execute_module = execute_module
    for line in sys.stdin:
        print(json.dumps(run_action(**json.loads(line)), default=str), flush=True)
