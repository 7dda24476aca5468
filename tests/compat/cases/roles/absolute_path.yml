# The name of a role that a playbook gives as an absolute path.
# differs: a role with an absolute path has its folder's name in `role_name` and in the titles of tasks; Ansible uses the whole path
# exit: 0
- hosts: web1
  gather_facts: false
  roles:
    - role: "{{ playbook_dir }}/elsewhere/web"
