"""An action that stays on the controller."""

from ansible.plugins.action import ActionBase


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        return {**result, "msg": f"{self._task.args['name']} at {task_vars['domain']}"}
