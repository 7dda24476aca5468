# `order` decides the batches and `run_once`, but not the lists of all hosts of the play.
- hosts: all
  gather_facts: false
  order: reverse_inventory
  serial: 2
  tasks:
    - copy:
        dest: "{{ work }}/{{ inventory_hostname }}"
        content: "{{ ansible_play_hosts }} {{ ansible_play_hosts_all }} {{ ansible_play_batch }}"
      run_once: true
- hosts: [db, web]
  gather_facts: false
  order: sorted
  tasks:
    - copy:
        dest: "{{ work }}/sorted"
        content: "{{ ansible_play_hosts }} {{ ansible_play_hosts_all }} {{ ansible_play_batch }}"
      run_once: true
- hosts: db:web2:web1
  gather_facts: false
  tasks:
    - copy:
        dest: "{{ work }}/pattern"
        content: "{{ ansible_play_hosts }} {{ ansible_play_hosts_all }} {{ ansible_play_batch }}"
      run_once: true
