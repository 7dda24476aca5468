"""A module that only uses Ansible's library."""

from ansible.module_utils.basic import AnsibleModule

module = AnsibleModule({"number": {"type": "int"}})
module.exit_json(number=module.params["number"])
