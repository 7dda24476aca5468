# An undefined value in the `label` of a loop item does not fail the task.
- hosts: web1
  gather_facts: false
  tasks:
    - command: echo {{ item.name | default('none') }}
      loop: [{name: a}, {nome: b}]
      loop_control: {label: "{{ item.name }}"}
      register: labels
    - command: echo {{ item }}
      loop: [first, second]
      loop_control: {label: "{{ echoed.stdout }}"}
      when: item == "first"
      register: echoed
    - copy:
        content: "{{ [labels.results[1].stdout, echoed.results[1] is skipped] }}"
        dest: "{{ work }}/labels"
