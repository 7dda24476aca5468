- name: reload
  shell: echo reload for {{ parent }} >> {{ work }}/order
- name: listener with a name
  shell: echo listener with a name >> {{ work }}/order
  listen: changed
- shell: echo listener without a name >> {{ work }}/order
  listen: changed
