---
# For playbooks that change Docker's files themselves. The role restarts Docker without this handler.
- name: Restart Docker
  ansible.builtin.include_tasks: restart.yml
  when: docker_restart | bool
