# $NAME and ~ in a path come from the task's environment.
---
- hosts: web1
  gather_facts: false
  environment: {PLACE: "{{ work }}"}
  tasks:
    - file: {path: $PLACE/folder, state: directory}
    - copy: {content: "x", dest: "${PLACE}/folder/copied"}
    - lineinfile: {path: $PLACE/lines, line: x, create: true}
    - command: {cmd: touch touched, chdir: $PLACE, creates: $PLACE/missing}
    - command: {cmd: "false", creates: $PLACE/lines}
    - find: {paths: [$PLACE/folder]}
      register: found
      failed_when: found.matched != 1
    - tempfile:
      environment: {TMPDIR: "{{ item }}"}
      loop: ["{{ work }}/folder", "{{ work }}"]
      register: made
      failed_when: made.path | dirname != item
    - file: {path: "{{ item.path }}", state: absent}
      loop: "{{ made.results }}"
