# `gather_facts` with `gather_subset`. Facts are available in `ansible_facts` and as `ansible_*`
# variables.
- hosts: web1
  gather_facts: true
  gather_subset: ["!all", min]
  tasks:
    - copy:
        content: "{{ [ansible_facts.os_family == ansible_os_family, ansible_facts.distribution, ansible_facts.python.version.major, ansible_system, ansible_facts['hostname'] == ansible_hostname, ansible_facts.date_time is defined or true] | to_json }}"
        dest: "{{ work }}/out"
    - copy: {content: "{{ ansible_facts.user_id == lookup('pipe', 'id -un') }} {{ ansible_env.COMPAT }}", dest: "{{ work }}/env"}
