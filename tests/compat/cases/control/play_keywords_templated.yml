# Keywords of plays can be templates that use `vars`, `vars_files`, `vars_prompt` and `-e`.
# run: -e target=all
- name: "deploy {{ what }}"
  hosts: "{{ target | default('web') }}"
  gather_facts: "{{ what != 'it' }}"
  serial: "{{ n }}"
  strategy: "{{ 'linear' }}"
  order: "{{ ord }}"
  max_fail_percentage: "{{ pct }}"
  force_handlers: "{{ n == 2 }}"
  vars: {n: 2, what: it, pct: "{{ 10 * 4 }}"}
  vars_files: [vf.yml]
  vars_prompt:
    - {name: p, default: "50"}
  tasks:
    - shell: echo "{{ ansible_play_name }} {{ ansible_play_batch }} {{ ansible_facts | length }}" >> {{ work }}/{{ inventory_hostname }}
    - command: "true"
      changed_when: inventory_hostname == 'web1'
      notify: h
    - command: "test {{ inventory_hostname }} != web2"
    - shell: echo after >> {{ work }}/{{ inventory_hostname }}
  handlers:
    - name: h
      shell: echo handler >> {{ work }}/{{ inventory_hostname }}
- hosts: all
  gather_facts: false
  serial: ["{{ one }}", "{{ p }}%"]
  vars: {one: 1}
  vars_prompt:
    - {name: p, default: "50"}
  tasks:
    - shell: echo "{{ ansible_play_batch }}" >> {{ work }}/{{ inventory_hostname }}
