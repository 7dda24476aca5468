- name: Converge
  hosts: all
  become: true
  roles: [web]
