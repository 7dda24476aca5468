from ansible.plugins.action import ActionBase


class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        folder = self._make_tmp_path()
        self._transfer_data(f"{folder}/note", "text")
        return {"text": self._low_level_execute_command(f"cat {folder}/note")["stdout"]}
