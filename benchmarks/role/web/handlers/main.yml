- name: Reload
  ansible.builtin.command: touch /srv/web/reloaded
  changed_when: true
